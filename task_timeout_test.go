package workpulling

import (
	"context"
	"errors"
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

func TestAHandlerIsUninterruptedUnlessItCanHaveSeenItsContextEnd(t *testing.T) {
	for name, c := range map[string]struct {
		handle func(ctx context.Context, end func())
		want   bool
	}{
		"ignores it":          {func(ctx context.Context, end func()) { end(); CurrentJob(ctx) }, true},
		"checks it in time":   {func(ctx context.Context, end func()) { _ = ctx.Err(); end() }, true},
		"returns in time":     {func(ctx context.Context, _ func()) { ctx.Done() }, true},
		"checks it late":      {func(ctx context.Context, end func()) { end(); _ = ctx.Err() }, false},
		"asks for the cause":  {func(ctx context.Context, end func()) { end(); _ = context.Cause(ctx) }, false},
		"has taken Done":      {func(ctx context.Context, end func()) { ctx.Done(); end() }, false},
		"has a function wait": {func(ctx context.Context, end func()) { context.AfterFunc(ctx, func() {}); end() }, false},
		"derives a context": {func(ctx context.Context, end func()) {
			_, stop := context.WithTimeout(ctx, time.Hour)
			defer stop()
			end()
		}, false},
		"has a checkpoint refused": {func(ctx context.Context, end func()) { end(); _ = QueueCheckpoint(ctx, nil) }, false},
	} {
		for _, timeout := range []time.Duration{0, time.Hour} {
			ctx, end := context.WithCancel(t.Context())
			task := NewTask("work", func(ctx context.Context, _ int) (int, error) {
				c.handle(ctx, end)
				return 0, nil
			}, TaskOptions{Timeout: timeout})
			job, err := task.Job(0)
			wantError(t, err, nil)
			if got := runHandler(ctx, Tasks(task), Delivery{Job: job}, producerView{}).Uninterrupted; got != c.want {
				t.Errorf("a task that %s, with the timeout %v, is uninterrupted: %v", name, timeout, got)
			}
			end()
		}
	}
}

func TestALateSuccessConfirmsADeadLetterUnlessTheTaskHasStopped(t *testing.T) {
	isDeadLetter := func(err error) bool { return errors.As(err, new(*DeadLetterError)) }
	for name, work := range workers {
		t.Run(name, func(t *testing.T) {
			resume := make(chan struct{})
			task := NewTask("slow", func(ctx context.Context, stops bool) (string, error) {
				if stops {
					<-ctx.Done()
					return "half", nil
				}
				select {
				case <-resume:
				case <-t.Context().Done():
				}
				return "whole", nil
			}, TaskOptions{Attempts: 1, Timeout: 10 * time.Millisecond})
			p := newTestProducer(t)
			work(t, p, Tasks(task), time.Hour)
			timeOut := func(stops bool) Handle[string] {
				handle, err := task.Submit(t.Context(), p, stops)
				wantError(t, err, nil)
				_, err = handle.Result(t.Context())
				equal(t, isDeadLetter(err), true)
				return handle
			}
			stopped, finished := timeOut(true), timeOut(false)
			close(resume)
			testkit.Eventually(t, "the late result is stored", func() bool {
				result, _ := finished.Result(t.Context())
				return result == "whole"
			})
			_, err := stopped.Result(t.Context())
			equal(t, isDeadLetter(err), true)
		})
	}
}
