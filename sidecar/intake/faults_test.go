package intake_test

import (
	"context"
	"sync/atomic"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
)

// serving returns an intake.Options.Producer that always has a producer.
func serving(producer *endpoint.Producer) func() (*endpoint.Producer, error) {
	return func() (*endpoint.Producer, error) { return producer, nil }
}

// faults say how a faultyQueue differs from a sound one.
type faults struct {
	// unreadable is the error of each read of a job by its id.
	unreadable error
	// lost makes a look-up find no job.
	lost bool
	// deadLetter makes a look-up show each job as a dead letter with this reason.
	deadLetter string
	// damaged makes all payloads unreadable.
	damaged bool
	// beforeRedrive can fail a redrive.
	beforeRedrive func() error
}

// faultyQueue is the queue of every world.
type faultyQueue struct {
	*memory.Queue
	faults atomic.Pointer[faults]
	reads  atomic.Int32 // of a job by its id
}

func newFaultyQueue(sound *memory.Queue) *faultyQueue {
	q := &faultyQueue{Queue: sound}
	q.inject(faults{})
	return q
}

func (q *faultyQueue) inject(f faults) { q.faults.Store(&f) }

func (q *faultyQueue) Lookup(ctx context.Context, id string) (queue.JobState, bool, error) {
	q.reads.Add(1)
	f := q.faults.Load()
	if f.unreadable != nil || f.lost {
		return queue.JobState{}, false, f.unreadable
	}
	job, found, err := q.Queue.Lookup(ctx, id)
	if f.deadLetter != "" {
		job.Status = queue.StatusDeadLettered
		job.Reason = f.deadLetter
	}
	return job, found, err
}

func (q *faultyQueue) Inspect(ctx context.Context, id string) (queue.JobDetails, bool, error) {
	q.reads.Add(1)
	if err := q.faults.Load().unreadable; err != nil {
		return queue.JobDetails{}, false, err
	}
	return q.Queue.Inspect(ctx, id)
}

func (q *faultyQueue) ReadJobs(ctx context.Context, sequences []int64) ([]protocol.Job, error) {
	if q.faults.Load().damaged {
		return nil, &queue.DamagedError{StoreSeq: sequences[0]}
	}
	return q.Queue.ReadJobs(ctx, sequences)
}

func (q *faultyQueue) Redrive(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) (queue.Row, error) {
	if before := q.faults.Load().beforeRedrive; before != nil {
		if err := before(); err != nil {
			return queue.Row{}, err
		}
	}
	return q.Queue.Redrive(ctx, epoch, ref, audit)
}
