package standalone

import (
	"cmp"
	"encoding/json"
	"net/http"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// control does for the package client what the API server and the operator do in a cluster.
type control struct {
	run *run

	mu sync.Mutex
	// suspend overrides the spec of the flows that it names.
	suspend map[string]suspension
	// suspendTasks is spec.suspendTasks of each flow, as it is now.
	suspendTasks map[string][]string
}

func newControl(r *run) *control {
	c := &control{run: r, suspend: map[string]suspension{}, suspendTasks: map[string][]string{}}
	for _, flow := range r.plan.flows {
		c.suspendTasks[flow.Name] = flow.Spec.SuspendTasks
	}
	return c
}

// suspension holds spec.suspend and spec.suspendDispatch.
type suspension struct{ all, dispatch v1alpha1.Switch }

// describe answers with the flows and pools, as far as a status is made from them.
func (c *control) describe(w http.ResponseWriter, r *http.Request) {
	var all struct {
		Flows []v1alpha1.WorkPullingFlow `json:"flows"`
		Pools []v1alpha1.WorkerPool      `json:"pools"`
	}
	c.mu.Lock()
	for _, planned := range c.run.plan.flows {
		var flow v1alpha1.WorkPullingFlow
		flow.Name, flow.Spec.Queue.Type = planned.Name, planned.Spec.Queue.Type
		flow.Spec.Suspend = cmp.Or(c.suspend[flow.Name].all, planned.Spec.Suspend)
		flow.Spec.SuspendDispatch = cmp.Or(c.suspend[flow.Name].dispatch, planned.Spec.SuspendDispatch)
		flow.Spec.SuspendTasks = c.suspendTasks[flow.Name]
		report, _ := c.run.producers[flow.Name].Report(r.Context())
		if loss := report.GetLastLoss(); loss != nil {
			flow.Status.LastLoss = &v1alpha1.LossStatus{RecoverNonce: loss.RecoverNonce, Jobs: loss.Jobs, Message: loss.Message}
		}
		// A standby does not answer the status route.
		if report.GetState() == runtimeconfig.StateStandby {
			for _, problem := range flowstate.FlowOf("", planned.WorkPullingFlow).Problems(report) {
				flow.Status.Conditions, flow.Status.Problems = notReady(problem)
			}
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
	var disrupted flowstate.Problem
	for _, w := range c.run.replicas {
		if w.pool != planned {
			continue
		}
		now := c.run.Clock.Now()
		disrupted = cmp.Or(disrupted, w.recentlyReplaced(now))
		switch unready, since, exit := w.sidecar().Ready(), w.app.runningSince(), w.app.lastExit.Load(); {
		case unready == nil:
			ready++
			disrupted = cmp.Or(disrupted, w.app.recentCrash(now))
		case w.sidecar().Status().Draining: // it finishes its jobs before a planned restart, so its app is not at fault
		case !since.IsZero() && c.run.Clock.Since(since) > deafFor:
			pool.Status.Conditions, pool.Status.Problems = notReady(podhealth.NotListening("the app of " + w.name + " " + w.lacks(unready)))
		case exit != nil:
			pool.Status.Conditions, pool.Status.Problems = notReady(
				flowstate.New(v1alpha1.ReasonPodsFailing, "the app of "+w.name+" "+*exit, "read the app's log and fix the cause"))
		}
	}
	if disrupted.Found() {
		pool.Status.Conditions = append(pool.Status.Conditions, metav1.Condition{
			Type: v1alpha1.ConditionWorkersDisrupted, Status: metav1.ConditionTrue, Reason: disrupted.Reason, Message: disrupted.Message(),
		})
		pool.Status.Problems = append(pool.Status.Problems, disrupted.ToAPI())
	}
	pool.Status.Replicas, pool.Status.Ready = pool.Spec.Replicas, &ready
	return pool
}

func notReady(p flowstate.Problem) ([]metav1.Condition, []v1alpha1.Problem) {
	ready := metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: p.Reason, Message: p.Message()}
	return []metav1.Condition{ready}, []v1alpha1.Problem{p.ToAPI()}
}

// setSuspend returns the handler that suspends or resumes a flow until the end of the run.
func (c *control) setSuspend(all, dispatch v1alpha1.Switch) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		flow := r.PathValue("flow")
		sidecar, ok := c.run.producers[flow]
		if !ok {
			c.run.listener.unknownFlow(w)
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.suspend[flow] = suspension{all, dispatch}
		if dispatch == v1alpha1.SwitchEnabled {
			sidecar.SuspendDispatch()
		} else {
			sidecar.SetSuspended(all == v1alpha1.SwitchEnabled)
		}
		w.WriteHeader(http.StatusNoContent)
	}
}

// setTaskSuspended returns the handler that suspends or resumes a task until the end of the run. It answers
// with the tasks that were suspended before.
func (c *control) setTaskSuspended(suspended bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		flow := r.PathValue("flow")
		sidecar, ok := c.run.producers[flow]
		if !ok {
			c.run.listener.unknownFlow(w)
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		before := c.suspendTasks[flow]
		names, err := flowstate.SetTaskSuspended(before, r.URL.Query().Get("task"), suspended)
		if err != nil {
			problem(w, http.StatusBadRequest, "invalid", "The task cannot be suspended", err.Error())
			return
		}
		c.suspendTasks[flow] = names
		sidecar.SuspendTasks(names)
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(before) // the caller may be gone
	}
}
