package simulation

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// featureLife is what the job features add to the life of a job.
type featureLife struct {
	schedule protocol.Schedule // as submitted; a redrive clears its times
	retryAt  time.Time         // the latest Reschedule
	hurried  bool              // somebody asked to run it now
	starts   int

	startRecorded bool // see queue.Row.Started
	onceRuns      int  // handlers that began under that record, and have not given the job back

	replaced       bool
	replacesStatus string // that of the job which this one has replaced

	cancelAsked, cancelStored bool
	cancelStoredAt            time.Duration

	answers      []protocol.Output // of its successful runs
	checkpoints  []string          // in the order of their commits
	acknowledged int               // how many of those end with one that a handler knows to be stored
}

// outcome is the end of a job, as its callback must name it.
type outcome struct {
	ref    queue.JobRef
	status string
}

// blocker returns the earliest job that f has to wait for under strict ordering, or nil.
func (l *ledger) blocker(f *life, c delivery.ControllerConfig) *life {
	if !c.StrictKeys || f.schedule.Key == "" {
		return nil
	}
	for _, other := range l.byKey[f.schedule.Key] {
		// Until the controller hears of a redrive, the job is a dead letter to it.
		dead := other.dead || other.untold && !other.settled
		switch {
		case other == f:
			return nil
		case other.holder == nil && !other.settled && other.reopensPlace(c): // the controller has yet to hear of it
		case dead && !c.SkipDeadLetters, !dead && !other.settled:
			return other
		}
	}
	return nil
}

// partsApplied books what a batch writes about jobs before it ends any.
func (l *ledger) partsApplied(b queue.Batch) {
	for _, r := range b.Reschedules {
		if f := l.life(r.JobRef); f != nil && !f.settled {
			f.retryAt = r.NotBefore
		}
	}
	for _, s := range b.Starts {
		if f := l.life(s.JobRef); f != nil && !f.settled {
			f.startRecorded = s.Started
		}
	}
	for _, c := range b.Checkpoints {
		if f := l.life(c.JobRef); f != nil && !f.settled {
			f.checkpoints = append(f.checkpoints, string(c.Data))
		}
	}
}

func (l *ledger) cancelled(c queue.Cancel) {
	f := l.life(c.JobRef)
	if f != nil && c.DeadLetter {
		l.letterSuperseded(f)
		return
	}
	if f == nil || f.settled {
		return
	}
	if !f.cancelAsked && l.superseded(f) {
		l.w.meet(metSuperseded)
	} else if !f.cancelAsked {
		l.w.violate("cancel", "%v is cancelled, and nobody asked for that", f.ref)
	}
	if !f.cancelStored {
		f.cancelStored, f.cancelStoredAt = true, l.w.now
	}
	if c.Final {
		l.w.meet(metCancelled)
		l.close(f)
		l.outcomes = append(l.outcomes, outcome{f.ref, queue.StatusCancelled})
	}
}

// checkOutcomes reads back what a commit has stored with the ends of its jobs.
func (l *ledger) checkOutcomes(b queue.Batch) {
	outcomes := l.outcomes
	l.outcomes = l.outcomes[:0]
	if l.w.features == nil || len(outcomes) == 0 {
		return
	}
	q := l.w.store.(*memoryQueue).inner
	callbacks, _, err := q.ListCallbacks(context.Background(), l.lastCallback, 2*len(outcomes)+1)
	if len(callbacks) > 0 {
		l.lastCallback = callbacks[len(callbacks)-1].Number
	}
	callbacks = l.checkFailureRequests(b, outcomes, callbacks)
	if want := l.w.features.callbacks; err != nil || want && len(callbacks) != len(outcomes) || !want && len(callbacks) > 0 {
		l.w.violate("callback", "the outcomes %v have %d callbacks: %v", outcomes, len(callbacks), err)
	}
	for _, c := range callbacks {
		l.w.meet(metCallback)
		if !slices.Contains(outcomes, outcome{c.JobRef, c.Status}) {
			l.w.violate("callback", "a callback says that %v is %s, the outcomes are %v", c.JobRef, c.Status, outcomes)
		}
	}
	for _, o := range outcomes {
		result, found, err := q.ReadResult(context.Background(), o.ref.MessageID)
		found = found && result.JobRef == o.ref
		switch want := l.w.features.results && o.status == queue.StatusConfirmed; {
		case err != nil || found != want:
			l.w.violate("result", "%v is %s, and has a result: %v (%v)", o.ref, o.status, found, err)
		case found:
			l.checkResult(l.bySeq[o.ref.StoreSeq], result.JobResult)
		}
	}
}

// checkResult demands the whole answer of one of the job's successes, or its size if it is too large.
func (l *ledger) checkResult(f *life, r queue.JobResult) {
	for _, answer := range f.answers {
		switch {
		case answer.Size != r.Size || answer.ContentType != r.ContentType:
		case answer.Size > maxResult && r.Omitted == queue.OmittedTooLarge && len(r.Body) == 0:
			l.w.meet(metLargeResult)
			return
		case answer.Size <= maxResult && r.Omitted == "" && bytes.Equal(answer.Body, r.Body):
			l.w.meet(metResult)
			return
		}
	}
	l.w.violate("result", "%v has the result %q (%d bytes, omitted %q), which none of its handlers returned", f.ref, r.Body, r.Size, r.Omitted)
}

// checkpointAcknowledged checks that the run's latest checkpoint is stored, unless its job has ended.
func (l *ledger) checkpointAcknowledged(r *run) {
	f, latest := r.job(), r.checkpoints[len(r.checkpoints)-1]
	switch at := slices.Index(f.checkpoints, latest); {
	case at >= 0:
		f.acknowledged = max(f.acknowledged, at+1)
	case !f.settled || f.dead:
		l.w.violate("checkpoint", "the handler of %v is told that %s is stored, and it is not", f.ref, latest)
	}
}

// mayExpire reports whether a producer may end the job as expired.
func (f *life) mayExpire(p *producer, attempts int) bool {
	keepsExpiry := attempts == 0 || p.config.ExpireRetries
	return keepsExpiry && !f.schedule.Expires.IsZero() && !p.latestWall().Before(f.schedule.Expires)
}
