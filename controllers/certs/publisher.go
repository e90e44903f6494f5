package certs

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const (
	// annotationPublisher marks the bundle of a subscriber. Its value is the authority's Secret, so
	// that two installations in one namespace do not overwrite each other's bundle.
	annotationPublisher = "workpulling.dev/published-by"
	// republishInterval is how soon a bundle follows changes that cause no event: a replaced CA
	// or another namespace's issuer. It is far below the pause between the steps of a rotation.
	republishInterval = 15 * time.Second
)

// Publisher creates the trust bundles of Issuer.Subscribers, and deletes those of namespaces that
// have unsubscribed. The name of a request is a namespace.
type Publisher struct {
	Issuer *Issuer
	// Direct has no cache. It writes to the operator's namespace if that is not watched.
	Direct   client.Client
	Recorder events.EventRecorder
}

// SetupWithManager registers the publisher as a controller.
func (p *Publisher) SetupWithManager(mgr ctrl.Manager, options controller.Options) error {
	subscribers := p.Issuer.Subscribers
	atStart := source.Func(func(_ context.Context, queue workqueue.TypedRateLimitingInterface[reconcile.Request]) error {
		for _, namespace := range append([]string{subscribers.Home}, subscribers.Watched...) {
			queue.Add(reconcile.Request{Name: namespace})
		}
		return nil
	})
	builder := ctrl.NewControllerManagedBy(mgr).Named("ca-bundle").WithOptions(options).WatchesRawSource(atStart).
		Watches(&corev1.ConfigMap{}, handler.EnqueueRequestsFromMapFunc(namespaceOfBundle))
	if !subscribers.Confined {
		builder = builder.WatchesMetadata(namespaceMetadata(), &handler.EnqueueRequestForObject{})
	}
	if err := builder.Complete(p); err != nil {
		return fmt.Errorf("setting up the controller of trust bundles: %w", err)
	}
	return nil
}

func namespaceOfBundle(_ context.Context, obj client.Object) []reconcile.Request {
	if obj.GetName() != runtimeconfig.CAConfigMapName {
		return nil
	}
	return []reconcile.Request{{Name: obj.GetNamespace()}}
}

// Reconcile publishes or withdraws the bundle of one namespace.
func (p *Publisher) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	namespace := request.Name
	subscription, err := p.Issuer.Subscribers.lookUp(ctx, namespace)
	if err != nil {
		return ctrl.Result{}, err
	}
	if !subscription.active {
		return ctrl.Result{}, p.withdraw(ctx, namespace)
	}
	// A namespace that is gone or terminating needs no bundle.
	if err := client.IgnoreNotFound(p.publish(ctx, namespace)); err != nil && !children.NamespaceTerminating(err) {
		reason := v1alpha1.ReasonReconcileFailed
		if conflict := (*children.NameConflictError)(nil); errors.As(err, &conflict) {
			reason = v1alpha1.ReasonNameConflict
			err = fmt.Errorf("ConfigMap %s was not created by the operator and does not follow CA rotations; delete it to have it replaced", conflict.Name)
		}
		ctrl.LoggerFrom(ctx).Error(err, "Cannot publish the CA bundle")
		p.Recorder.Eventf(emptyBundle(namespace), nil, corev1.EventTypeWarning, reason, "Publishing", "%s", err.Error())
	}
	return ctrl.Result{RequeueAfter: republishInterval}, nil
}

// publish writes a subscriber's bundle. The only subscriber that can be unwatched is the operator's
// own namespace: it is not cached, and another installation may already publish there.
func (p *Publisher) publish(ctx context.Context, namespace string) error {
	issuer := p.Issuer
	if issuer.Subscribers.watches(namespace) {
		_, err := issuer.refreshBundle(ctx, namespace)
		return err
	}
	observed := emptyBundle(namespace)
	if err := client.IgnoreNotFound(p.Direct.Get(ctx, client.ObjectKeyFromObject(observed), observed)); err != nil {
		return fmt.Errorf("reading the trust bundle of %s: %w", namespace, err)
	}
	if publisher := observed.Annotations[annotationPublisher]; publisher != "" && publisher != issuer.Authority.key.String() {
		return nil
	}
	uncached := &Issuer{
		Authority: issuer.Authority, Clock: issuer.Clock, Subscribers: issuer.Subscribers,
		Keeper: children.Keeper{Client: p.Direct, Live: p.Direct, Inherited: issuer.Keeper.Inherited},
	}
	_, err := uncached.ensureBundle(ctx, namespace, nil)
	return err
}

// withdraw deletes a bundle that was published, unless a flow or pool needs it.
func (p *Publisher) withdraw(ctx context.Context, namespace string) error {
	issuer, observed := p.Issuer, emptyBundle(namespace)
	if !issuer.Subscribers.watches(namespace) {
		return nil
	}
	if err := issuer.Keeper.Client.Get(ctx, client.ObjectKeyFromObject(observed), observed); err != nil {
		return client.IgnoreNotFound(err)
	}
	if observed.Annotations[annotationPublisher] != issuer.Authority.key.String() {
		return nil
	}
	if needed, err := issuer.Subscribers.hasServers(ctx, namespace); needed || err != nil {
		return err
	}
	return issuer.Keeper.Remove(ctx, emptyBundle(namespace))
}
