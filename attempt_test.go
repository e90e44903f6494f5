package workpulling_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/workpulling/workpulling"
)

func TestHandlerExtendsItsTimeoutAndTheNextAttemptResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
			if err := workpulling.SaveCheckpoint(ctx, make([]byte, 64<<10+1)); !errors.Is(err, workpulling.ErrInvalid) {
				t.Errorf("an oversized checkpoint: %v", err)
			}
			<-ctx.Done()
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
