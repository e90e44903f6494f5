package flowstats

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// WorkerFailure explains the end of a worker to a producer, which cannot see the pod's status.
type WorkerFailure struct {
	flowstate.Problem
	// At is when a container ended. It is zero for the end of the pod, which may take hours.
	At time.Time
}

// SetWorkerFailures replaces the failures of one pool of a flow. It keeps byPodUID.
func (r *Registry) SetWorkerFailures(flow types.NamespacedName, pool string, byPodUID map[string]WorkerFailure) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch e := r.flows[flow]; {
	case e == nil: // no producer has reported, so none will ask
	case len(byPodUID) == 0:
		delete(e.failures, pool)
	default:
		e.failures[pool] = byPodUID
	}
}

// workerFailures returns the known failures of the given pods. It searches only the flow's own pools,
// so a producer cannot learn about other pods.
func (r *Registry) workerFailures(flow types.NamespacedName, podUIDs []string) (known []*protocolv1.WorkerFailure) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.flows[flow]
	if e == nil {
		return nil
	}
	for _, pool := range e.failures {
		for uid, f := range pool {
			if !slices.Contains(podUIDs, uid) {
				continue
			}
			answer := &protocolv1.WorkerFailure{PodUid: uid, Cause: f.Cause, Remedy: f.Remedy}
			if !f.At.IsZero() {
				answer.AgeMilliseconds = r.clock.Since(f.At).Milliseconds()
			}
			known = append(known, answer)
		}
	}
	return known
}
