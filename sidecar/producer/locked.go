package producer

import (
	"errors"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/runtime/queue/local"
)

// lockedOut tracks and logs that another process holds the lock which fences a Local queue. The lock
// is released when that process ends.
type lockedOut struct {
	log logr.Logger
	now func() time.Time

	mu              sync.Mutex
	since, loggedAt time.Time // zero unless another process holds the lock
}

// lockLogInterval is how often a lock that is still held is logged.
const lockLogInterval = time.Minute

// noteOpen records the result of an attempt to open the volume.
func (l *lockedOut) noteOpen(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	if !errors.Is(err, local.ErrLocked) {
		if !l.since.IsZero() {
			l.log.Info("No other process holds the volume of the queue any more", "waited", now.Sub(l.since).Round(time.Second).String())
		}
		l.since, l.loggedAt = time.Time{}, time.Time{}
		return
	}
	if l.since.IsZero() {
		l.since = now
	}
	if l.loggedAt.IsZero() || now.Sub(l.loggedAt) >= lockLogInterval {
		l.loggedAt = now
		l.log.Info("Another process holds the volume of the queue; this one waits until it ends", "cause", err.Error(),
			"waiting", now.Sub(l.since).Round(time.Second).String())
	}
}

// isLocked reports whether another process holds the lock.
func (l *lockedOut) isLocked() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.since.IsZero()
}
