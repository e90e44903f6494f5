package flow

import (
	"context"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/internal/runtimeedit"
	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
	"github.com/workpulling/workpulling/controllers/podbuilder"
)

// builder returns the builder of the flow's producer.
func (o *observation) builder(settings Settings) podbuilder.Builder {
	volume := podbuilder.Volume{AccessMode: o.storage.accessMode(), Claim: o.claim, AssignedIDs: o.assignedIDs}
	if o.claim == nil && o.set != nil && len(o.set.Spec.VolumeClaimTemplates) > 0 {
		volume.Claim = &o.set.Spec.VolumeClaimTemplates[0]
	}
	return podbuilder.Builder{Options: settings.Pods, Image: settings.Image, AccountPullSecrets: o.accountPullSecrets, Volume: volume}
}

// statefulSet builds the producer. What it adds to the builder's result is in no hash, and so
// replaces no pod.
func (o *observation) statefulSet(builder podbuilder.Builder, flow *v1alpha1.WorkPullingFlow) (*appsv1.StatefulSet, error) {
	set, err := builder.ProducerStatefulSet(flow)
	if err != nil {
		return nil, err
	}
	usermetadata.Inherit(set, o.inherited)
	usermetadata.Inherit(&set.Spec.Template, o.inherited)
	for i := range set.Spec.VolumeClaimTemplates {
		usermetadata.Inherit(&set.Spec.VolumeClaimTemplates[i], o.inherited)
	}
	// A restart is no drift: removing its annotation would undo or repeat it.
	if o.set != nil && o.set.Annotations[v1alpha1.LabelRevision] == set.Annotations[v1alpha1.LabelRevision] {
		if at := o.set.Spec.Template.Annotations[runtimeedit.AnnotationRestartedAt]; at != "" {
			set.Spec.Template.Annotations[runtimeedit.AnnotationRestartedAt] = at
		}
	}
	return set, nil
}

// observePodSettings finds out what the builder needs to know about the flow's namespace.
func (r *Reconciler) observePodSettings(ctx context.Context, o *observation) (err error) {
	if r.Settings.Pods.NeedsAccount(o.flow.Spec.Producer.Template) {
		o.accountPullSecrets, err = children.PullSecretsOf(ctx, r.Live, o.flow.Namespace, podbuilder.ProducerServiceAccount(o.flow))
		if err != nil {
			return err
		}
	}
	if o.set == nil || !o.flow.Spec.Queue.HasVolume() {
		return nil
	}
	_, o.assignedIDs = o.set.Spec.Template.Annotations[podbuilder.AnnotationAssignedIDs]
	if o.refusal.Reason == "" {
		return nil
	}
	return r.chooseIDs(ctx, o)
}

// chooseIDs switches between fixed and assigned ids if admission refuses the current choice and
// accepts the other. A Local queue needs an fsGroup: OpenShift assigns one and refuses any other,
// while most clusters assign none. Dry runs tell them apart without knowing the platform's rules.
func (r *Reconciler) chooseIDs(ctx context.Context, o *observation) error {
	builder := o.builder(r.Settings)
	for _, assigned := range []bool{o.assignedIDs, !o.assignedIDs} {
		builder.Volume.AssignedIDs = assigned
		set, err := o.statefulSet(builder, o.flow)
		if err != nil {
			return err
		}
		if r.tryPod(ctx, set, o.missingPod()).Reason == "" {
			o.assignedIDs = assigned
			break
		}
	}
	return nil
}
