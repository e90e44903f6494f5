package certs

import (
	"context"
	"crypto/x509"
	"fmt"
	"time"
)

const (
	// retryFailedAfter is how long a failed request is kept before a new one replaces it.
	retryFailedAfter = 10 * time.Minute
	// A pending request is polled at intervals of half its age, within these bounds.
	minPollInterval, maxPollInterval = time.Second, time.Minute
	// slowIssuerThreshold is how long a request may be pending before that is reported.
	slowIssuerThreshold = 30 * time.Second
	// minRenewalInterval keeps a nearly expired certificate from being requested over and over.
	minRenewalInterval = time.Minute
	// minAdvisedLifetime, renewed at half, lets pods run for a week without the operator.
	minAdvisedLifetime = 14 * 24 * time.Hour
)

// externalRenewal is one reconcile of an entry whose certificate comes from an external issuer.
// A renewal spans several: store a new key, request a certificate, publish its roots, install it.
type externalRenewal struct {
	issuer        *Outside
	serving       Serving
	state         *entryState
	operatorRoots *x509.CertPool
	pause         time.Duration
	now           time.Time
}

// advance takes the next step, if one is due. The caller must store the returned entry.
func (r *externalRenewal) advance(ctx context.Context, e entry) (entry, Issued, error) {
	current := e.validCertificate(r.operatorRoots, r.serving.Hosts, r.now)
	if current != nil && e.issuer == r.issuer.Ref.String() && !r.due(e, current) {
		r.state.requestAge.reset()
		r.state.nextRootsPublished.reset()
		return e.withoutRequest(), r.reportInstalled(e, current), nil
	}
	key, err := decodeKey(e.nextKey)
	if err != nil {
		// The key is stored before it is requested, so that another leader can continue.
		return r.startOver(e, current, requestStatus{phase: requestPending, message: "its key was generated"})
	}
	r.state.requestAge.start(r.now)
	if !r.now.Before(r.state.lastPoll.Add(r.pollInterval())) {
		status, err := r.issuer.ensureRequest(ctx, r.serving, key)
		if err != nil {
			return e, Issued{}, err
		}
		r.recordPoll(status)
	}
	status := r.state.lastStatus
	if status.phase == requestIssued {
		next, err := r.verifyIssued(status, e.nextKey)
		if err == nil {
			e, issued := r.install(e, current, next, status)
			return e, issued, nil
		}
		status = requestStatus{
			phase: requestFailed, needsAttention: true, failedAt: r.state.requestAge.started,
			message: r.issuer.Ref.String() + " gave a certificate that cannot serve: " + err.Error(),
		}
	}
	if status.phase == requestFailed && !r.now.Before(status.failedAt.Add(retryFailedAfter)) {
		return r.startOver(e, current, status)
	}
	return e, r.reportWaiting(current, status), nil
}

// due reports whether cert must be replaced, because of its age or at a user's request.
func (r *externalRenewal) due(e entry, cert *x509.Certificate) bool {
	return !r.now.Before(externalRenewalTime(e, cert)) || renewalRequested(e.installed, r.serving.RenewBefore, r.now)
}

// externalRenewalTime returns when half of the validity that cert had left at its installation is
// over. That is never before its half-life, nor within minRenewalInterval of the installation.
func externalRenewalTime(e entry, cert *x509.Certificate) time.Time {
	at := e.installed.Add(max(cert.NotAfter.Sub(e.installed)/2, minRenewalInterval))
	if at.After(halfLife(cert)) {
		return at
	}
	return halfLife(cert)
}

// startOver gives the entry a new key to request, and reports status as the reason for waiting.
// The next poll deletes any request for an earlier key.
func (r *externalRenewal) startOver(e entry, current *x509.Certificate, status requestStatus) (entry, Issued, error) {
	key, err := newKeyPEM()
	if err != nil {
		return e, Issued{}, err
	}
	e.nextKey, e.nextRoots = key, nil
	r.state.requestAge = stopwatch{started: r.now}
	r.state.lastPoll, r.state.lastStatus = time.Time{}, requestStatus{}
	r.state.nextRootsPublished.reset()
	return e, r.reportWaiting(current, status), nil
}

func (r *externalRenewal) pollInterval() time.Duration {
	return min(max(r.state.requestAge.elapsed(r.now)/2, minPollInterval), maxPollInterval)
}

// recordPoll keeps status until the next poll, and flags a request that has been pending too long.
func (r *externalRenewal) recordPoll(status requestStatus) {
	if status.phase == requestPending && r.state.requestAge.elapsed(r.now) >= slowIssuerThreshold {
		status.needsAttention = true
	}
	if status.failedAt.IsZero() {
		status.failedAt = r.state.requestAge.started
	}
	r.state.lastPoll, r.state.lastStatus = r.now, status
}

// verifyIssued returns the issued certificate, or the reason why peers would refuse it.
func (r *externalRenewal) verifyIssued(status requestStatus, keyPEM []byte) (*x509.Certificate, error) {
	roots := parseRoots(status.roots)
	if len(roots) == 0 {
		return nil, fmt.Errorf("status.ca of CertificateRequest %s holds no certificate of an authority", r.serving.Entry)
	}
	return verify(status.cert, keyPEM, poolOf(roots), r.serving.Hosts, r.now)
}

// install replaces current by next, the certificate in status. If next has new roots, it first
// publishes them and waits for the pause, unless current is nil and so has no connections to break.
func (r *externalRenewal) install(e entry, current, next *x509.Certificate, status requestStatus) (entry, Issued) {
	if current != nil && !containsRoots(e.roots, status.roots) {
		published := &r.state.nextRootsPublished
		if !containsRoots(e.nextRoots, status.roots) {
			e.nextRoots = status.roots
			published.reset()
		}
		published.start(r.now)
		if wait := r.pause - published.elapsed(r.now); wait > 0 {
			return e, Issued{Expires: current.NotAfter, RenewIn: max(wait, minPollInterval)}
		}
	}
	e = e.withCertificate(status.cert, e.nextKey, status.roots)
	e.issuer, e.installed = r.issuer.Ref.String(), r.now
	return e, r.reportInstalled(e, next)
}

// reportInstalled returns the status of a certificate that is not due for renewal.
func (r *externalRenewal) reportInstalled(e entry, cert *x509.Certificate) Issued {
	issued := r.serving.status(cert, externalRenewalTime(e, cert), r.now)
	if lifetime := cert.NotAfter.Sub(cert.NotBefore); lifetime < minAdvisedLifetime {
		issued.Trouble = fmt.Sprintf("%s issues certificates valid for %s; with less than %s, pods cannot run for a week without the operator", r.issuer.Ref, lifetime, minAdvisedLifetime)
	}
	return r.recordTrouble(issued)
}

// reportWaiting returns the status while a request is unfulfilled. current may be nil.
func (r *externalRenewal) reportWaiting(current *x509.Certificate, status requestStatus) Issued {
	issued := Issued{RenewIn: r.pollInterval()}
	var problem string
	if current == nil {
		problem = "there is no certificate yet: " + status.message
		issued.Missing = problem
	} else {
		problem = fmt.Sprintf("the certificate has not been renewed and expires at %s: %s", current.NotAfter.UTC().Format(time.RFC3339), status.message)
		issued.Expires = current.NotAfter
	}
	if status.needsAttention {
		issued.Trouble = problem
	}
	return r.recordTrouble(issued)
}

// recordTrouble remembers issued.Trouble and sets News, so that a lasting problem causes one Event.
func (r *externalRenewal) recordTrouble(issued Issued) Issued {
	issued.News = issued.Trouble != "" && issued.Trouble != r.state.lastTrouble
	r.state.lastTrouble = issued.Trouble
	return issued
}
