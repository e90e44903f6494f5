package workpulling

import (
	"context"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
)

func TestTaskContextErrors(t *testing.T) {
	for worker, work := range workers {
		for name, c := range map[string]struct {
			pool, task time.Duration
			cancel     bool
			err, cause error
		}{
			"below the pool's": {time.Hour, 10 * time.Millisecond, false, context.DeadlineExceeded, endpoint.ErrAbandoned},
			"above the pool's": {50 * time.Millisecond, 100 * time.Millisecond, false, context.DeadlineExceeded, endpoint.ErrAbandoned},
			"not declared":     {50 * time.Millisecond, 0, false, context.Canceled, endpoint.ErrAbandoned},
			"cancelled":        {time.Hour, time.Hour, true, context.Canceled, ErrCancelRequested},
		} {
			t.Run(worker+"/"+name, func(t *testing.T) {
				started := make(chan context.Context, 1)
				task := NewTask("wait", func(ctx context.Context, _ int) (int, error) {
					started <- ctx
					<-t.Context().Done()
					return 0, nil
				}, TaskOptions{Timeout: c.task})
				p := newTestProducer(t)
				work(t, p, Tasks(task), c.pool)
				handle, err := task.Submit(t.Context(), p, 0)
				wantError(t, err, nil)
				ctx := <-started
				early, stopEarly := context.WithTimeout(ctx, time.Hour)
				defer stopEarly()
				if c.cancel {
					_, err = p.Cancel(t.Context(), handle.ID, "")
					wantError(t, err, nil)
				}
				<-early.Done()
				late, stopLate := context.WithCancel(ctx)
				defer stopLate()
				for _, ctx := range []context.Context{ctx, early, late} {
					equal(t, ctx.Err().Error(), c.err.Error())
					wantError(t, context.Cause(ctx), c.cause)
				}
			})
		}
	}
}

func TestTaskTimeoutCanBeExtended(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		lasted := make(chan time.Duration, 1)
		task := NewTask("wait", func(ctx context.Context, _ int) (int, error) {
			began := time.Now()
			derived, stop := context.WithCancel(ctx)
			defer stop()
			time.Sleep(2 * time.Second) //nolint:forbidigo // simulated time passes the worker's timeout
			ExtendTimeout(derived, 8*time.Second)
			<-derived.Done()
			equal(t, derived.Err().Error(), context.DeadlineExceeded.Error())
			lasted <- time.Since(began)
			return 0, nil
		}, TaskOptions{Attempts: 1, Timeout: 3 * time.Second})
		p := newTestProducer(t)
		workers["Worker"](t, p, Tasks(task), time.Second)
		_, err := task.Submit(t.Context(), p, 0)
		wantError(t, err, nil)
		equal(t, <-lasted, 10*time.Second)
	})
}
