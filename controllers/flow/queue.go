package flow

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func (o *observation) queueAvailable(producer conditions.Condition, a applied) conditions.Condition {
	const kind = v1alpha1.ConditionQueueAvailable
	if problem := o.volumeProblem(); problem.Found() {
		return conditions.FalseBecause(kind, problem)
	}
	if c, found := o.standbyQueue(); found {
		return c
	}
	s := o.stats.Stats
	switch {
	case !o.stats.Connected && producer.Status == metav1.ConditionTrue:
		// It was here a moment ago and connects again: what was true is repeated.
		if before, found := o.lastTold(kind); found {
			return before
		}
		return conditions.Unknown(kind, producer.Reason, "")
	case !o.stats.Connected:
		return conditions.Unknown(kind, producer.Reason, "not known before the producer reports")
	}
	warning := o.state().First(kind, s)
	switch problem, full := o.queueProblem(s), flowstate.BacklogFull(s); {
	case problem.Found():
		if problem.Reason == v1alpha1.ReasonQueueFull && a.resizeRefused.Found() {
			problem.Cause += ", and the volume cannot grow: " + a.resizeRefused.Cause
		}
		return conditions.FalseBecause(kind, problem)
	case a.resizeRefused.Found():
		refused := a.resizeRefused.Causing("the volume cannot grow").AsWarning()
		refused.Remedy = cmp.Or(refused.Remedy,
			"set spec.queue.local.size back to "+o.claim.Spec.Resources.Requests.Storage().String()+", or allow expansion in the StorageClass")
		return conditions.TrueWith(kind, refused)
	case full.Found():
		return conditions.TrueWith(kind, full)
	case s.BacklogFull: // the ordinary state of a busy flow without a backlog
		return conditions.TrueWith(kind, flowstate.Problem{
			Reason: v1alpha1.ReasonBacklogFull, Severity: v1alpha1.SeverityTransient,
			Cause: "the flow has no backlog and no free worker, so submitters have to wait", Remedy: "add workers, or raise spec.backlog",
		})
	case o.resizing():
		return conditions.True(kind, v1alpha1.ReasonVolumeResizing, "the volume grows to "+ptr.To(o.flow.Spec.Queue.VolumeSize()).String())
	case o.startedEmpty():
		return conditions.TrueWith(kind, flowstate.Warning(v1alpha1.ReasonQueueStartedEmpty,
			"the store did not hold queue "+o.queueID()+", so it was created empty", "if you expected jobs, check the id and restore the volume or database"))
	case warning.Found():
		return conditions.TrueWith(kind, warning)
	case o.oversized().Found():
		return conditions.TrueWith(kind, o.oversized())
	}
	return conditions.True(kind, v1alpha1.ReasonQueueReady, s.QueueMessage)
}

// queueProblem says why the queue of a leader or a standby takes no jobs.
func (o *observation) queueProblem(s *protocolv1.FlowStats) flowstate.Problem {
	problem := o.state().QueueProblem(s)
	if problem.Reason == v1alpha1.ReasonQueueForeign {
		problem.Remedy = o.foreignRemedy()
	}
	return problem
}

// volumeProblem says why the producer of a Local queue cannot use its volume.
func (o *observation) volumeProblem() flowstate.Problem {
	switch missing := volumeOf(o.flow, o.claim).missing; {
	case !o.flow.Spec.Queue.HasVolume():
		return flowstate.Problem{}
	case missing.Found():
		return missing
	case o.refusal.Reason == v1alpha1.ReasonVolumeRefused:
		return o.refusal
	case o.nodeLost != "":
		return flowstate.New(v1alpha1.ReasonVolumeNodeLost, "node "+o.nodeLost+", where the producer and its volume are, is gone or not ready",
			"bring it back; or make sure that it is off, run `kubectl taint node "+o.nodeLost+
				" node.kubernetes.io/out-of-service=nodeshutdown:NoExecute`, and remove that taint once it is repaired")
	case o.claim == nil:
		return o.storage.problem
	case o.claim.Status.Phase == corev1.ClaimBound:
		return flowstate.Problem{}
	}
	pending := flowstate.New(v1alpha1.ReasonVolumePending, "its provisioner has not made a volume yet",
		"see `kubectl describe pvc -n "+o.flow.Namespace+" "+o.claim.Name+"`")
	if o.claimIsNew {
		pending.Severity, pending.Remedy = v1alpha1.SeverityTransient, "wait, and if this lasts, "+pending.Remedy
	}
	if o.pod != nil {
		pending.Cause = cmp.Or(podhealth.Diagnose(o.pod).Cause, pending.Cause)
	}
	return cmp.Or(o.storage.problem, pending).Causing("PersistentVolumeClaim " + o.claim.Name + " is not bound")
}

func (o *observation) resizing() bool {
	if o.claim == nil || o.claim.Status.Phase != corev1.ClaimBound {
		return false
	}
	want, have := o.flow.Spec.Queue.VolumeSize(), o.claim.Status.Capacity[corev1.ResourceStorage]
	asked := o.claim.Spec.Resources.Requests[corev1.ResourceStorage]
	return !have.IsZero() && asked.Equal(want) && have.Cmp(asked) < 0
}
