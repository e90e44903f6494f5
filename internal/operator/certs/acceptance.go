package certs

import (
	"crypto/sha256"
	"fmt"
	"time"
)

// acceptance remembers that a certificate was usable. Each reconcile checks a certificate, and
// parsing its key and verifying its signature would be a large part of the reconcile.
type acceptance struct {
	// inputs is a digest of everything but the time that the result depends on.
	inputs [sha256.Size]byte
	// The result holds from checked until renewAt.
	checked, renewAt time.Time
	expires          time.Time
}

// check reports whether the entry's certificate is usable, and describes it if so.
func (a *acceptance) check(e entry, s Serving, ring keyring, now time.Time) (Issued, bool) {
	var next []byte
	if ring.next != nil {
		next = ring.next.cert.Raw
	}
	inputs := digest(e.cert, e.key, ring.current.cert.Raw, next, fmt.Appendf(nil, "%q %d", s.Hosts, s.RenewBefore.Unix()))
	if inputs == a.inputs && !now.Before(a.checked) && now.Before(a.renewAt) && now.Before(ring.current.cert.NotAfter) {
		return Issued{RenewIn: a.renewAt.Sub(now), Expires: a.expires}, true
	}
	cert, ok := usable(e.cert, e.key, s, ring.signing(), now)
	if !ok {
		return Issued{}, false
	}
	out := issued(cert, s, now)
	// Certificates go by the wall clock, so Round removes the monotonic reading.
	*a = acceptance{inputs: inputs, checked: now.Round(0), renewAt: now.Round(0).Add(out.RenewIn), expires: out.Expires}
	return out, true
}

func digest(parts ...[]byte) [sha256.Size]byte {
	var sums []byte
	for _, part := range parts {
		sum := sha256.Sum256(part)
		sums = append(sums, sum[:]...)
	}
	return sha256.Sum256(sums)
}
