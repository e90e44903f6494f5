package pool

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const (
	// unreachableAfter is how many calls in a row must fail before a worker is unreachable. A
	// sidecar that restarts misses fewer.
	unreachableAfter = 3
	// probeRetry separates those calls. It exceeds a call's timeout, so that they do not overlap.
	probeRetry = 5 * time.Second
	// probeInterval separates the probes of a worker that is known to be reachable or unreachable.
	probeInterval = 30 * time.Second
	// maxProbes bounds the concurrent probes of one pool.
	maxProbes = 64
	// unreachableShownFor is how long WorkersReachable stays False after an unreachable worker has
	// left. The reconcile that finds such a worker often deletes it too.
	unreachableShownFor = 5 * time.Minute
)

// reachability tracks which workers of a pool answer on their control port. A call to a port that
// drops packets lasts until its timeout, and all pools share a few reconcile goroutines. So a
// worker that missed a call is only probed in the background until it answers again.
type reachability struct {
	probes errgroup.Group

	mu      sync.Mutex
	workers map[string]callHistory // by UID
	// lastDeparture is when an unreachable worker last left the pool.
	lastDeparture time.Time
}

// callHistory sums up the calls to one worker. The zero value means that a probe is due.
type callHistory struct {
	lastCall time.Time
	answered bool
	failures int
	// cause is the error that made the worker unreachable. Later errors differ in their port
	// numbers, and each would rewrite the status.
	cause error
}

func (h callHistory) unreachable() bool { return h.failures >= unreachableAfter }

func (h callHistory) nextProbe() time.Time {
	if h.answered || h.unreachable() {
		return h.lastCall.Add(probeInterval)
	}
	return h.lastCall.Add(probeRetry)
}

func newReachability() *reachability {
	r := &reachability{workers: map[string]callHistory{}}
	r.probes.SetLimit(maxProbes)
	return r
}

// record notes the result of a call that began at start.
func (r *reachability) record(uid string, start time.Time, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := callHistory{lastCall: start, answered: err == nil}
	if err != nil {
		before := r.workers[uid]
		h.failures = before.failures + 1
		h.cause = err
		if before.unreachable() {
			h.cause = before.cause
		}
	}
	r.workers[uid] = h
}

// suspect leaves a worker to the probes without having called it.
func (r *reachability) suspect(uid string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.workers[uid] = callHistory{}
}

// suspected reports whether a reconcile must not wait for the worker.
func (r *reachability) suspected(uid string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	h, found := r.workers[uid]
	return found && !h.answered
}

// observe marks the unreachable workers, and forgets those that have left. While the pool's status
// reports unreachable workers, new ones are suspected too, also by a new leader.
func (r *reachability) observe(o *observation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	reported := o.reportsUnreachable()
	present := map[string]bool{}
	for i := range o.snapshot.Workers {
		w := &o.snapshot.Workers[i]
		h, found := r.workers[w.UID]
		if w.queryable() && (found || reported) {
			r.workers[w.UID] = h
			w.calls = h
			present[w.UID] = true
		}
	}
	for uid, h := range r.workers {
		if present[uid] {
			continue
		}
		if h.unreachable() {
			r.lastDeparture = o.now
		}
		delete(r.workers, uid)
	}
	o.reachable = workersReachable(o.snapshot.Workers, reported && o.now.Sub(r.lastDeparture) >= unreachableShownFor)
}

// probe calls the suspected workers in the background, and all of them while the pool reports
// unreachable ones. It returns when to look at the results, or 0 if no worker needs probes.
func (r *reachability) probe(ctx context.Context, o *observation, control Control) (again time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	reported := o.reportsUnreachable()
	workers := filter(o.snapshot.Workers, func(w Worker) bool {
		h, found := r.workers[w.UID]
		return found && (reported || !h.answered)
	})
	if len(workers) == 0 {
		return 0
	}
	slices.SortStableFunc(workers, func(a, b Worker) int { return r.workers[a.UID].nextProbe().Compare(r.workers[b.UID].nextProbe()) })
	for _, w := range workers {
		target := controlTarget(o.pool, &w)
		run := func() error {
			// The probe outlives the reconcile, by at most the call's own timeout.
			_, err := control.Status(context.WithoutCancel(ctx), target)
			r.record(w.UID, o.now, err)
			return nil
		}
		h := r.workers[w.UID]
		if o.now.Before(h.nextProbe()) || !r.probes.TryGo(run) {
			break
		}
		h.lastCall = o.now
		r.workers[w.UID] = h
	}
	return probeRetry
}

// observeReportedWork notes what the producers know of each worker, for those that do not answer.
func (o *observation) observeReportedWork() {
	reported := map[string]Work{}
	for _, s := range o.flows {
		if !s.stats.Connected {
			continue
		}
		for _, bound := range s.stats.Stats.GetWorkers() {
			sum := reported[bound.PodUid]
			reported[bound.PodUid] = Work{
				InFlight: sum.InFlight + int(bound.InFlight), Running: sum.Running + int(bound.Started), Draining: sum.Draining || bound.Draining,
			}
		}
	}
	for i, w := range o.snapshot.Workers {
		o.snapshot.Workers[i].reported = reported[w.UID]
	}
}

func (o *observation) reportsUnreachable() bool {
	return meta.IsStatusConditionFalse(o.pool.Status.Conditions, v1alpha1.ConditionWorkersReachable)
}

// workersReachable returns the condition WorkersReachable, or the zero Condition to leave it as it
// is. Only an answer clears it, so a pool without workers keeps it. A pod that is not ready has a
// problem of its own, which Ready reports.
func workersReachable(workers []Worker, mayClear bool) conditions.Condition {
	const kind = v1alpha1.ConditionWorkersReachable
	workers = filter(workers, func(w Worker) bool { return w.queryable() && w.Ready })
	if failing := filter(workers, func(w Worker) bool { return w.calls.unreachable() }); len(failing) > 0 {
		cause := fmt.Sprintf("the operator cannot reach %s (pod %s: %.300s)",
			flowstate.Count(len(failing), "worker", "workers"), failing[0].place(), failing[0].calls.cause)
		remedy := fmt.Sprintf("allow the operator to connect to the workers' port %d in your NetworkPolicies, "+
			"and exclude that port from any service mesh", runtimeconfig.PortTransport)
		if failing[0].Unbound { // Kubernetes takes about 50 s to notice a dead node
			remedy = fmt.Sprintf("no producer hears from it either, so check that its node is up, and that nothing blocks port %d", runtimeconfig.PortTransport)
		}
		return conditions.FalseBecause(kind, flowstate.Warning(v1alpha1.ReasonWorkersUnreachable, cause, remedy))
	}
	if mayClear && len(workers) > 0 && !slices.ContainsFunc(workers, func(w Worker) bool { return !w.calls.answered }) {
		return conditions.True(kind, v1alpha1.ReasonWorkersAnswer, "")
	}
	return conditions.Condition{}
}
