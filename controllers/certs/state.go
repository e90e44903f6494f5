package certs

import (
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// entryState is the in-memory state of an entry. A new leader starts without it, which can lengthen
// a pause but never shortens one. It has no lock: one goroutine at a time reconciles an entry.
type entryState struct {
	requestAge         stopwatch     // of the pending request to the external issuer
	lastPoll           time.Time     // of that request
	lastStatus         requestStatus // found by that poll
	nextRootsPublished stopwatch     // how long the bundle has held entry.nextRoots
	certUnchanged      stopwatch     // how long entry.cert has been in place with no request pending
	lastTrouble        string        // the Issued.Trouble reported last
	verification       verificationCache
}

// entryStates holds the state of every entry. Its zero value is ready to use.
type entryStates struct {
	mu      sync.Mutex
	byEntry map[types.NamespacedName]*entryState
}

// get returns the state of an entry, creating it on first use.
func (s *entryStates) get(namespace, entry string) *entryState {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := types.NamespacedName{Namespace: namespace, Name: entry}
	if s.byEntry == nil {
		s.byEntry = map[types.NamespacedName]*entryState{}
	}
	if s.byEntry[key] == nil {
		s.byEntry[key] = &entryState{}
	}
	return s.byEntry[key]
}

func (s *entryStates) delete(namespace, entry string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byEntry, types.NamespacedName{Namespace: namespace, Name: entry})
}

// stopwatch measures how long a condition has held. Its zero value is stopped, at zero.
type stopwatch struct{ started time.Time }

// start has no effect on a stopwatch that is running.
func (w *stopwatch) start(now time.Time) {
	if w.started.IsZero() {
		w.started = now
	}
}

func (w *stopwatch) reset() { w.started = time.Time{} }

func (w *stopwatch) elapsed(now time.Time) time.Duration {
	if w.started.IsZero() {
		return 0
	}
	return now.Sub(w.started)
}

// verificationCache remembers that a certificate of the operator's CA was usable. Parsing its key
// and verifying its signature would otherwise be a large part of every reconcile.
type verificationCache struct {
	inputs           [sha256.Size]byte // digest of all that the result depends on, except the time
	checked, renewAt time.Time         // the result holds between these
	expires          time.Time
}

// check reports whether the entry's certificate is usable, and returns its status if so. It reuses
// the last positive result while that holds, and otherwise verifies and caches a new one.
func (c *verificationCache) check(e entry, s Serving, ring keyring, now time.Time) (Issued, bool) {
	var next []byte
	if ring.next != nil {
		next = ring.next.cert.Raw
	}
	inputs := digest(e.cert, e.key, ring.current.cert.Raw, next, fmt.Appendf(nil, "%q %d", s.Hosts, s.RenewBefore.Unix()))
	if inputs == c.inputs && !now.Before(c.checked) && now.Before(c.renewAt) && now.Before(ring.current.cert.NotAfter) {
		return Issued{RenewIn: c.renewAt.Sub(now), Expires: c.expires}, true
	}
	cert, ok := usable(e.cert, e.key, s, ring.signers(), now)
	if !ok {
		return Issued{}, false
	}
	issued := s.status(cert, halfLife(cert), now)
	wallNow := now.Round(0) // certificates expire by the wall clock, not the monotonic one
	*c = verificationCache{inputs: inputs, checked: wallNow, renewAt: wallNow.Add(issued.RenewIn), expires: issued.Expires}
	return issued, true
}

// digest hashes each part separately, so that moving bytes between parts changes the result.
func digest(parts ...[]byte) [sha256.Size]byte {
	var sums []byte
	for _, part := range parts {
		sum := sha256.Sum256(part)
		sums = append(sums, sum[:]...)
	}
	return sha256.Sum256(sums)
}
