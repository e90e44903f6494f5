package certs

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	certutil "k8s.io/client-go/util/cert"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// emptyBundle returns the namespace's bundle ConfigMap with only its name set.
func emptyBundle(namespace string) *corev1.ConfigMap {
	return &corev1.ConfigMap{Namespace: namespace, Name: runtimeconfig.CAConfigMapName}
}

// ensureBundle writes two lists of roots into the namespace's bundle, given the data of its Secret.
// Servers are verified by the operator's CAs, inherited CAs and external roots. The operator is
// verified by its own CAs alone, so that a user of the external issuer cannot pose as it.
func (i *Issuer) ensureBundle(ctx context.Context, namespace string, secretData map[string][]byte) (wrote bool, err error) {
	desired := emptyBundle(namespace)
	observed, err := i.readBundle(ctx, namespace)
	if err != nil {
		return false, err
	}
	subscription, err := i.Subscribers.lookUp(ctx, namespace)
	if err != nil {
		return false, err
	}
	secretLost := i.Outside != nil && len(secretData) == 0
	if subscription.active {
		metav1.SetMetaDataAnnotation(&desired.ObjectMeta, annotationPublisher, i.Authority.key.String())
		if secretLost { // a subscriber without flows or pools never had a Secret
			if secretLost, err = i.Subscribers.hasServers(ctx, namespace); err != nil {
				return false, err
			}
		}
	}
	external := externalRoots(secretData)
	if subscription.source != "" {
		source, err := i.cachedSecret(ctx, subscription.source)
		if err != nil {
			return false, err
		}
		external = union(external, externalRoots(source.Data))
	}
	now, ring := i.Clock.Now(), i.Authority.keyring()
	unexpired := slices.DeleteFunc(external, func(root *x509.Certificate) bool { return !now.Before(root.NotAfter) })
	serverRoots := union(ring.trustedAndInherited(observed, now), unexpired)
	if secretLost {
		// Pods still serve the lost certificates, and only the bundle records their roots.
		serverRoots = union(serverRoots, parseRoots(observed))
	}
	desired.Data = map[string]string{}
	for key, roots := range map[string][]*x509.Certificate{corev1.ServiceAccountRootCAKey: serverRoots, runtimeconfig.OperatorCAKey: ring.trusted()} {
		encoded, err := certutil.EncodeCertificates(roots...)
		if err != nil {
			return false, fmt.Errorf("encoding the trust bundle of %s: %w", namespace, err)
		}
		desired.Data[key] = string(encoded)
	}
	return i.Keeper.Ensure(ctx, desired)
}

// refreshBundle calls ensureBundle with the namespace's current Secret.
func (i *Issuer) refreshBundle(ctx context.Context, namespace string) (wrote bool, err error) {
	secret, err := i.cachedSecret(ctx, namespace)
	if err != nil {
		return false, err
	}
	return i.ensureBundle(ctx, namespace, secret.Data)
}

// readBundle returns the PEM list that verifies the namespace's servers, empty if there is none.
func (i *Issuer) readBundle(ctx context.Context, namespace string) ([]byte, error) {
	observed := emptyBundle(namespace)
	if err := client.IgnoreNotFound(i.Keeper.Client.Get(ctx, client.ObjectKeyFromObject(observed), observed)); err != nil {
		return nil, fmt.Errorf("reading the trust bundle of %s: %w", namespace, err)
	}
	return []byte(observed.Data[corev1.ServiceAccountRootCAKey]), nil
}

func (i *Issuer) deleteBundleUnlessSubscribed(ctx context.Context, namespace string) error {
	if subscription, err := i.Subscribers.lookUp(ctx, namespace); subscription.active || err != nil {
		return err
	}
	if err := i.Keeper.Remove(ctx, emptyBundle(namespace)); err != nil {
		return fmt.Errorf("removing the trust bundle of %s: %w", namespace, err)
	}
	return nil
}

// orphanedRoots returns, as PEM, the bundle's roots that are not the operator's. After the Secret
// is lost no entry refers to them, but pods may still serve certificates that they signed.
func (i *Issuer) orphanedRoots(ctx context.Context, namespace string) ([]byte, error) {
	observed, err := i.readBundle(ctx, namespace)
	if err != nil {
		return nil, err
	}
	roots := without(parseRoots(observed), i.Authority.keyring().trustedAndInherited(observed, i.Clock.Now()))
	if len(roots) == 0 {
		return nil, nil
	}
	encoded, err := certutil.EncodeCertificates(roots...)
	if err != nil {
		return nil, fmt.Errorf("encoding former authorities of %s: %w", namespace, err)
	}
	return encoded, nil
}

// Roots returns the roots with which the operator verifies a namespace's servers: its own CAs and
// the external roots in the namespace's Secret. The bundle is not consulted.
func (i *Issuer) Roots(ctx context.Context, namespace string) (*x509.CertPool, error) {
	secret, err := i.cachedSecret(ctx, namespace)
	if err != nil {
		return nil, err
	}
	return poolOf(union(i.Authority.keyring().trusted(), externalRoots(secret.Data))), nil
}
