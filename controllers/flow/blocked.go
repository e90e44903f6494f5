package flow

import (
	"context"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

// A producer is blocked if its pod or claim is refused, or its runtime cannot start. The update
// policy protects running pods only, so a blocked producer takes a correction at once.

// annotationRetry is changed on a StatefulSet to end its controller's back-off, which grows to a
// quarter of an hour.
const annotationRetry = "workpulling.dev/retry"

// refusalReasons are the reasons with which the API server objects to a pod or claim.
var refusalReasons = []string{
	v1alpha1.ReasonQuotaExceeded, v1alpha1.ReasonTemplateInvalid, v1alpha1.ReasonServiceAccountNotFound, v1alpha1.ReasonVolumeRefused,
}

// missingPod returns the name of the first pod that the StatefulSet lacks, or "".
func (o *observation) missingPod() string {
	for ordinal := range ptr.Deref(o.set.Spec.Replicas, 1) {
		name := fmt.Sprintf("%s-%d", o.set.Name, ordinal)
		if !slices.ContainsFunc(o.pods, func(pod corev1.Pod) bool { return pod.Name == name }) {
			return name
		}
	}
	return ""
}

// observeRefusal asks the API server whether it would admit a missing pod and its claim. The
// StatefulSet's controller reports a refusal in Events only.
func (r *Reconciler) observeRefusal(ctx context.Context, o *observation) flowstate.Problem {
	if o.missingPod() == "" || r.Clock.Since(o.set.CreationTimestamp.Time) <= podGrace {
		return flowstate.Problem{}
	}
	if o.claim == nil && len(o.set.Spec.VolumeClaimTemplates) > 0 {
		claim := o.set.Spec.VolumeClaimTemplates[0].DeepCopy()
		claim.Namespace, claim.Name = o.flow.Namespace, claimName(o.flow)
		if err := client.IgnoreAlreadyExists(r.Direct.Create(ctx, claim, client.DryRunAll)); err != nil {
			problem := podhealth.ClaimRefusal(err, v1alpha1.ReasonVolumeRefused)
			if problem.Reason == v1alpha1.ReasonQuotaExceeded {
				problem.Reason = v1alpha1.ReasonVolumeRefused
			}
			return problem
		}
	}
	return r.tryPod(ctx, o.set, o.missingPod())
}

// tryPod creates a pod of set in a dry run.
func (r *Reconciler) tryPod(ctx context.Context, set *appsv1.StatefulSet, name string) flowstate.Problem {
	template := set.Spec.Template.DeepCopy()
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Namespace, pod.Name = set.Namespace, name
	for _, claim := range set.Spec.VolumeClaimTemplates {
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{
			Name:                  claim.Name,
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.Name + "-" + pod.Name},
		})
	}
	if err := client.IgnoreAlreadyExists(r.Direct.Create(ctx, pod, client.DryRunAll)); err != nil {
		return podhealth.Refusal(err, pod)
	}
	return flowstate.Problem{}
}

func (o *observation) blocked() bool {
	return slices.Contains(refusalReasons, o.refusal.Reason) ||
		slices.ContainsFunc(o.pods, func(pod corev1.Pod) bool { return podhealth.RuntimeBlocked(&pod) })
}

// claimTemplateOutdated reports whether the StatefulSet would create its first claim with a size
// that the flow no longer asks for, or cannot create it and lacks the current metadata. Claim
// templates are immutable, so the set must be replaced.
func (o *observation) claimTemplateOutdated() bool {
	return o.claim == nil && len(o.pods) == 0 && o.wantsPod() &&
		slices.ContainsFunc(o.set.Spec.VolumeClaimTemplates, func(claim corev1.PersistentVolumeClaim) bool {
			current := usermetadata.Copy(&claim)
			usermetadata.Set(current, o.claimMetadata())
			return !claim.Spec.Resources.Requests.Storage().Equal(o.flow.Spec.Queue.VolumeSize()) ||
				o.refusal.Found() && !usermetadata.Equal(current, &claim)
		})
}

// blockedOutdatedPods are the blocked pods that wait for their deletion to get a staged template.
func (o *observation) blockedOutdatedPods() []corev1.Pod {
	set := o.set
	if set.Spec.UpdateStrategy.Type != appsv1.OnDeleteStatefulSetStrategyType || set.Status.ObservedGeneration != set.Generation {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(o.pods), func(pod corev1.Pod) bool {
		return !podhealth.RuntimeBlocked(&pod) || pod.Labels[appsv1.StatefulSetRevisionLabel] == set.Status.UpdateRevision
	})
}

// unblockPods makes the StatefulSet try again once a blocked producer can start.
func (r *Reconciler) unblockPods(ctx context.Context, o *observation) error {
	if !o.wantsPod() {
		return nil
	}
	for _, pod := range o.blockedOutdatedPods() {
		// The version in the precondition spares a pod that has started since.
		err := r.Client.Delete(ctx, &pod, client.Preconditions{UID: &pod.UID, ResourceVersion: &pod.ResourceVersion})
		if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("deleting pod %s, which cannot start: %w", pod.Name, err)
		}
		r.Recorder.Eventf(o.flow, &pod, corev1.EventTypeNormal, "ProducerReplaced", "Replacing",
			"Deleted pod %s, which cannot start, so that it gets the current runtime", pod.Name)
	}
	before, _ := o.lastTold(v1alpha1.ConditionProducerAvailable)
	if o.pod != nil || o.refusal.Reason != "" || !slices.Contains(refusalReasons, before.Reason) {
		return nil
	}
	after := o.set.DeepCopy()
	metav1.SetMetaDataAnnotation(&after.ObjectMeta, annotationRetry, o.flow.ResourceVersion)
	if err := client.IgnoreNotFound(r.Client.Patch(ctx, after, client.MergeFrom(o.set))); err != nil {
		return fmt.Errorf("asking the StatefulSet to try again: %w", err)
	}
	return nil
}
