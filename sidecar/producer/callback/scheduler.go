package callback

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// The time between two passes of retries doubles from minBackoff to maxBackoff, which leaves a
	// pass half of the 30 seconds within which an outcome is retried.
	minBackoff = time.Second
	maxBackoff = 15 * time.Second
	// failedRetryCost limits failing retries to 500 a second, however many outcomes are refused.
	failedRetryCost = 2 * time.Millisecond
	// After outageThreshold signs of an outage in a row, requests start outageInterval apart.
	outageThreshold = 48
	outageInterval  = 250 * time.Millisecond
	// Behind a rate limit, a pass is spread over spreadPeriod, with at most maxSpacing between retries.
	spreadPeriod = 10 * time.Second
	maxSpacing   = time.Second
	// Delivered outcomes are removed in batches, because each removal is a commit.
	removalBatch = 64
	removalDelay = 100 * time.Millisecond
)

// scheduler decides which outcomes to read, post and remove. It does no I/O and reads no clock.
//
// One endless scan gives each outcome its first try. An outcome that fails is dropped from memory;
// a second scan, which starts over periodically, retries whatever the first has left in the queue.
type scheduler struct {
	random         func() float64
	first, retries pacedScan
	started        map[int64]bool // in a request, or delivered and not removed
	highestStarted int64
	delivered      []queue.Callback
	backoff        time.Duration

	nextPass, pausedUntil, removeAt time.Time

	failing     int // outcomes that have failed and are not delivered
	lastError   error
	lastRemedy  string
	rateLimited bool // a 429 without Retry-After has come since failing was 0
	cleanPass   bool // the pass of retries covers all keys, and nothing has failed since it began
}

// pacedScan counts its own failures, so that failing retries never slow first tries.
type pacedScan struct {
	scan
	outageSigns int
	notBefore   time.Time
	spacing     time.Duration // between the starts of requests
}

// read asks for the page that follows after.
type read struct {
	scan  *pacedScan
	after int64
}

// attempt is one request.
type attempt struct {
	queue.Callback
	scan  *pacedScan
	began time.Time
}

// answer is what became of an attempt. The zero value is a delivery.
type answer struct {
	err    error
	remedy string        // for err, if the target knows one
	outage bool          // a connection failure or a 5xx
	pause  time.Duration // the Retry-After of a 429
}

func newScheduler(random func() float64) *scheduler {
	return &scheduler{
		random: random, started: map[int64]bool{}, backoff: maxBackoff,
		first: pacedScan{scan: newScan(math.MaxInt64)}, retries: pacedScan{scan: newScan(0)},
	}
}

// stored notes that the queue may have new outcomes.
func (s *scheduler) stored() { s.first.more = true }

// reads returns the pages that are needed. No removal may come between listing one and listed.
func (s *scheduler) reads(now time.Time) (reads []read) {
	if !now.Before(s.nextPass) && !now.Before(s.pausedUntil) && s.retries.canRestart() {
		s.beginPass(now)
	}
	for _, scan := range []*pacedScan{&s.first, &s.retries} {
		for _, after := range scan.cursors() {
			reads = append(reads, read{scan, after})
		}
	}
	return reads
}

// beginPass also runs while nothing fails, because a restored queue issues numbers again.
func (s *scheduler) beginPass(now time.Time) {
	idle := len(s.retries.keys) == 0 && s.retries.requests == 0
	if idle && s.cleanPass {
		s.failing = 0 // the count is too high if a restored queue has lost failing outcomes
	}
	s.cleanPass, s.retries.spacing = idle, 0
	if s.rateLimited && s.failing > 0 {
		s.retries.spacing = min(spreadPeriod/time.Duration(s.failing)-failedRetryCost, maxSpacing)
	}
	s.retries.restart(s.highestStarted)
	s.stored()
	s.schedulePass(now, min(2*s.backoff, maxBackoff))
}

// schedulePass adds jitter, so that flows with a common receiver do not retry together.
func (s *scheduler) schedulePass(now time.Time, backoff time.Duration) {
	s.backoff, s.nextPass = backoff, now.Add(backoff-time.Duration(s.random()*float64(backoff/5)))
}

func (s *scheduler) listed(r read, page []queue.Callback) {
	r.scan.add(r.after, page, func(c queue.Callback) bool {
		return s.started[c.Number] || r.scan == &s.retries && s.first.willTake(c)
	})
}

// start returns the requests to make now. Each needs a call of finished.
func (s *scheduler) start(now time.Time) (attempts []attempt) {
	for _, scan := range []*pacedScan{&s.first, &s.retries} {
		for !now.Before(s.pausedUntil) && !now.Before(scan.notBefore) {
			c, ok := scan.take()
			if !ok {
				break
			}
			scan.notBefore = now.Add(scan.spacing)
			if scan.outageSigns >= outageThreshold {
				scan.notBefore = now.Add(outageInterval)
			}
			s.started[c.Number], s.highestStarted = true, max(s.highestStarted, c.Number)
			attempts = append(attempts, attempt{Callback: c, scan: scan, began: now})
		}
	}
	return attempts
}

func (s *scheduler) finished(now time.Time, a attempt, got answer) {
	a.scan.release(a.Number, a.Key)
	if errors.Is(got.err, errTimeout) {
		s.retries.window.timedOut(a.Key)
		if a.scan == &s.first { // retries that hang must not slow first tries
			s.first.window.timedOut(a.Key)
		}
	} else {
		s.first.window.answered(a.Key, now.Sub(a.began))
		s.retries.window.answered(a.Key, now.Sub(a.began))
	}
	if got.outage {
		a.scan.outageSigns++
	} else {
		s.first.outageSigns, s.retries.outageSigns, s.first.notBefore = 0, 0, time.Time{}
	}
	if got.err != nil {
		s.failed(now, a, got)
		return
	}
	if a.scan == &s.retries {
		s.failing = max(s.failing-1, 0)
	}
	if len(s.delivered) == 0 {
		s.removeAt = now.Add(removalDelay)
	}
	s.delivered = append(s.delivered, a.Callback)
}

func (s *scheduler) failed(now time.Time, a attempt, got answer) {
	delete(s.started, a.Number)
	if s.failing == 0 {
		s.schedulePass(now, minBackoff)
		s.rateLimited = false
	}
	if s.failing == 0 || a.scan == &s.first {
		s.failing++
	}
	if a.scan == &s.retries {
		a.scan.notBefore = later(a.scan.notBefore, now).Add(failedRetryCost)
	}
	if got.pause > 0 {
		s.pausedUntil = later(s.pausedUntil, now.Add(got.pause))
		s.nextPass = s.pausedUntil
	} else if errors.Is(got.err, errRateLimited) {
		s.rateLimited = true
	}
	s.lastError, s.lastRemedy, s.cleanPass = got.err, got.remedy, false
}

// removals returns the outcomes to remove from the queue now, until removed is called.
func (s *scheduler) removals(now time.Time) []queue.Callback {
	moreToCome := len(s.started) > len(s.delivered) || len(s.first.buffered)+len(s.retries.buffered) > 0
	if moreToCome && len(s.delivered) < removalBatch && now.Before(s.removeAt) {
		return nil
	}
	return s.delivered
}

func (s *scheduler) removed() {
	for _, c := range s.delivered {
		delete(s.started, c.Number)
	}
	s.delivered = nil
}

// deadline returns when there is more to do without an event, given that all was done at now.
func (s *scheduler) deadline(now time.Time) time.Time {
	if len(s.reads(now)) > 0 || len(s.removals(now)) > 0 {
		return now
	}
	next := now.Add(maxBackoff)
	for _, at := range []time.Time{s.nextPass, s.pausedUntil, s.removeAt, s.first.notBefore, s.retries.notBefore} {
		if at.After(now) && at.Before(next) {
			next = at
		}
	}
	return next
}

// problem is empty unless requests are paused or an outcome waits for a retry.
func (s *scheduler) problem(now time.Time) (cause, remedy string) {
	switch {
	case now.Before(s.pausedUntil):
		return "the receiver answered 429 with Retry-After, so all requests are paused until " + s.pausedUntil.UTC().Format(time.RFC3339),
			cmp.Or(s.lastRemedy, "wait, or raise the receiver's rate limit")
	case s.failing == 0:
		return "", ""
	case s.first.outageSigns >= outageThreshold:
		return fmt.Sprintf("%v, and requests are slowed after %d failures in a row", s.lastError, outageThreshold), s.lastRemedy
	case errors.Is(s.lastError, errTimeout):
		remedy = "check that the receiver is reachable, and let it answer before slow work or serve more requests at a time"
	case errors.Is(s.lastError, errRateLimited):
		remedy = "raise the receiver's rate limit, or let it send Retry-After"
	}
	return s.lastError.Error(), cmp.Or(s.lastRemedy, remedy)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
