package pool

import (
	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/decoding"
)

func (o *observation) unreadable() bool { return decoding.SpecError(o.pool) != nil }

// keepWorkers makes the planner neither create nor dismiss workers for a spec that is unreadable.
// Drains that have begun continue, and a deletion still drains every worker.
func (o *observation) keepWorkers() {
	o.reconcileProblem = children.Unreadable(o.pool)
	s := &o.snapshot
	s.Unrecorded = true
	s.RollRuntime = false
	s.Revision = o.pool.Status.UpdateRevision
	s.Desired = max(s.Desired, count(s.Workers, Worker.live))
	if o.pool.HasAutoscaling() || o.pool.Spec.ScaleToZero != nil {
		o.scale.Condition = conditions.FalseBecause(v1alpha1.ConditionScalingActive, o.reconcileProblem)
	}
}
