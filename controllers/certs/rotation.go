package certs

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/events"
	certutil "k8s.io/client-go/util/cert"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// Rotation replaces the CA at half of its lifetime, or at a user's request.
type Rotation struct {
	Issuer *Issuer
	// Separate is a further server certificate that the rotation waits for. It may be nil.
	Separate *Separate
	// Pause is how long each step waits for kubelets to update the pods' mounts.
	Pause    time.Duration
	Clock    clock.WithTicker
	Recorder events.EventRecorder
	Log      logr.Logger

	// These measure the durations of rotationInputs. A new leader starts them from zero.
	bundlesCurrent, leavesCurrent stopwatch
}

// NeedLeaderElection returns true: a rotation has to see all bundles and server certificates.
func (r *Rotation) NeedLeaderElection() bool { return true }

// Start calls Step periodically until ctx ends.
func (r *Rotation) Start(ctx context.Context) error {
	repeat(ctx, r.Clock, r.Step, func(err error) {
		r.Log.Error(err, "Cannot go on with the rotation of the certificate authority")
	})
	return nil
}

// repeat calls step at once and then every syncInterval, until ctx ends. It logs an error only if
// that differs from the result of the step before.
func repeat(ctx context.Context, c clock.WithTicker, step func(context.Context) error, logError func(error)) {
	ticker := c.NewTicker(syncInterval)
	defer ticker.Stop()
	lastError := ""
	for {
		switch err := step(ctx); {
		case err == nil || ctx.Err() != nil:
			lastError = ""
		case err.Error() != lastError:
			lastError = err.Error()
			logError(err)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
		}
	}
}

// Step moves the rotation to its next phase, if that is due.
func (r *Rotation) Step(ctx context.Context) error {
	authority := r.Issuer.Authority
	if err := authority.Sync(ctx); err != nil {
		return err
	}
	ring, secret := authority.snapshot()
	// A malformed annotation is reported, but must not hold up a scheduled rotation.
	renewBefore, annotationErr := RenewBefore(secret)
	if err := r.advance(ctx, ring, secret, renewBefore); err != nil {
		return err
	}
	// Only the leader does this: replicas with different settings would undo each other's writes.
	_, metadataErr := children.Keeper{Client: authority.client, Inherited: authority.Inherited}.SyncMetadata(ctx, secret)
	return errors.Join(annotationErr, metadataErr)
}

// advance checks the progress of a rotation and, if the next phase is due, stores and publishes it.
// ring and secret are one snapshot of the authority.
func (r *Rotation) advance(ctx context.Context, ring keyring, secret *corev1.Secret, renewBefore time.Time) error {
	now := r.Clock.Now()
	var stale []string
	var err error
	if ring.phase() != PhaseNone {
		if stale, err = r.trackProgress(ctx, ring.current.cert, now); err != nil {
			return err
		}
	}
	next, due, err := ring.advance(rotationInputs{
		renewBefore: renewBefore, pause: r.Pause,
		bundlesCurrentFor: r.bundlesCurrent.elapsed(now), leavesCurrentFor: r.leavesCurrent.elapsed(now),
	}, now)
	if err != nil || !due {
		if len(stale) > 0 {
			r.Log.V(1).Info("Waiting for server certificates of the former authority to be replaced", "count", len(stale), "first", stale[0])
		}
		return err
	}
	if err := r.Issuer.Authority.replace(ctx, secret, next); err != nil {
		return err
	}
	r.bundlesCurrent.reset()
	r.leavesCurrent.reset()
	r.reportStep(secret, ring, next)
	// The new phase is stored. If publishing it fails, the next Step tries again.
	_, err = r.refreshBundles(ctx)
	return err
}

// trackProgress refreshes the bundles and returns the stale certificates. It resets a stopwatch if
// it finds work left, and otherwise keeps it running.
func (r *Rotation) trackProgress(ctx context.Context, ca *x509.Certificate, now time.Time) (stale []string, err error) {
	wrote, err := r.refreshBundles(ctx)
	if err != nil || wrote {
		r.bundlesCurrent.reset()
	} else {
		r.bundlesCurrent.start(now)
	}
	if err != nil {
		return nil, err
	}
	if stale, err = r.staleCertificates(ctx, ca, now); err != nil {
		return nil, err
	}
	if len(stale) > 0 {
		r.leavesCurrent.reset()
	} else {
		r.leavesCurrent.start(now)
	}
	return stale, nil
}

// refreshBundles updates Separate and every bundle, and reports whether any needed it. A changed
// bundle triggers a reconcile of its namespace's flows and pools, which renews their certificates.
func (r *Rotation) refreshBundles(ctx context.Context) (wrote bool, err error) {
	if r.Separate != nil {
		if wrote, err = r.Separate.Ensure(ctx); err != nil {
			return wrote, err
		}
	}
	var configMaps corev1.ConfigMapList
	if err := r.Issuer.Keeper.Client.List(ctx, &configMaps); err != nil {
		return false, fmt.Errorf("listing the trust bundles: %w", err)
	}
	for _, configMap := range configMaps.Items {
		if configMap.Name != runtimeconfig.CAConfigMapName || configMap.DeletionTimestamp != nil {
			continue
		}
		wroteThis, err := r.Issuer.refreshBundle(ctx, configMap.Namespace)
		if err != nil {
			return wrote, err
		}
		wrote = wrote || wroteThis
	}
	return wrote, nil
}

// staleCertificates returns, as namespace/name, the server certificates that still need another of
// the operator's CAs than ca.
func (r *Rotation) staleCertificates(ctx context.Context, ca *x509.Certificate, now time.Time) (names []string, err error) {
	if r.Separate != nil {
		if names, err = r.Separate.staleCertificates(ctx, ca, now); err != nil {
			return nil, err
		}
	}
	var secrets corev1.SecretList
	// The operator may list Secrets of only one name, so the cache holds no others.
	if err := r.Issuer.Keeper.Client.List(ctx, &secrets); err != nil {
		return nil, fmt.Errorf("listing the server certificates: %w", err)
	}
	for _, secret := range secrets.Items {
		if secret.Name != runtimeconfig.TLSSecretName {
			continue
		}
		for key, value := range secret.Data {
			entry, isCert := strings.CutSuffix(key, runtimeconfig.TLSCertSuffix)
			_, external := secret.Data[entry+suffixRoots]
			if isCert && !external && ownsKey(&secret, key) && isStale(value, ca, now) {
				names = append(names, secret.Namespace+"/"+entry)
			}
		}
	}
	return names, nil
}

// isStale reports whether a certificate is unexpired and not signed by ca.
func isStale(certPEM []byte, ca *x509.Certificate, now time.Time) bool {
	chain, err := certutil.ParseCertsPEM(certPEM)
	if err != nil {
		return true // until a reconcile has replaced it
	}
	return chain[0].CheckSignatureFrom(ca) != nil && !now.After(chain[0].NotAfter)
}

// reportStep logs a change of phase and records it as an Event on the CA's Secret.
func (r *Rotation) reportStep(secret *corev1.Secret, before, after keyring) {
	var reason, note string
	switch {
	case after.next != nil:
		reason = "AuthorityAnnounced"
		note = fmt.Sprintf("%s will follow %s as certificate authority; it is being added to all trust bundles", after.next.cert.Subject.CommonName, before.current.cert.Subject.CommonName)
	case before.next != nil:
		reason = "AuthoritySigns"
		note = fmt.Sprintf("%s signs now; the certificates signed by %s are being replaced", after.current.cert.Subject.CommonName, before.current.cert.Subject.CommonName)
	default:
		reason = "AuthorityWithdrawn"
		note = fmt.Sprintf("%s has replaced the former authority, which is no longer trusted", after.current.cert.Subject.CommonName)
	}
	r.Log.Info("Rotating the certificate authority", "secret", client.ObjectKeyFromObject(secret).String(), "reason", reason, "note", note)
	r.Recorder.Eventf(secret, nil, corev1.EventTypeNormal, reason, "Rotating", "%s", note)
}
