package jobs

import (
	"context"
	"errors"
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Record is what became of an id. It comes from the queue's row, or else from what outlives that: the
// result and the batch's member.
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
	// member identifies the content of a forgotten job, which has no Digest.
	member batches.Member
}

// A rowReader reads a job that has a row in the queue, or returns endpoint.ErrNotFound. Each part of a
// Record can cost a read, so a caller picks the reader that has only what it needs.
type rowReader func(ctx context.Context, id string) (Record, error)

// A forgottenReader reads what is left of a job without a row. The sequence is 0 if nothing is.
type forgottenReader func(ctx context.Context, producer *endpoint.Producer, id string) (Record, error)

// record returns the record of the first job among ids, and checks no rights. It looks for forgotten
// jobs last, so that they add nothing to the cost of finding a known one.
func (s Service) record(ctx context.Context, row rowReader, forgotten forgottenReader, ids ...string) (Record, error) {
	for _, id := range ids {
		job, err := row(ctx, id)
		if !errors.Is(err, endpoint.ErrNotFound) {
			return job, err
		}
	}
	for _, id := range ids {
		job, err := forgotten(ctx, s.Producer, id)
		if err != nil || job.StoreSeq != 0 {
			return job, err
		}
	}
	return Record{}, endpoint.ErrNotFound
}

// readState reads a job's sequence, state and digest.
func (s Service) readState(ctx context.Context, id string) (Record, error) {
	if err := protocol.CheckID("message id", id); err != nil {
		return Record{}, err
	}
	info, err := s.Producer.Lookup(ctx, id)
	var job Record
	job.JobInfo = info
	return job, err
}

// readDetails reads what readState does, and a job's submitter, options, history and type.
func (s Service) readDetails(ctx context.Context, id string) (Record, error) {
	if err := protocol.CheckID("message id", id); err != nil {
		return Record{}, err
	}
	details, err := s.Producer.Inspect(ctx, id)
	job := Record{JobDetails: details}
	job.splitHistory()
	return job, err
}

// readDetailsOrState settles for the state if the details are unavailable, for example because the
// producer has just stopped. No right may depend on such a record, because it lacks the submitter.
func (s Service) readDetailsOrState(ctx context.Context, id string) (Record, error) {
	job, err := s.readDetails(ctx, id)
	timedOut := errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil
	if errors.Is(err, endpoint.ErrUnavailable) && !timedOut {
		return s.readState(ctx, id)
	}
	return job, err
}

// readDetailsAndResult reads the details, and the result of a success.
func (s Service) readDetailsAndResult(ctx context.Context, id string) (Record, error) {
	job, err := s.readDetails(ctx, id)
	if err != nil || job.Status != queue.StatusConfirmed {
		return job, err
	}
	err = job.addResult(ctx, s.Producer)
	return job, err
}

// readDetailsUnlessConfirmed reads only the state of a success, because nothing replaces it.
func (s Service) readDetailsUnlessConfirmed(ctx context.Context, id string) (Record, error) {
	job, err := s.readState(ctx, id)
	if err != nil || job.Status == queue.StatusConfirmed {
		return job, err
	}
	return s.readDetails(ctx, id)
}

// readForgottenResult finds a forgotten job by its result. It fails if the queue does not support results.
func readForgottenResult(ctx context.Context, producer *endpoint.Producer, id string) (Record, error) {
	job := Record{
		forgotten: true,
		MessageID: id,
	}
	err := job.addResult(ctx, producer)
	return job, err
}

// readForgotten is readForgottenResult for callers that can do without results.
func readForgotten(ctx context.Context, producer *endpoint.Producer, id string) (Record, error) {
	job, err := readForgottenResult(ctx, producer, id)
	if errors.Is(err, errors.ErrUnsupported) {
		return job, nil
	}
	return job, err
}

// readForgottenMember finds a forgotten job by its result, or else as the member of a batch. Only the
// member identifies the job's content.
func readForgottenMember(ctx context.Context, producer *endpoint.Producer, id string) (Record, error) {
	member, err := producer.Batches().Member(ctx, id)
	if err != nil {
		return Record{forgotten: true, member: member}, batchError(err)
	}
	job, err := readForgotten(ctx, producer, id)
	if job.result == nil {
		job.StoreSeq = member.Sequence
		job.Status = member.State
	}
	if job.StoreSeq == member.Sequence { // otherwise the result is that of another job
		job.member = member
	}
	return job, err
}

// readForgottenSummary adds the type, the worker and the times to what readForgotten finds.
func readForgottenSummary(ctx context.Context, producer *endpoint.Producer, id string) (Record, error) {
	job, err := readForgotten(ctx, producer, id)
	if job.result == nil {
		return job, err
	}
	// An error leaves only the result.
	if found, err := producer.DescribeJobs(ctx, []int64{job.StoreSeq}); err == nil && found[0].JobRef == job.JobRef {
		job.JobInfo = found[0].JobInfo
		job.Worker = found[0].Worker
		job.StoredAt = time.Time{} // scripts tell by its absence that the id is free again; lists have it
	}
	return job, nil
}

// addResult adds the result if one is kept. That proves the job's success, and keeps its submitter.
func (job *Record) addResult(ctx context.Context, producer *endpoint.Producer) error {
	result, err := producer.Result(ctx, job.MessageID)
	if errors.Is(err, endpoint.ErrNotFound) || errors.Is(err, endpoint.ErrResultsOff) {
		return nil
	}
	if err != nil {
		return err
	}
	job.JobRef = result.JobRef
	job.Status = queue.StatusConfirmed
	job.Submitter = result.Submitter
	job.result = &result
	return nil
}
