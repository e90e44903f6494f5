package delivery

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func TestSizeLimitFollowsTheQueuesSpeed(t *testing.T) {
	const deadline = 10 * time.Second
	largest := operationSize{rows: 4096, bytes: 16 << 20}
	var limit sizeLimit
	var got []int
	// Each operation is as large as the limit allows.
	for _, perMiB := range []time.Duration{time.Second, time.Second, time.Second, time.Hour, time.Hour, time.Hour, time.Hour, 0, 0, 0, 0, 0, 0, 0, 0, 0} {
		size := limit.within(largest)
		limit.started(0, size)
		if took := perMiB / 1024 * time.Duration(size.bytes>>10); took > deadline {
			limit.finished(deadline, context.DeadlineExceeded)
		} else {
			limit.finished(took, nil)
		}
		got = append(got, limit.within(largest).bytes/(64<<10))
	}
	want := []int{32, 64, 106, 13, 1, 1, 1, 2, 4, 8, 16, 32, 64, 128, 256, 256}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("limits in 64 KiB (-want +got):\n%s", diff)
	}
	limit.finished(deadline, errFlaky)
	if got := limit.within(largest); got != largest {
		t.Errorf("limit %v after an error that is no timeout, want %v", got, largest)
	}
}

// burst submits jobs while a write is in flight, so that they share the next one.
func (w *world) burst(n, bytes int) {
	jobs := make([]protocol.Job, n)
	for i := range jobs {
		// Test workers accept any payload with this beginning.
		jobs[i] = protocol.Job{MessageID: fmt.Sprint(i), Payload: fmt.Appendf(nil, "%-*s", bytes, "correction of ")}
	}
	w.holdApply = true
	w.producer(n).submit(jobs...)
	w.release()
	w.advance(time.Second)
}

func TestStoresShrinkAfterATimeout(t *testing.T) {
	for name, c := range map[string]struct {
		jobs, bytes int
		// Writes of more than fit stores time out, and those of up to commit stores take effect anyway.
		fit, commit int
	}{
		"large jobs":                   {40, 100 << 10, 10, 0},
		"many jobs":                    {400, 1, 100, 0},
		"the write was committed":      {40, 100 << 10, 10, 40},
		"its first part was committed": {40, 100 << 10, 3, 10},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			session, timeouts := w.ctl.Stats().Session, 0
			timeOutAbove := func(stores int) func(queue.Batch) error {
				return func(b queue.Batch) error {
					if len(b.Stores) <= stores {
						return nil
					}
					timeouts++
					return context.DeadlineExceeded
				}
			}
			w.applyErr, w.lostReply = timeOutAbove(max(c.fit, c.commit)), timeOutAbove(c.fit)
			w.burst(c.jobs, c.bytes)
			w.equal("timed out", timeouts > 0, true)
			w.equal("session", w.ctl.Stats().Session, session)
			runs := 0
			w.worker("a", nil).serve(func(d protocol.Delivery) protocol.Outcome {
				w.equal("next job", d.Job.MessageID, fmt.Sprint(runs))
				runs++
				return protocol.Confirmed
			})
			w.advance(time.Second)
			w.equal("runs", runs, c.jobs)
		})
	}
}

func TestWritesOfResultsShrinkAfterATimeout(t *testing.T) {
	const jobs = 20
	w := newWorld(t, func(c *ControllerConfig) { c.MaxResultBytes = 1 << 20 })
	a := w.worker("a", func(c *ConsumerConfig) { c.Concurrency = jobs })
	w.burst(jobs, 1)
	timeouts := 0
	w.applyErr = func(b queue.Batch) error {
		if len(b.Results) <= 5 {
			return nil
		}
		timeouts++
		return context.DeadlineExceeded
	}
	w.holdApply = true
	for i := range jobs {
		a.answer(fmt.Sprint(i), HandlerDone{Outcome: protocol.Confirmed, Output: textOutput(string(make([]byte, 100<<10)))})
	}
	w.advance(100 * time.Millisecond)
	w.release()
	w.advance(time.Second)
	w.equal("timeouts", timeouts, 1)
	w.equal("confirmed", w.ctl.Stats().Confirmed, jobs)
}

func TestReadsShrinkAfterATimeout(t *testing.T) {
	w := newWorld(t, nil)
	w.burst(40, 100<<10)
	w.boot(nil)
	var sizes []int
	w.readErr = func() error {
		sizes = append(sizes, len(w.ctl.fetcher.reading))
		return context.DeadlineExceeded
	}
	w.worker("a", nil).serve(confirmAll)
	w.advance(5 * time.Second)
	w.equal("jobs in each read", sizes[:3], []int{40, 5, 1})
	w.readErr = nil
	w.advance(time.Minute)
	w.equal("confirmed", w.ctl.Stats().Confirmed, 40)
}
