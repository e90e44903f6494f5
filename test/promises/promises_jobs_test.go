package promises

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// The promises of this file are about any job.

var _ = addPromise("An acknowledged call is stored, and a refused call is not.", eachCall(func(_ *world, c *call) error {
	switch {
	case c.acknowledged != 0 && c.stored == 0:
		return fmt.Errorf("%s was acknowledged", c)
	case c.refused != 0 && c.stored != 0:
		return fmt.Errorf("%s was refused", c)
	}
	return nil
}))

var _ = addPromise("A repeated call adds no job.", eachCall(func(_ *world, c *call) error {
	if c.repeated.before(c.storedAgain) {
		return fmt.Errorf("%s was stored again", c)
	}
	return nil
}))

var _ = addPromise("Only a replacement or a unique call changes the arguments of a job.", eachCall(func(_ *world, c *call) error {
	if c.heir != nil && !c.heir.isReplacement && c.heir.unique == "" {
		return fmt.Errorf("%s got the job of %s", c.heir, c)
	}
	return nil
}))

const idsAreKept = "Large results do not make the flow forget an id."

var _ = addPromise(idsAreKept, eachCall(func(_ *world, c *call) error {
	if c.forgotten != 0 {
		return fmt.Errorf("%s is forgotten", c)
	}
	return nil
}))

var _ = addPromise("A job waits for ever only if it needs a decision.", func(w *world) error {
	return first(w.stuck(), func(job endpoint.JobSummary) error {
		return fmt.Errorf("%s waits for %v %s", job.MessageID, job.Wait, job.BlockedBy)
	})
})

// stuck returns the unfinished jobs, except held final steps and those behind a dead letter of their key.
func (w *world) stuck() []endpoint.JobSummary {
	dead := w.list(queue.StatusDeadLettered)
	return where(w.list(queue.StatusStored), func(job endpoint.JobSummary) bool {
		blocks := func(letter endpoint.JobSummary) bool { return letter.Schedule.Key == job.Schedule.Key }
		if w.strictKeys && job.Schedule.Key != "" && slices.ContainsFunc(dead, blocks) {
			return false
		}
		c := w.holder(job.MessageID)
		if c == nil || c.task != taskMerge {
			return true
		}
		return !slices.ContainsFunc(w.membersOf(c.batch), func(member *call) bool { return member.state != queue.StatusConfirmed })
	})
}

var _ = addPromise("A job never starts after it was cancelled, replaced or dropped.", eachRun(func(_ *world, r *run) error {
	if r.cancelled.before(r.began) || r.displaced.before(r.began) || r.dropped.before(r.began) {
		return fmt.Errorf("%s has started", r)
	}
	return nil
}))

var _ = addPromise("A job never starts after its success is stored.", eachRun(func(_ *world, r *run) error {
	if r.confirmed.before(r.began) {
		return fmt.Errorf("%s has started", r)
	}
	return nil
}))

var _ = addPromise("A job succeeds only if a handler has finished it with its latest arguments.", eachCall(func(w *world, c *call) error {
	if c.confirmed != 0 && !w.ran(func(r *run) bool { return r.call == c && r.succeeded() }) {
		return fmt.Errorf("no handler has finished %s", c)
	}
	return nil
}))

var _ = addPromise("A job first starts after its delay, and before its expiry.", eachRun(func(w *world, r *run) error {
	if r.redriven(0, r.began) {
		return nil
	}
	age := r.beganAt.Sub(r.calledAt)
	early := age < r.delay && r.unique == "" // a merge keeps the earlier start
	isFirst := !w.ran(func(other *run) bool { return other.call == r.call && other.began < r.began })
	late := isFirst && r.expires > 0 && age > r.expires
	if early || late {
		return fmt.Errorf("%s has started after %s", r, age.Round(time.Millisecond))
	}
	return nil
}))

// redriven reports whether a redrive was asked for between two ticks.
func (c *call) redriven(from, to tick) bool {
	return slices.ContainsFunc(c.redrives, func(asked tick) bool { return from < asked && asked < to })
}

var _ = addPromise("A task with one attempt starts once, unless it delays itself or is redriven.", noJobPair(func(_ *world, a, b *run) bool {
	return a.call == b.call && a.task == taskOnce && a.outcome != protocol.Delayed && !a.redriven(a.began, b.began)
}))

var _ = addPromise("If a task with one attempt ends without an answer, its dead letter says that the work may be done.", eachRun(func(w *world, r *run) error {
	answered := r.outcome != protocol.Abandoned && r.endedAt.Sub(r.beganAt) <= handlerTimeout
	isLast := !r.redriven(r.began, w.now()) && r.heir == nil
	if r.task != taskOnce || answered || !isLast {
		return nil
	}
	return first(w.list(queue.StatusDeadLettered), func(letter endpoint.JobSummary) error {
		if letter.MessageID == r.job && !strings.Contains(letter.Reason, "may have done its work") {
			return fmt.Errorf("that of %s says %q", r, letter.Reason)
		}
		return nil
	})
}))

var _ = addPromise("Status counts the dead letters that the list shows.", func(w *world) error {
	stats, err := w.service.Producer.Stats(w.t.Context())
	if listed := len(w.list(queue.StatusDeadLettered)); err == nil && stats.DeadLetters != int64(listed) {
		return fmt.Errorf("status counts %d, and the list has %d", stats.DeadLetters, listed)
	}
	return err
})

var _ = addPromise("An erasure, a drop or a replacement removes the old arguments from the job and from its failure jobs.", func(w *world) error {
	return first(w.writes, func(stored write) error {
		c := w.calls[stored.number]
		if !c.mustBeErased() {
			return nil
		}
		if job, _, err := w.service.Payload(w.t.Context(), stored.id); err == nil && numberOf(job) == c.number {
			return fmt.Errorf("%s still has the arguments of %s", stored.id, c)
		}
		return nil
	})
})

// mustBeErased reports whether a call's job was erased, dropped or replaced, also after a merge.
func (c *call) mustBeErased() bool {
	if c.erased != 0 || c.dropped != 0 {
		return true
	}
	return c.heir != nil && (c.heir.isReplacement || c.heir.mustBeErased())
}
