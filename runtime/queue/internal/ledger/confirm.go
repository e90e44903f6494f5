package ledger

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// confirms plans the confirmations, and gives the jobs that they settle their outcomes. All other attempts
// go into the history.
func (p *planner) confirms(batch *Batch, plan *Plan) error {
	for _, ref := range batch.confirms {
		if err := p.update("confirm", ref, func(e *Entry) bool { return e.settle(Confirmed, p.now) }); err != nil {
			return err
		}
	}
	for i := range batch.results {
		if r := &batch.results[i]; p.isConfirming(r.JobRef) && !p.change(r.JobRef).After.erasedAtEnd() {
			c := p.change(r.JobRef)
			c.After.Outcome = p.newOutcome()
			c.After.Outcome.setResult(queue.StoredResult{JobResult: *r, Submitter: p.submitterOf(c, batch), StoredAt: p.now}, len(r.Body))
		}
	}
	for _, a := range p.attempts {
		if !p.addToOutcome(a) {
			plan.History = append(plan.History, *a)
		}
	}
	return nil
}

// isConfirming reports whether this batch has confirmed the job.
func (p *planner) isConfirming(ref queue.JobRef) bool {
	if *p.slot(ref.MessageID) == 0 {
		return false
	}
	c := p.change(ref)
	return c.After.JobRef == ref && c.After.Status == Confirmed && !c.Before.Settled()
}

// submitterOf returns what settling has removed from an entry.
func (p *planner) submitterOf(c *Change, batch *Batch) string {
	if c.New() {
		return batch.submission(c.Job).submitter
	}
	return c.Before.Details.Value().Submitter
}

// newOutcome ends now, unless it gets an attempt.
func (p *planner) newOutcome() *Outcome { return &Outcome{Last: queue.Attempt{StartedAt: p.now}} }

// addToOutcome makes a successful attempt the last one of a job that this batch has confirmed. It reports
// whether the outcome holds all of it.
func (p *planner) addToOutcome(a *queue.JobAttempt) bool {
	if a.Outcome != protocol.Confirmed || !p.isConfirming(a.JobRef) {
		return false
	}
	e := &p.change(a.JobRef).After
	if e.Outcome == nil {
		e.Outcome = p.newOutcome()
	}
	o := e.Outcome
	if !o.InHistory {
		o.Last, o.InHistory = a.Attempt, true
		if o.inlineBytes() > maxInlineBytes {
			o.dropAttempt()
		}
	}
	return o.holds(&a.Attempt)
}

// callbacksOf returns the callbacks that a batch asks for, for each job whose outcome is new. A job that
// one batch both dead-letters and confirms has only the later outcome.
func callbacksOf(batch *Batch, changes []Change, now time.Time) (callbacks []queue.Callback) {
	for i := range changes {
		e := &changes[i].After
		if e.Status == Stored || e.Status == changes[i].Before.Status || changes[i].Forgets() {
			continue
		}
		c := queue.Callback{
			JobRef: e.JobRef, Status: e.Status.String(), Attempts: e.Attempts, Reason: e.Reason,
			Key: e.Details.Value().Schedule.Key, Type: e.Details.Value().Type, At: now,
		}
		if batch.callbacks {
			callbacks = append(callbacks, c)
		}
		task := batch.failureTaskOf(e)
		needsProducer := task != "" || e.erasedAtEnd()
		if needsProducer && e.Status == DeadLettered {
			c.Status = queue.StatusFailureJob
			c.Type = task
			callbacks = append(callbacks, c)
		}
	}
	return callbacks
}
