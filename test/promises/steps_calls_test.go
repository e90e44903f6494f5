package promises

import (
	"context"
	"errors"
	"maps"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// The steps of this file submit jobs directly.

var _ = addStep("call", 8, func(ctx context.Context, w *world, s step) {
	w.submit(ctx, "call", jobs.Request{}, w.newCall(s.options[0]))
})

var _ = addStep("call again", 4, func(ctx context.Context, w *world, s step) {
	direct := where(w.current(), func(c *call) bool { return c.batch == nil && !c.isRow })
	if earlier, ok := choose(s, direct); ok {
		w.submit(ctx, "call", jobs.Request{}, w.newCall(earlier.options))
	}
})

var _ = addStep("submit many", 2, func(ctx context.Context, w *world, s step) {
	var calls []*call
	for _, o := range s.options {
		calls = append(calls, w.newCall(o))
	}
	w.submit(ctx, "one of many", jobs.Request{}, calls...)
})

// Plain submissions in Go and on gRPC streams do not pass the job service.
var _ = addStep("stream", 2, func(ctx context.Context, w *world, s step) {
	c := w.newCall(s.options[0])
	c.asked = w.note("stream: %s, %s", c, c.options)
	job := c.asJob()
	answer := w.service.Producer.SubmitBatch(ctx, []endpoint.Submission{{Job: job, Digest: endpoint.Digest(job), Submitter: app.Owner()}})[0]
	e := jobs.Entry{Job: job, Err: answer.Err, Receipt: answer.Receipt}
	if e.Err == nil {
		e.Stored = e.Receipt.Stored
	}
	w.noteAnswer(c, &e)
})

// A client repeats a call whose answer is late.
var _ = addStep("repeat", 2, func(ctx context.Context, w *world, s step) {
	if c, ok := choose(s, where(w.calls, func(c *call) bool { return c.repeat != nil })); ok {
		c.repeat(ctx)
	}
})

var _ = addStep("replace", 2, func(ctx context.Context, w *world, s step) {
	if old, ok := choose(s, w.replaceable()); ok {
		c := w.newReplacement(old, s)
		c.asked = w.note("replace %s: %s, %s", old, c, c.options)
		w.replace(ctx, jobs.Request{Replace: true}, old, c, c.asJob())
	}
})

// The console submits the stored job with other arguments, unless it has changed since.
var _ = addStep("edit", 2, func(ctx context.Context, w *world, s step) {
	old, ok := choose(s, w.replaceable())
	if !ok {
		return
	}
	stored, ref, err := w.service.Payload(ctx, old.job)
	if err != nil {
		return
	}
	c := w.newReplacement(old, s)
	c.delay = 0
	c.asked = w.note("edit %s: %s, %s", old, c, c.options)
	job, headers := c.asJob(), maps.Clone(stored.Headers)
	delete(headers, protocol.HeaderDelay)
	delete(headers, protocol.HeaderExpires)
	maps.Copy(headers, job.Headers)
	if w.keyByType && c.key == "" { // the console and the CLI send the key that they show
		headers[protocol.HeaderKey] = c.task
	}
	job.Headers = headers
	w.replace(ctx, jobs.Request{Replace: true, OnlySequence: ref.StoreSeq}, old, c, job)
})

// submit sends calls in one request.
func (w *world) submit(ctx context.Context, verb string, r jobs.Request, calls ...*call) {
	entries := make([]jobs.Entry, len(calls))
	for i, c := range calls {
		c.asked = w.note("%s: %s, %s", verb, c, c.options)
		entries[i].Job = c.asJob()
	}
	w.service.Submit(ctx, r, entries)
	for i, c := range calls {
		w.noteAnswer(c, &entries[i])
		merged := c.unique != "" && c.job != c.asJob().MessageID // the flow does not learn the id of such a call
		if c.acknowledged != 0 && !merged {
			c.repeat = func(ctx context.Context) { w.submitAgain(ctx, r, c) }
		}
	}
}

func (w *world) submitAgain(ctx context.Context, r jobs.Request, c *call) {
	c.repeated = w.note("repeat %s", c)
	entries := []jobs.Entry{{Job: c.asJob()}}
	w.service.Submit(ctx, r, entries)
	entries[0].Acknowledge()
	w.note("  the answer is %v, %v", entries[0].Stored.Verdict, entries[0].Err)
}

// noteAnswer records what a caller has learned.
func (w *world) noteAnswer(c *call, e *jobs.Entry) {
	e.Acknowledge()
	w.applyWrites()
	answered := w.note("  %s is answered with %s, %v, %v", c, e.Job.MessageID, e.Stored.Verdict, e.Err)
	_, full := errors.AsType[*endpoint.QueueFullError](e.Err)
	unavailable := errors.Is(e.Err, endpoint.ErrUnavailable) || errors.Is(e.Err, context.DeadlineExceeded)
	switch {
	case errors.Is(e.Err, jobs.ErrNotJoined), unavailable && !full: // it may be stored
	case e.Err != nil, e.Stored.Verdict == protocol.BodyMismatch:
		c.refused = answered
	default:
		c.acknowledged = answered
	}
}

func (w *world) replaceable() []*call {
	return w.current(queue.StatusStored, queue.StatusDeadLettered, queue.StatusCancelled, queue.StatusDropped)
}

// newReplacement returns a call like old, with other arguments unless those are its name.
func (w *world) newReplacement(old *call, s step) *call {
	o := old.options
	o.expires = 0
	if o.unique != uniqueContent {
		o.account, o.region = s.options[0].account, s.options[0].region
	}
	c := w.newCall(o)
	c.isReplacement, c.isRow, c.batch = true, old.isRow, old.batch
	unfinished := old.state == queue.StatusStored || old.state == queue.StatusDeadLettered
	inStrictKey := w.strictKeys && old.key != ""
	if unfinished || inStrictKey {
		c.turn = old.turn
	}
	return c
}

func (w *world) replace(ctx context.Context, r jobs.Request, old, c *call, job protocol.Job) {
	job.MessageID = old.job
	delete(job.Headers, protocol.HeaderUnique) // a replacement cannot have the option
	entries := []jobs.Entry{{Job: job}}
	w.service.Submit(ctx, r, entries)
	w.noteAnswer(c, &entries[0])
}
