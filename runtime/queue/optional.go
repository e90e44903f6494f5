package queue

import (
	"context"

	"github.com/workpulling/workpulling/internal/base/history"
)

// These interfaces describe the store rather than its jobs, and are optional for any queue.

// Immediate is implemented by back-ends that may write within microseconds. A host then calls Apply
// from its event loop instead of another goroutine.
type Immediate interface {
	// Immediate reports whether Apply waits only for other writers in this process, never for I/O.
	Immediate() bool
}

// Roomy is implemented by back-ends that can tell, without storing one, whether a new job would find room.
type Roomy interface {
	// HasRoom returns ErrFull while Apply would refuse even a small new job with it. A wrapper
	// returns errors.ErrUnsupported if its back-end cannot tell.
	HasRoom(ctx context.Context, epoch Epoch) error
}

// BulkLookup is implemented by back-ends for which each Lookup is a round trip.
type BulkLookup interface {
	// KnowsIDs reports for each id, in order, whether Lookup finds it.
	KnowsIDs(ctx context.Context, ids []string) ([]bool, error)
}

// InputScanner is implemented by back-ends whose jobs can be searched.
type InputScanner interface {
	// ScanInputs returns at most limit jobs with a sequence below before, newest first. Both are at least 1.
	ScanInputs(ctx context.Context, before int64, limit int) (InputPage, error)
}

// InputPage is the answer of ScanInputs. It can be empty and still have a successor.
type InputPage struct {
	Jobs []JobInput
	// Next is the before of the following call, or 0 at the end.
	Next int64
}

// JobInput is a job in any state, with the input that its success has kept. Accepted may be false for an accepted job.
type JobInput struct {
	JobInfo
	Input history.Part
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
