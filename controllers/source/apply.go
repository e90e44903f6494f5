package source

import (
	"context"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/networkpolicy"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

// apply writes the plan, and stops at the first failure. The problem describes the error.
func (r *Reconciler) apply(ctx context.Context, o *observation, p plan) (flowstate.Problem, error) {
	ownership := r.Keeper.SourceOwnership(o.source)
	for _, object := range p.unwanted {
		if err := ownership.Remove(ctx, object); err != nil {
			return children.Obstacle(v1alpha1.ReasonReconcileFailed, err), err
		}
	}
	for _, object := range p.objects {
		wrote, err := ownership.Ensure(ctx, object)
		if err != nil {
			reason := networkpolicy.RefusalReason(object, err)
			if _, isDeployment := object.(*appsv1.Deployment); isDeployment {
				reason = podhealth.WriteRefusal(err, v1alpha1.ReasonTemplateInvalid).Reason
			}
			return children.Obstacle(reason, err), err
		}
		if _, isDocument := object.(*corev1.ConfigMap); wrote && isDocument {
			children.RefreshConfiguration(ctx, r.Keeper.Client, o.pods, p.configHash)
		}
	}
	if err := children.ReplaceRevoked(ctx, r.Keeper.Client, r.Recorder, o.source, o.revoked); err != nil {
		return children.Obstacle(v1alpha1.ReasonReconcileFailed, err), err
	}
	if o.deployment == nil {
		return o.unreadable, nil
	}
	return flowstate.Problem{}, nil
}
