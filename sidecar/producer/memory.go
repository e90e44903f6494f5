package producer

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/workpulling/workpulling/internal/heap"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Each buffer of a producer takes one nth of its memory; docs/design/memory.md has the table.
const (
	cacheShare       = 8
	overdraftShare   = 16
	bodiesShare      = 10
	submissionsShare = 12
	resultsShare     = 24
	readsShare       = 16
	localQueueShare  = 5
	workersShare     = 3
	submittersShare  = 4
	// jobShare bounds one payload or result, of which several copies exist while it is stored.
	jobShare = 12
	// keptResultsShare bounds the results in a Memory queue, which must not keep new jobs out.
	keptResultsShare = 8
)

const (
	// New jobs are refused while the heap is above this percentage of its limit. A Memory queue stops
	// earlier, because it grows by whole payloads.
	durablePercent  = 75
	volatilePercent = 65
	// recordBytes is about what a new job adds to the heap besides its payload, streamBytes what an
	// idle gRPC stream with its connection takes.
	recordBytes = 256
	streamBytes = 128 << 10
)

// memoryBounds follow from the producer's memory limit. Without a limit they are the zero value,
// which bounds nothing.
type memoryBounds struct {
	*heap.Budget
	workers, submitters callers
}

// callers bounds the streams of one kind, and the frames that they send.
type callers struct {
	pool   *heap.Pool
	frames *heap.Frames
}

func newMemoryBounds(o Options) memoryBounds {
	b := heap.NewBudget(o.Log.WithName("memory"), o.MemoryLimit)
	if b == nil {
		return memoryBounds{}
	}
	return memoryBounds{
		Budget:     b,
		workers:    callers{b.Pool("workers", b.Share(workersShare)), b.Frames("result-frames", b.Share(resultsShare))},
		submitters: callers{b.Pool("submitters", b.Share(submittersShare)), b.Frames("submission-frames", b.Share(submissionsShare))},
	}
}

// serveWithin passes a stream to serve if there is memory for it.
func serveWithin[In, Out any](c callers, stream grpc.BidiStreamingServer[In, Out], serve func(grpc.BidiStreamingServer[In, Out]) error) error {
	if c.pool == nil {
		return serve(stream)
	}
	release, ok := c.pool.Reserve(streamBytes)
	if !ok {
		return status.Error(codes.Unavailable, "the producer has no memory for another stream: "+heap.Remedy+" of the flow")
	}
	defer release()
	gated, done := heap.Gate(c.frames, stream)
	defer done()
	return serve(gated)
}

// bodyBytes is intake.Options.MemoryBytes. It holds the largest batch, and the largest job in Base64.
func (m memoryBounds) bodyBytes() int64 {
	if m.Budget == nil {
		return 0
	}
	const largestBatch = 8 << 20
	return max(m.Share(bodiesShare), largestBatch, min(m.Share(jobShare), protocol.MaxPayloadBytes)*3/2)
}

// bodiesFull is intake.Options.OnMemoryFull.
func (m memoryBounds) bodiesFull() {
	if m.Budget != nil {
		m.Throttle("bodies")
	}
}

// reserveRequest is intake.Options.Reserve.
func (m memoryBounds) reserveRequest() func(bytes int64) (release func(), ok bool) {
	if m.Budget == nil {
		return nil
	}
	return m.submitters.pool.Reserve
}

// fit lowers the sizes in a document that the memory cannot hold, and logs each.
func (s *sidecar) fit(document *runtimeconfig.Producer) {
	lower := func(field string, value *int64, configured, share int64) {
		if most := s.memory.Share(share); most > 0 && configured > most {
			*value = most
			s.Log.Info("The memory limit lowers a setting; to use all of it, "+heap.Remedy,
				"field", field, "configured", configured, "effective", most)
		}
	}
	lower("spec.payload.maxBytes", &document.PayloadMaxBytes, int64(maxPayload(*document)), jobShare)
	lower("spec.results.maxResultBytes", &document.MaxResultBytes, int64(maxResult(*document)), jobShare)
	if document.QueueType == queueMemory {
		lower("spec.results.maxBytes", &document.ResultsMaxBytes, resultBounds(*document).MaxBytes, keptResultsShare)
	}
}

// controllerConfig is the document's configuration within the memory.
func (m memoryBounds) controllerConfig(document runtimeconfig.Producer) delivery.ControllerConfig {
	config := controllerConfig(document)
	if m.Budget != nil {
		config.MemoryBytes = min(config.MemoryBytes, m.Share(cacheShare))
		config.MaxMemoryBytes = m.Share(cacheShare) + m.Share(overdraftShare)
	}
	return config
}

// throttled returns the counts of workpulling_memory_throttled_total.
func (s *sidecar) throttled() map[string]uint64 {
	counts := s.memory.Throttled()
	ctx, cancel := context.WithTimeout(context.Background(), probeLimit)
	defer cancel()
	if stats, err := s.member.stats(ctx); err == nil {
		t := stats.Throttled
		counts["payloads"], counts["worker-window"], counts["results"] = t.Reads, t.Windows, t.Results
	}
	return counts
}

// boundedQueue is a queue that is full while the heap is, and bounds the reads that run at once.
// Embedding forwards every other capability.
type boundedQueue struct {
	*lazyQueue
	budget   *heap.Budget
	volatile bool
	reads    *semaphore.Weighted
	refused  atomic.Bool // the heap had no room for the latest jobs
}

// bound returns q within the memory.
func (m memoryBounds) bound(q *lazyQueue, document runtimeconfig.Producer) queue.WorkQueue {
	if m.Budget == nil {
		return q
	}
	reads := semaphore.NewWeighted(max(2, m.Share(readsShare)/protocol.MaxResultBytes))
	return &boundedQueue{lazyQueue: q, budget: m.Budget, volatile: document.QueueType == queueMemory, reads: reads}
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
	}
	if bytes > 0 {
		err := q.admit(bytes)
		if q.refused.Store(err != nil); err != nil {
			q.budget.Throttle("queue")
			return queue.Result{}, err
		}
	}
	return q.lazyQueue.Apply(ctx, epoch, batch)
}

// HasRoom implements queue.Roomy.
func (q *boundedQueue) HasRoom(ctx context.Context, epoch queue.Epoch) error {
	if err := q.admit(0); err != nil {
		return err
	}
	err := q.lazyQueue.HasRoom(ctx, epoch)
	if errors.Is(err, errors.ErrUnsupported) && q.refused.Load() {
		return nil // the heap was the cause
	}
	return err
}

func (q *boundedQueue) admit(bytes int) error {
	percent, held := int64(durablePercent), "the index of the backlog"
	if q.volatile {
		percent, held = volatilePercent, "jobs, dead letters and the ids of spec.deduplicationWindowSeconds"
	}
	if q.budget.Admit(int64(bytes), percent) {
		return nil
	}
	return fmt.Errorf("%w: the producer's memory, which holds %s, is used up; %s", queue.ErrFull, held, heap.Remedy)
}

// ReadJobs implements queue.WorkQueue.
func (q *boundedQueue) ReadJobs(ctx context.Context, seqs []int64) ([]protocol.Job, error) {
	if err := q.reads.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer q.reads.Release(1)
	return q.lazyQueue.ReadJobs(ctx, seqs)
}

// ReadResult implements queue.ResultKeeper.
func (q *boundedQueue) ReadResult(ctx context.Context, messageID string) (queue.StoredResult, bool, error) {
	if err := q.reads.Acquire(ctx, 1); err != nil {
		return queue.StoredResult{}, false, err
	}
	defer q.reads.Release(1)
	return q.lazyQueue.ReadResult(ctx, messageID)
}
