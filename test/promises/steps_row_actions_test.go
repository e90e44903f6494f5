package promises

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// The steps of this file cancel and replace jobs in transactions. Each relays its rows at once,
// because rows and direct calls have no order.

// rowOutcome is what the rows of one id should have left, and what they have.
type rowOutcome struct{ want, got string }

var _ = addOutboxStep("commit a cancellation", 3, func(ctx context.Context, w *world, s step) {
	c, ok := choose(s, w.reachableByRows(w.current(queue.StatusStored)))
	if !ok {
		return
	}
	c.cancelAsked = w.note("commit the cancellation of %s", c)
	w.commitCancellation(c.job)
	w.outbox.relay()
	job, err := w.service.Producer.Inspect(ctx, c.job)
	if err != nil || !w.outbox.isEmpty() || job.Status != queue.StatusStored {
		return
	}
	if !job.CancelRequested {
		w.rowOutcomes = append(w.rowOutcomes, rowOutcome{want: fmt.Sprint(c, " is cancelled"), got: "it goes on"})
	}
	if c.job == c.asJob().MessageID && c.unique == "" && c.batch == nil { // its handler has not ended yet
		c.rowAfterEnd, c.setAside = w.note("commit %s again", c), 0
		w.outbox.insert(c.asJob(), func(seen tick) { c.setAside = seen })
		w.outbox.relay()
	}
})

var _ = addOutboxStep("commit a replacement", 3, func(_ context.Context, w *world, s step) {
	// The replacement of a job that is being cancelled could wait beyond this step.
	settled := where(w.reachableByRows(w.replaceable()), func(c *call) bool { return c.cancelAsked == 0 || c.state != queue.StatusStored })
	if old, ok := choose(s, settled); ok {
		w.commitReplacement(w.newReplacement(old, s), old.job)
		w.outbox.relay()
	}
})

// The job is delayed, so that its rows alone decide what becomes of it.
var _ = addOutboxStep("commit several rows for an id", 5, func(_ context.Context, w *world, s step) {
	if w.faults.full.Load() || !w.outbox.isEmpty() {
		return
	}
	o := s.options[0]
	o.id, o.unique, o.delay, o.expires = fmt.Sprint("rows-", w.now()), "", time.Minute, 0
	last, state := w.newCall(o), queue.StatusStored
	if s.choice%5 == 0 {
		w.note("commit the cancellation of an id that is unknown")
		w.commitCancellation(o.id)
	}
	w.commit(last)
	for actions := s.choice/4 + 2; actions > 1; actions /= 2 { // each bit but the highest is a row
		if actions%2 == 0 {
			last.cancelAsked, state = w.note("commit the cancellation of %s", last), queue.StatusCancelled
			w.commitCancellation(o.id)
		} else {
			last, state = w.newReplacement(last, s), queue.StatusStored
			w.commitReplacement(last, o.id)
		}
	}
	if s.choice%2 == 0 { // it changes nothing, and is set aside
		w.commit(w.newCall(o))
	}
	w.outbox.relay()
	if !w.outbox.isEmpty() {
		return
	}
	w.observe()
	outcome := rowOutcome{want: fmt.Sprint(last, " is ", state), got: "there is no job"}
	if holder := w.holder(o.id); holder != nil {
		outcome.got = fmt.Sprint(holder, " is ", holder.state)
	}
	w.rowOutcomes = append(w.rowOutcomes, outcome)
})

// reachableByRows returns the calls whose jobs a row can name, if the source can act on it at once.
func (w *world) reachableByRows(calls []*call) []*call {
	if w.faults.full.Load() || !w.outbox.isEmpty() {
		return nil
	}
	return where(calls, func(c *call) bool { return !strings.Contains(c.job, jobid.Separator) })
}

func (w *world) commitCancellation(id string) {
	row := protocol.Job{MessageID: id, Headers: map[string]string{"@action": string(source.Cancel)}}
	w.outbox.insert(row, func(tick) {
		w.rowOutcomes = append(w.rowOutcomes, rowOutcome{want: id + " is cancelled", got: "the row is set aside"})
	})
}

func (w *world) commitReplacement(c *call, id string) {
	c.asked = w.note("commit a replacement of %s: %s, %s", id, c, c.options)
	job := c.asJob()
	job.MessageID, job.Headers["@action"] = id, string(source.Replace)
	delete(job.Headers, protocol.HeaderUnique) // a replacement cannot have the option
	w.outbox.insert(job, func(seen tick) { c.setAside = seen })
}

var _ = addPromise("What you do in transactions happens in the order of your calls, for each id and each unique name.", func(w *world) error {
	err := first(w.rowOutcomes, func(o rowOutcome) error {
		if o.got != o.want {
			return fmt.Errorf("the rows say that %s, but %s", o.want, o.got)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return first(w.calls, func(c *call) error {
		if c.heir != nil && c.isRow && c.heir.isRow && c.heir.asked < c.asked {
			return fmt.Errorf("%s got the job of the later %s", c.heir, c)
		}
		return nil
	})
})
