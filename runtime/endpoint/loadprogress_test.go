package endpoint_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/store"
)

// slowlyOpenedQueue reports progress for two seconds before its first row.
type slowlyOpenedQueue struct{ longQueue }

func (q slowlyOpenedQueue) Load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	for range 10 {
		store.ReportProgress(ctx, "opening")
		backoff.Sleep(ctx, 200*time.Millisecond)
	}
	return q.longQueue.Load(ctx, owner, visit)
}

func TestTheProgressOfALoadIsShownAndRenewsItsDeadline(t *testing.T) {
	back, err := memory.New(memory.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer back.Close()
	testkit.Synctest(t, func(t *testing.T) {
		f := newPipedFlow(t, slowlyOpenedQueue{longQueue{back, 3, 300 * time.Millisecond}})
		f.options.OperationTimeout = 100 * time.Millisecond
		var logged atomic.Int64
		f.options.Log = funcr.New(func(_, line string) {
			if strings.Contains(line, `"loading the queue"`) {
				logged.Add(1)
			}
		}, funcr.Options{})
		f.start(t)
		for _, want := range []string{"opening", "1000 jobs read", "2000 jobs read"} {
			eventually(t, want, func() bool {
				return flowstate.Flow{}.QueueProblem(jobs.Report(f.stats(t))).Cause == "the producer loads the queue: "+want
			})
		}
		eventually(t, "the load has ended", func() bool { return f.stats(t).BacklogJobs == 3000 })
		if message := jobs.Report(f.stats(t)).GetQueueMessage(); message != "" {
			t.Errorf("message %q after the load", message)
		}
		if n := logged.Load(); n != 2 {
			t.Errorf("two short stages gave %d lines in the log, want one each", n)
		}
	})
}
