package pool

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/scaling/replacement"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// replacementState is what this process remembers of a pool's broken workers.
type replacementState struct {
	// backoff is also in the status, for the next leader. The status alone would not do: it is read
	// from a cache.
	backoff replacement.Backoff
	// announced are the UIDs of the broken workers that an Event has named.
	announced map[string]bool
	// badNodes has the time at which each node was last seen with a broken worker.
	badNodes map[string]time.Time
}

// observeReplacements marks the workers that must be replaced, and decides how many of the broken
// ones may go now.
func (o *observation) observeReplacements(state *replacementState) {
	causes := map[string]replaceCause{}
	reasons := map[string]string{}
	for _, s := range o.flows {
		if !s.stats.Connected {
			continue
		}
		for _, bound := range s.stats.Stats.GetWorkers() {
			causes[bound.PodUid] = cmp.Or(causes[bound.PodUid], reportedCauses[protocol.ReplaceCause(bound.Replace)])
			reasons[bound.PodUid] = cmp.Or(reasons[bound.PodUid], bound.BrokenReason)
		}
	}
	s := &o.snapshot
	for i := range s.Workers {
		w := &s.Workers[i]
		w.replace = cmp.Or(markedCause(w.pod), causes[w.UID])
		w.brokenReason = reasons[w.UID]
	}
	state.observeBadNodes(s.Workers, o.now)
	if stored := o.pool.Status.BrokenReplacements; state.backoff.Rounds == 0 {
		state.backoff = replacement.Backoff{Rounds: int(stored.Rounds), Last: stored.LastTime.Time}
	}
	o.backoff = state.backoff
	if o.pool.Spec.BrokenWorkerPolicy != v1alpha1.BrokenWorkerKeep {
		s.brokenBudget = o.backoff.Allowed(o.now, s.desired(), s.replacementsUnderway(o.now.Sub(o.backoff.Last)))
	}
}

// avoidNodeFor covers a successor that has to wait for its predecessor's quota.
const avoidNodeFor = 15 * time.Minute

func (s *replacementState) observeBadNodes(workers []Worker, now time.Time) {
	if s.badNodes == nil {
		s.badNodes = map[string]time.Time{}
	}
	for _, w := range workers {
		broken := w.broken() || w.replace == causeBroken
		if broken && w.node.name != "" {
			s.badNodes[w.node.name] = now
		}
	}
	maps.DeleteFunc(s.badNodes, func(_ string, seen time.Time) bool { return now.Sub(seen) >= avoidNodeFor })
}

var reportedCauses = map[protocol.ReplaceCause]replaceCause{protocol.ReplaceAsked: causeAsked, protocol.ReplaceJobLimit: causeJobLimit}

// markedCause returns the cause for which a pod is drained. A worker that drains leaves the
// producers' reports, and must not be taken back even then.
func markedCause(pod *corev1.Pod) replaceCause {
	for _, cause := range []replaceCause{causeAsked, causeJobLimit, causeBroken} {
		if strings.HasPrefix(pod.Annotations[v1alpha1.AnnotationDraining], string(cause)) {
			return cause
		}
	}
	return ""
}

// recordReplacements notes a round of replacements that the plan begins, and names each broken
// worker in one Event.
func (o *observation) recordReplacements(plan Plan, state *poolState, out *applyResult) {
	begun := false
	for _, step := range plan.Steps {
		if w := step.Worker; step.Verb == Drain && w.live() && w.replace == causeBroken {
			begun = true
			state.failures.record(w.UID+"/broken", w, podhealth.Failure{Problem: flowstate.BrokenWorkerReplaced(w.place(), w.brokenReason)}, true, o.now)
		}
	}
	if begun {
		o.backoff = o.backoff.Record(o.now)
	}
	announced := map[string]bool{}
	for _, w := range filter(o.snapshot.Workers, Worker.broken) {
		if !state.replacements.announced[w.UID] {
			out.addEvent(corev1.EventTypeWarning, v1alpha1.ReasonWorkerBroken, "Checking", "%s", flowstate.BrokenWorker(w.place(), w.brokenReason, 1, "").Cause)
		}
		announced[w.UID] = true
	}
	state.replacements.backoff = o.backoff
	state.replacements.announced = announced
}

// brokenReplacements returns status.brokenReplacements.
func (o *observation) brokenReplacements() v1alpha1.BrokenReplacements {
	if o.now.Sub(o.backoff.Last) >= replacement.QuietTime {
		return v1alpha1.BrokenReplacements{}
	}
	return v1alpha1.BrokenReplacements{Rounds: int32(o.backoff.Rounds), LastTime: metav1.NewTime(o.backoff.Last).Rfc3339Copy()}
}

// brokenProblem names a broken worker that is still in the pool, and says what becomes of it.
func (o *observation) brokenProblem() flowstate.Problem {
	broken := filter(o.snapshot.Workers, func(w Worker) bool { return w.broken() && w.live() })
	if len(broken) == 0 {
		return flowstate.Problem{}
	}
	w := broken[0]
	remove := flowstate.Flow{Namespace: o.pool.Namespace}.Command("kubectl delete pod " + w.Name)
	remedy := "the operator replaces it; if its successor fails too, repair or cordon the node"
	switch next := o.backoff.Next(); {
	case o.pool.Spec.BrokenWorkerPolicy == v1alpha1.BrokenWorkerKeep:
		remedy = "spec.brokenWorkerPolicy keeps it, so find the cause and then run " + remove
	case o.snapshot.brokenBudget > 0:
		// It is replaced now, as the remedy says.
	case next.After(o.now):
		remedy = fmt.Sprintf("others were replaced recently, so it stays until %s; repair or cordon the node, then run %s",
			next.UTC().Format(time.RFC3339), remove)
	}
	return flowstate.BrokenWorker(w.place(), w.brokenReason, len(broken), remedy)
}

// place returns the worker's name and node.
func (w Worker) place() string {
	if w.node.name == "" {
		return w.Name
	}
	return w.Name + " on node " + w.node.name
}
