package producer

import (
	"context"
	"errors"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/internal/process/heap"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
)

// Limits of the heap that every test process is above and below.
const (
	tooSmall = 100
	ample    = 1 << 40
)

// filledQueue returns a queue with the jobs "1" and so on, within a limit, and its epoch.
func filledQueue(t *testing.T, queueType string, jobs int, limit int64, restart func()) (*boundedQueue, queue.Epoch) {
	t.Helper()
	lazy := newLazyQueue(func(context.Context, time.Duration) (queue.FeatureQueue, error) { return memory.New(memory.Options{}) })
	t.Cleanup(func() { lazy.Close() })
	_, epoch, err := lazy.Load(t.Context(), "test", func(queue.Row) error { return nil })
	for n := 0; n < jobs && err == nil; n++ {
		store := queue.StoreRequest{Job: protocol.Job{MessageID: strconv.Itoa(n + 1), Payload: []byte("x")}}
		_, err = lazy.Apply(t.Context(), epoch, queue.Batch{Cursor: int64(n), Stores: []queue.StoreRequest{store}})
	}
	if err != nil {
		t.Fatal(err)
	}
	bounds := newMemoryBounds(Options{Log: logr.Discard(), MemoryLimit: limit})
	return bounds.bound(lazy, runtimeconfig.Producer{QueueType: queueType}, restart).(*boundedQueue), epoch
}

func TestALoadThatDoesNotFitFailsWithTheRemedy(t *testing.T) {
	restarts := 0
	q, _ := filledQueue(t, queueLocal, loadCheckRows, ample, func() { restarts++ })
	type outcome struct {
		Refused  bool
		Restarts int
	}
	var got []outcome
	for _, limit := range []int64{tooSmall, ample, tooSmall} {
		q.budget = heap.NewBudget(logr.Discard(), limit)
		runtime.GC() // so that the heap has been measured
		_, _, err := q.Load(t.Context(), "test", func(queue.Row) error { return nil })
		if err != nil && (queue.Terminal(err) || !errors.Is(err, queue.ErrNoMemory) || !strings.HasSuffix(err.Error(), "; "+heap.Remedy)) {
			t.Fatalf("the error %q is terminal, has another cause or names no remedy", err)
		}
		got = append(got, outcome{err != nil, restarts})
	}
	if diff := cmp.Diff([]outcome{{true, 0}, {false, 0}, {true, 1}}, got); diff != "" {
		t.Errorf("a first load, one that fits, and a reload (-want +got):\n%s", diff)
	}
}

func TestFailureJobsHaveRoomAfterOtherJobsAreRefused(t *testing.T) {
	// A forced collection would forget an admitted amount, so real memory fills the budget. It is never touched.
	const used = 1 << 30
	ballast := make([]byte, used)
	runtime.GC()
	ordinary, failure := "2", protocol.FailureJobID(1, 1)
	for _, c := range []struct {
		percentUsed int64
		ids         []string
		refused     bool
	}{
		{50, []string{ordinary}, false},
		{66, []string{ordinary}, true},
		{66, []string{failure}, false},
		{66, []string{failure, ordinary}, true},
		{85, []string{failure}, true},
	} {
		q, epoch := filledQueue(t, queueMemory, 1, used/c.percentUsed*100, nil)
		q.budget.Exceeds(100) // measures the heap
		batch := queue.Batch{Cursor: 1}
		for _, id := range c.ids {
			batch.Stores = append(batch.Stores, queue.StoreRequest{Job: protocol.Job{MessageID: id, Payload: []byte("x")}})
		}
		if _, err := q.Apply(t.Context(), epoch, batch); (err != nil) != c.refused {
			t.Errorf("%v with %d %% in use: %v", c.ids, c.percentUsed, err)
		}
	}
	runtime.KeepAlive(ballast)
}

func TestAFullMemoryQueueKeepsNoDetailsOfFailures(t *testing.T) {
	type kept struct {
		Attempts, History int
		Reason            string
	}
	for limit, want := range map[int64]kept{ample: {1, 1, "broken"}, tooSmall: {1, 0, reasonNotKept}} {
		q, epoch := filledQueue(t, queueMemory, 1, limit, nil)
		q.budget.Admit(1<<20, 100)
		ref := queue.JobRef{MessageID: "1", StoreSeq: 1}
		if _, err := q.Apply(t.Context(), epoch, queue.Batch{
			Attempts: []queue.AttemptRecord{{JobRef: ref, Attempts: 1, LastReason: "broken"}},
			History:  []queue.JobAttempt{{JobRef: ref, Number: 1, Outcome: protocol.Nacked, Reason: "broken"}},
		}); err != nil {
			t.Fatal(err)
		}
		job, _, err := q.Inspect(t.Context(), "1")
		if diff := cmp.Diff(want, kept{job.Attempts, len(job.History), job.Reason}); err != nil || diff != "" {
			t.Errorf("limit %d: error %v (-want +got):\n%s", limit, err, diff)
		}
	}
}

func TestAFullMemoryQueueConfirmsAJobWithoutItsLog(t *testing.T) {
	log := history.Part{Data: []byte("log"), Size: 3}
	for limit, want := range map[int64]history.Part{ample: log, tooSmall: {Size: 3, Loss: history.NoMemory}} {
		q, epoch := filledQueue(t, queueMemory, 1, limit, nil)
		q.budget.Admit(1<<20, 100)
		ref := queue.JobRef{MessageID: "1", StoreSeq: 1}
		attempt := queue.Attempt{Outcome: protocol.Confirmed, Log: log}
		batch := queue.Batch{Confirms: []queue.JobRef{ref}, History: []queue.JobAttempt{{JobRef: ref, Attempt: attempt}}}
		if _, err := q.Apply(t.Context(), epoch, batch); err != nil {
			t.Fatal(err)
		}
		job, _, err := q.Inspect(t.Context(), "1")
		kept := job.History[0].Parts
		if diff := cmp.Diff([]any{queue.StatusConfirmed, want}, []any{job.Status, kept.Log}); err != nil || diff != "" {
			t.Errorf("limit %d: error %v (-want +got):\n%s", limit, err, diff)
		}
	}
}
