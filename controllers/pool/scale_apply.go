package pool

import (
	"context"
	"fmt"
	"time"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// afterConflict is how soon a pool is looked at again that was written since it was read.
const afterConflict = 100 * time.Millisecond

// moveReasons are the reasons of the Events that record the moves.
var moveReasons = map[scaleMove]string{wake: "Woken", sleep: "PutToSleep", resize: "Scaled"}

// decideScale decides on replicas, and asks around where the decision depends on it.
func (r *Reconciler) decideScale(ctx context.Context, o *observation, known *remembered) scalePlan {
	v := r.scaleView(o, known)
	v.Demand = r.observeDemand(ctx, o, &known.demand)
	if v.lastWorkerMayGo() {
		v.Trap, v.TrapUnknown = r.trap(ctx, o, known)
	}
	plan := planScale(v)
	if plan.Move == wake {
		v.PausedBy = r.pausedBy(ctx, o.pool, known)
		return planScale(v)
	}
	if plan.Ask {
		r.ask(ctx, o, known, o.snapshot.Workers)
		v.Workers, v.Asked = o.snapshot.Workers, true
	} else if plan.Move != resize {
		return plan
	}
	scaled := r.scaledObject(ctx, o.pool, known)
	v.ScaledObject, v.ScaledObjectUnknown = scaled.name, scaled.unknown
	return planScale(v)
}

// move carries the step out, if there is one, by the scale subresource alone. taken says that what was observed is over: by the step, or
// because the pool is another one than it was read to be, whoever wrote it; then again says how soon to look. A step that is refused becomes
// the condition, and everything else goes on.
func (r *Reconciler) move(ctx context.Context, o *observation, known *remembered) (again time.Duration, taken bool) {
	plan, pool := o.scale, o.pool
	if plan.Move == stay {
		return 0, false
	}
	if known.scale.movedFrom == pool.ResourceVersion {
		return afterConflict, true // the cache has not seen the last step yet
	}
	to := int32(plan.To)
	scale := &autoscalingv1.Scale{
		ObjectMeta: metav1.ObjectMeta{Namespace: pool.Namespace, Name: pool.Name, UID: pool.UID, ResourceVersion: pool.ResourceVersion},
		Spec:       autoscalingv1.ScaleSpec{Replicas: to},
	}
	switch err := r.Client.SubResource("scale").Update(ctx, pool, client.WithSubResourceBody(scale)); {
	case apierrors.IsConflict(err), apierrors.IsNotFound(err):
		log.FromContext(ctx).V(1).Info("Somebody else has written the pool; looking again", "move", plan.Move)
		return afterConflict, true
	case err != nil:
		log.FromContext(ctx).Info("Cannot set replicas", "move", plan.Move, "error", err.Error())
		o.scale = hold(v1alpha1.ReasonScaleFailed, fmt.Sprintf("replicas cannot be set to %d: %s", to, cause(err))).again(pollEvery)
		return 0, false
	}
	known.scale.movedFrom = pool.ResourceVersion
	r.Metrics.Step(pool.Namespace, pool.Name, string(plan.Move))
	r.Recorder.Eventf(pool, nil, corev1.EventTypeNormal, moveReasons[plan.Move], "Scaling", "Set replicas to %d: %s", to, plan.Why)
	return 0, true
}
