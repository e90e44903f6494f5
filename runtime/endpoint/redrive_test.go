package endpoint_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
)

// silentRedrives is a Memory queue, with its capabilities, that loses the answer to each redrive that succeeds.
type silentRedrives struct{ *memory.Queue }

func (q silentRedrives) Redrive(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) (queue.Row, error) {
	if _, err := q.Queue.Redrive(ctx, epoch, ref, audit); err != nil {
		return queue.Row{}, err
	}
	return queue.Row{}, errLostAnswer
}

func TestARedriveWithALostAnswerKeepsTheJobsKey(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := newPipedFlow(t, silentRedrives{memoryQueue(t).(*memory.Queue)})
		f.options.Config.StrictKeys = true
		f.start(t)
		synctest.Wait()
		for n, expires := range []string{"1s", "1h"} {
			job := jobNamed(refOf(n).MessageID)
			job.Headers = map[string]string{protocol.HeaderKey: "k", protocol.HeaderExpires: expires}
			if _, err := f.producer.Submit(t.Context(), job, endpoint.Digest(job)); err != nil {
				t.Fatal(err)
			}
		}
		pass(2 * time.Second)
		if err := f.producer.Redrive(t.Context(), refOf(0), "test"); err != nil {
			t.Fatal(err)
		}
		pass(time.Second)
		if jobs := f.stats(t).Jobs; jobs.Runnable != 1 || jobs.Blocked != 1 {
			t.Errorf("got %+v, want the second job to wait for the first", jobs)
		}
	})
}
