// Package drainnotice combines what a worker hears about its drain into one notice for its handlers.
//
// The operator and the preStop hook report in either order. The hook alone does not say why the app
// stops: the kubelet also runs it after a failed liveness probe, and when it evicts a pod for its
// own resource use. Nor does the hook know whether the grace period was shortened.
package drainnotice

import (
	"context"
	"sync"
	"time"

	"k8s.io/utils/clock"
)

// Capability in the hello of an app's stream asks for notices.
const Capability = "drain"

const (
	// shutdownTime is what an app is promised between SIGTERM and SIGKILL.
	shutdownTime = 30 * time.Second
	// tolerance is how far two reports of the same deadline may differ.
	tolerance = 2 * time.Second
)

// Notice is the state of a drain, and the zero value outside one.
type Notice struct {
	Draining bool
	// Deadline is when the app is told to stop, or zero if that is unknown.
	Deadline time.Time
}

// Tracker holds the notice of one worker. It is safe for concurrent use.
type Tracker struct {
	clock clock.Clock

	mu      sync.Mutex
	notice  Notice
	changed chan struct{}

	draining bool
	// displaced says that the node will stop at an unknown time.
	displaced bool
	// Each of these is zero until it is reported.
	planned, hookEnd, stopAt time.Time
}

// NewTracker returns the tracker of a worker that does not drain.
func NewTracker(c clock.Clock) *Tracker { return &Tracker{clock: c, changed: make(chan struct{})} }

// Notice returns the current notice, and a channel that is closed when it changes.
func (t *Tracker) Notice() (Notice, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.notice, t.changed
}

// Left returns the time until the deadline of n, which is never negative, and whether it has one.
func (t *Tracker) Left(n Notice) (time.Duration, bool) {
	return max(n.Deadline.Sub(t.clock.Now()), 0), !n.Deadline.IsZero()
}

// Begin publishes the notice. The worker calls it once it starts no more jobs.
func (t *Tracker) Begin() { t.update(func() { t.draining = true }) }

// Withdraw ends the drain, and reports false if it is too late for that.
func (t *Tracker) Withdraw() (withdrawn bool) {
	t.update(func() {
		withdrawn = t.stopAt.IsZero()
		if withdrawn {
			t.draining, t.displaced, t.planned, t.hookEnd = false, false, time.Time{}, time.Time{}
		}
	})
	return withdrawn
}

// Plan records when the operator will delete the pod. With nil, it waits for the running jobs.
func (t *Tracker) Plan(in *time.Duration) {
	t.update(func() {
		t.displaced = false
		if in == nil {
			t.planned = time.Time{}
		} else if at := t.clock.Now().Add(*in); at.Sub(t.planned).Abs() > tolerance {
			t.planned = at
		}
	})
}

// Displace records that the worker's node is being removed. Plan and Withdraw undo it.
func (t *Tracker) Displace() { t.update(func() { t.displaced, t.planned = true, time.Time{} }) }

// Due reports whether the operator's drain has reached its limit.
func (t *Tracker) Due() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.due()
}

func (t *Tracker) due() bool { return !t.planned.IsZero() && t.planned.Sub(t.clock.Now()) <= tolerance }

// HookEndsIn records how much longer a preStop hook delays the app's SIGTERM.
func (t *Tracker) HookEndsIn(d time.Duration) {
	t.update(func() { t.hookEnd = t.clock.Now().Add(d) })
}

// TimeToStop returns how much longer the drain of a deleted pod may take, or 0 if that is unknown.
// Unlike a Notice, it needs no report from the operator, which the same node drain may have evicted.
func (t *Tracker) TimeToStop() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(0, earliest(t.stopAt, t.hookEnd).Sub(t.clock.Now()))
}

// StopIn records that the worker stops for a reason other than its jobs. The earliest time stands.
func (t *Tracker) StopIn(d time.Duration) {
	t.update(func() { t.stopAt = earliest(t.stopAt, t.clock.Now().Add(d)) })
}

// KillIn is StopIn for a deleted pod. Running jobs keep half of a short grace period, because an app
// without shutdown logic ends at SIGTERM.
func (t *Tracker) KillIn(grace time.Duration) { t.StopIn(grace - min(shutdownTime, grace/2)) }

// Terminating reports whether the worker is known to stop for a reason other than its jobs.
func (t *Tracker) Terminating() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.terminating()
}

// terminating includes a hook at the planned time, which can be faster than the operator's report
// of the deletion.
func (t *Tracker) terminating() bool {
	return t.displaced || !t.stopAt.IsZero() || t.due() && !t.hookEnd.IsZero()
}

// Expired reports whether a terminating worker has reached its deadline.
func (t *Tracker) Expired() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	left, known := t.Left(t.notice)
	return known && left == 0 && t.terminating()
}

// MayHaveStopped reports whether the app of a terminating worker may have been told to stop. In a
// node shutdown, the kubelet abandons the hook at a limit that the worker does not know, so that is
// any time after the hook has begun.
func (t *Tracker) MayHaveStopped() bool {
	t.mu.Lock()
	shuttingDown := t.displaced && !t.hookEnd.IsZero()
	t.mu.Unlock()
	return shuttingDown || t.Expired()
}

// AwaitExpiry returns when Expired holds or ctx ends.
func (t *Tracker) AwaitExpiry(ctx context.Context) {
	for ctx.Err() == nil {
		notice, changed := t.Notice()
		left, _ := t.Left(notice)
		if t.Expired() {
			return
		}
		var due <-chan time.Time
		if left > 0 {
			due = t.clock.After(left)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-due:
		}
	}
}

func (t *Tracker) update(change func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change()
	next := Notice{Draining: t.draining}
	switch {
	case !t.draining:
	case !t.stopAt.IsZero():
		next.Deadline = earliest(t.stopAt, t.hookEnd)
	case !t.planned.IsZero():
		next.Deadline = earliest(t.planned, t.hookEnd)
	}
	if next != t.notice {
		close(t.changed)
		t.notice, t.changed = next, make(chan struct{})
	}
}

// earliest ignores a zero time.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
