package certs

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	certutil "k8s.io/client-go/util/cert"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/controllers/children"
)

// Separate maintains the certificate of a server that belongs to no flow or pool, in a Secret of
// its own with tls.crt, tls.key and ca.crt. The operator's CA always signs it.
type Separate struct {
	Authority *Authority
	// Keeper must not read from a cache: the cache does not hold this Secret.
	Keeper children.Keeper
	Secret types.NamespacedName
	// Hosts are the server's DNS names.
	Hosts []string
	Clock clock.WithTicker
	Log   logr.Logger
	// Trust, if set, publishes the roots to clients that do not read the Secret, and reports whether
	// it changed anything. It is called before the server gets a certificate.
	Trust func(ctx context.Context, bundle []byte) (wrote bool, err error)

	mu sync.Mutex // both Start and Rotation call Ensure
}

// NeedLeaderElection returns true: only the leader writes the Secret.
func (s *Separate) NeedLeaderElection() bool { return true }

// Start calls Ensure periodically until ctx ends.
func (s *Separate) Start(ctx context.Context) error {
	ensure := func(ctx context.Context) error {
		_, err := s.Ensure(ctx)
		return err
	}
	repeat(ctx, s.Clock, ensure, func(err error) { s.Log.Error(err, "Cannot keep the certificate", "secret", s.Secret.String()) })
	return nil
}

// Ensure calls Trust and updates the Secret. It reports whether either changed anything.
func (s *Separate) Ensure(ctx context.Context) (wrote bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	observed, err := s.readSecret(ctx)
	if err != nil {
		return false, err
	}
	ring, now := s.Authority.keyring(), s.Clock.Now()
	desired := &corev1.Secret{Namespace: s.Secret.Namespace, Name: s.Secret.Name, Type: corev1.SecretTypeTLS}
	if desired.Data, err = s.desiredData(observed.Data, ring, now); err != nil {
		return false, err
	}
	var trustErr error
	if s.Trust != nil {
		// The server gets its certificate even if this fails: other clients read the Secret.
		wrote, trustErr = s.Trust(ctx, desired.Data[keyBundle])
	}
	wroteSecret, err := s.Keeper.Ensure(ctx, desired)
	return wrote || wroteSecret, errors.Join(trustErr, err)
}

// readSecret returns the Secret, or an empty one if it is missing or not the operator's.
func (s *Separate) readSecret(ctx context.Context) (*corev1.Secret, error) {
	secret := &corev1.Secret{}
	if err := client.IgnoreNotFound(s.Keeper.Live.Get(ctx, s.Secret, secret)); err != nil {
		return nil, fmt.Errorf("reading the Secret %s: %w", s.Secret, err)
	}
	if secret.Labels[children.LabelManagedBy] != children.ManagedBy {
		return &corev1.Secret{}, nil
	}
	return secret, nil
}

// desiredData returns the Secret's data. It keeps the observed certificate while that is usable.
func (s *Separate) desiredData(observed map[string][]byte, ring keyring, now time.Time) (map[string][]byte, error) {
	bundle, err := certutil.EncodeCertificates(ring.trustedAndInherited(observed[keyBundle], now)...)
	if err != nil {
		return nil, fmt.Errorf("encoding the trust bundle of %s: %w", s.Hosts[0], err)
	}
	if _, ok := usable(observed[keyCurrentCert], observed[keyCurrentKey], Serving{Hosts: s.Hosts}, ring.signers(), now); ok {
		return map[string][]byte{keyCurrentCert: observed[keyCurrentCert], keyCurrentKey: observed[keyCurrentKey], keyBundle: bundle}, nil
	}
	signed, err := ring.current.sign(Leaf{CommonName: s.Hosts[0], Hosts: s.Hosts, Usage: x509.ExtKeyUsageServerAuth}, now)
	if err != nil {
		return nil, err
	}
	cert, key, err := signed.encode()
	if err != nil {
		return nil, err
	}
	return map[string][]byte{keyCurrentCert: cert, keyCurrentKey: key, keyBundle: bundle}, nil
}

// staleCertificates returns the Secret's name if its certificate still needs another CA than ca.
func (s *Separate) staleCertificates(ctx context.Context, ca *x509.Certificate, now time.Time) ([]string, error) {
	observed, err := s.readSecret(ctx)
	if err != nil {
		return nil, err
	}
	if cert := bytes.TrimSpace(observed.Data[keyCurrentCert]); len(cert) == 0 || !isStale(cert, ca, now) {
		return nil, nil
	}
	return []string{s.Secret.String()}, nil
}
