package store

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// stub writes at once and never finishes a compaction.
type stub struct{ queue.WorkQueue }

func (stub) Apply(context.Context, queue.Epoch, queue.Batch) (queue.Result, error) {
	return queue.Result{}, nil
}

func (stub) Compact(ctx context.Context, _ queue.Epoch, _ int) (int, error) {
	<-ctx.Done()
	return 0, ctx.Err()
}

func TestOperationsTimeOut(t *testing.T) {
	q := From(stub{})
	q.SetTimeout(time.Nanosecond)
	if _, err := q.Compact(t.Context(), 1, 1); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("error %v, want a timeout", err)
	}
}

func TestWritesDoNotAllocate(t *testing.T) {
	q := From(stub{})
	q.SetTimeout(time.Minute)
	allocations := testing.AllocsPerRun(100, func() {
		q.Immediate()
		_, _ = q.Apply(t.Context(), 1, queue.Batch{})
	})
	if allocations != 0 {
		t.Errorf("%v allocations for each write, want none", allocations)
	}
}
