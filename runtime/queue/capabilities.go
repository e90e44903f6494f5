package queue

import (
	"context"
	"time"
)

// These interfaces are optional. queuetest tests each one that a back-end implements.

// Deduplicating is implemented by back-ends whose deduplication window can change while they run.
type Deduplicating interface {
	// SetDeduplicationWindow takes effect with the next Compact, also for tombstones that are already there. 0 and below mean
	// that Compact forgets every settled and accepted id at once.
	SetDeduplicationWindow(window time.Duration)
}

// Immediate is implemented by back-ends that may write within microseconds. A host then calls Apply
// from its event loop instead of another goroutine.
type Immediate interface {
	// Immediate reports whether Apply waits only for other writers in this process, never for I/O.
	Immediate() bool
}

// IsImmediate reports whether q implements Immediate and returns true from it.
func IsImmediate(q WorkQueue) bool {
	immediate, ok := q.(Immediate)
	return ok && immediate.Immediate()
}

// Roomy is implemented by back-ends that can tell, without storing one, whether a new job would find room.
type Roomy interface {
	// HasRoom returns ErrFull while Apply would refuse even a small new job with it. A wrapper
	// returns errors.ErrUnsupported if its back-end cannot tell.
	HasRoom(ctx context.Context, epoch Epoch) error
}

// Owner identifies the writer that called Load last.
type Owner struct {
	// Epoch is the newest that was issued; 0 before the first Load.
	Epoch Epoch
	// Address is the owner argument of that Load.
	Address string
}

// Shared is implemented by back-ends that several processes can open at once: a standby asks who the writer is, to forward to it.
type Shared interface {
	// Owner reads the newest epoch and who holds it. It is a hint: the next Load may already be under way.
	Owner(ctx context.Context) (Owner, error)
}

// Successor is implemented by back-ends that an active writer can reopen, for example with another
// address or other credentials for the same store.
type Successor interface {
	// Continue takes over from former, a back-end of the same type that is about to be closed. Writes
	// keep former's epoch and are valid only for the data that it loaded, even if other data has the
	// same epoch.
	Continue(former WorkQueue)
}

// Orphan is a job whose submitter never sent StoredAck.
type Orphan struct {
	JobRef
	// Status is one of StatusStored, StatusConfirmed, StatusDeadLettered, StatusDropped.
	Status   string
	StoredAt time.Time
}

// OrphanKeeper lists orphans and lets an administrator resolve them (G-X16, B-060). Nothing else
// removes the id of an orphan.
type OrphanKeeper interface {
	// ListOrphans returns at most limit orphans stored before the given time, with a sequence above
	// after, ascending. It may scan every row, so keep it off the delivery path.
	ListOrphans(ctx context.Context, before time.Time, after int64, limit int) ([]Orphan, error)

	// AcceptOrphan acknowledges a job on an administrator's behalf, as Batch.Accepts would; audit says
	// who and why. An unsettled job still runs, and a settled one starts its deduplication window. It
	// returns ErrNotFound if the job is not an orphan.
	AcceptOrphan(ctx context.Context, epoch Epoch, ref JobRef, audit string) error
}

// Eraser is implemented by back-ends that can remove what a settled job has left. Their Drop removes
// the job's history in the same commit, and they add none to a dropped job.
type Eraser interface {
	// Erase removes the history of a settled job and the result of its id, and keeps the tombstone; audit
	// says who and why. It can be repeated, and needs no room for new jobs. It returns ErrNotFound unless
	// ref names a tombstone, or the result of a forgotten id.
	Erase(ctx context.Context, epoch Epoch, ref JobRef, audit string) error
}

// MaxAuditLines bounds the audit trail; the oldest lines go first.
const MaxAuditLines = 10_000

// AuditLine is one operation of an administrator, such as a redrive or a cancellation.
type AuditLine struct {
	// Number counts from 1 and is never reused.
	Number uint64
	At     time.Time
	// Action is one of the Audit constants.
	Action string
	JobRef
	// Text is what the caller gave, cut to protocol.MaxReasonBytes.
	Text string
}

// Values of AuditLine.Action.
const (
	AuditRedrive      = "redrive"
	AuditDrop         = "drop"
	AuditAcceptOrphan = "accept-orphan"
	AuditCancel       = "cancel"
	AuditRunNow       = "run-now"
	AuditReplace      = "replace"
	AuditErase        = "erase"
)

// Auditor is implemented by back-ends that keep the audit lines of Redrive, Drop and AcceptOrphan.
type Auditor interface {
	// ListAudit returns at most limit lines with a number above after, ascending.
	ListAudit(ctx context.Context, after uint64, limit int) ([]AuditLine, error)
}
