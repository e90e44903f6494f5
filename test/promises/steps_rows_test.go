package promises

import (
	"context"
	"fmt"

	"github.com/workpulling/workpulling/runtime/queue"
)

// The steps of this file submit jobs in transactions.

var _ = addOutboxStep("commit a row", 8, func(_ context.Context, w *world, s step) {
	o := s.options[0]
	if o.unique != "" && o.unique != uniqueContent {
		o.unique += "-in-rows" // all calls of a name take one route
	}
	w.commit(w.newCall(o))
})

var _ = addOutboxStep("commit another row", 3, func(_ context.Context, w *world, s step) {
	if earlier, ok := choose(s, where(w.calls, func(c *call) bool { return c.isRow })); ok {
		w.commit(w.newCall(earlier.options))
	}
})

// The app submits a job again that will not run, with the same id and content.
var _ = addOutboxStep("commit a row for an ended job", 2, func(_ context.Context, w *world, s step) {
	ended := w.current(queue.StatusCancelled, queue.StatusDropped, queue.StatusDeadLettered)
	c, ok := choose(s, where(ended, func(c *call) bool { return c.job == c.asJob().MessageID && c.unique == "" && c.batch == nil }))
	if !ok || w.faults.full.Load() || !w.outbox.isEmpty() { // its state could change before the row's turn
		return
	}
	c.rowAfterEnd, c.setAside = w.note("commit %s again", c), 0
	w.outbox.insert(c.asJob(), func(seen tick) { c.setAside = seen })
	w.outbox.relay()
})

var _ = addOutboxStep("relay", 6, func(_ context.Context, w *world, _ step) { w.outbox.relay() })

func (w *world) commit(c *call) {
	c.isRow = true
	c.asked = w.note("commit a row: %s, %s", c, c.options)
	w.outbox.insert(c.asJob(), func(seen tick) { c.setAside = seen })
}

var _ = addPromise("A committed row becomes a job, or is set aside.", eachCall(func(_ *world, c *call) error {
	undecided := c.isRow && !c.isReplacement && c.stored == 0
	swallowed := c.rowAfterEnd != 0
	if c.setAside == 0 && (undecided || swallowed) {
		return fmt.Errorf("the row of %s is neither", c)
	}
	return nil
}))
