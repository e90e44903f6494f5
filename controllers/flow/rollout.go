package flow

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/runtimeedit"
	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
	"github.com/workpulling/workpulling/controllers/podbuilder"
)

// onDelete lets a StatefulSet's template change while its pods keep running.
var onDelete = appsv1.StatefulSetUpdateStrategy{Type: appsv1.OnDeleteStatefulSetStrategyType}

// rollout says what becomes of the template of a StatefulSet.
type rollout string

const (
	// keep leaves the template as it was applied: only the runtime or the way to build has changed.
	keep rollout = "keep"
	// relabel is keep with new inherited metadata. It leaves the running pods alone.
	relabel rollout = "relabel"
	// verify writes the template again if anyone has changed it since.
	verify rollout = "verify"
	// replace writes the template, and lets the StatefulSet replace the pods that differ from it.
	replace rollout = "replace"
	// stage writes the template, and leaves the running pods alone.
	stage rollout = "stage"
)

// rollout decides by what was recorded when the template was applied, and by the pods.
func (o *observation) rollout(desired *appsv1.StatefulSet) rollout {
	same := func(key string) bool { return o.set.Annotations[key] == desired.Annotations[key] }
	sameBuild, policy := same(podbuilder.AnnotationTemplateHash), o.flow.Spec.Runtime.UpdatePolicy
	newMetadata := usermetadata.Reinherit(usermetadata.Copy(&o.set.Spec.Template), o.inherited)
	unchanged, staged := sameBuild && !newMetadata, o.set.Spec.UpdateStrategy.Type == onDelete.Type
	switch {
	case !same(v1alpha1.LabelRevision):
		return replace
	case unchanged && !staged:
		return verify
	case o.rollingOut(desired), unchanged && o.podsMatchTemplate():
		return replace // in the second case this only ends OnDelete
	case unchanged:
		return verify
	case !sameBuild && policy == v1alpha1.UpdateRolling:
		return replace
	case sameBuild, policy == v1alpha1.UpdateManual, o.blocked():
		return stage
	case newMetadata:
		return relabel
	}
	return keep
}

// rollingOut reports whether a pod has to be replaced to match desired, which may be nil. A runtime
// that the update policy holds back does not count.
func (o *observation) rollingOut(desired *appsv1.StatefulSet) bool {
	if desired == nil {
		return false
	}
	return runtimeedit.Restarting(&desired.Spec.Template, o.pods) || slices.ContainsFunc(o.pods, func(pod corev1.Pod) bool {
		const runtime = v1alpha1.AnnotationRuntimeRevision
		return pod.Labels[v1alpha1.LabelRevision] != desired.Annotations[v1alpha1.LabelRevision] ||
			o.flow.Spec.Runtime.UpdatePolicy == v1alpha1.UpdateRolling && pod.Annotations[runtime] != desired.Annotations[runtime]
	})
}

// podsMatchTemplate reports whether every pod exists and was made from the StatefulSet's template.
func (o *observation) podsMatchTemplate() bool {
	status := &o.set.Status
	return o.missingPod() == "" && status.ObservedGeneration == o.set.Generation &&
		!slices.ContainsFunc(o.pods, func(pod corev1.Pod) bool { return pod.Labels[appsv1.StatefulSetRevisionLabel] != status.UpdateRevision })
}
