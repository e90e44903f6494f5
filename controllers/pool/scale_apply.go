package pool

import (
	"context"
	"fmt"
	"time"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// conflictRetry is how soon to reconcile a pool that has changed since it was read.
const conflictRetry = 100 * time.Millisecond

var scaleEventReasons = map[scaleAction]string{wake: "Woken", sleep: "PutToSleep", resize: "Scaled"}

// decideScale plans replicas. It queries workers and the API server only if the plan needs them.
func (r *Reconciler) decideScale(ctx context.Context, o *observation, state *poolState) scalePlan {
	v := r.scaleView(o, state)
	v.Demand = r.observeDemand(ctx, o, &state.demand)
	if v.mayScaleToZero() {
		v.WakeBlocker, v.WakeBlockerUnknown = r.wakeBlocker(ctx, o, state)
	}
	plan := planScale(v)
	if plan.Action == wake {
		v.PausedBy = r.kedaStop(ctx, o.pool, state)
		return planScale(v)
	}
	if plan.NeedsQuery {
		r.queryWorkers(ctx, o, state, o.snapshot.Workers)
		v.Workers = o.snapshot.Workers
		v.Queried = true
	} else if plan.Action != resize {
		return plan
	}
	scaled := r.scaledObject(ctx, o.pool, state)
	v.ScaledObject = scaled.name
	v.ScaledObjectUnknown = scaled.unknown
	return planScale(v)
}

// applyScale writes the planned replicas through the scale subresource. stale means that the pool has
// changed, by this write or another, so the reconcile must end and return requeue. Any other failure
// goes into ScalingActive, and the reconcile continues.
func (r *Reconciler) applyScale(ctx context.Context, o *observation, state *poolState) (requeue time.Duration, stale bool) {
	plan := o.scale
	pool := o.pool
	if plan.Action == stay {
		return 0, false
	}
	if state.scale.scaledVersion == pool.ResourceVersion {
		return conflictRetry, true // the cache is behind, so the write would be refused
	}
	to := int32(plan.To)
	scale := &autoscalingv1.Scale{
		Namespace: pool.Namespace, Name: pool.Name, UID: pool.UID, ResourceVersion: pool.ResourceVersion,
		Spec: autoscalingv1.ScaleSpec{Replicas: to},
	}
	switch err := r.Client.SubResource("scale").Update(ctx, pool, client.WithSubResourceBody(scale)); {
	case apierrors.IsConflict(err), apierrors.IsNotFound(err):
		log.FromContext(ctx).V(1).Info("Somebody else has written the pool; looking again", "move", plan.Action)
		state.scale.scaledVersion = pool.ResourceVersion
		return conflictRetry, true
	case err != nil:
		log.FromContext(ctx).Info("Cannot set replicas", "move", plan.Action, "error", err.Error())
		o.scale = keepReplicas(v1alpha1.ReasonScaleFailed, fmt.Sprintf("replicas cannot be set to %d: %s", to, stableErrorText(err))).withRequeue(pollInterval)
		return 0, false
	}
	state.scale.scaledVersion = pool.ResourceVersion
	r.Metrics.Step(pool.Namespace, pool.Name, string(plan.Action))
	r.Recorder.Eventf(pool, nil, corev1.EventTypeNormal, scaleEventReasons[plan.Action], "Scaling", "Set replicas to %d: %s", to, plan.Why)
	return 0, true
}
