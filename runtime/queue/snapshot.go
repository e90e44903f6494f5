package queue

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// ErrNotEmpty refuses an import into a queue that has ever stored a job. Imported jobs keep their
// sequences, and a queue never issues a sequence twice.
var ErrNotEmpty = errors.New("the queue has stored jobs before; import into a new flow")

// Snapshot is the content of a queue at one moment. It omits the secret, the epoch and the
// workers, which belong to one store and must not be shared with a copy.
type Snapshot struct {
	Cursor int64
	// Audit is in ascending order of numbers.
	Audit []AuditLine
	// Records yields in ascending order of sequences and ends after an error. It can be read once.
	Records iter.Seq2[Record, error]
	// Metadata yields in the order of the keys, Results in any order, and Callbacks in ascending
	// order of numbers. Each may be nil. They are read like Records, after it and in this order.
	Metadata  iter.Seq2[Metadata, error]
	Results   iter.Seq2[StoredResult, error]
	Callbacks iter.Seq2[Callback, error]
	// LastCallback is the highest number that a callback ever had.
	LastCallback int64
}

// Record is all that a queue holds about one message id.
type Record struct {
	JobRef
	// Status is one of the Status constants.
	Status              string
	Digest              Digest
	Accepted            bool
	Attempts, Uncounted int
	// Reason describes the last failure.
	Reason   string
	StoredAt time.Time
	// Since is when the job became a dead letter, or when its deduplication window started.
	Since time.Time
	// Headers and Payload are empty if the job is settled or damaged.
	Headers map[string]string
	Payload []byte

	Schedule        protocol.Schedule
	Submitter       string
	CancelRequested bool
	History         []Attempt
	Checkpoint      []byte
	Deaths          int
	EraseAtEnd      bool
	Started         bool
	// NameHasKey says that Schedule.Unique is a protocol.NameInKey. Before format 7 it was not.
	NameHasKey bool

	// Type is that of a settled job. Any other has it in its headers.
	Type string
	Completion
	Forgotten bool
}

// Settled reports whether the job is finished and only its id is remembered.
func (r *Record) Settled() bool {
	return r.Status == StatusConfirmed || r.Status == StatusDropped || r.Status == StatusCancelled
}

// Damaged reports whether the record is a dead letter whose payload could not be read.
func (r *Record) Damaged() bool { return r.Status == StatusDeadLettered && len(r.Payload) == 0 }

// Job returns the job as a worker receives it.
func (r *Record) Job() protocol.Job {
	return protocol.Job{MessageID: r.MessageID, Headers: r.Headers, Payload: r.Payload, Checkpoint: r.Checkpoint}
}

// Validate returns an error that wraps protocol.ErrInvalid unless a queue with the given cursor can
// hold the record after the sequence previous.
func (r *Record) Validate(previous, cursor int64) error {
	needsSince := r.Status == StatusDeadLettered || r.Settled() && r.Accepted
	switch {
	case r.StoreSeq <= previous || r.StoreSeq > cursor:
		return invalid("sequence %d must be above %d and at most the cursor %d", r.StoreSeq, previous, cursor)
	case !r.Settled() && r.Status != StatusStored && r.Status != StatusDeadLettered:
		return invalid("unknown state %.32q", r.Status)
	case min(r.Attempts, r.Uncounted) < 0 || max(r.Attempts, r.Uncounted) > math.MaxInt32:
		return invalid("the number of attempts is out of range")
	case r.Deaths < 0 || r.Deaths > math.MaxInt32:
		return invalid("the number of deaths is out of range")
	case len(r.Reason) > protocol.MaxReasonBytes:
		return invalid("the reason has %d bytes, the limit is %d", len(r.Reason), protocol.MaxReasonBytes)
	case !storable(r.StoredAt) || needsSince && !storable(r.Since):
		return invalid("storedAt or since is missing or out of range")
	case !needsSince && !r.Since.IsZero():
		return invalid("only dead letters and acknowledged finished jobs have since")
	case r.Settled() && len(r.Payload)+len(r.Headers)+len(r.Reason)+len(r.Checkpoint) > 0:
		return invalid("a %s job has no payload, headers, reason or checkpoint", r.Status)
	case !r.Settled() && (r.Type != "" || r.Completion != Completion{}):
		return invalid("only a finished job has type, worker, startedAt or endedAt")
	case r.Forgotten && (r.Status != StatusConfirmed || !r.Accepted):
		return invalid("only a confirmed and acknowledged job can be forgotten")
	case len(r.Type) > protocol.MaxKeyBytes || len(r.Worker) > protocol.MaxIDBytes:
		return invalid("the type may have %d bytes and the worker %d", protocol.MaxKeyBytes, protocol.MaxIDBytes)
	case r.Started && r.Status != StatusStored:
		return invalid("only a stored job has a record of its start")
	case r.CancelRequested && r.Status != StatusStored:
		return invalid("only a stored job has a request to cancel it")
	case r.Schedule.Place < 0 || r.Schedule.Place >= r.StoreSeq || r.Schedule.Place > 0 && r.Schedule.Key == "" && r.Schedule.Unique == 0:
		return invalid("a place needs a key, and must be an earlier sequence")
	case r.Schedule.Priority > protocol.PriorityLow:
		return invalid("unknown priority %d", r.Schedule.Priority)
	case len(r.Schedule.Key) > protocol.MaxKeyBytes || len(r.Submitter) > MaxSubmitterBytes:
		return invalid("the key may have %d bytes and the submitter %d", protocol.MaxKeyBytes, MaxSubmitterBytes)
	case len(r.Checkpoint) > protocol.MaxCheckpointBytes:
		return invalid("the checkpoint has %d bytes, the limit is %d", len(r.Checkpoint), protocol.MaxCheckpointBytes)
	case len(r.History) > MaxHistory:
		return invalid("the history has %d attempts, the limit is %d", len(r.History), MaxHistory)
	case r.Settled() || r.Damaged() && len(r.Headers) == 0:
		return protocol.CheckID("message id", r.MessageID)
	}
	return r.Job().Validate(protocol.MaxPayloadBytes)
}

// Validate returns an error that wraps protocol.ErrInvalid unless a queue with the given cursor can
// hold the result.
func (r *StoredResult) Validate(cursor int64) error {
	switch {
	case len(r.Body) > protocol.MaxResultBytes:
		return invalid("the result has %d bytes, the limit is %d", len(r.Body), protocol.MaxResultBytes)
	case r.Size < int64(len(r.Body)):
		return invalid("the size of the result is below that of its body")
	case len(r.ContentType) > protocol.MaxContentTypeBytes || len(r.Submitter) > MaxSubmitterBytes || len(r.Omitted) > protocol.MaxIDBytes:
		return invalid("the content type, submitter or omission of the result is too long")
	}
	return checkOutcome(r.JobRef, r.StoredAt, cursor)
}

// Validate returns an error that wraps protocol.ErrInvalid unless a queue with the given last
// callback and cursor can hold the callback after the number previous.
func (c *Callback) Validate(previous, last, cursor int64) error {
	switch {
	case c.Number <= previous || c.Number > last:
		return invalid("callback number %d must be above %d and at most %d", c.Number, previous, last)
	case !slices.Contains([]string{StatusConfirmed, StatusDeadLettered, StatusCancelled, StatusBatchCompleted, StatusFailureJob}, c.Status):
		return invalid("a callback cannot have the state %.32q", c.Status)
	case c.Attempts < 0 || len(c.Reason) > protocol.MaxReasonBytes || max(len(c.Key), len(c.Type)) > protocol.MaxKeyBytes:
		return invalid("the attempts, reason, key or type of callback %d are out of range", c.Number)
	}
	return checkOutcome(c.JobRef, c.At, cursor)
}

func checkOutcome(ref JobRef, at time.Time, cursor int64) error {
	switch {
	case ref.StoreSeq < 1 || ref.StoreSeq > cursor:
		return invalid("sequence %d must be above 0 and at most the cursor %d", ref.StoreSeq, cursor)
	case !storable(at):
		return invalid("the time of an outcome is missing or out of range")
	}
	return protocol.CheckID("message id", ref.MessageID)
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", protocol.ErrInvalid, fmt.Sprintf(format, args...))
}

func storable(t time.Time) bool { return time.Unix(0, t.UnixNano()).Equal(t) }

// Exporter is implemented by back-ends that can be backed up while they run.
type Exporter interface {
	// Export calls read with a snapshot, which is valid until read returns. It needs no epoch,
	// changes nothing and does not block the writer, however slow read is.
	Export(ctx context.Context, read func(Snapshot) error) error
}

// Importer is implemented by back-ends that can be restored from a snapshot.
type Importer interface {
	// Import stages the snapshot, calls beforeCommit unless it is nil, and then makes all of the
	// snapshot visible in one durable step. That step keeps the queue's secret and fences its writer,
	// which has to load again. An error or a crash before it leaves the queue empty.
	//
	// Errors wrap ErrNotEmpty, or protocol.ErrInvalid for a snapshot that no queue can hold.
	Import(ctx context.Context, snapshot Snapshot, beforeCommit func() error) error
}
