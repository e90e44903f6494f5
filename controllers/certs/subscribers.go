package certs

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// Subscribers are the namespaces that keep a trust bundle even without a flow or pool: the
// operator's own, and those with v1alpha1.LabelCAFrom. A nil *Subscribers has none.
type Subscribers struct {
	// Cache reads namespaces, flows and pools.
	Cache client.Reader
	// Home is the operator's namespace.
	Home string
	// Watched are the namespaces that Cache holds. Empty means all.
	Watched []string
	// Confined means that the operator may not read labels of namespaces. Every watched namespace
	// is then a subscriber.
	Confined bool
}

// subscription is what one namespace asks for.
type subscription struct {
	active bool
	// source is the namespace whose external issuer's roots the bundle also holds, if any.
	source string
}

func (s *Subscribers) watches(namespace string) bool {
	return len(s.Watched) == 0 || slices.Contains(s.Watched, namespace)
}

// lookUp returns the subscription of a namespace. A source that is not watched is ignored.
func (s *Subscribers) lookUp(ctx context.Context, namespace string) (subscription, error) {
	switch {
	case s == nil:
		return subscription{}, nil
	case !s.watches(namespace):
		return subscription{active: namespace == s.Home}, nil
	case s.Confined:
		return subscription{active: true}, nil
	}
	found := namespaceMetadata()
	if err := client.IgnoreNotFound(s.Cache.Get(ctx, client.ObjectKey{Name: namespace}, found)); err != nil {
		return subscription{}, fmt.Errorf("reading namespace %s: %w", namespace, err)
	}
	source, labelled := found.Labels[v1alpha1.LabelCAFrom]
	if !s.watches(source) {
		source = ""
	}
	return subscription{active: labelled || namespace == s.Home, source: source}, nil
}

// hasServers reports whether the namespace has a flow or a pool.
func (s *Subscribers) hasServers(ctx context.Context, namespace string) (bool, error) {
	var flows v1alpha1.WorkPullingFlowList
	var pools v1alpha1.WorkerPoolList
	for _, list := range []client.ObjectList{&flows, &pools} {
		if err := s.Cache.List(ctx, list, client.InNamespace(namespace), client.Limit(1)); err != nil {
			return false, fmt.Errorf("listing the flows and pools of %s: %w", namespace, err)
		}
	}
	return len(flows.Items)+len(pools.Items) > 0, nil
}

func namespaceMetadata() *metav1.PartialObjectMetadata {
	namespace := &metav1.PartialObjectMetadata{}
	namespace.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("Namespace"))
	return namespace
}
