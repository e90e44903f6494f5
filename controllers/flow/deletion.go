package flow

import (
	"cmp"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
)

// ending is what the deletion of a flow waits for.
type ending struct {
	// release lets the flow go, because of why.
	release bool
	why     string
	// wait says, for a person, what is waited for and what can be done.
	wait flowstate.Problem
}

// waiting describes a deletion that ends by itself.
func waiting(cause, remedy string) flowstate.Problem {
	return flowstate.New(v1alpha1.ReasonDeleting, cause, remedy)
}

// stuck describes a deletion that needs a person.
func stuck(cause, remedy string) flowstate.Problem {
	problem := waiting(cause, remedy)
	problem.Severity = v1alpha1.SeverityError
	return problem
}

// intakeOf is what the producer should do with new jobs.
func intakeOf(o *observation) runtimeconfig.Intake {
	switch {
	case o.flow.IsSuspended():
		return runtimeconfig.IntakeSuspended
	case o.flow.DeletionTimestamp == nil:
		return runtimeconfig.IntakeOpen
	case o.flow.Spec.DeletionPolicy == v1alpha1.DeletionRefuse && !(o.stats.Connected && o.held() == 0):
		// It goes on as before. Once empty it is closed, so that it stays so until it is let go.
		return runtimeconfig.IntakeOpen
	}
	return runtimeconfig.IntakeDraining
}

// held are the jobs that the last report knows of, dead letters included: those are a person's to drop, not ours.
// A job also counts until the callback has delivered its outcome.
func (o *observation) held() int64 {
	s := o.stats.Stats
	return s.GetBacklogJobs() + s.GetInFlight() + s.GetDeadLetters() + s.GetPendingCallbacks()
}

// endingOf decides whether a deleted flow may go. configHash is that of the document which closes the intake.
func endingOf(o *observation, configHash string) ending {
	switch {
	case o.namespace == nil || o.namespace.DeletionTimestamp != nil:
		return ending{release: true, why: "the namespace is being deleted"}
	case o.flow.Spec.DeletionPolicy == v1alpha1.DeletionDiscard:
		return ending{release: true, why: "deletionPolicy Discard drops what is not confirmed"}
	case o.flow.Spec.DeletionPolicy == v1alpha1.DeletionRetain:
		return ending{release: true, why: "deletionPolicy Retain keeps queue " + o.queueID()}
	case o.neverStored():
		return ending{release: true, why: "it has never stored a job"}
	}
	discard := o.state().PatchCommand("deletionPolicy", `"Discard"`)
	closed := o.stats.Stats.GetConfigHash() == configHash && o.stats.Stats.GetState() != runtimeconfig.StateRunning
	var wait flowstate.Problem
	switch id := o.loadedQueueID(); {
	case o.queueIsForeign():
		return ending{wait: stuck("the flow names a queue that is not its own", "to delete the flow and leave that queue untouched, run "+discard)}
	case !o.stats.Connected:
		wait = waiting("the producer does not report, so what the queue holds is not known"+o.hint(), "repair it")
	case !flowstats.Loaded(o.stats.Stats):
		wait = waiting("the queue is not loaded, so what it holds is not known", "see the conditions QueueAvailable and DeliveryFailed")
	case id != "" && id != o.queueID() && o.flow.Spec.Queue.Type != v1alpha1.QueueMemory:
		wait = waiting("the producer has not switched to queue "+o.queueID()+" yet", "wait")
	case o.held() > 0:
		wait = o.whatIsHeld()
	case closed:
		return ending{release: true, why: "its queue is empty"}
	default:
		return ending{wait: waiting("the queue is empty, but the producer has yet to close its intake", "")}
	}
	if o.flow.Spec.Queue.Type != v1alpha1.QueueMemory {
		wait.Remedy += ", or keep the queue for a new flow of this name with " + o.state().PatchCommand("deletionPolicy", `"Retain"`)
	}
	wait.Remedy += ", or drop what the queue holds with " + discard
	return ending{wait: wait}
}

// keepsVolume reports whether the volume outlives the released flow.
func (o *observation) keepsVolume() bool {
	return o.flow.Spec.DeletionPolicy == v1alpha1.DeletionRetain || o.orphaning || o.volumeIsForeign()
}

// whatIsHeld tells what the queue holds, and what a person can do.
func (o *observation) whatIsHeld() flowstate.Problem {
	s := o.stats.Stats
	unconfirmed := s.GetBacklogJobs() + s.GetInFlight()
	var parts []string
	if unconfirmed > 0 {
		parts = append(parts, flowstate.Count(unconfirmed, "job is", "jobs are")+" not confirmed"+deferredNote(s.GetJobs()))
	}
	if n := s.GetDeadLetters(); n > 0 {
		parts = append(parts, flowstate.Count(n, "dead letter waits", "dead letters wait"))
	}
	if n := s.GetPendingCallbacks(); n > 0 {
		parts = append(parts, flowstate.Count(n, "callback is", "callbacks are")+" not delivered")
	}
	text := strings.Join(parts, " and ")
	suspended := o.state().SuspendedTasks(suspendedWithJobs(s))
	switch reasons := flowstate.Waits(s); {
	case unconfirmed == 0 && s.GetCallbackMessage() != "":
		return stuck(text+"; "+s.GetCallbackMessage(), cmp.Or(s.GetCallbackRemedy(), "repair the receiver")+", or remove spec.callback")
	case unconfirmed == 0 && s.GetDeadLetters() == 0:
		return waiting(text, "wait until the receiver has accepted them")
	case unconfirmed == 0 && len(o.pools) == 0:
		return stuck(text, "list dead letters with "+o.state().ListDeadLetters()+" and drop each, or add a pool and redrive them")
	case unconfirmed == 0:
		return stuck(text, "list dead letters with "+o.state().ListDeadLetters()+" and redrive or drop each")
	case o.suspendedBy() != "":
		return stuck(text+", and the flow is suspended", "set "+o.suspendedBy()+" to Disabled so that they are worked off")
	case suspended.Found():
		return stuck(text+", and "+suspended.Cause, suspended.Remedy+" so that its jobs are worked off")
	case flowstate.Startable(s) > 0 && len(s.GetWorkers()) == 0:
		return o.lacksWorkers(text + ", and no worker is bound")
	case s.GetJobs().GetBlockedKeys() > 0:
		return stuck(text, "re-drive or drop the dead letters that block their keys")
	case s.GetHeldStep() != nil:
		held := o.state().HeldStep(s)
		return stuck(text+"; "+held.Cause, held.Remedy)
	case reasons.Sum(func(m waits.Meaning) bool { return m.Clock == waits.DueTime }) == unconfirmed:
		return waiting(text, "wait until they are due, run them now with "+o.state().Command("workpulling jobs retry "+o.flow.Name+" ID")+
			", or cancel them with "+o.state().Command("workpulling jobs cancel "+o.flow.Name+" ID"))
	case reasons[waits.KeyBusy]+reasons[waits.Concurrency]+reasons[waits.Rate] > 0 && s.GetJobs().GetRunnable() == 0:
		return waiting(text, "wait, relax spec.keys or spec.limits, or cancel them")
	case reasons[waits.TaskConcurrency]+reasons[waits.TaskValue]+reasons[waits.TaskRate] > 0 && s.GetJobs().GetRunnable() == 0:
		return waiting(text, "wait, relax the limits of their tasks, or cancel them")
	case s.GetStallMessage() != "":
		return stuck(text+"; "+s.GetStallMessage(), "repair the workers")
	case s.GetDeadLetters() > 0:
		return waiting(text, "wait until the workers have done the jobs, and re-drive or drop each dead letter")
	}
	return waiting(text, "wait until the workers have done them")
}

// suspendedWithJobs returns the suspended tasks that have due jobs.
func suspendedWithJobs(s *protocolv1.FlowStats) (names []string) {
	for _, task := range flowstate.LimitedTasks(s) {
		if task.Suspended && task.Waiting > 0 {
			names = append(names, task.Type)
		}
	}
	return names
}

// lacksWorkers describes a deletion that waits for a worker, with the cause that a pool gives.
func (o *observation) lacksWorkers(cause string) flowstate.Problem {
	if len(o.pools) == 0 {
		return stuck(cause, "apply a pool with "+o.flow.Name+" in spec.flows to run the jobs, or move them to another flow with "+
			o.state().Command("workpulling queue export "+o.flow.Name)+" and `workpulling queue import`")
	}
	for i := range o.pools {
		for _, p := range o.pools[i].Status.Problems {
			if p.Severity == v1alpha1.SeverityError {
				return stuck(cause+": pool "+o.pools[i].Name+": "+p.Cause, cmp.Or(p.Remedy, "repair the pool"))
			}
		}
	}
	return waiting(cause, "wait for one or scale a pool up")
}

// deferredNote counts the jobs that more workers would not start. It is empty if there are none.
func deferredNote(jobs *protocolv1.JobCounts) string {
	if jobs.GetScheduled()+jobs.GetBlocked() == 0 {
		return ""
	}
	return fmt.Sprintf(" (%d scheduled for later, %d blocked by keys or limits)", jobs.Scheduled, jobs.Blocked)
}

// neverStored says whether it is certain that the queue holds nothing because no producer has ever opened it.
func (o *observation) neverStored() bool {
	if o.flow.Status.Queue != nil || o.stats.Stats != nil || o.flow.Annotations[AnnotationVolume] != "" {
		return false
	}
	if o.queueID() != string(o.flow.UID) {
		return false // an earlier flow has stored jobs in it
	}
	if o.flow.Spec.Queue.IsShared() {
		return o.set == nil // what is in the database only a producer could tell
	}
	if o.pod != nil {
		return !podhealth.RuntimeStarted(o.pod)
	}
	// Without a pod: a Memory queue is gone with it, and a Local queue is on a volume that was bound.
	return o.claim == nil || o.claim.Status.Phase != corev1.ClaimBound
}

func (o *observation) hint() string {
	if o.refusal.Found() {
		return " (" + o.refusal.Message() + ")"
	}
	if o.pod != nil {
		if problem := podhealth.Diagnose(o.pod); problem.Found() {
			return " (" + problem.Message() + ")"
		}
	}
	return ""
}
