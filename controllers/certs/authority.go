package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
)

// syncInterval is how often a replica reads the CA's Secret, to follow a rotation and to restore a
// lost Secret while it still can. Unlike a watch, polling needs no right to list Secrets.
const syncInterval = 5 * time.Second

// annotationPhase shows the rotation's phase on the Secret, for people to read.
const annotationPhase = "workpulling.dev/rotation"

// ErrDamaged means that the CA's Secret is unreadable and this process has no copy to restore.
var ErrDamaged = errors.New("damaged; delete it and a new one is made")

// Authority is the operator's own CA: a Secret, and this replica's copy of it.
type Authority struct {
	// Inherited is the installation's metadata, for the Secret. It may be nil.
	Inherited *v1alpha1.ObjectMetadata

	// client must not read from a cache: the cache does not hold this Secret.
	client client.Client
	key    types.NamespacedName
	clock  clock.WithTicker
	log    logr.Logger

	// apiMu is held from a request for the Secret until its response is remembered. A late response
	// could otherwise overwrite a newer one and bring back a withdrawn CA.
	apiMu sync.Mutex

	mu     sync.RWMutex
	ring   keyring
	secret *corev1.Secret             // as last read or written
	leaves map[string]tls.Certificate // the operator's own, by common name
}

// NewAuthority returns an Authority kept in the Secret key. Call Sync before anything else.
func NewAuthority(direct client.Client, key types.NamespacedName, c clock.WithTicker, log logr.Logger) *Authority {
	return &Authority{client: direct, key: key, clock: c, log: log, leaves: map[string]tls.Certificate{}}
}

// Sync reads the CA's Secret. If that is missing or damaged, Sync restores it from memory. If it is
// missing and there is no copy in memory, Sync creates a new CA.
func (a *Authority) Sync(ctx context.Context) error {
	a.apiMu.Lock()
	defer a.apiMu.Unlock()
	return a.syncLocked(ctx)
}

func (a *Authority) syncLocked(ctx context.Context) error {
	var secret corev1.Secret
	err := a.client.Get(ctx, a.key, &secret)
	switch {
	case apierrors.IsNotFound(err):
		return a.createSecret(ctx)
	case err != nil:
		return fmt.Errorf("reading the authority: %w", err)
	}
	ring, decodeErr := decodeKeyring(secret.Data)
	if decodeErr != nil {
		if ring = a.keyring(); ring.current.cert == nil {
			return fmt.Errorf("the authority's Secret %s is %w: %w", a.key, ErrDamaged, decodeErr)
		}
		if err := a.patchSecret(ctx, &secret, ring); err != nil {
			if apierrors.IsConflict(err) {
				return a.syncLocked(ctx)
			}
			return err
		}
		a.log.Info("Wrote the damaged certificate authority again", "secret", a.key.String(), "expires", ring.current.cert.NotAfter)
	}
	a.remember(ring, &secret)
	return nil
}

// patchSecret stores ring in secret. It fails with a conflict if the Secret changed since it was read.
func (a *Authority) patchSecret(ctx context.Context, secret *corev1.Secret, ring keyring) error {
	before := secret.DeepCopy()
	var err error
	if secret.Data, err = ring.encode(); err != nil {
		return err
	}
	metav1.SetMetaDataAnnotation(&secret.ObjectMeta, annotationPhase, string(ring.phase()))
	if err := a.client.Patch(ctx, secret, client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{})); err != nil {
		return fmt.Errorf("writing the authority: %w", err)
	}
	return nil
}

// replace stores ring in secret, the snapshot that ring was derived from. It fails if the Secret has
// changed since, even if this replica has read that change already.
func (a *Authority) replace(ctx context.Context, secret *corev1.Secret, ring keyring) error {
	a.apiMu.Lock()
	defer a.apiMu.Unlock()
	if err := a.patchSecret(ctx, secret, ring); err != nil {
		return err
	}
	a.remember(ring, secret.DeepCopy())
	return nil
}

// createSecret stores the keyring in memory, or else a new CA. If another replica is faster, it
// reads that replica's.
func (a *Authority) createSecret(ctx context.Context) error {
	message := "Wrote the deleted certificate authority again"
	ring := a.keyring()
	if ring.current.cert == nil {
		message = "Created the certificate authority"
		var err error
		if ring.current, err = newCAKeyPair(a.clock.Now()); err != nil {
			return err
		}
	}
	data, err := ring.encode()
	if err != nil {
		return err
	}
	secret := &corev1.Secret{Namespace: a.key.Namespace, Name: a.key.Name, Type: corev1.SecretTypeTLS, Data: data}
	metav1.SetMetaDataAnnotation(&secret.ObjectMeta, annotationPhase, string(ring.phase()))
	usermetadata.Inherit(secret, a.Inherited)
	switch err := a.client.Create(ctx, secret); {
	case apierrors.IsAlreadyExists(err):
		return a.syncLocked(ctx)
	case err != nil:
		return fmt.Errorf("creating the authority: %w", err)
	}
	a.log.Info(message, "secret", a.key.String(), "expires", ring.current.cert.NotAfter)
	a.remember(ring, secret)
	return nil
}

// keyring returns the keyring last read or written. It is empty before the first Sync.
func (a *Authority) keyring() keyring {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.ring
}

// snapshot returns the keyring last read or written, and a copy of the Secret that held it.
func (a *Authority) snapshot() (keyring, *corev1.Secret) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.ring, a.secret.DeepCopy()
}

func (a *Authority) remember(ring keyring, secret *corev1.Secret) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !ring.current.cert.Equal(a.ring.current.cert) {
		// Their signer may no longer be trusted, for example if the Secret was replaced.
		clear(a.leaves)
	}
	a.ring, a.secret = ring, secret
}

// Start calls Sync periodically until ctx ends. It logs only the first of consecutive failures.
func (a *Authority) Start(ctx context.Context) error {
	ticker := a.clock.NewTicker(syncInterval)
	defer ticker.Stop()
	failing := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C():
			err := a.Sync(ctx)
			if err != nil && !failing {
				a.log.Error(err, "Keeping the last known certificate authority")
			}
			failing = err != nil
		}
	}
}

// NeedLeaderElection returns false: every replica needs the CA for its own certificates.
func (a *Authority) NeedLeaderElection() bool { return false }

// Expires returns when the current CA expires.
func (a *Authority) Expires() time.Time {
	return a.keyring().current.cert.NotAfter
}

// Phase returns the stage of the rotation.
func (a *Authority) Phase() Phase { return a.keyring().phase() }

// Pool returns the CAs that the operator trusts. It never includes inherited ones.
func (a *Authority) Pool() *x509.CertPool { return poolOf(a.keyring().trusted()) }

// Certificate returns a certificate for the operator's own use. It is cached for half of its
// lifetime by common name alone, so leaves that differ need different common names.
func (a *Authority) Certificate(leaf Leaf) (*tls.Certificate, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if cached, found := a.leaves[leaf.CommonName]; found && a.clock.Now().Before(halfLife(cached.Leaf)) {
		return &cached, nil
	}
	signed, err := a.ring.current.sign(leaf, a.clock.Now())
	if err != nil {
		return nil, err
	}
	cert := tls.Certificate{Certificate: [][]byte{signed.cert.Raw}, PrivateKey: signed.key, Leaf: signed.cert}
	a.leaves[leaf.CommonName] = cert
	return &cert, nil
}
