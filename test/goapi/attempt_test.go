package goapi_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
)

func TestHandlerExtendsItsTimeoutAndTheNextAttemptResumes(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p, _ := newProducer(t, quick(workpulling.Memory()))
		resumed := make(chan string, 1)
		newWorker(t, func(ctx context.Context, d workpulling.Delivery) error {
			if d.Attempt > 1 {
				resumed <- string(d.Checkpoint)
				return nil
			}
			began := time.Now()
			workpulling.ExtendTimeout(ctx, 3*time.Second)
			if err := workpulling.SaveCheckpoint(ctx, []byte("half")); err != nil {
				t.Error(err)
			}
			if err := workpulling.SaveCheckpoint(ctx, make([]byte, 1<<20+1)); !errors.Is(err, workpulling.ErrInvalid) {
				t.Errorf("an oversized checkpoint: %v", err)
			}
			<-ctx.Done()
			if cause := context.Cause(ctx); !errors.Is(cause, context.DeadlineExceeded) || !errors.Is(cause, endpoint.ErrAbandoned) {
				t.Errorf("the cause is %v", cause)
			}
			if took := time.Since(began); took != 3*time.Second {
				t.Errorf("the attempt timed out after %v", took)
			}
			for _, ctx := range []context.Context{ctx, context.WithoutCancel(ctx), t.Context()} {
				if err := workpulling.SaveCheckpoint(ctx, []byte("late")); !errors.Is(err, workpulling.ErrFenced) {
					t.Errorf("a checkpoint after the timeout: %v", err)
				}
			}
			return nil
		}, workpulling.WorkerOptions{Flows: []workpulling.Flow{{Producer: p}}, HandlerTimeout: time.Second})
		store(t, p, "a")
		if got := <-resumed; got != "half" {
			t.Errorf("the next attempt got the checkpoint %q", got)
		}
	})
}

func TestNextAttemptReceivesTheNewestQueuedCheckpoint(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p, _ := newProducer(t, quick(workpulling.Memory()))
		resumed := make(chan string, 1)
		newWorker(t, func(ctx context.Context, d workpulling.Delivery) error {
			if d.Attempt > 1 {
				resumed <- string(d.Checkpoint)
				return nil
			}
			for step := byte('a'); step <= 'z'; step++ {
				if err := workpulling.QueueCheckpoint(ctx, []byte{step}); err != nil {
					t.Error(err)
				}
			}
			return errors.New("failed")
		}, workpulling.WorkerOptions{Flows: flowsOf(p)})
		store(t, p, "a")
		if got := <-resumed; got != "z" {
			t.Errorf("the next attempt got the checkpoint %q", got)
		}
		wantError(t, workpulling.QueueCheckpoint(t.Context(), nil), workpulling.ErrFenced)
	})
}

func TestACheckpointAfterTheDrainNamesTheStop(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p, _ := runProducer(t, workpulling.ProducerOptions{})
		var ended, detached error
		w, stop := newWorker(t, func(ctx context.Context, _ workpulling.Delivery) error {
			<-ctx.Done()
			<-time.After(6 * time.Second)
			ended = workpulling.SaveCheckpoint(ctx, nil)
			<-time.After(time.Second)
			detached = workpulling.SaveCheckpoint(context.WithoutCancel(ctx), nil)
			return nil
		}, workpulling.WorkerOptions{Flows: flowsOf(p)})
		startJob(t, p, w)
		wantError(t, stop(), workpulling.ErrNotDrained)
		wantErrorText(t, ended, context.Canceled, "the worker has stopped")
		wantErrorText(t, detached, workpulling.ErrUnavailable, "the worker has stopped")
	})
}

func TestRetryAfterRefusesMoreThanASubmissionsDelay(t *testing.T) {
	const limit = 3650 * 24 * time.Hour
	wantError(t, workpulling.RetryAfter(limit, nil), workpulling.ErrDelayed)
	wantError(t, workpulling.RetryAfter(limit+1, nil), workpulling.ErrInvalid)
}

func TestRetryAfterIsKeptAndDoesNotGrow(t *testing.T) {
	for asked, most := range map[time.Duration]time.Duration{0: time.Second, 3 * time.Hour: 3 * time.Hour} {
		inBubble(t, asked.String(), func(t *testing.T) {
			p, _ := runProducer(t, workpulling.ProducerOptions{MaxAttempts: 1, Heartbeat: time.Minute})
			starts := make(chan time.Time, 10)
			newWorker(t, func(context.Context, workpulling.Delivery) error {
				starts <- time.Now()
				return workpulling.RetryAfter(asked, nil)
			}, workpulling.WorkerOptions{Flows: flowsOf(p)})
			store(t, p, "a")
			for range 3 {
				first := <-starts
				if waited := (<-starts).Sub(first); waited < most/2 || waited > most+most/10 {
					t.Errorf("the job waited %v", waited)
				}
			}
		})
	}
}
