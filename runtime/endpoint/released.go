package endpoint

import (
	"context"
	"fmt"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// correctVerdicts recognizes repeats of jobs with options that the first release stored. That
// release computed another digest for them, so the queue reports a mismatch.
func (q *flowQueue) correctVerdicts(ctx context.Context, batch *queue.Batch, result queue.Result) (queue.Result, error) {
	for i := range result.Stores {
		stored, job := &result.Stores[i], &batch.Stores[i].Job
		if stored.Verdict != protocol.BodyMismatch || !protocol.HasOptions(job.Headers) {
			continue
		}
		state, found, err := q.Lookup(ctx, job.MessageID)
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

// matchesFirstReleaseDigest reports whether the first release could have computed stored for a job
// with options; see Repeats.
func matchesFirstReleaseDigest(job protocol.Job, stored queue.Digest) bool {
	return protocol.HasOptions(job.Headers) &&
		(stored == digestWithout(job, func(string) bool { return false }) || stored == digestWithout(job, isOptionHeader))
}

// isOptionHeader is false for an option that is spelled as a CloudEvents extension.
func isOptionHeader(key string) bool { return protocol.OptionOf(key) == key }
