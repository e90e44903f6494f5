package standalone

import (
	"cmp"
	"encoding/json"
	"net/http"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// control does for the package client what the API server and the operator do in a cluster.
type control struct {
	run *run

	mu sync.Mutex
	// suspend overrides spec.suspend of the flows that it names.
	suspend map[string]v1alpha1.Switch
}

// describe answers with the flows and pools, as far as a status is made from them.
func (c *control) describe(w http.ResponseWriter, _ *http.Request) {
	var all struct {
		Flows []v1alpha1.WorkPullingFlow `json:"flows"`
		Pools []v1alpha1.WorkerPool      `json:"pools"`
	}
	c.mu.Lock()
	for _, planned := range c.run.plan.flows {
		var flow v1alpha1.WorkPullingFlow
		flow.Name, flow.Spec.Queue.Type = planned.Name, planned.Spec.Queue.Type
		flow.Spec.Suspend = cmp.Or(c.suspend[flow.Name], planned.Spec.Suspend)
		if err := c.run.producers[flow.Name].QueueError(); err != nil {
			flow.Status.Conditions = notReady(v1alpha1.ReasonLoadFailed, err.Error())
		}
		all.Flows = append(all.Flows, flow)
	}
	c.mu.Unlock()
	for i := range c.run.plan.pools {
		all.Pools = append(all.Pools, c.describePool(&c.run.plan.pools[i]))
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(all) // the caller may be gone
}

func (c *control) describePool(planned *poolPlan) v1alpha1.WorkerPool {
	var pool v1alpha1.WorkerPool
	pool.Name, pool.Spec.Flows, pool.Spec.Replicas = planned.Name, planned.Spec.Flows, ptr.To(int32(planned.replicas))
	var ready int32
	for _, w := range c.run.replicas {
		if w.pool != planned {
			continue
		}
		switch unready, since, exit := w.sidecar.Ready(), w.app.runningSince(), w.app.lastExit.Load(); {
		case unready == nil:
			ready++
		case !since.IsZero() && c.run.Clock.Since(since) > deafFor:
			pool.Status.Conditions = notReady(v1alpha1.ReasonHandlerNotListening, "the app of "+w.name+" "+w.lacks(unready))
		case exit != nil:
			pool.Status.Conditions = notReady(v1alpha1.ReasonPodsFailing, "the app of "+w.name+" "+*exit)
		}
	}
	pool.Status.Replicas, pool.Status.Ready = pool.Spec.Replicas, &ready
	return pool
}

func notReady(reason, message string) []metav1.Condition {
	return []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: reason, Message: message}}
}

// setSuspend returns the handler that suspends or resumes a flow until the end of the run.
func (c *control) setSuspend(value v1alpha1.Switch) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		flow := r.PathValue("flow")
		sidecar, ok := c.run.producers[flow]
		if !ok {
			c.run.listener.unknownFlow(w)
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.suspend[flow] = value
		sidecar.SetSuspended(value == v1alpha1.SwitchEnabled)
		w.WriteHeader(http.StatusNoContent)
	}
}
