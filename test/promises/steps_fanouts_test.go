package promises

import (
	"context"
	"fmt"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
)

// batch is a fan-out of two members and a final step.
type batch struct {
	name string
	// parent is the id of the job that submits it, or empty.
	parent string
	// members and step are the calls that the fan-out makes. Replacements may have taken their jobs.
	members []*call
	step    *call
	// released precedes the first request to run the step without its members.
	released, cancelled tick
}

var _ = addStep("fan out", 2, func(ctx context.Context, w *world, s step) {
	w.fanOut(ctx, w.newBatch(s))
})

// The next attempt of a parent repeats its fan-out.
var _ = addStep("fan out again", 1, func(ctx context.Context, w *world, s step) {
	if b, ok := choose(s, w.batches); ok {
		w.fanOut(ctx, b)
	}
})

var _ = addStep("cancel a batch", 1, func(ctx context.Context, w *world, s step) {
	b, ok := choose(s, w.batches)
	if !ok {
		return
	}
	asked := w.note("cancel %s", b.name)
	for _, c := range w.calls {
		if c.batch == b {
			c.cancelAsked = asked
		}
	}
	_, err := w.service.CancelBatch(ctx, b.name, endpoint.JobQuery{}, "")
	if answered := w.noteDecision(err); b.cancelled == 0 {
		b.cancelled = answered
	}
})

func (w *world) newBatch(s step) *batch {
	b := &batch{name: fmt.Sprint("batch-", len(w.batches))}
	for _, o := range s.options[:2] {
		o.id, o.unique = "", ""
		member := w.newCall(o)
		member.batch = b
		b.members = append(b.members, member)
	}
	b.step = w.newCall(options{task: taskMerge})
	b.step.batch = b
	w.batches = append(w.batches, b)
	return b
}

// fanOut submits the members and then the final step, or repeats that. It stops at a refusal.
func (w *world) fanOut(ctx context.Context, b *batch) {
	send := func(verb string, r jobs.Request, c *call) (ok bool) {
		if c.repeat != nil {
			c.repeat(ctx)
			return true
		}
		c.refused = 0
		r.Parent = b.parent
		w.submit(ctx, verb+" of "+b.name, r, c)
		return c.acknowledged != 0
	}
	for _, member := range b.members {
		if !send("member", jobs.Request{Name: b.name, FanOut: true, StepFollows: true}, member) {
			return
		}
	}
	send("final step", jobs.Request{Name: b.name, Listed: new(int64(len(b.members))), FinalStep: true}, b.step)
}

// completeFanOuts repeats those that have stopped half way, as a parent's retry does.
func (w *world) completeFanOuts() {
	for _, b := range w.batches {
		if b.step.acknowledged == 0 {
			ctx, cancel := context.WithTimeout(w.t.Context(), stepTimeout)
			w.fanOut(ctx, b)
			cancel()
		}
	}
}

// membersOf returns the calls whose arguments the members of a batch have now.
func (w *world) membersOf(b *batch) []*call {
	return where(w.current(), func(c *call) bool { return c.batch == b && c.task != taskMerge })
}
