package queue

import (
	"context"
	"time"
)

// FeatureQueue is one of Workpulling's own queues, which have all job features, or a wrapper that embeds one.
// Any release can add methods, and parts of a write, so any other queue implements only WorkQueue.
//
// Besides having these methods, it honours every part of a Batch and a StoreRequest, and reports
// types, schedules and State.DeadKeys. Drop removes the job's history in the same commit, and none is
// added later.
//
// A job with a result outlasts Compact, as a forgotten job: it has no history, Lookup and Inspect do not
// find it, and its id counts as new. It goes with its result, or when its id is stored again.
type FeatureQueue interface {
	WorkQueue
	builtIn()

	// SetDeduplicationWindow takes effect with the next Compact, also for tombstones that are already there. 0 and below mean
	// that Compact forgets every settled and accepted id at once.
	SetDeduplicationWindow(window time.Duration)

	// Inspect finds a job by id, as Lookup does.
	Inspect(ctx context.Context, messageID string) (details JobDetails, ok bool, err error)

	// DescribeJobs returns the jobs of the given sequences in that order, settled and forgotten ones
	// included. An unknown sequence yields an empty MessageID.
	DescribeJobs(ctx context.Context, seqs []int64) ([]JobInfo, error)

	// ScanJobs returns matching jobs in ascending order, forgotten ones included. next is the After of
	// the following call, or 0 at the end. A page can be empty and still have a successor.
	ScanJobs(ctx context.Context, scan JobScan) (jobs []JobInfo, next int64, err error)

	// ListOrphans returns at most limit orphans stored before the given time, with a sequence above
	// after, ascending. An orphan is a job whose submitter never sent StoredAck, and Compact keeps its
	// id (G-X16, B-060). It may scan every row, so keep it off the delivery path.
	ListOrphans(ctx context.Context, before time.Time, after int64, limit int) ([]JobInfo, error)

	// AcceptOrphan acknowledges a job on an administrator's behalf, as Batch.Accepts would; audit says
	// who and why. An unsettled job still runs, and a settled one starts its deduplication window. It
	// returns ErrNotFound if the job is not an orphan.
	AcceptOrphan(ctx context.Context, epoch Epoch, ref JobRef, audit string) error

	// ListAudit returns at most limit lines with a number above after, ascending.
	ListAudit(ctx context.Context, after uint64, limit int) ([]AuditLine, error)

	// Erase removes the history and the result of a settled job, and keeps the tombstone; audit says who
	// and why. It can be repeated, and needs no room for new jobs. It returns ErrNotFound unless ref names
	// a tombstone, a forgotten job or a stored failure job.
	//
	// A stored failure job gets Row.EraseAtEnd. It then keeps no history and no result. If it becomes a
	// dead letter, that write adds a Callback with StatusFailureJob for it, which asks for its drop.
	Erase(ctx context.Context, epoch Epoch, ref JobRef, audit string) error

	// ReadResult finds a result by its job's id.
	ReadResult(ctx context.Context, messageID string) (result StoredResult, ok bool, err error)

	// ReadResults returns one element for each id, in order. An id without a result has the zero
	// value. The list ends early, after the result with which the bodies reach maxBytes.
	// WithoutBodies covers every id, and need not notice that a body is damaged.
	ReadResults(ctx context.Context, ids []string, maxBytes int64) ([]StoredResult, error)

	// ListResults returns at most limit results that follow after, and counts all results. The order is
	// that of ResultInfo.Compare, so the zero value starts with the oldest.
	ListResults(ctx context.Context, after ResultInfo, limit int) ([]ResultInfo, ResultTotals, error)

	// Evict removes parts of those jobs that have a result. It needs no room for new jobs.
	Evict(ctx context.Context, epoch Epoch, refs []JobRef, eviction Eviction) error

	// ListCallbacks returns at most limit callbacks with a number above after, ascending, and how many
	// there are in all.
	ListCallbacks(ctx context.Context, after int64, limit int) (callbacks []Callback, pending int64, err error)

	// RemoveCallbacks forgets delivered callbacks. Unknown numbers are ignored.
	RemoveCallbacks(ctx context.Context, epoch Epoch, numbers []int64) error

	// ReadMetadata returns the value of each key, or nil for one that is absent. If any is damaged, that is nil
	// too, and the values come with a *DamagedMetadataError.
	ReadMetadata(ctx context.Context, keys []string) ([][]byte, error)

	// ListMetadata returns at most limit values with a key above after and below before, in the order
	// of the keys' bytes. Damaged ones are marked, and the list then comes with a *DamagedMetadataError.
	ListMetadata(ctx context.Context, after, before string, limit int) ([]Metadata, error)

	// WriteMetadata sets values with distinct keys, and adds the callbacks under the next numbers, in
	// one durable step. An empty value removes its key. It can return ErrFull, unless it only removes;
	// such a write may take several steps on a full volume.
	WriteMetadata(ctx context.Context, epoch Epoch, changes []Metadata, callbacks []Callback) error
}
