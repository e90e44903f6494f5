package ledger

import (
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
)

// history collects the attempts of the jobs whose ids are remembered.
func (p *planner) history(batch *Batch) error {
	for i := range batch.history {
		a := &batch.history[i]
		if err := p.update("record history", a.JobRef, func(e *Entry) bool {
			// A late attempt must not bring back what a drop has erased.
			if e.Status != Dropped && !e.erasedAtEnd() && !e.Outcome.holds(&a.Attempt) {
				p.attempts = append(p.attempts, a)
			}
			return false
		}); err != nil {
			return err
		}
	}
	return nil
}

func (p *planner) starts(batch *Batch) error {
	for _, s := range batch.starts {
		if err := p.update("start", s.JobRef, func(e *Entry) bool { return e.setStarted(s.Started) }); err != nil {
			return err
		}
	}
	return nil
}

func (p *planner) reschedules(batch *Batch, plan *Plan) error {
	for _, r := range batch.reschedules {
		if err := p.update("reschedule", r.JobRef, func(e *Entry) bool {
			changed := e.reschedule(clamp(r.NotBefore))
			if changed {
				plan.Audit = append(plan.Audit, p.auditLine(queue.AuditRunNow, r.JobRef, r.Audit)...)
			}
			return changed
		}); err != nil {
			return err
		}
	}
	// The repeat of a batch that moves one job twice ends where it began, and must add no line.
	plan.Audit = slices.DeleteFunc(plan.Audit, func(line queue.AuditLine) bool {
		c := p.change(line.JobRef)
		return line.Action == queue.AuditRunNow && !c.New() && c.Before.Details.Value() == c.After.Details.Value()
	})
	return nil
}

func (p *planner) checkpoints(batch *Batch, plan *Plan) error {
	for _, c := range batch.checkpoints {
		if err := p.update("checkpoint", c.JobRef, func(e *Entry) bool {
			if e.Status == Stored {
				plan.Checkpoints = append(plan.Checkpoints, c)
			}
			return false
		}); err != nil {
			return err
		}
	}
	return nil
}

// lastCheckpoints keeps the last checkpoint of each job that the batch leaves unsettled.
func (p *planner) lastCheckpoints(checkpoints []queue.Checkpoint) (kept []queue.Checkpoint) {
	last := map[int64]int{}
	for i, c := range checkpoints {
		last[c.StoreSeq] = i
	}
	for i, c := range checkpoints {
		if last[c.StoreSeq] == i && !p.change(c.JobRef).After.Settled() {
			kept = append(kept, c)
		}
	}
	return kept
}

func (p *planner) cancels(batch *Batch, plan *Plan) error {
	for _, c := range batch.cancels {
		if err := p.update("cancel", c.JobRef, func(e *Entry) bool {
			if c.DeadLetter {
				return p.cancelDeadLetter(e, c, plan)
			}
			first := e.requestCancel()
			if first {
				plan.Audit = append(plan.Audit, p.auditLine(queue.AuditCancel, c.JobRef, c.Audit)...)
			}
			return c.Final && e.Status == Stored && e.settle(Cancelled, p.now) || first
		}); err != nil {
			return err
		}
	}
	return nil
}

func (p *planner) cancelDeadLetter(e *Entry, c queue.Cancel, plan *Plan) bool {
	if e.Status != DeadLettered || !c.Final {
		return false
	}
	plan.Audit = append(plan.Audit, p.auditLine(queue.AuditCancel, c.JobRef, c.Audit)...)
	return e.settle(Cancelled, p.now)
}

// change returns the working copy of a job that the batch has found.
func (p *planner) change(ref queue.JobRef) *Change { return &p.touched[*p.slot(ref.MessageID)-1] }

// auditLine returns the line of an operation, or none if the caller gave no text.
func (p *planner) auditLine(action string, ref queue.JobRef, text string) []queue.AuditLine {
	if text == "" {
		return nil
	}
	return []queue.AuditLine{{At: p.now, Action: action, JobRef: ref, Text: CutText(text)}}
}
