package producer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/internal/process/heap"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// boundedQueue is a queue that is full while the heap is, and bounds the reads that run at once.
// Embedding forwards every other method.
type boundedQueue struct {
	*lazyQueue
	budget   *heap.Budget
	volatile bool
	reads    *semaphore.Weighted
	refused  atomic.Bool // the heap had no room for the latest jobs
	loaded   atomic.Bool
	restart  func() // of the sidecar
}

// bound wraps q in a boundedQueue if there is a memory limit.
func (m memoryBounds) bound(q *lazyQueue, document runtimeconfig.Producer, restart func()) queue.FeatureQueue {
	if m.Budget == nil {
		return q
	}
	reads := semaphore.NewWeighted(max(2, m.Share(readsShare)/protocol.MaxResultBytes))
	return &boundedQueue{lazyQueue: q, budget: m.Budget, volatile: document.QueueType == queueMemory, reads: reads, restart: restart}
}

// Load implements queue.WorkQueue. It fails if the index of the backlog does not fit, so that the
// flow's status names the cause; the kernel would kill the process at each start.
func (q *boundedQueue) Load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	rows := 0
	state, epoch, err := q.lazyQueue.Load(ctx, owner, func(row queue.Row) error {
		rows++
		checkDue := !q.volatile && rows%loadCheckRows == 0
		if !checkDue || !q.budget.Exceeds(loadPercent) {
			return visit(row)
		}
		q.budget.Throttle("queue")
		if q.loaded.Load() {
			q.restart() // frees the index of the earlier load
		}
		return fmt.Errorf("%w by the index of the backlog, so no job runs, but none is lost; %s", queue.ErrNoMemory, heap.Remedy)
	})
	if err == nil {
		q.loaded.Store(true)
	}
	return state, epoch, err
}

// Apply implements queue.WorkQueue. Settlements are never refused, because they make room.
func (q *boundedQueue) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	bytes := len(batch.Stores) * recordBytes
	if q.volatile {
		for i := range batch.Stores {
			bytes += len(batch.Stores[i].Job.Payload)
		}
		for i := range batch.Checkpoints {
			bytes += len(batch.Checkpoints[i].Data)
		}
		q.fitLogs(&batch)
		q.fitFailures(&batch)
	}
	if bytes > 0 {
		err := q.admit(bytes, percentFor(batch.Stores))
		q.refused.Store(err != nil)
		if err != nil {
			q.budget.Throttle("queue")
			return queue.Result{}, err
		}
	}
	return q.lazyQueue.Apply(ctx, epoch, batch)
}

// percentFor lets failure jobs in after others are refused, because their dead letters cannot be dropped before.
func percentFor(stores []queue.StoreRequest) int64 {
	isOrdinary := func(s queue.StoreRequest) bool { return !protocol.IsFailureJob(s.Job.MessageID) }
	if len(stores) == 0 || slices.ContainsFunc(stores, isOrdinary) {
		return newJobsPercent
	}
	return failureJobsPercent
}

// fitLogs leaves out logs and inputs before they take a Memory queue's room for jobs and reasons.
func (q *boundedQueue) fitLogs(batch *queue.Batch) {
	bytes := 0
	for i := range batch.History {
		bytes += batch.History[i].Bytes()
	}
	if bytes == 0 || q.budget.Admit(int64(bytes), logsPercent) {
		return
	}
	q.budget.Throttle("history")
	batch.History = slices.Clone(batch.History)
	for i := range batch.History {
		batch.History[i].Drop(history.NoMemory)
	}
}

// fitFailures leaves out the history and the reasons of failed attempts if a Memory queue has no room
// for them. They can take much more than the jobs that were admitted.
func (q *boundedQueue) fitFailures(batch *queue.Batch) {
	bytes := 0
	for i := range batch.History {
		if a := &batch.History[i].Attempt; a.Outcome != protocol.Confirmed {
			bytes += recordBytes + 2*len(a.Reason) + len(a.Output.Body) + a.Bytes() // the job keeps the reason too
		}
	}
	if bytes == 0 || q.budget.Admit(int64(bytes), failuresPercent) {
		return
	}
	q.budget.Throttle("history")
	batch.History, batch.Attempts, batch.DeadLetters = nil, slices.Clone(batch.Attempts), slices.Clone(batch.DeadLetters)
	for i := range batch.Attempts {
		batch.Attempts[i].LastReason = reasonNotKept
	}
	for i := range batch.DeadLetters {
		batch.DeadLetters[i].Reason = reasonNotKept
	}
}

const reasonNotKept = "the producer had no memory for the reason: " + heap.Remedy

// HasRoom implements queue.Roomy.
func (q *boundedQueue) HasRoom(ctx context.Context, epoch queue.Epoch) error {
	if err := q.admit(0, newJobsPercent); err != nil {
		return err
	}
	err := q.lazyQueue.HasRoom(ctx, epoch)
	if errors.Is(err, errors.ErrUnsupported) && q.refused.Load() {
		return nil // the heap was the cause
	}
	return err
}

func (q *boundedQueue) admit(bytes int, percent int64) error {
	held := "the index of the backlog"
	if q.volatile {
		held = "jobs, dead letters, batches and the ids of spec.deduplicationWindowSeconds"
	}
	if q.budget.Admit(int64(bytes), percent) {
		return nil
	}
	return fmt.Errorf("%w: %w by %s, so only stored jobs go on; add workers, or %s", queue.ErrFull, queue.ErrNoMemory, held, heap.Remedy)
}

// ReadJobs implements queue.WorkQueue.
func (q *boundedQueue) ReadJobs(ctx context.Context, seqs []int64) ([]protocol.Job, error) {
	if err := q.reads.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer q.reads.Release(1)
	return q.lazyQueue.ReadJobs(ctx, seqs)
}

// ReadResult implements queue.FeatureQueue.
func (q *boundedQueue) ReadResult(ctx context.Context, messageID string) (queue.StoredResult, bool, error) {
	if err := q.reads.Acquire(ctx, 1); err != nil {
		return queue.StoredResult{}, false, err
	}
	defer q.reads.Release(1)
	return q.lazyQueue.ReadResult(ctx, messageID)
}

// ReadResults implements queue.FeatureQueue. A page and its last result count as one read each.
func (q *boundedQueue) ReadResults(ctx context.Context, ids []string, maxBytes int64) ([]queue.StoredResult, error) {
	reads := int64(2)
	if maxBytes == queue.WithoutBodies {
		reads = 1
	}
	if err := q.reads.Acquire(ctx, reads); err != nil {
		return nil, err
	}
	defer q.reads.Release(reads)
	return q.lazyQueue.ReadResults(ctx, ids, maxBytes)
}
