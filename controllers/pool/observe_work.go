package pool

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/panics"
	"github.com/workpulling/workpulling/controllers/workercontrol"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// observeWork queries the workers that the plan depends on and those that may be cordoned. If the
// cache is not trusted, or no producer can say who is idle, it queries all of them.
func (r *Reconciler) observeWork(ctx context.Context, o *observation, state *poolState) {
	selected := o.snapshot.Workers
	if state.cacheTrusted && !o.snapshot.releaseDue {
		busy, _ := o.busyWorkers()
		selected = slices.Concat(workersToQuery(o.snapshot, busy), state.cordons.due(selected, o.now))
	}
	r.queryWorkers(ctx, o, state, selected)
	if plan := MakePlan(o.snapshot); plan.startsDrain() {
		// Another worker may be idle, and would then leave instead.
		r.queryWorkers(ctx, o, state, filter(o.snapshot.Workers, func(w Worker) bool { return !w.queried }))
	}
	state.drains = o.observeDrains()
	o.probeRequeue = state.reach.probe(ctx, o, r.Control)
	state.cacheTrusted = true
	state.cordons = state.cordons.updated(o.snapshot.Workers, o.now)
	for i, w := range o.snapshot.Workers {
		o.snapshot.Workers[i].Restarting = state.cordons.restarting(w, o.now)
	}
}

// queryWorkers sets Work for the selected workers. It leaves suspected ones to the probes.
func (r *Reconciler) queryWorkers(ctx context.Context, o *observation, state *poolState, selected []Worker) {
	wanted := map[string]bool{}
	for _, w := range selected {
		wanted[w.UID] = true
	}
	var timedOut atomic.Bool // a large pool must not cost one timeout after another
	var group panics.Group
	group.SetLimit(maxConcurrentCalls)
	for i := range o.snapshot.Workers {
		w := &o.snapshot.Workers[i]
		if !w.queryable() || !wanted[w.UID] {
			continue
		}
		w.queried = true
		if state.reach.suspected(w.UID) {
			continue
		}
		group.Go(func() error {
			if timedOut.Load() {
				state.reach.suspect(w.UID)
				return nil
			}
			status, err := r.Control.Status(ctx, controlTarget(o.pool, w))
			state.reach.record(w.UID, o.now, err)
			if err == nil {
				w.Work = workOf(status)
				w.configHash = status.GetConfigHash()
			} else if grpcstatus.Code(err) == codes.DeadlineExceeded {
				timedOut.Store(true)
			}
			return nil
		})
	}
	// The functions return no error: a worker that does not answer is busy.
	_ = group.Wait()
}

func controlTarget(pool *v1alpha1.WorkerPool, w *Worker) workercontrol.Target {
	return podTarget(pool.Name, w.pod)
}

func podTarget(pool string, pod *corev1.Pod) workercontrol.Target {
	return workercontrol.Target{Namespace: pod.Namespace, PodUID: string(pod.UID), PodIP: pod.Status.PodIP, Host: runtimeconfig.WorkerHost(pool, pod.Namespace)}
}

func workOf(status *protocolv1.WorkerStatus) *Work {
	return &Work{
		// Unsettled should include running and buffered jobs. The maximum guards against taking a sidecar
		// that counts differently for idle.
		InFlight: int(max(status.Unsettled, status.Running+status.Buffered)),
		Running:  int(status.Running),
		Idle:     time.Duration(status.IdleSeconds) * time.Second,
		Cordoned: status.Cordoned, Draining: status.Draining, Drained: status.Drained,
		extended: status.ExtendedJob,
	}
}
