package endpoint

import (
	"context"
	"fmt"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// scheduleOf parses a job's options. It must not run on the loop, because it may ask the queue.
//
// The repeat of a stored job is never refused for its options: the first release did not check them,
// and a delay that ended before the job's expiry at first may end after it now.
func (p *Producer) scheduleOf(job protocol.Job) (*protocol.Schedule, error) {
	if !protocol.HasOptions(job.Headers) {
		return nil, nil
	}
	now := p.options.Clock.Now()
	schedule, invalid := protocol.ParseSchedule(job.Headers, now)
	if invalid == nil {
		return schedule, nil
	}
	if state, err := p.Lookup(context.Background(), job.MessageID); err == nil && Repeats(job, state.Digest) {
		// If the queue forgets the id before the write, the job must not run without its options.
		return &protocol.Schedule{Expires: now.UTC()}, nil
	}
	return nil, invalid
}

// applyBatch writes a batch. The queue compares one digest only, so applyBatch corrects its verdict
// on repeats of jobs with options that the first release stored.
func (p *Producer) applyBatch(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	result, err := p.options.Queue.Apply(ctx, epoch, batch)
	p.omittedResults.Add(uint64(result.OmittedResults))
	if err != nil || len(result.Stores) != len(batch.Stores) { // the Controller reports a wrong count
		return result, err
	}
	for i := range result.Stores {
		stored, job := &result.Stores[i], &batch.Stores[i].Job
		if stored.Verdict != protocol.BodyMismatch || !protocol.HasOptions(job.Headers) {
			continue
		}
		state, found, err := p.options.Queue.Lookup(ctx, job.MessageID)
		if err != nil {
			return queue.Result{}, fmt.Errorf("looking up a repeated job: %w", err)
		}
		if found && state.StoreSeq == stored.StoreSeq && Repeats(*job, state.Digest) {
			stored.Verdict = repeatVerdict(state.Status)
		}
	}
	return result, nil
}

func repeatVerdict(status string) protocol.StoreVerdict {
	switch status {
	case queue.StatusStored:
		return protocol.AlreadyStored
	case queue.StatusConfirmed:
		return protocol.AlreadyConfirmed
	default:
		return protocol.AlreadyDeadLettered
	}
}
