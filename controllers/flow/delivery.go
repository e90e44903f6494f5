package flow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func (o *observation) workersBound(producer conditions.Condition) conditions.Condition {
	const kind = v1alpha1.ConditionWorkersBound
	atZero, refused := 0, 0
	for i := range o.pools {
		if o.pools[i].DesiredReplicas() == 0 {
			atZero++
			continue
		}
		if !o.flow.AllowsWorkersOf(o.pools[i].ServiceAccount()) {
			refused++
		}
	}
	switch {
	case o.stats.Connected && o.allPaused():
		return conditions.False(kind, v1alpha1.ReasonRevisionPaused, "every bound worker is of a revision whose latest jobs have all failed: "+pausedNote(o.stats.Stats.PausedRevisions))
	case o.stats.Connected && len(o.stats.Stats.Workers) > 0:
		return conditions.True(kind, v1alpha1.ReasonWorkersBound, "")
	case len(o.pools) == 0:
		return conditions.False(kind, v1alpha1.ReasonNoPool, fmt.Sprintf("no WorkerPool of the namespace has %q in spec.flows", o.flow.Name))
	case atZero == len(o.pools):
		return conditions.False(kind, v1alpha1.ReasonPoolsAtZero, "every pool of the flow has replicas 0")
	case refused > 0 && refused+atZero == len(o.pools):
		return conditions.False(kind, v1alpha1.ReasonServiceAccountNotAllowed, "spec.allowedServiceAccounts does not name the ServiceAccount of the pools")
	case !o.stats.Connected:
		// What the producer said a moment ago is repeated while it connects again.
		if before, found := o.lastTold(kind); found && producer.Status == metav1.ConditionTrue && slices.Contains(saidOfWorkers, before.Reason) {
			return before
		}
		return conditions.Unknown(kind, v1alpha1.ReasonProducerSilent, "not known before the producer reports")
	}
	return conditions.False(kind, v1alpha1.ReasonWorkersStarting, o.state().WorkersNotConnected().Message())
}

// saidOfWorkers are the reasons of ConditionWorkersBound that come from a report.
var saidOfWorkers = []string{v1alpha1.ReasonWorkersBound, v1alpha1.ReasonRevisionPaused, v1alpha1.ReasonWorkersStarting}

// allPaused says that nobody gets more than a job to try.
func (o *observation) allPaused() bool {
	workers := o.stats.Stats.GetWorkers()
	for _, w := range workers {
		if !slices.ContainsFunc(o.stats.Stats.PausedRevisions, func(p *protocolv1.PausedRevision) bool {
			return p.Pool == w.Pool && p.Revision == w.Revision
		}) {
			return false
		}
	}
	return len(workers) > 0
}

func pausedNote(paused []*protocolv1.PausedRevision) string {
	notes := make([]string, 0, len(paused))
	for _, p := range paused {
		notes = append(notes, fmt.Sprintf("pool %s revision %s (%s)", p.Pool, p.Revision, p.Reason))
	}
	return strings.Join(notes, ", ")
}

func (o *observation) deliveryFailed() conditions.Condition {
	const kind = v1alpha1.ConditionDeliveryFailed
	s := o.failing()
	if before, found := o.lastTold(kind); s == nil && found {
		return before
	}
	if s.GetFailureStage() == "" {
		return conditions.False(kind, v1alpha1.ReasonDelivering, "")
	}
	failure := o.state().Failure(s)
	failure.Remedy = cmp.Or(failure.Remedy, o.queueProblem(s).Remedy)
	return conditions.TrueWith(kind, failure)
}

// rememberFailure keeps the latest failure, also after a recovery. Only one that ends the flow for good carries the nonce that a person has
// to change, until that is done: the failure does not count again where the nonce is changed back. Data of a newer format are not touched and
// can be loaded by the right version, whatever the nonce is.
func (o *observation) rememberFailure(status *v1alpha1.WorkPullingFlowStatus, changed []conditions.Transition) {
	if last := status.LastFailure; last != nil && last.RecoverNonce != nil && *last.RecoverNonce != o.flow.Spec.RecoverNonce {
		status.LastFailure = last.DeepCopy()
		status.LastFailure.RecoverNonce = nil // one that fails under it still says so below
	}
	told := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionDeliveryFailed)
	s := o.stats.Stats
	if told == nil || told.Status != metav1.ConditionTrue || s.GetFailureStage() == "" {
		return
	}
	var nonce *int64
	if s.State == runtimeconfig.StateFailed && s.FailureCode != runtimeconfig.FailureFormat {
		nonce = ptr.To(s.RecoverNonce)
	}
	last := status.LastFailure
	isNew := last == nil || last.Reason != told.Reason || !ptr.Equal(last.RecoverNonce, nonce)
	// Under one nonce nothing is loaded again, so a failure for good that is reported anew is the same one, whatever was seen in between.
	if nonce == nil && slices.ContainsFunc(changed, func(t conditions.Transition) bool { return t.Type == v1alpha1.ConditionDeliveryFailed }) {
		isNew = true
	}
	if !isNew {
		return
	}
	status.LastFailure = &v1alpha1.FailureStatus{
		Reason: told.Reason, Stage: s.FailureStage, Message: conditions.Truncate(s.FailureReason), Time: told.LastTransitionTime, RecoverNonce: nonce,
	}
}

func (o *observation) hasDeadLetters() conditions.Condition {
	const kind = v1alpha1.ConditionHasDeadLetters
	switch letters := o.state().First(kind, o.stats.Stats); {
	case !o.counted():
		return o.unreported(kind)
	case letters.Found():
		return conditions.TrueWith(kind, letters)
	}
	return conditions.False(kind, v1alpha1.ReasonNoDeadLetters, "")
}

func (o *observation) deliveryStalled() conditions.Condition {
	const kind = v1alpha1.ConditionDeliveryStalled
	first := o.state().First(kind, o.stats.Stats)
	switch {
	case o.stats.Stats == nil:
		return o.unreported(kind)
	case first.Severity == v1alpha1.SeverityError:
		return conditions.TrueWith(kind, first)
	case first.Found():
		return conditions.FalseBecause(kind, first)
	}
	return conditions.False(kind, v1alpha1.ReasonNotStalled, "")
}
