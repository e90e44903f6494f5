package local

import (
	"errors"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// atomically runs change, and rolls back its attachments and outcome counters if it fails.
func (d *draft) atomically(change func() error) error {
	n, before := len(d.attachments), d.state.outcomes
	d.memtables = slices.Concat([]*memtable{{}}, d.memtables)
	err := change()
	d.memtables = d.memtables[1:]
	if err != nil {
		d.attachments, d.state.outcomes = d.attachments[:n], before
		return err
	}
	for _, a := range d.attachments[n:] {
		d.own.attach(a)
		d.changed = true
	}
	return nil
}

// attach must be called through atomically.
func (d *draft) attach(attachments ...attachment) {
	for _, a := range attachments {
		d.memtables[0].attach(a)
	}
	d.attachments = append(d.attachments, attachments...)
}

// applyAttachments adds everything in a plan except its entries, and fits their outcomes into the volume.
// An error changes nothing.
func (d *draft) applyAttachments(plan *ledger.Plan) error {
	return d.atomically(func() error {
		// Data that a full volume may drop comes last. Only the first audit line can fail.
		for _, step := range [...]func(*ledger.Plan) error{
			d.endOutputs, d.addCheckpoints, d.addCallbacks, d.addOutcomes, d.addHistory, d.addAudit,
		} {
			if err := step(plan); err != nil {
				return err
			}
		}
		return nil
	})
}

// endOutputs removes the bodies and the histories that the changes end.
func (d *draft) endOutputs(plan *ledger.Plan) (err error) {
	for i := 0; i < len(plan.Changes) && err == nil; i++ {
		c := &plan.Changes[i]
		if o := c.Before.Outcome; o != nil && o.BodyNumber != 0 && !c.After.Outcome.HasResult() {
			d.attach(attachment{attachmentKey: kindResultBody.key(o.BodyNumber)})
		}
		if c.EndsHistory() {
			err = d.removeHistory(c.After.StoreSeq)
		}
	}
	return err
}

func (d *draft) addCheckpoints(plan *ledger.Plan) error {
	for _, c := range plan.Checkpoints {
		if len(c.Data) > 0 {
			if err := d.allocate(attachmentCost(len(c.Data))); err != nil {
				return err
			}
		}
		d.attach(attachment{kindCheckpoint.key(c.StoreSeq), c.Data})
	}
	return nil
}

// addCallbacks refuses a batch only if its callbacks would take the space that is needed to remove
// the earlier ones.
func (d *draft) addCallbacks(plan *ledger.Plan) error {
	removable := d.state.callbacks.count > 0
	for _, c := range plan.Callbacks {
		c.Number, c.Reason = d.state.callbacks.add(), d.fitText(c.Reason)
		value := ledger.AppendCallback(nil, &c)
		if err := d.allocateFromReserve(attachmentCost(len(value))); err != nil && removable {
			return err
		}
		d.attach(attachment{kindCallback.key(c.Number), value})
	}
	return nil
}

// addOutcomes allocates the outcomes of the jobs that a plan confirms. It returns ErrFull if a result does
// not fit. After a flush, it shortens the outcome instead.
func (d *draft) addOutcomes(plan *ledger.Plan) error {
	for i := range plan.Changes {
		c := &plan.Changes[i]
		o := c.After.Outcome
		if o == nil || c.Before.Settled() || c.New() && c.Job < 0 {
			continue
		}
		if err := d.allocate(outcomeCost(o)); err != nil {
			if o.HasResult() && !d.flushed {
				return err
			}
			o = d.shorten(o, &plan.Result)
			c.After.Outcome = o
		}
		if !o.HasResult() {
			continue
		}
		d.state.results.last++
		if o.BodyNumber != 0 { // no other entry shares a new outcome
			o.BodyNumber = d.state.results.last
			d.attach(attachment{kindResultBody.key(o.BodyNumber), o.Result.Body})
			o.Result.Body = nil
		}
	}
	return nil
}

// shorten gives up the attempt, the body and then all of an outcome, until the rest can be allocated.
func (d *draft) shorten(o *ledger.Outcome, result *queue.Result) *ledger.Outcome {
	if !o.HasResult() {
		return nil
	}
	o = o.WithoutAttempt()
	if o.BodyBytes > 0 {
		if d.allocate(outcomeCost(o)) == nil {
			return o
		}
		o = o.WithoutBody()
		result.OmittedResults++
	}
	if d.allocateFromReserve(outcomeCost(o)) != nil {
		return nil
	}
	return o
}

func (d *draft) addHistory(plan *ledger.Plan) error {
	for _, a := range plan.History {
		key := kindHistory.key(a.StoreSeq)
		before, err := d.attachment(key)
		if err != nil && !errors.Is(err, errRecord) {
			return err
		}
		history, _ := ledger.DecodeHistory(before)
		after := ledger.AppendHistory(nil, ledger.MergeHistory(history, a.Attempt))
		if !slices.Equal(before, after) && d.allocate(attachmentCost(len(after))) == nil {
			d.attach(attachment{key, after})
		}
	}
	return nil
}

// removeHistory also removes a damaged history.
func (d *draft) removeHistory(seq int64) error {
	key := kindHistory.key(seq)
	value, err := d.attachment(key)
	if value == nil && !errors.Is(err, errRecord) {
		return err
	}
	d.attach(attachment{attachmentKey: key})
	return nil
}

func (d *draft) addAudit(plan *ledger.Plan) error {
	for _, line := range plan.Audit {
		if err := d.appendAudit(line); err != nil {
			return err
		}
	}
	return nil
}
