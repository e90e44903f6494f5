package jobs

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/internal/producer/jobjson"
	"github.com/workpulling/workpulling/internal/runtime/batches"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Record is what became of an id. It comes from the queue's row, or else from what outlives that: the
// result, the summary and the batch's member.
type Record struct {
	endpoint.JobDetails
	// Logs has the log of each attempt in History, or nil. Only LookUp sets Kept.
	Logs []*jobjson.Log
	Kept jobjson.Kept
	// input is that of a success. It leaves only through Payload, which logs its reader.
	input history.Part
	// forgotten is set if the row is gone, so that the id is free again.
	forgotten bool
	result    *queue.StoredResult // nil if none is kept
	// digest identifies the content of a job with a row, and member that of a forgotten one.
	digest queue.Digest
	member batches.Member
}

// parts says what a Record needs besides the job's sequence and state. Each part can cost a read.
type parts struct {
	// details are the submitter, the options, the history and the type.
	details bool
	// content is the digest or the member. With it, a success has no details, because nothing replaces it.
	content bool
	// result is that of a job with a row. A forgotten job always has its result.
	result bool
	// summary has the type, the worker and the times of a forgotten job.
	summary bool
	// partial accepts a record without details if those are unavailable, for example because the producer
	// has just stopped. No right may depend on such a record.
	partial bool
}

// record returns the record of the first job among ids, and checks no rights. It looks for forgotten
// jobs last, so that they add nothing to the cost of finding a known one.
func (s Service) record(ctx context.Context, want parts, ids ...string) (Record, error) {
	for _, id := range ids {
		job, err := s.readRow(ctx, want, id)
		if err == nil && want.result && job.Status == queue.StatusConfirmed {
			err = job.readResult(ctx, s.Producer, want)
		}
		if !errors.Is(err, endpoint.ErrNotFound) {
			return job, err
		}
	}
	if producer, ok := s.Flow.(*endpoint.Producer); ok { // a user's own Flow decides which jobs exist
		for _, id := range ids {
			if job, err := readForgotten(ctx, producer, want, id); err != nil || job.StoreSeq != 0 {
				return job, err
			}
		}
	}
	return Record{}, endpoint.ErrNotFound
}

// readRow reads the queue once, unless it needs both the digest and the details, which no single
// method of a queue returns.
func (s Service) readRow(ctx context.Context, want parts, id string) (job Record, err error) {
	if err := protocol.CheckID("message id", id); err != nil {
		return job, err
	}
	var state queue.JobState
	if want.content || !want.details {
		state, err = s.Flow.Lookup(ctx, id)
		job.JobRef = queue.JobRef{MessageID: id, StoreSeq: state.StoreSeq}
		job.Status = state.Status
		job.Attempts = state.Attempts
		job.Reason = cmp.Or(state.Reason, state.LastReason)
		job.digest = state.Digest
		if err != nil || !want.details || job.Status == queue.StatusConfirmed {
			return job, err
		}
	}
	job.JobDetails, err = s.Flow.Inspect(ctx, id)
	job.splitHistory()
	timedOut := errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil
	switch {
	case want.partial && errors.Is(err, endpoint.ErrUnavailable) && !timedOut:
		return s.readRow(ctx, parts{}, id)
	case want.content && err == nil && job.StoreSeq != state.StoreSeq: // the digest is that of an earlier job
		return s.readRow(ctx, want, id)
	}
	return job, err
}

// readForgotten returns what is left of a job without a row. The sequence is 0 if nothing is.
func readForgotten(ctx context.Context, producer *endpoint.Producer, want parts, id string) (job Record, err error) {
	job.forgotten = true
	if want.content {
		job.member, err = producer.Batches().Member(ctx, id)
		if err != nil {
			return job, batchError(err)
		}
	}
	job.JobRef = queue.JobRef{MessageID: id, StoreSeq: job.member.Sequence}
	job.Status = job.member.State
	err = job.readResult(ctx, producer, want)
	if job.StoreSeq != job.member.Sequence { // the result is that of another job
		job.member = batches.Member{}
	}
	if want.summary && job.result != nil {
		found, _ := producer.DescribeForgotten(ctx, []queue.JobRef{job.JobRef}) // an error leaves the summary empty
		summary := found[0]
		summary.JobRef = job.JobRef
		summary.StoredAt = time.Time{} // scripts tell by its absence that the id is free again; lists have it
		job.JobDetails = endpoint.JobDetails{
			JobDetails:  queue.JobDetails{JobInfo: summary.JobInfo, Submitter: job.Submitter},
			JobProgress: endpoint.JobProgress{Worker: summary.Worker},
			Type:        summary.Type, StartedAt: summary.StartedAt, EndedAt: summary.EndedAt,
		}
	}
	return job, err
}

// readResult adds the result if one is kept. That proves the job's success, and keeps its submitter.
func (job *Record) readResult(ctx context.Context, producer *endpoint.Producer, want parts) error {
	result, err := producer.Result(ctx, job.MessageID)
	dispensable := errors.Is(err, errors.ErrUnsupported) && !want.result
	switch {
	case errors.Is(err, endpoint.ErrNotFound), errors.Is(err, endpoint.ErrResultsOff), dispensable:
		return nil
	case err == nil:
		job.JobRef = result.JobRef
		job.Status = queue.StatusConfirmed
		job.Submitter = result.Submitter
		job.result = &result
	}
	return err
}
