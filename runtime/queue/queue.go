package queue

import (
	"context"
	"errors"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

var (
	// ErrFenced: the epoch is not the newest. Terminal for the incarnation that holds it (G-124, G-162).
	ErrFenced = errors.New("queue: fenced by a newer epoch")
	// ErrConflict: the store contradicts the caller or itself: a cursor that is not the store's, a never-issued id or
	// sequence, corrupt rows. Terminal for the incarnation (G-125, G-128, B-054).
	ErrConflict = errors.New("queue: conflict")
	// ErrUnsupportedFormat: the data were written by a newer format version; nothing was touched.
	ErrUnsupportedFormat = errors.New("queue: unsupported format version")
	// ErrFull: the store refuses new jobs for now, because its volume is full or read-only. Unlike
	// other retriable errors, it guarantees that the batch was not and will not be written. Batches
	// that store nothing new may still succeed.
	ErrFull = errors.New("queue: full")
	// ErrNoMemory: a load or a write needs more memory than the producer may use. It is retriable.
	ErrNoMemory = errors.New("the producer's memory is used up")
	// ErrNotFound: no such dead letter.
	ErrNotFound = errors.New("queue: not found")
)

// Terminal reports whether err is permanent for the incarnation that received it (G-162).
func Terminal(err error) bool {
	return errors.Is(err, ErrFenced) || errors.Is(err, ErrConflict) || errors.Is(err, ErrUnsupportedFormat)
}

// An error that wraps protocol.ErrInvalid is the caller's fault (a job that breaks a limit): nothing was changed and a repeat
// cannot help (G-134). Every other error is retriable: the operation may or may not have happened, and repeating it is safe.

// Epoch is one generation of writer, positive, issued by Load. Zero is never valid.
type Epoch uint64

// Digest is the SHA-256 that tells whether a repeated MessageID came with the same bytes (headers that matter and payload).
type Digest [32]byte

// JobRef names a job by its id and the sequence that storing it returned.
//
// An operation on a compacted job is a no-op (G-X07, B-049), even if its id was stored again under
// a higher sequence. It is a conflict if the sequence is below 1, above the cursor or held by
// another id, or if the id is held under a lower sequence.
type JobRef struct {
	MessageID string
	StoreSeq  int64
}

// StoreRequest proposes one job.
type StoreRequest struct {
	Job    protocol.Job
	Digest Digest
	// Schedule is nil for a job without options. It needs a FeatureQueue.
	Schedule *protocol.Schedule
	// Submitter is the authenticated caller, if there is one. A repeat does not change it. It needs a
	// FeatureQueue.
	Submitter string
	// Replaces, unless nil, makes the queue forget that job and store this one under a new sequence. It
	// is ignored if the job is confirmed, or is not as it says. It needs a FeatureQueue.
	Replaces *protocol.Replacement
}

// StoreResult is the authoritative answer to one StoreRequest, in request order.
type StoreResult struct {
	StoreSeq int64
	Verdict  protocol.StoreVerdict
}

// AttemptRecord writes the counters of one job: Attempts are counted tries, Uncounted are deliveries that ended without
// using one. Values never decrease; a lower value is ignored, and so is a record of a job that is settled
// or dead-lettered.
type AttemptRecord struct {
	JobRef
	Attempts  int
	Uncounted int
	// LastReason is a short text for people, cut to protocol.MaxReasonBytes. It becomes the reason of a DeadLetterRequest without one.
	LastReason string
	// Started removes the expiry of a job that has run without using an attempt.
	Started bool
}

// Start sets or clears Row.Started of a stored job. The job's end clears it too. It needs a FeatureQueue.
type Start struct {
	JobRef
	Started bool
}

// DeadLetterRequest moves a job to the dead letters. It is a no-op for a dead letter or a settled
// job. A later Confirm still settles the job as confirmed, because it proves that a handler
// finished.
type DeadLetterRequest struct {
	JobRef
	Attempts int
	Reason   string
}

// Batch is one atomic, durable write. Its parts are applied in the order of the fields, so a job may be stored, accepted
// and confirmed in one batch. All or nothing: any error leaves the store unchanged.
type Batch struct {
	// Cursor is the append cursor as the caller knows it; required if Stores holds a new id. Another value than the store's is
	// then ErrConflict (G-125, B-044). New ids get Cursor+1, Cursor+2, … in order; known ids use up nothing and ignore Cursor
	// (G-126, B-045), so repeating a batch whose answer was lost is safe.
	Cursor      int64
	Stores      []StoreRequest
	Accepts     []JobRef
	Attempts    []AttemptRecord
	History     []JobAttempt
	Reschedules []Reschedule
	Starts      []Start
	Checkpoints []Checkpoint
	DeadLetters []DeadLetterRequest
	Confirms    []JobRef
	// Results belong to jobs of Confirms.
	Results []JobResult
	Cancels []Cancel
	// Callbacks adds a Callback for each job that this batch confirms, dead-letters or settles as
	// cancelled. It needs a FeatureQueue.
	Callbacks bool
	// FailureTasks adds a Callback with StatusFailureJob for each job that this batch dead-letters, if its type
	// is a key and it is no failure job itself. The value becomes the Type. The job gets a protocol.PrivateName,
	// unless it has a unique name. The caller must never change the map.
	FailureTasks map[string]string
	// Workers replaces the recorded worker incarnations (State.Workers), unless it is nil. An empty list records that there are none.
	// It is a hint for the next Load, never authority; a volatile queue may forget it.
	Workers []protocol.Incarnation
}

// Empty reports whether the batch would write nothing.
func (b Batch) Empty() bool {
	return len(b.Stores)+len(b.Accepts)+len(b.Attempts)+len(b.DeadLetters)+len(b.Confirms)+
		len(b.History)+len(b.Reschedules)+len(b.Starts)+len(b.Checkpoints)+len(b.Cancels) == 0 && b.Workers == nil
}

// Result answers a Batch: Stores in request order, and the cursor after it.
type Result struct {
	Cursor int64
	Stores []StoreResult
	// OmittedResults counts the results whose bodies found no room.
	OmittedResults int
}

// Row is one stored, unsettled job as Load reports it, without its payload.
type Row struct {
	JobRef
	// Type is the CloudEvents type, cut to protocol.MaxKeyBytes, or empty for the default. It needs a FeatureQueue.
	Type         string
	PayloadBytes int
	Accepted     bool
	Attempts     int
	Uncounted    int
	StoredAt     time.Time // wall clock of the writer, for people and for oldest-age figures only
	// Schedule keeps its Key, Priority and Unique for as long as the id is remembered. Its times are cleared
	// when the job is redriven or settled.
	Schedule protocol.Schedule
	// CancelRequested is set by a Cancel that is not final.
	CancelRequested bool
	// Deaths counts how often the job has become a dead letter. Formats before 7 did not count.
	Deaths int
	// Started is set while the start of a job that may start only once is recorded.
	Started bool
	// EraseAtEnd marks a job that is to keep no arguments once it has ended.
	EraseAtEnd bool
	// LegacyName is set for a unique job that was stored before format 7, and not redriven since.
	LegacyName bool
}

// State is what Load restores besides the rows.
type State struct {
	Cursor      int64
	DeadLetters int64
	// Lost counts the jobs that a volatile queue forgot at earlier restarts, if it can know; always 0 for a durable one.
	Lost int64
	// Format is the version of the data's format; 0 where nothing is written.
	Format uint64
	// Secret is a random key, created by the first Load that finds none and never changed. It signs
	// delivery tickets and distinguishes this data from other data of the same flow. Only MACs made
	// with it leave the writer's process.
	Secret Secret
	// Workers are the incarnations that Batch.Workers recorded last.
	Workers []protocol.Incarnation
	// DeadKeys has an element for each dead letter with a key or a unique name, in ascending sequence.
	DeadKeys []DeadKey
}

// DeadLetter is one job kept for a person to decide on.
type DeadLetter struct {
	JobRef
	PayloadBytes int
	Attempts     int
	Reason       string
	Since        time.Time
	Key          string
}

// JobState is what a look-up by MessageID finds.
type JobState struct {
	StoreSeq int64
	// Status is one of the Status constants.
	Status   string
	Attempts int
	Accepted bool
	Digest   Digest
	// Reason is why it is a dead letter, else empty.
	Reason string
	// LastReason is why the last recorded attempt of a stored job failed, else empty.
	LastReason string
}

// Values of JobState.Status.
const (
	StatusStored       = "stored"
	StatusConfirmed    = "confirmed"
	StatusDeadLettered = "dead-lettered"
	// StatusDropped is a dead letter that a person dropped: a tombstone. Its resubmission is answered AlreadyDeadLettered, because
	// no handler ever finished it (I-8).
	StatusDropped = "dropped"
	// StatusCancelled is a tombstone too, and its resubmission is answered the same way.
	StatusCancelled = "cancelled"
)

// WorkQueue is the durable store of one flow's plain jobs; see also FeatureQueue. All methods are
// linearizable and safe for concurrent use, and return a retriable error when their context ends
// (B-057). Returned values share no memory with the queue (G-133), and it does not retain a
// caller's payload.
//
// An abandoned operation, whose context ended, connection broke or process died, may take effect
// arbitrarily late, but never after a later operation on the same data. Otherwise a write that
// timed out could undo an administrator's decision, and neither the epoch nor the cursor would
// detect it. A remote back-end must enforce this: a transaction can lock the flow's row before it
// sends its commit, and a write sent as one message needs a revision that the store compares.
type WorkQueue interface {
	// Load takes exclusive writership and reads the state in one step: every stored, unsettled row, accepted or not,
	// goes to visit in ascending sequence. owner is recorded for people and forwarding. An error from visit, or any other
	// error, leaves ownership as it was (G-122, B-042); only an error of the final commit itself is ambiguous, and the next
	// Load resolves it. visit may read from the queue but must not write to it.
	Load(ctx context.Context, owner string, visit func(Row) error) (State, Epoch, error)

	// Apply writes one batch under an epoch (Store, Accept, RecordAttempt, DeadLetter, Confirm of the contract).
	Apply(ctx context.Context, epoch Epoch, batch Batch) (Result, error)

	// ReadJobs returns the stored jobs of the given sequences in that order; a sequence that is settled or unknown yields a
	// Job with an empty MessageID. It needs no epoch: the first write never changes. If the bytes of
	// a job are damaged, the error is a *DamagedError that names it.
	// The answer ends early with the job whose checkpoint brings those of the answer to ReadCheckpointBytes.
	ReadJobs(ctx context.Context, seqs []int64) ([]protocol.Job, error)

	// Lookup finds a job by id, tombstones included; ok is false for an id that was never stored or is forgotten.
	Lookup(ctx context.Context, messageID string) (state JobState, ok bool, err error)

	// ListDeadLetters returns at most limit dead letters with a sequence above after, ascending.
	ListDeadLetters(ctx context.Context, after int64, limit int) ([]DeadLetter, error)

	// Redrive puts a dead letter back among the stored jobs with its attempts reset; audit says who and why. ErrNotFound if it is none.
	Redrive(ctx context.Context, epoch Epoch, ref JobRef, audit string) (Row, error)

	// Drop settles a dead letter permanently and leaves a tombstone; audit says who and why. It
	// returns ErrNotFound if the job is not a dead letter.
	Drop(ctx context.Context, epoch Epoch, ref JobRef, audit string) error

	// Compact removes up to limit tombstones older than the deduplication window, oldest first, and
	// returns how many. The window starts at the later of confirm and accept, so a job that was never
	// accepted keeps its id. The window is a minimum, because no id is removed without a call.
	Compact(ctx context.Context, epoch Epoch, limit int) (int, error)

	// Close releases the store. It does not give up the epoch.
	Close() error
}
