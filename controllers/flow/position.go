package flow

import (
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// rememberPosition keeps the queue's position for a producer pod that starts without one. Like the
// watermark, a sequence that only rises waits for a status that is written anyway.
func (o *observation) rememberPosition(status *v1alpha1.WorkPullingFlowStatus) {
	s := o.stats.Stats
	if !o.stats.Connected || s.GetPosition() == nil {
		return
	}
	last := ptr.Deref(status.Position, v1alpha1.PositionStatus{})
	next := v1alpha1.PositionStatus{QueueID: flowstats.QueueID(s), RecoverNonce: s.Position.RecoverNonce, LastSequence: s.Position.LastSequence}
	continues := last.QueueID == next.QueueID && last.RecoverNonce == next.RecoverNonce
	rises := continues && next.LastSequence > last.LastSequence
	switch {
	case !flowstats.Loaded(s):
		if rises { // a halted producer reports what the queue should hold
			status.Position = &next
		}
	case rises && last.LastSequence > 0 && equality.Semantic.DeepEqual(*status, o.flow.Status):
	default:
		status.Position = &next
	}
}

// expectedPosition is what the producers are told of the queue. It has the sequence only during a
// recovery, because the document must not change with every job.
func expectedPosition(flow *v1alpha1.WorkPullingFlow) *runtimeconfig.QueuePosition {
	p := flow.Status.Position
	switch {
	case p == nil || p.QueueID != flow.QueueID():
		return nil
	case p.RecoverNonce != flow.Spec.RecoverNonce:
		return &runtimeconfig.QueuePosition{RecoverNonce: p.RecoverNonce, LastSequence: p.LastSequence}
	case flow.Spec.Queue.Type == v1alpha1.QueuePostgreSQL && (p.LastSequence > 0 || p.RecoverNonce > 0):
		return &runtimeconfig.QueuePosition{RecoverNonce: p.RecoverNonce, Used: p.LastSequence > 0}
	}
	return nil
}
