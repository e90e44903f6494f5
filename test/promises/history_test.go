package promises

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// tick is the number of a line in the diary. It orders the events of one instant, and 0 means never.
type tick int

// before reports whether an event has happened, and earlier than another.
func (t tick) before(other tick) bool { return t != 0 && t < other }

// history is what the promises check. The script's goroutine owns the fields of the calls.
type history struct {
	mu    sync.Mutex
	diary []string
	calls []*call
	runs  []*run
	// writes are all that stored a job, and the calls reflect the first applied of them.
	writes  []write
	applied int
}

// write is the storing of a job. Only this tells which job has a call whose answer was lost, or
// that came as a row.
type write struct {
	tick         tick
	id           string
	number       int
	isFailureJob bool
	schedule     protocol.Schedule
}

// note adds a line to the diary.
func (h *history) note(format string, args ...any) tick {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.noteLocked(format, args...)
}

func (h *history) noteLocked(format string, args ...any) tick {
	h.diary = append(h.diary, time.Now().UTC().Format("04:05.0 ")+fmt.Sprintf(format, args...))
	return tick(len(h.diary))
}

func (h *history) now() tick {
	h.mu.Lock()
	defer h.mu.Unlock()
	return tick(len(h.diary))
}

func (h *history) noteWrite(job protocol.Job, schedule *protocol.Schedule) {
	h.mu.Lock()
	defer h.mu.Unlock()
	stored := write{id: job.MessageID, number: numberOf(job), isFailureJob: cloudevents.TypeOf(job.Headers) == taskUndo}
	if schedule != nil {
		stored.schedule = *schedule
	}
	stored.tick = h.noteLocked("  the queue stores %s as %s", describe(stored.number, stored.isFailureJob), stored.id)
	h.writes = append(h.writes, stored)
}

func describe(number int, isFailureJob bool) string {
	if isFailureJob {
		return fmt.Sprint("the failure job of call ", number)
	}
	return fmt.Sprint("call ", number)
}

// applyWrites gives the calls their jobs.
func (w *world) applyWrites() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, stored := range w.writes[w.applied:] {
		c := w.calls[stored.number]
		switch {
		case stored.isFailureJob:
		case c.stored != 0:
			c.storedAgain = stored.tick
		default:
			if earlier := w.holder(stored.id); earlier != nil {
				earlier.heir, earlier.displaced = c, stored.tick
			}
			c.job, c.stored, c.state = stored.id, stored.tick, queue.StatusStored
			c.schedule = stored.schedule
		}
	}
	w.applied = len(w.writes)
}

// observe looks each job up, as a user could.
func (w *world) observe() {
	w.applyWrites()
	for _, c := range w.current() {
		job, err := w.service.Producer.Lookup(w.t.Context(), c.job)
		if errors.Is(err, endpoint.ErrNotFound) && c.forgotten == 0 {
			c.forgotten = w.note("  %s is forgotten", c)
		}
		if err != nil || job.Status == c.state {
			continue
		}
		c.state = job.Status
		seen := w.note("  %s is %s", c, c.state)
		switch c.state {
		case queue.StatusDeadLettered:
			c.died = seen
		case queue.StatusConfirmed:
			c.confirmed = seen
		}
	}
}

// ran reports whether any run matches.
func (h *history) ran(matches func(*run) bool) bool { return slices.ContainsFunc(h.runs, matches) }

// first returns the first error that check finds.
func first[T any](all []T, check func(T) error) error {
	for _, item := range all {
		if err := check(item); err != nil {
			return err
		}
	}
	return nil
}

// eachCall makes a promise's check of one for each call.
func eachCall(check func(*world, *call) error) func(*world) error {
	return func(w *world) error {
		return first(w.calls, func(c *call) error { return check(w, c) })
	}
}

// eachRun makes a promise's check of one for each run that is no failure job's.
func eachRun(check func(*world, *run) error) func(*world) error {
	return func(w *world) error {
		runs := where(w.runs, func(r *run) bool { return !r.isFailureJob })
		return first(runs, func(r *run) error { return check(w, r) })
	}
}

// noPair makes a promise's check of a test for two runs, of which a began first.
func noPair(forbidden func(w *world, a, b *run) bool) func(*world) error {
	return func(w *world) error {
		for i, b := range w.runs {
			for _, a := range w.runs[:i] {
				if !forbidden(w, a, b) {
					continue
				}
				if overlap(a, b) {
					return fmt.Errorf("%s has started beside %s", b, a)
				}
				return fmt.Errorf("%s has started after %s", b, a)
			}
		}
		return nil
	}
}

// noJobPair is noPair without failure jobs.
func noJobPair(forbidden func(w *world, a, b *run) bool) func(*world) error {
	return noPair(func(w *world, a, b *run) bool { return !a.isFailureJob && !b.isFailureJob && forbidden(w, a, b) })
}

// overlap reports whether a was still running when b began.
func overlap(a, b *run) bool { return !a.ended.before(b.began) }
