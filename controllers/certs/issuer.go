package certs

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// Issuer maintains the server certificates and the trust bundle of each namespace.
type Issuer struct {
	Authority *Authority
	Keeper    children.Keeper
	Clock     clock.PassiveClock
	// Outside is the external issuer. If it is nil, Authority signs the certificates.
	Outside *Outside
	// Pause is how long a kubelet may take to update a mounted Secret or ConfigMap.
	Pause time.Duration
	// Subscribers keep a bundle without a flow or pool. It may be nil.
	Subscribers *Subscribers

	states entryStates
}

// Serving specifies the server certificate that a flow or pool needs.
type Serving struct {
	Namespace string
	// Entry is the prefix of the certificate's keys in the namespace's Secret.
	Entry string
	// Hosts are the DNS names that peers verify.
	Hosts []string
	// Owner is the flow or pool.
	Owner metav1.OwnerReference
	// Inherited is the owner's metadata, for a request to the external issuer. It may be nil.
	Inherited *v1alpha1.ObjectMetadata
	// RenewBefore, once it has passed, replaces a certificate that was issued before it.
	RenewBefore time.Time
}

// Issued is the status of the certificate of a flow or pool.
type Issued struct {
	// RenewIn is how soon Ensure must be called again.
	RenewIn time.Duration
	// Expires is zero if there is no valid certificate.
	Expires time.Time
	// Missing says why there is no valid certificate. It is empty if one is merely due for renewal.
	Missing string
	// Trouble describes a problem that needs an administrator.
	Trouble string
	// News is true if Trouble is set and differs from the one reported last.
	News bool
}

// RenewBefore parses the annotation with which a user asks to replace the certificates issued
// before a given time. It returns the zero time if obj has no such annotation.
func RenewBefore(obj metav1.Object) (time.Time, error) {
	text, found := obj.GetAnnotations()[v1alpha1.AnnotationRenewBefore]
	if !found {
		return time.Time{}, nil
	}
	cutoff, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return time.Time{}, fmt.Errorf("the annotation %s must be a time such as 2006-01-02T15:04:05Z, not %q", v1alpha1.AnnotationRenewBefore, text)
	}
	return cutoff.Truncate(time.Second), nil // the precision of a certificate's dates
}

// EnsureFor calls Ensure with RenewBefore from owner's annotation, and reports problems as Events.
func (i *Issuer) EnsureFor(ctx context.Context, owner client.Object, recorder events.EventRecorder, s Serving) (Issued, error) {
	var err error
	if s.RenewBefore, err = RenewBefore(owner); err != nil {
		recorder.Eventf(owner, nil, corev1.EventTypeWarning, "AnnotationInvalid", "Renewing", "%s", err.Error())
	}
	issued, err := i.Ensure(ctx, s)
	if err != nil {
		return Issued{}, err
	}
	if issued.News {
		recorder.Eventf(owner, nil, corev1.EventTypeWarning, "CertificateTrouble", "Issuing", "%s", issued.Trouble)
	}
	return issued, nil
}

// Ensure issues or renews a certificate and updates the namespace's bundle, writing only what
// differs. It does not wait for an external issuer: Issued says when to call again.
func (i *Issuer) Ensure(ctx context.Context, s Serving) (Issued, error) {
	secret, err := i.cachedSecret(ctx, s.Namespace)
	if err != nil {
		return Issued{}, err
	}
	if isForeign(secret) {
		return Issued{}, errForeignSecret
	}
	exists := secret.ResourceVersion != ""
	if exists {
		if _, err := i.Keeper.SyncMetadata(ctx, secret); err != nil {
			return Issued{}, err
		}
	}
	state, now := i.states.get(s.Namespace, s.Entry), i.Clock.Now()
	wroteBundle, err := i.ensureBundle(ctx, s.Namespace, secret.Data)
	if err != nil {
		return Issued{}, err
	}
	if wroteBundle {
		state.nextRootsPublished.reset() // the bundle may have lacked them until now
	}
	observed := readEntry(secret.Data, s.Entry)
	desired, issued, err := i.renew(ctx, observed, s, state, now)
	if err != nil {
		return Issued{}, err
	}
	if i.Outside != nil && !exists {
		if desired.formerRoots, err = i.orphanedRoots(ctx, s.Namespace); err != nil {
			return Issued{}, err
		}
	}
	desired, wait := i.retireFormerRoots(observed, desired, state, now)
	if wait > 0 {
		issued.RenewIn = min(issued.RenewIn, wait)
	}
	patch := desired.patchFrom(secret.Data, s.Entry)
	if len(patch) == 0 {
		return issued, nil
	}
	// A root must reach the bundle before a certificate that depends on it reaches the Secret.
	if _, err := i.ensureBundle(ctx, s.Namespace, applyPatch(secret.Data, patch)); err != nil {
		return Issued{}, err
	}
	return issued, i.writeSecret(ctx, client.ObjectKeyFromObject(secret), exists, patch)
}

// renew returns the entry to store and its status. It keeps a certificate that is still usable.
func (i *Issuer) renew(ctx context.Context, e entry, s Serving, state *entryState, now time.Time) (entry, Issued, error) {
	ring := i.Authority.keyring()
	if i.Outside != nil {
		r := externalRenewal{issuer: i.Outside, serving: s, state: state, operatorRoots: poolOf(ring.trusted()), pause: i.Pause, now: now}
		return r.advance(ctx, e)
	}
	if issued, ok := state.verification.check(e, s, ring, now); ok {
		return e.withoutRequest(), issued, nil
	}
	signed, err := ring.current.sign(Leaf{CommonName: s.Entry, Hosts: s.Hosts, Usage: x509.ExtKeyUsageServerAuth}, now)
	if err != nil {
		return e, Issued{}, err
	}
	certPEM, keyPEM, err := signed.encode()
	if err != nil {
		return e, Issued{}, err
	}
	return e.withCertificate(certPEM, keyPEM, nil), s.status(signed.cert, halfLife(signed.cert), now), nil
}

// status describes a valid certificate that is due at renewAt, or at RenewBefore if that is sooner.
func (s Serving) status(cert *x509.Certificate, renewAt, now time.Time) Issued {
	issued := Issued{RenewIn: renewAt.Sub(now), Expires: cert.NotAfter}
	if now.Before(s.RenewBefore) {
		issued.RenewIn = min(issued.RenewIn, s.RenewBefore.Sub(now))
	}
	return issued
}

// retireFormerRoots drops the roots of earlier certificates once the current one has been in place
// for Pause, when no pod serves an earlier one. It also returns the rest of that wait, if it runs.
func (i *Issuer) retireFormerRoots(observed, desired entry, state *entryState, now time.Time) (entry, time.Duration) {
	renewing := len(desired.nextKey) > 0
	if renewing || !bytes.Equal(observed.cert, desired.cert) {
		state.certUnchanged.reset()
	}
	if renewing || len(desired.formerRoots) == 0 || len(desired.cert) == 0 {
		return desired, 0
	}
	state.certUnchanged.start(now)
	wait := max(i.Pause-state.certUnchanged.elapsed(now), 0)
	if wait == 0 {
		desired.formerRoots = nil
	}
	return desired, wait
}

// Forget removes an entry. With the last one it deletes the Secret and, unless the namespace is a
// subscriber, the bundle.
func (i *Issuer) Forget(ctx context.Context, namespace, entryName string) error {
	i.states.delete(namespace, entryName)
	key := client.ObjectKey{Namespace: namespace, Name: runtimeconfig.TLSSecretName}
	var secret corev1.Secret
	switch err := i.Keeper.Client.Get(ctx, key, &secret); {
	case apierrors.IsNotFound(err), isForeign(&secret):
		return i.deleteBundleUnlessSubscribed(ctx, namespace)
	case err != nil:
		return fmt.Errorf("reading the certificates of %s: %w", namespace, err)
	}
	removal := entry{}.encode(entryName)
	for name := range secret.Data {
		if _, removed := removal[name]; !removed { // another entry remains
			return client.IgnoreNotFound(i.writeSecret(ctx, key, true, removal))
		}
	}
	// The preconditions protect an entry that was added after the read.
	err := i.Keeper.Client.Delete(ctx, &secret, client.Preconditions{UID: &secret.UID, ResourceVersion: &secret.ResourceVersion})
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("removing the certificates of %s: %w", namespace, err)
	}
	return i.deleteBundleUnlessSubscribed(ctx, namespace)
}

// cachedSecret returns the namespace's Secret, or an empty one. The data belongs to the cache and
// must not be modified: copying it would make each reconcile as costly as the namespace is large.
func (i *Issuer) cachedSecret(ctx context.Context, namespace string) (*corev1.Secret, error) {
	secret := &corev1.Secret{}
	key := client.ObjectKey{Namespace: namespace, Name: runtimeconfig.TLSSecretName}
	if err := client.IgnoreNotFound(i.Keeper.Client.Get(ctx, key, secret, client.UnsafeDisableDeepCopy)); err != nil {
		return nil, fmt.Errorf("reading the certificates of %s: %w", namespace, err)
	}
	if isForeign(secret) {
		secret.Data = nil // its roots must not be trusted
	}
	secret.Namespace, secret.Name = key.Namespace, key.Name
	return secret, nil
}

// writeSecret creates the Secret or patches data into it; a nil value removes its key. The patch
// names no other keys, so the flows and pools of a namespace never overwrite each other's entries.
func (i *Issuer) writeSecret(ctx context.Context, key client.ObjectKey, exists bool, data map[string][]byte) error {
	secret := &corev1.Secret{Namespace: key.Namespace, Name: key.Name}
	children.Mark(secret)
	if !exists {
		secret.Data = data
		usermetadata.Inherit(secret, i.Keeper.Inherited)
		switch err := i.Keeper.Client.Create(ctx, secret); {
		case err == nil:
			return nil
		case !apierrors.IsAlreadyExists(err):
			return fmt.Errorf("creating the certificates of %s: %w", key.Namespace, err)
		}
		var existing corev1.Secret
		if err := i.Keeper.Live.Get(ctx, key, &existing); err != nil {
			return fmt.Errorf("reading the certificates of %s: %w", key.Namespace, err)
		}
		if isForeign(&existing) {
			return errForeignSecret
		}
	}
	body, err := json.Marshal(map[string]any{"data": data}) // bytes become base64, and nil null
	if err != nil {
		return fmt.Errorf("encoding the certificates of %s: %w", key.Namespace, err)
	}
	if err := i.Keeper.Client.Patch(ctx, secret, client.RawPatch(types.StrategicMergePatchType, body)); err != nil {
		return fmt.Errorf("patching the certificates of %s: %w", key.Namespace, err)
	}
	return nil
}
