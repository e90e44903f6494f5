package promises

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
)

// This file has the steps and the promises about jobs that fan out.

// The parent can be a member or a final step itself.
var _ = addStep("fan out in a job", 3, func(ctx context.Context, w *world, s step) {
	r, ok := choose(s, where(w.running(), func(r *run) bool { return !r.isFailureJob }))
	if !ok {
		return
	}
	b := w.newBatch(s)
	b.parent = r.jobID
	for i, member := range b.members {
		member.id = fmt.Sprintf("%s-%s-%d", b.name, member.payloadHash(), i) // as the SDKs make it
	}
	w.note("%s submits %s", r, b.name)
	w.fanOut(ctx, b)
})

// The parent may have ended.
var _ = addStep("cancel a parent", 2, func(ctx context.Context, w *world, s step) {
	if c, ok := choose(s, w.parents()); ok {
		w.cancel(ctx, c)
		w.noteStopped(c)
	}
})

var _ = addStep("cancel a parent by a filter", 1, func(ctx context.Context, w *world, s step) {
	c, ok := choose(s, where(w.parents(), func(c *call) bool { return c.state == queue.StatusStored }))
	if !ok {
		return
	}
	asked := w.note("cancel the jobs whose ids begin like that of %s", c)
	for _, other := range where(w.current(queue.StatusStored), func(other *call) bool { return strings.HasPrefix(other.job, c.job) }) {
		other.cancelAsked = asked
	}
	_, err := w.service.CancelMany(ctx, endpoint.JobQuery{IDPrefix: c.job}, "")
	w.noteDecision(err)
	w.noteStopped(c)
})

func (c *call) payloadHash() string {
	sum := sha256.Sum256(c.asJob().Payload)
	return fmt.Sprintf("%x", sum[:12])
}

func (w *world) parents() []*call {
	return where(w.current(), func(c *call) bool {
		return slices.ContainsFunc(w.batches, func(b *batch) bool { return b.parent == c.job })
	})
}

// descendsFrom reports whether a job that has led to a call's batch, directly or not, has had a matching call.
func (w *world) descendsFrom(c *call, matches func(*call) bool) bool {
	if c.batch == nil || c.batch.parent == "" {
		return false
	}
	return slices.ContainsFunc(w.calls, func(parent *call) bool {
		return parent.job == c.batch.parent && (matches(parent) || w.descendsFrom(parent, matches))
	})
}

// ancestorCancelled reports whether the cancellation of another job may have reached a call.
func (w *world) ancestorCancelled(c *call) bool {
	return w.descendsFrom(c, func(parent *call) bool { return parent.cancelAsked != 0 })
}

// noteStopped records which calls the cancellation of a parent must have reached by its answer.
func (w *world) noteStopped(parent *call) {
	if w.faults.full.Load() {
		return
	}
	w.wait(0)
	for _, c := range w.current(queue.StatusStored, queue.StatusDeadLettered) {
		if c.stopped == 0 && w.descendsFrom(c, func(other *call) bool { return other == parent }) {
			c.stopped = w.note("  %s is still unfinished", c)
		}
	}
}

var _ = addPromise("Cancelling a job also cancels its batches.", eachCall(func(w *world, c *call) error {
	if c.stopped == 0 {
		return nil
	}
	if batches.CanRun(c.state) && c.heir == nil {
		return fmt.Errorf("%s is still %s", c, c.state)
	}
	if w.ran(func(r *run) bool { return r.call == c && !r.isFailureJob && c.stopped.before(r.began) }) {
		return fmt.Errorf("%s has started", c)
	}
	return nil
}))

var _ = addPromise("A member's id tells nothing about its arguments.", eachCall(func(_ *world, c *call) error {
	if strings.Contains(c.job, c.payloadHash()[:12]) {
		return fmt.Errorf("%s has the id %s", c, c.job)
	}
	return nil
}))
