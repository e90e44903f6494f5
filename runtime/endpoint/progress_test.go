package endpoint_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func TestProgressExplainsARetry(t *testing.T) {
	f := newFlow(t, memoryQueue(t))
	f.options.Config.BackoffInitial = time.Hour
	f.start(t)
	newCrew().join(t, f, "a", func(context.Context, protocol.Delivery) endpoint.Result {
		return endpoint.Result{Outcome: protocol.Nacked, Reason: "no such customer"}
	})
	submit(t, f, 0, 1)
	var got endpoint.JobProgress
	eventually(t, "the failure is shown", func() bool {
		var err error
		got, err = f.producer.Progress(t.Context(), queue.JobRef{MessageID: "job-00000", StoreSeq: 1})
		return err == nil && got.LastFailure == "no such customer"
	})
	if wait := got.NextTry.Sub(got.FailedAt); got.LastWorker == "" || wait < time.Hour/2 || wait > time.Hour {
		t.Errorf("progress: %+v", got)
	}
}

func TestAHungGoHandlerLeavesTheOtherWorkerFree(t *testing.T) {
	f := newFlow(t, memoryQueue(t))
	f.options.Config.Deadline = time.Hour
	f.start(t)
	c := newCrew()
	for _, uid := range []string{"a", "b"} {
		worker, _ := c.join(t, f, uid, func(ctx context.Context, d protocol.Delivery) endpoint.Result {
			if d.StoreSeq == 1 {
				<-t.Context().Done()
			}
			return succeed(ctx, d)
		})
		worker.Reconfigure(delivery.ConsumerConfig{Concurrency: 1, HandlerTimeout: 200 * time.Millisecond})
	}
	submit(t, f, 0, 1)
	eventually(t, "the stall is reported", func() bool { return strings.Contains(f.stats(t).Stall, `job "job-00000" is not retried`) })
	submit(t, f, 1, 10)
	eventually(t, "the other jobs finish", func() bool { return c.finished() == 10 })
}
