package certs

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	certutil "k8s.io/client-go/util/cert"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/internal/operator/children"
)

// Separate is the certificate of a server that belongs to no flow or pool, in a Secret of its own beside what verifies the authority's servers:
// tls.crt, tls.key and ca.crt. The operator's own authority gives it, whoever gives those of flows. It is a runnable of the leader.
type Separate struct {
	Authority *Authority
	// Keeper must not read from a cache: the cache does not hold this Secret.
	Keeper children.Keeper
	Secret types.NamespacedName
	// Hosts are the names of the server.
	Hosts []string
	Clock clock.WithTicker
	Log   logr.Logger
	// Trust tells those who verify the server in another way than by the Secret what to trust, and says whether it wrote. It is called before
	// the server gets a certificate. Nil means that there are none.
	Trust func(ctx context.Context, bundle []byte) (wrote bool, err error)

	mu sync.Mutex
}

// NeedLeaderElection says yes.
func (s *Separate) NeedLeaderElection() bool { return true }

// Start keeps the certificate until ctx ends. Of the same failure in a row it logs the first.
func (s *Separate) Start(ctx context.Context) error {
	ticker := s.Clock.NewTicker(syncEvery)
	defer ticker.Stop()
	failed := ""
	for {
		_, err := s.Ensure(ctx)
		switch {
		case err == nil || ctx.Err() != nil:
			failed = ""
		case err.Error() != failed:
			failed = err.Error()
			s.Log.Error(err, "Cannot keep the certificate", "secret", s.Secret.String())
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C():
		}
	}
}

// Ensure makes the Secret, and what Trust tells, as they should be, and says whether anything was not.
func (s *Separate) Ensure(ctx context.Context) (wrote bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	observed, err := s.observe(ctx)
	if err != nil {
		return false, err
	}
	ring, now := s.Authority.known(), s.Clock.Now()
	desired := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: s.Secret.Namespace, Name: s.Secret.Name}, Type: corev1.SecretTypeTLS}
	if desired.Data, err = s.data(observed.Data, ring, now); err != nil {
		return false, err
	}
	var told error
	if s.Trust != nil {
		// Who cannot be told must not keep the server from its certificate: others verify it by the Secret.
		wrote, told = s.Trust(ctx, desired.Data[keyBundle])
	}
	kept, err := s.Keeper.Ensure(ctx, desired)
	return wrote || kept, errors.Join(told, err)
}

// observe reads the Secret; one that is not there, or is not ours, is empty.
func (s *Separate) observe(ctx context.Context) (*corev1.Secret, error) {
	secret := &corev1.Secret{}
	if err := client.IgnoreNotFound(s.Keeper.Live.Get(ctx, s.Secret, secret)); err != nil {
		return nil, fmt.Errorf("reading the Secret %s: %w", s.Secret, err)
	}
	if secret.Labels[children.LabelManagedBy] != children.ManagedBy {
		return &corev1.Secret{}, nil
	}
	return secret, nil
}

// data is what the Secret should hold: the certificate that is there, while it need not be renewed.
func (s *Separate) data(have map[string][]byte, ring keyring, now time.Time) (map[string][]byte, error) {
	roots := slices.Concat(ring.trusted(), ring.inherited(have[keyBundle], now))
	bundle, err := certutil.EncodeCertificates(roots...)
	if err != nil {
		return nil, fmt.Errorf("encoding what verifies %s: %w", s.Hosts[0], err)
	}
	if _, ok := usable(have[keyCurrentCert], have[keyCurrentKey], Serving{Hosts: s.Hosts}, ring.signing(), now); ok {
		return map[string][]byte{keyCurrentCert: have[keyCurrentCert], keyCurrentKey: have[keyCurrentKey], keyBundle: bundle}, nil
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

// older names the Secret where another authority than the current one signed what is in it.
func (s *Separate) older(ctx context.Context, ring keyring, now time.Time) ([]string, error) {
	observed, err := s.observe(ctx)
	if err != nil {
		return nil, err
	}
	if cert := bytes.TrimSpace(observed.Data[keyCurrentCert]); len(cert) == 0 || replaced(cert, ring.current.cert, now) {
		return nil, nil
	}
	return []string{s.Secret.String()}, nil
}
