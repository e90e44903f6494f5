package failures

import (
	"iter"
	"math"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Now is a monotonic offset since an arbitrary start.
type Now = time.Duration

// Config holds the fields of delivery.ControllerConfig that have the same names.
type Config struct {
	MaxAttempts   int
	NeverPause    bool
	LastSlotAfter time.Duration
}

// Flow is what a Policy reads from its Controller.
type Flow interface {
	// Keys returns the scheduler's index, which holds the failures of each key.
	Keys() *schedule.Index
	// AbandonedKeys lists the key of each abandoned handler that may still run.
	AbandonedKeys() iter.Seq[protocol.KeyHash]
	// NewestJob returns the highest store sequence.
	NewestJob() int64
}

// Try is one delivery of a job.
type Try struct {
	// Job is nil until a try of the job has failed.
	Job      *Job
	Seq      int64
	Key      protocol.KeyHash
	Size     int32
	Attempts int32 // that the job has used
	SentAt   Now
	Trial    Trial
}

// Policy holds what one flow has learned from its failures. It is not safe for concurrent use.
type Policy struct {
	cfg  Config
	flow Flow

	workers   []*Worker // those that have a binding
	departed  []*Worker // those that a new pod can succeed, oldest first
	revisions map[revisionKey]*Revision
	onTrial   []*Revision // those that have a paused worker
	trials    uint64      // given to workers so far
	pauses    uint64
	changed   bool // see TakeChange

	keys    keyTrials
	crashes crashes
}

// New returns a Policy that knows of no failure.
func New(cfg Config, flow Flow) *Policy {
	return &Policy{cfg: cfg, flow: flow, revisions: map[revisionKey]*Revision{}}
}

// Configure changes the configuration, and ends the pauses that it does not allow.
func (p *Policy) Configure(now Now, cfg Config) {
	p.cfg = cfg
	for _, r := range slices.SortedFunc(p.Revisions(), byName) {
		p.review(now, r, false)
	}
}

// TakeChange reports whether the Admission of any worker has changed since the previous call.
func (p *Policy) TakeChange() bool {
	changed := p.changed
	p.changed = false
	return changed
}

// Started notes that a job was given to w.
func (p *Policy) Started(now Now, w *Worker, t Try) {
	w.hadJob = true
	if t.Job.Suspect() {
		w.suspects = append(w.suspects, suspect{t.Job, now})
	}
	if t.Key != 0 && p.flow.Keys().UseTrial(t.Key) {
		p.keys.pace.spend(now)
	}
	switch r := w.revision; t.Trial {
	case NoTrial:
		return
	case Probe:
		s := w.probeSchedule()
		s.seq, s.at = t.Seq, w
	case Sample:
		r.pace.spend(now)
	case Follow:
		r.following = t.Seq
	}
	p.trials++
	w.lastTrial = p.trials
}

// Succeeded learns from a job that w has finished. It reports whether the success has ended a pause
// of the revision, after which Follow can be called.
func (p *Policy) Succeeded(now Now, w *Worker, t Try) (resumed bool) {
	r := w.revision
	p.Ended(now, w, t)
	if w.Paused() && !w.recovers() {
		t.Trial = NoTrial
	}
	resumed = r.failing && t.Trial != NoTrial
	if t.Key != 0 {
		p.keySucceeded(t.Key)
	}
	changed := w.succeed(t)
	r.succeed(now, t, p.flow)
	if t.Trial == NoTrial {
		p.Follow(r, 0)
	}
	if changed || r.limited {
		p.review(now, r, false)
	}
	return resumed
}

// Failed learns from a try that failed on w, after Job.Failed. It reports whether the failure is
// excused, so that it uses no attempt.
func (p *Policy) Failed(now Now, w *Worker, t Try, outcome protocol.Outcome, reason string) (excused bool) {
	r := w.revision
	rejected := outcome == protocol.Rejected
	excused = !rejected && p.excuses(now, w, t)
	w.endProbe(now, t.Seq, true)
	r.reason, w.reason = reason, reason
	if rejected {
		r.rejects++
	} else {
		p.countFailure(now, w, t)
	}
	if r.streak.long() || w.streak.long() || r.rejects >= failureRun && r.successes == 0 {
		trusted := now < r.trustedUntil && t.Seq <= r.trustedSeq
		p.review(now, r, !trusted)
	}
	for _, other := range slices.Clone(p.onTrial) { // r may have been the reason for its pause
		if other != r {
			p.review(now, other, false)
		}
	}
	if !rejected && !w.pausedAlone() {
		p.keyFailed(now, w, t, outcome, reason)
	}
	return excused
}

// countFailure counts a failure against the worker and its revision. Each is spared if it has succeeded
// with a newer delivery since the job first failed, because the job is to blame then.
func (p *Policy) countFailure(now Now, w *Worker, t Try) {
	keyIsFailing := p.flow.Keys().Failing(t.Key)
	if r := w.revision; t.Job.firstAt >= r.provenAt && !w.pausedAlone() {
		r.countFailure(t, keyIsFailing)
	}
	if t.Job.firstAt >= w.provenAt {
		w.countFailure(now, t, keyIsFailing)
	}
}

// Ended notes the end of a try that says nothing about its worker, such as a delay or a hand-back.
func (p *Policy) Ended(now Now, w *Worker, t Try) {
	if t.Trial == Probe {
		w.endProbe(now, t.Seq, false)
	}
}

// Advance begins the sweeps that are due, and lets a failing key start a trial job if one is due.
func (p *Policy) Advance(now Now) {
	for _, r := range p.onTrial {
		r.pace.advance(now)
	}
	p.grantKeyTrial(now)
}

// NextDeadline returns the next time after now at which a trial job becomes due, or false if there is none.
func (p *Policy) NextDeadline(now Now) (Now, bool) {
	next := Now(math.MaxInt64)
	see := func(times ...Now) {
		for _, at := range times {
			if at > now {
				next = min(next, at)
			}
		}
	}
	for _, r := range p.onTrial {
		if r.pace.running {
			see(r.pace.next, r.pace.sweepAt)
		}
		if r.failing {
			see(r.probes.next)
			continue
		}
		for _, w := range r.pausedWorkers {
			see(w.probes.next)
		}
	}
	if p.keys.pace.running {
		see(p.keys.pace.next, p.keys.pace.sweepAt, p.keys.searchAt)
	}
	return next, next != math.MaxInt64
}

// Pauses counts how often a revision was paused.
func (p *Policy) Pauses() uint64 { return p.pauses }
