package goapi_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/workpulling/workpulling"
)

func TestADrainMovesAJobWithItsCheckpoint(t *testing.T) {
	for name, c := range map[string]struct {
		work    time.Duration // after the notice
		result  error
		attempt int
	}{
		"handed back":            {0, workpulling.RetryAfter(0, nil), 1},
		"cut off":                {time.Hour, context.Canceled, 1},
		"cut off, returns nil":   {time.Hour, nil, 1},
		"fails during the drain": {time.Second, errors.New("bad input"), 2},
	} {
		inBubble(t, name, func(t *testing.T) {
			options := workpulling.ProducerOptions{Queue: workpulling.Local(t.TempDir()), RetryExpired: true}
			p, stopProducer := runProducer(t, options)
			w, stop := newWorker(t, func(ctx context.Context, d workpulling.Delivery) error {
				begun, _ := workpulling.Draining(ctx)
				<-begun
				_, deadline := workpulling.Draining(ctx)
				equal(t, "time left", time.Until(deadline), 20*time.Second)
				wantError(t, ctx.Err(), nil)
				_ = workFor(c.work)(ctx, d)
				wantError(t, workpulling.SaveCheckpoint(ctx, []byte("half")), nil)
				return c.result
			}, workpulling.WorkerOptions{Flows: flowsOf(p)})
			expiring := job("a")
			expiring.Options.Expires = time.Now().Add(time.Minute)
			receipt := submitOne(t, p, expiring)
			waitFor(t, "the job runs", func() bool { return w.Stats().Running == 1 })
			<-time.After(2 * time.Minute)
			_ = stop()
			wantError(t, stopProducer(), nil)

			p, _ = runProducer(t, options)
			newWorker(t, func(_ context.Context, d workpulling.Delivery) error {
				equal(t, "attempt", d.Attempt, c.attempt)
				equal(t, "checkpoint", string(d.Checkpoint), "half")
				return nil
			}, workpulling.WorkerOptions{Flows: flowsOf(p)})
			awaitConfirmed(t, p, receipt)
		})
	}
}

func TestAJobThatLeavesItsWorkerAfterItsExpiryWaitsForARedrive(t *testing.T) {
	for name, result := range map[string]error{"fails": errors.New("bad input"), "is handed back": workpulling.RetryAfter(0, nil)} {
		inBubble(t, name, func(t *testing.T) {
			p, _ := runProducer(t, workpulling.ProducerOptions{})
			w, stop := newWorker(t, func(ctx context.Context, _ workpulling.Delivery) error {
				begun, _ := workpulling.Draining(ctx)
				<-begun
				wantError(t, workpulling.SaveCheckpoint(ctx, []byte("half")), nil)
				return result
			}, workpulling.WorkerOptions{Flows: flowsOf(p)})
			expiring := job("a")
			expiring.Options.ExpiresIn = time.Minute
			receipt := submitOne(t, p, expiring)
			waitFor(t, "the job runs", func() bool { return w.Stats().Running == 1 })
			<-time.After(2 * time.Minute)
			wantError(t, stop(), nil)

			checkpoints := make(chan string, 1)
			newWorker(t, func(_ context.Context, d workpulling.Delivery) error {
				checkpoints <- string(d.Checkpoint)
				return nil
			}, workpulling.WorkerOptions{Flows: flowsOf(p)})
			equal(t, "a dead letter", errors.As(p.WaitConfirmed(t.Context(), receipt), new(*workpulling.DeadLetterError)), true)
			equal(t, "starts after the expiry", len(checkpoints), 0)
			wantError(t, p.Redrive(t.Context(), "a", "test"), nil)
			equal(t, "checkpoint", <-checkpoints, "half")
		})
	}
}

// The handler ends the context and frees its slot before Run can notice.
func TestNoJobStartsAfterTheContextHasEnded(t *testing.T) {
	t.Parallel()
	p, _ := newProducer(t, quick(workpulling.Memory()))
	const workers = 20
	for i := range 2 * workers {
		store(t, p, fmt.Sprint(i))
	}
	for range workers {
		ctx, stop := context.WithCancel(t.Context())
		var w *workpulling.Worker
		w, err := workpulling.NewWorker(func(context.Context, workpulling.Delivery) error {
			waitFor(t, "a job is prefetched", func() bool { return w.Stats().Held > 0 })
			stop()
			return nil
		}, workpulling.WorkerOptions{Flows: []workpulling.Flow{{Producer: p}}})
		if err != nil {
			t.Fatal(err)
		}
		if err := w.Run(ctx); err != nil {
			t.Fatal(err)
		}
		if started := w.Stats().Started; started != 1 {
			t.Fatalf("the worker started %d jobs, want 1", started)
		}
	}
}
