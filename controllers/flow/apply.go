package flow

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/internal/patch"
	"github.com/workpulling/workpulling/controllers/networkpolicy"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// applied is what came of an apply, for the status.
type applied struct {
	renewIn time.Duration
	// certificateTrouble is what a person has to look at before the certificate ends.
	certificateTrouble string
	// obstacle is what keeps the producer from being made or from working.
	obstacle flowstate.Problem
	// resizeRefused is why the volume's claim could not be enlarged.
	resizeRefused flowstate.Problem
}

// apply brings the plan about. Everything that the producer mounts is there before the producer.
func (r *Reconciler) apply(ctx context.Context, o *observation, p plan) (applied, error) {
	a := applied{obstacle: o.accountProblem}
	if err := r.protectQueue(ctx, o, p); err != nil {
		if !apierrors.IsConflict(err) {
			a.obstacle = children.Obstacle(v1alpha1.ReasonReconcileFailed, err)
		}
		return a, err
	}
	issued, err := r.ensureCertificate(ctx, o.flow)
	a.renewIn, a.certificateTrouble = issued.RenewIn, issued.Trouble
	switch {
	case err != nil:
		a.obstacle = children.Obstacle(v1alpha1.ReasonCertificatePending, err)
		return a, err
	case issued.Missing != "":
		a.obstacle = flowstate.Problem{Reason: v1alpha1.ReasonCertificatePending, Cause: issued.Missing}
		if o.set == nil {
			return a, nil
		}
	}
	if o.set == nil && o.unreadable.Found() {
		a.obstacle = o.unreadable
		return a, nil
	}
	for _, object := range p.unwanted {
		if err := o.ownership.Remove(ctx, object); err != nil {
			a.obstacle = children.Obstacle(v1alpha1.ReasonReconcileFailed, err)
			return a, err
		}
	}
	for _, object := range p.objects {
		wrote, err := r.ensureChild(ctx, o, object)
		if err != nil {
			a.obstacle = children.Obstacle(networkpolicy.RefusalReason(object, err), err)
			return a, err
		}
		if _, document := object.(*corev1.ConfigMap); wrote && document {
			children.RefreshConfiguration(ctx, r.Client, o.pods, p.configHash)
		}
	}
	if err := r.ensureStatefulSet(ctx, o, p.set); err != nil {
		a.obstacle = children.Obstacle(podhealth.WriteRefusal(err, v1alpha1.ReasonTemplateInvalid).Reason, err)
		return a, err
	}
	if err := r.unblockPods(ctx, o); err != nil {
		return a, err
	}
	if err := r.replaceLost(ctx, o); err != nil {
		return a, err
	}
	if err := children.ReplaceRevoked(ctx, r.Client, r.Recorder, o.flow, p.replace); err != nil {
		return a, err
	}
	if p.growClaim {
		if a.resizeRefused, err = r.growClaim(ctx, o); err != nil {
			return a, err
		}
	}
	pods := make([]client.Object, len(o.pods))
	for i := range o.pods {
		pods[i] = &o.pods[i]
	}
	if _, err := o.ownership.SyncMetadata(ctx, pods...); err != nil {
		a.obstacle = children.Obstacle(v1alpha1.ReasonReconcileFailed, err)
		return a, err
	}
	return a, nil
}

// ensureChild writes one of the flow's objects. If a policy denies the overlap of its two Services,
// either of which may be the denied one, the intake Service gives up the workers' port.
func (r *Reconciler) ensureChild(ctx context.Context, o *observation, desired client.Object) (bool, error) {
	wrote, denial := o.ownership.Ensure(ctx, desired)
	service, isService := desired.(*corev1.Service)
	// Only the message tells Gatekeeper's policy of unique selectors from other denials.
	if !isService || denial == nil || !strings.Contains(denial.Error(), "same selector") {
		return wrote, denial
	}
	key := client.ObjectKey{Namespace: o.flow.Namespace, Name: runtimeconfig.IntakeName(o.flow.Name)}
	r.Recorder.Eventf(o.flow, nil, corev1.EventTypeWarning, "WorkersPortDenied", "Reconciling",
		"A policy denies the workers' port on Service %s, so workers wait for DNS when all producers move", key.Name)
	if service.Name == key.Name {
		children.DenyWorkersPort(service, denial)
	}
	intake := &corev1.Service{}
	err := r.Client.Get(ctx, key, intake)
	if err == nil && o.ownership.Includes(intake) {
		before := client.MergeFrom(intake.DeepCopy())
		children.DenyWorkersPort(intake, denial)
		err = r.Client.Patch(ctx, intake, before)
	}
	if client.IgnoreNotFound(err) != nil {
		return false, fmt.Errorf("removing the workers' port from Service %s: %w", key.Name, err)
	}
	return o.ownership.Ensure(ctx, desired)
}

// growClaim asks for the volume size of the spec. The problem is the API server's refusal.
func (r *Reconciler) growClaim(ctx context.Context, o *observation) (flowstate.Problem, error) {
	grown := o.claim.DeepCopy()
	grown.Spec.Resources.Requests[corev1.ResourceStorage] = o.flow.Spec.Queue.VolumeSize()
	switch err := r.Client.Patch(ctx, grown, client.MergeFrom(o.claim)); {
	case apierrors.IsForbidden(err) || apierrors.IsInvalid(err):
		return podhealth.ClaimRefusal(err, v1alpha1.ReasonVolumeResizeRefused), nil
	case err != nil:
		return flowstate.Problem{}, fmt.Errorf("patching the volume's claim: %w", err)
	}
	return flowstate.Problem{}, nil
}

// protectQueue takes the volume and the producer out of the garbage collector's reach and records
// where the jobs are. It runs first, so that no other failure leaves the jobs unprotected.
func (r *Reconciler) protectQueue(ctx context.Context, o *observation, p plan) error {
	if err := r.applyClaim(ctx, o, p); err != nil {
		return err
	}
	if !maps.Equal(o.flow.Annotations, p.annotations) {
		// The lock keeps a queue id that a user has set meanwhile.
		before := client.MergeFromWithOptions(o.flow.DeepCopy(), client.MergeFromWithOptimisticLock{})
		o.flow.Annotations = p.annotations
		if err := r.Client.Patch(ctx, o.flow, before); err != nil {
			return fmt.Errorf("recording the queue's id and volume: %w", err)
		}
	}
	if err := o.ownership.EnsureAnchor(ctx); err != nil || o.set == nil {
		return err
	}
	return o.ownership.Adopt(ctx, o.set)
}

func (r *Reconciler) applyClaim(ctx context.Context, o *observation, p plan) (err error) {
	// Patch even before a delete: Client waits for its cache, which sees only labelled claims.
	if p.claim != nil {
		err = r.Client.Patch(ctx, p.claim, client.MergeFrom(o.claim))
	}
	if err == nil && p.deleteClaim {
		err = r.Client.Delete(ctx, o.claim, client.Preconditions{UID: &o.claim.UID})
	}
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("writing PersistentVolumeClaim %s: %w", o.claim.Name, err)
	}
	return nil
}

// witness is what an Event about the end of the flow is about. A namespace that is being deleted takes no Events any more; those about the
// namespace itself are kept in the namespace default, where a Confined operator makes none: there is no witness then.
func (o *observation) witness() runtime.Object {
	if o.namespace == nil {
		return nil
	}
	if o.namespace.DeletionTimestamp != nil {
		return o.namespace
	}
	return o.flow
}

// release removes what no owner reference removes, and lets the flow go.
func (r *Reconciler) release(ctx context.Context, o *observation, p plan) error {
	if !r.Settings.Confined {
		binding := clusterRoleBinding(o.flow, r.Settings.TokenReviewerClusterRole)
		if err := client.IgnoreNotFound(r.Client.Delete(ctx, binding)); err != nil {
			return fmt.Errorf("deleting the ClusterRoleBinding: %w", err)
		}
	}
	if o.namespace != nil && o.namespace.DeletionTimestamp == nil {
		if err := r.applyClaim(ctx, o, p); err != nil {
			return err
		}
		if err := o.ownership.Release(ctx); err != nil {
			return err
		}
		if err := r.Issuer.Forget(ctx, o.flow.Namespace, runtimeconfig.ProducerName(o.flow.Name)); err != nil {
			return err
		}
	}
	released, err := patch.RemoveFinalizer(ctx, r.Client, o.flow, v1alpha1.FinalizerFlow)
	if err != nil {
		return err
	}
	if witness := o.witness(); released && witness != nil {
		// The flow is named as the related object too: Events about one namespace that differ in their text alone are taken for repeats.
		r.Recorder.Eventf(witness, o.flow, corev1.EventTypeNormal, "Released", "Deleting", "Released WorkPullingFlow %s: %s", o.flow.Name, p.ending.why)
	}
	if o.set != nil {
		r.verified.forget(o.set.UID)
	}
	r.Stats.Forget(client.ObjectKeyFromObject(o.flow))
	r.Metrics.ForgetFlow(o.flow.Namespace, o.flow.Name)
	return nil
}
