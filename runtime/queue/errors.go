package queue

import "fmt"

// DamagedError is what ReadJobs returns for a job whose stored bytes fail their checksum. The other
// jobs can still be read, and the damaged one can be dead-lettered. It is also an ErrConflict.
type DamagedError struct {
	StoreSeq  int64
	MessageID string
	Err       error
}

func (e *DamagedError) Error() string {
	return fmt.Sprintf("stored job %d is damaged: %v", e.StoreSeq, e.Err)
}

// Unwrap returns ErrConflict and the cause.
func (e *DamagedError) Unwrap() []error { return []error{ErrConflict, e.Err} }

// RegressedError reports a store that lost committed writes. It is also an ErrConflict.
type RegressedError struct {
	// Cursor is the store's last sequence. SeenCursor is one that it is known to have issued.
	Cursor, SeenCursor int64
	// Epoch is the one that the store issued after SeenEpoch. Both are 0 if only cursors are known.
	Epoch, SeenEpoch Epoch
	// Absent says that the store does not hold the queue at all.
	Absent bool
}

// Lost returns how many stored jobs are known to be missing. Some of them may have finished.
func (e *RegressedError) Lost() int64 { return max(e.SeenCursor-e.Cursor, 0) }

// Missing describes the loss, without cause or remedy.
func (e *RegressedError) Missing() string {
	switch {
	case e.Lost() > 0:
		return fmt.Sprintf("at least the jobs with sequences %d to %d (%d in all) are missing", e.Cursor+1, e.SeenCursor, e.Lost())
	case e.Absent:
		return "any jobs that it held are missing"
	case e.SeenEpoch > 0:
		return fmt.Sprintf("it issued epoch %d after epoch %d; any job stored after sequence %d is missing, and finished jobs may run again",
			e.Epoch, e.SeenEpoch, e.Cursor)
	}
	return fmt.Sprintf("recent changes to the jobs up to sequence %d are missing, so cancelled and finished jobs may run", e.Cursor)
}

func (e *RegressedError) Error() string {
	const cause = "the queue went back in time, as after a restore or a failover to a lagging replica: "
	switch {
	case e.Absent:
		return "the database does not hold the flow's queue, and nothing was created in it: " + e.Missing() +
			"; restore the database with pg_restore --clean --if-exists, or correct the connection string"
	case e.Lost() > 0:
		return cause + e.Missing() + "; bring the newer data back, or submit them again"
	}
	return cause + e.Missing()
}

// Unwrap returns ErrConflict.
func (e *RegressedError) Unwrap() error { return ErrConflict }
