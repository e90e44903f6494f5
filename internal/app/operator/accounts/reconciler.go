// Package accounts keeps the ServiceAccount of each access.Role, with its rights, in every namespace
// that has a flow. Flows do not depend on it.
package accounts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	appsv1 "k8s.io/api/apps/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/events"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/internal/kube/access"
)

// The operator can grant only what it holds. Its optional right to forward ports is in config/access.
// +kubebuilder:rbac:groups=workpulling.dev,resources=workpullingflows/jobs,verbs=browse;cancel;create;delete;export;get;import;list;read;read-payload;read-result;run;update

// Reconciler reconciles one namespace at a time.
type Reconciler struct {
	Keeper   children.Keeper
	Recorder events.EventRecorder
	// forwards holds the namespaces in which the operator is known to have the right to forward ports.
	forwards sync.Map
}

// SetupWithManager registers the reconciler as a controller.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager, options controller.Options) error {
	namespace := handler.EnqueueRequestsFromMapFunc(func(_ context.Context, obj client.Object) []reconcile.Request {
		return []reconcile.Request{{Name: obj.GetNamespace()}}
	})
	specChanged := builder.WithPredicates(predicate.GenerationChangedPredicate{})
	ours := builder.WithPredicates(predicate.NewPredicateFuncs(func(obj client.Object) bool {
		return slices.ContainsFunc(access.Roles(), func(role access.Role) bool { return strings.HasPrefix(obj.GetName(), role.Name()) })
	}))
	err := ctrl.NewControllerManagedBy(mgr).Named("access-accounts").WithOptions(options).
		Watches(&v1alpha1.WorkPullingFlow{}, namespace, specChanged).
		Watches(&appsv1.StatefulSet{}, namespace, specChanged).
		Watches(&corev1.Pod{}, namespace, builder.WithPredicates(sharingChanged)).
		Watches(&corev1.ServiceAccount{}, namespace, ours).
		Watches(&rbacv1.Role{}, namespace, ours).
		Watches(&rbacv1.RoleBinding{}, namespace, ours).
		Complete(r)
	if err != nil {
		return fmt.Errorf("setting up the controller of access accounts: %w", err)
	}
	return nil
}

// sharingChanged passes the only events of pods that change planForwarding's result.
var sharingChanged = predicate.Funcs{
	CreateFunc: func(e event.CreateEvent) bool { return isSharedProducer(e.Object) },
	DeleteFunc: func(e event.DeleteEvent) bool { return isSharedProducer(e.Object) },
	UpdateFunc: func(e event.UpdateEvent) bool { return isSharedProducer(e.ObjectOld) != isSharedProducer(e.ObjectNew) },
}

func isSharedProducer(obj client.Object) bool {
	pod, ok := obj.(*corev1.Pod)
	return ok && pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleProducer && isShared(pod)
}

// Reconcile creates, updates or removes the accounts of the namespace that the request names.
func (r *Reconciler) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	var flows v1alpha1.WorkPullingFlowList
	var sets appsv1.StatefulSetList
	var pods corev1.PodList
	cache, in := r.Keeper.Client, client.InNamespace(request.Name)
	producers := client.MatchingLabels{v1alpha1.LabelRole: v1alpha1.RoleProducer}
	if err := errors.Join(
		cache.List(ctx, &flows, in, client.Limit(1)), cache.List(ctx, &sets, in, producers, client.UnsafeDisableDeepCopy),
		cache.List(ctx, &pods, in, producers, client.UnsafeDisableDeepCopy),
	); err != nil {
		return ctrl.Result{}, fmt.Errorf("listing flows and their producers: %w", err)
	}
	forwarding := planForwarding(sets.Items, pods.Items)
	if len(flows.Items) > 0 && len(forwarding) > 0 {
		if allowed, err := r.mayForward(ctx, request.Name); err != nil {
			return ctrl.Result{}, err
		} else if !allowed {
			clear(forwarding)
		}
	}
	var errs []error
	for _, role := range access.Roles() {
		a := planAccount(request.Name, role, forwarding[role])
		if len(flows.Items) == 0 {
			errs = append(errs, r.Keeper.Remove(ctx, a.binding), r.Keeper.Remove(ctx, a.role), r.Keeper.Remove(ctx, a.serviceAccount))
		} else if err := r.ensure(ctx, a); !children.NamespaceTerminating(err) {
			errs = append(errs, err)
			// The accounts have no status, so a flow carries the cause.
			if apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || errors.As(err, new(*children.NameConflictError)) {
				r.Recorder.Eventf(&flows.Items[0], a.serviceAccount, corev1.EventTypeWarning, "AccountRefused", "Creating",
					"The command line cannot use the role %s: %.700s. If a policy requires labels, set the chart value inheritedMetadata.",
					role.Name(), err.Error())
			}
		}
	}
	err := errors.Join(errs...)
	if err != nil || len(flows.Items) == 0 {
		r.forwards.Delete(request.Name) // the right may have been withdrawn
	}
	return ctrl.Result{}, err
}

// mayForward reports whether the operator can grant port-forwards in a namespace. Trying to would
// put a refused write into the cluster's audit log at every reconcile.
func (r *Reconciler) mayForward(ctx context.Context, namespace string) (bool, error) {
	if _, known := r.forwards.Load(namespace); known {
		return true, nil
	}
	review := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{
		ResourceAttributes: &authorizationv1.ResourceAttributes{Namespace: namespace, Verb: "create", Resource: "pods", Subresource: "portforward"},
	}}
	// A review is not stored, so the client must not look for it in its cache.
	if err := r.Keeper.Client.Create(ctx, review, client.DisableReadYourWritesConsistency); err != nil {
		return false, fmt.Errorf("checking the operator's right to forward ports: %w", err)
	}
	if review.Status.Allowed {
		r.forwards.Store(namespace, struct{}{})
	}
	return review.Status.Allowed, nil
}

func (r *Reconciler) ensure(ctx context.Context, a account) error {
	if _, err := r.Keeper.Ensure(ctx, a.serviceAccount); err != nil {
		if errors.As(err, new(*children.NameConflictError)) { // somebody else's account must not get the rights
			return errors.Join(err, r.Keeper.Remove(ctx, a.binding))
		}
		return err
	}
	_, err := r.Keeper.Ensure(ctx, a.role)
	if err == nil {
		_, err = r.Keeper.Ensure(ctx, a.binding)
	}
	return err
}
