package scalemetrics

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/panics"
	"github.com/workpulling/workpulling/internal/kube/decoding"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	"github.com/workpulling/workpulling/internal/scaling/sizing"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Snapshot computes all numbers.
func (w World) Snapshot() autoscale.Snapshot {
	out, flows := autoscale.Snapshot{}, w.reports()
	for subject, h := range flows {
		out[subject] = h.numbers()
		if h.unknownDepth != "" {
			out[subject] = autoscale.Numbers{UID: h.flow.UID, Unknown: h.unknownDepth}
		}
	}
	shares := w.shares(flows)
	for i := range w.Pools {
		pool := &w.Pools[i]
		subject := autoscale.Subject{Kind: autoscale.Pool, Namespace: pool.Namespace, Name: pool.Name}
		if err := panics.Catch(pool, func() { out[subject] = served(w.poolNumbers(pool, flows, shares)) }); err != nil {
			out[subject] = autoscale.Numbers{UID: pool.UID, Unknown: "the operator panicked: " + err.Error()}
		}
	}
	return out
}

// served leaves out what the scaler does not receive, so that a change of it sends no update.
func served(n autoscale.Numbers) autoscale.Numbers {
	n.Part = autoscale.Part{}
	return n
}

// PoolNumbers computes the numbers of one pool. The world needs only the pool's flows, and every
// pool that pulls from them.
func (w World) PoolNumbers(pool *v1alpha1.WorkerPool) autoscale.Numbers {
	flows := w.reports()
	return w.poolNumbers(pool, flows, w.shares(flows))
}

// reports returns what is known of each flow.
func (w World) reports() map[autoscale.Subject]heard {
	flows := map[autoscale.Subject]heard{}
	for i := range w.Flows {
		flow := &w.Flows[i]
		subject := autoscale.Subject{Kind: autoscale.Flow, Namespace: flow.Namespace, Name: flow.Name}
		report, _ := w.Report(types.NamespacedName{Namespace: flow.Namespace, Name: flow.Name})
		flows[subject] = listen(flow, report, w.Now)
	}
	for i := range w.Sources {
		source := &w.Sources[i]
		subject := autoscale.Subject{Kind: autoscale.Flow, Namespace: source.Namespace, Name: source.Spec.Flow}
		if h, found := flows[subject]; found {
			flows[subject] = h.expect(source)
		}
	}
	return flows
}

// poolNumbers are the work of the pool: its part of what waits and can be given out, and what its workers hold.
func (w World) poolNumbers(pool *v1alpha1.WorkerPool, flows map[autoscale.Subject]heard, shares map[autoscale.Subject]map[string]share) autoscale.Numbers {
	if err := decoding.SpecError(pool); err != nil {
		return autoscale.Numbers{UID: pool.UID, Unknown: err.Error()}
	}
	sum := autoscale.Numbers{UID: pool.UID}
	var why, unknownDepths []string
	exists, unheard := false, true
	for _, source := range sources(pool) {
		h, found := flows[source]
		if !found {
			continue
		}
		exists = true
		if h.unknown != "" {
			why = append(why, fmt.Sprintf("flow %s: %s", source.Name, h.unknown))
			unheard = unheard && h.unheard
			continue
		}
		held, needed, finishing := w.inFlight(h, pool)
		part, takes := shares[source][pool.Name]
		if takes {
			if h.unknownDepth != "" {
				unknownDepths = append(unknownDepths, fmt.Sprintf("flow %s: %s", source.Name, h.unknownDepth))
			}
			of, takers := h.numbers(), int64(len(shares[source]))
			notRunnable := ceil(of.Backlog, takers) - ceil(h.startable(), takers)
			sum.Backlog += max(part.runnable+notRunnable, 0)
			sum.Deferred += max(notRunnable, 0)
			sum.Runnable += part.runnable
			sum.Claimed += part.claimed
			sum.Sharing, sum.Outranked = cmp.Or(sum.Sharing, part.why), sum.Outranked || part.outranked
			sum.Outranks = sum.Outranks || part.outranks
			needed = part.held
			sum.OldestAge = max(sum.OldestAge, of.OldestAge)
		}
		sum.InFlight += held
		sum.Held += needed
		sum.Finishing += finishing
		if h.report.GetJobs().GetOutage() {
			sum.Failing += part.runnable + part.claimed + needed
		}
	}
	if !exists {
		return autoscale.Numbers{UID: pool.UID, Unknown: "none of its flows exists"}
	}
	sum.Desired = desired(pool, sum.Part)
	// Without a flow or a depth, the numbers are a lower bound. They may add workers, but must remove none.
	adds := sum.Desired > int64(pool.DesiredReplicas())
	switch {
	case len(why) > 0 && adds:
		return autoscale.Numbers{UID: pool.UID, Unknown: strings.Join(why, "; "), Unheard: unheard, Desired: sum.Desired, Part: sum.Part}
	case len(why) > 0:
		return autoscale.Numbers{UID: pool.UID, Unknown: strings.Join(why, "; "), Unheard: unheard}
	case len(unknownDepths) > 0 && (!adds || sum.Backlog == 0):
		return autoscale.Numbers{UID: pool.UID, Unknown: strings.Join(unknownDepths, "; ")}
	}
	return sum
}

// desired returns Numbers.Desired.
func desired(pool *v1alpha1.WorkerPool, part autoscale.Part) int64 {
	replicas, slots := int64(pool.DesiredReplicas()), int64(pool.WorkerSlots())
	jobs := part.Runnable + part.Held + part.Claimed
	limit := sizing.OutageLimit(int(ceil(jobs-part.Failing, slots)), int(replicas))
	workers := min(ceil(jobs, slots), int64(limit))
	if rollingOut(pool) {
		kept := sizing.KeptForRollout(int(replicas), int(part.Runnable+part.Held+part.Finishing), int(slots))
		workers = max(workers, int64(kept))
	}
	return workers
}

// rollingOut reports whether the pool has replicas of an old revision, and is to replace them.
// The scaler sees no pods, so it reads from the status what the reconciler knows as its phase.
func rollingOut(pool *v1alpha1.WorkerPool) bool {
	return ptr.Deref(pool.Status.Updated, 0) < ptr.Deref(pool.Status.Replicas, 0) && !pool.IsPaused()
}

// inFlight counts the jobs of a flow that workers of a pool hold, and the slots that the
// pool's replicas need for them. A draining worker is no replica: it finishes what it has
// started, which finishing counts, and hands the rest back. The jobs of an evicted one count, so that it is replaced at once.
// A worker at its job limit stays a replica until its last job ends, and keeps all its slots.
func (w World) inFlight(h heard, pool *v1alpha1.WorkerPool) (held, slots, finishing int64) {
	var closed int64
	for _, worker := range h.report.GetWorkers() {
		if worker.Pool != pool.Name {
			continue
		}
		n := bounded(int64(worker.InFlight))
		held += n
		if finishes, known := w.Draining[worker.PodUid]; finishes || !known && worker.Draining {
			finishing += min(bounded(int64(worker.Started)), n)
		} else if protocol.ReplaceCause(worker.Replace) == protocol.ReplaceJobLimit && n > 0 {
			closed += bounded(int64(pool.WorkerSlots()) - n)
		}
	}
	jobs := h.report.GetJobs()
	if jobs == nil {
		return held, held - finishing, finishing
	}
	// A job that ends on a draining worker lets a blocked one start, for which a replica must be there.
	if h.givesOut() {
		finishing -= min(finishing, bounded(flowstate.AwaitingAnEnd(h.report)))
	}
	// Workers can hold more jobs than the limits let run, for example just after a limit was lowered.
	return held, min(held-finishing, bounded(jobs.WantedSlots)) + closed, finishing
}

// sources are the flows that a pool names, each once, in order.
func sources(pool *v1alpha1.WorkerPool) []autoscale.Subject {
	names := slices.Compact(slices.Sorted(slices.Values(pool.Spec.Flows)))
	out := make([]autoscale.Subject, 0, len(names))
	for _, name := range names {
		out = append(out, autoscale.Subject{Kind: autoscale.Flow, Namespace: pool.Namespace, Name: name})
	}
	return out
}

func ceil(n, by int64) int64 { return (n + by - 1) / by }
