package store

import (
	"context"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Load implements queue.WorkQueue. It has no timeout, because its time grows with the backlog.
func (a *Adapter) Load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	q, err := a.backend()
	if err != nil {
		return queue.State{}, 0, err
	}
	return q.Load(ctx, owner, visit)
}

// Apply implements queue.WorkQueue. It leaves the timeout to the caller, so that a write to an
// Immediate queue costs no timer.
func (a *Adapter) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	q, err := a.backend()
	if err != nil {
		return queue.Result{}, err
	}
	return q.Apply(ctx, epoch, batch)
}

// Immediate implements queue.Immediate.
func (a *Adapter) Immediate() bool {
	q, err := a.backend()
	return err == nil && queue.IsImmediate(q)
}

// SetDeduplicationWindow implements queue.Deduplicating.
func (a *Adapter) SetDeduplicationWindow(window time.Duration) {
	if q, err := as[queue.Deduplicating](a); err == nil {
		q.SetDeduplicationWindow(window)
	}
}

// ReadJobs implements queue.WorkQueue.
func (a *Adapter) ReadJobs(ctx context.Context, seqs []int64) (jobs []protocol.Job, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.WorkQueue) error {
		jobs, err = q.ReadJobs(ctx, seqs)
		return err
	})
	return jobs, err
}

// Lookup implements queue.WorkQueue.
func (a *Adapter) Lookup(ctx context.Context, messageID string) (state queue.JobState, ok bool, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.WorkQueue) error {
		state, ok, err = q.Lookup(ctx, messageID)
		return err
	})
	return state, ok, err
}

// ListDeadLetters implements queue.WorkQueue.
func (a *Adapter) ListDeadLetters(ctx context.Context, after int64, limit int) (letters []queue.DeadLetter, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.WorkQueue) error {
		letters, err = q.ListDeadLetters(ctx, after, limit)
		return err
	})
	return letters, err
}

// Redrive implements queue.WorkQueue.
func (a *Adapter) Redrive(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) (row queue.Row, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.WorkQueue) error {
		row, err = q.Redrive(ctx, epoch, ref, audit)
		return err
	})
	return row, err
}

// Drop implements queue.WorkQueue.
func (a *Adapter) Drop(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	return call(ctx, a, func(ctx context.Context, q queue.WorkQueue) error {
		return q.Drop(ctx, epoch, ref, audit)
	})
}

// Erase implements queue.Eraser.
func (a *Adapter) Erase(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	return call(ctx, a, func(ctx context.Context, q queue.Eraser) error {
		return q.Erase(ctx, epoch, ref, audit)
	})
}

// Compact implements queue.WorkQueue.
func (a *Adapter) Compact(ctx context.Context, epoch queue.Epoch, limit int) (removed int, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.WorkQueue) error {
		removed, err = q.Compact(ctx, epoch, limit)
		return err
	})
	return removed, err
}

// HasRoom implements queue.Roomy.
func (a *Adapter) HasRoom(ctx context.Context, epoch queue.Epoch) error {
	return call(ctx, a, func(ctx context.Context, q queue.Roomy) error {
		return q.HasRoom(ctx, epoch)
	})
}

// ListOrphans implements queue.OrphanKeeper.
func (a *Adapter) ListOrphans(ctx context.Context, before time.Time, after int64, limit int) (orphans []queue.Orphan, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.OrphanKeeper) error {
		orphans, err = q.ListOrphans(ctx, before, after, limit)
		return err
	})
	return orphans, err
}

// AcceptOrphan implements queue.OrphanKeeper.
func (a *Adapter) AcceptOrphan(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	return call(ctx, a, func(ctx context.Context, q queue.OrphanKeeper) error {
		return q.AcceptOrphan(ctx, epoch, ref, audit)
	})
}

// ListAudit implements queue.Auditor.
func (a *Adapter) ListAudit(ctx context.Context, after uint64, limit int) (lines []queue.AuditLine, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.Auditor) error {
		lines, err = q.ListAudit(ctx, after, limit)
		return err
	})
	return lines, err
}

// Inspect implements queue.Inspector.
func (a *Adapter) Inspect(ctx context.Context, messageID string) (details queue.JobDetails, ok bool, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.Inspector) error {
		details, ok, err = q.Inspect(ctx, messageID)
		return err
	})
	return details, ok, err
}

// DescribeJobs implements queue.Inspector.
func (a *Adapter) DescribeJobs(ctx context.Context, seqs []int64) (jobs []queue.JobInfo, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.Inspector) error {
		jobs, err = q.DescribeJobs(ctx, seqs)
		return err
	})
	return jobs, err
}

// ScanJobs implements queue.Inspector.
func (a *Adapter) ScanJobs(ctx context.Context, scan queue.JobScan) (jobs []queue.JobInfo, next int64, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.Inspector) error {
		jobs, next, err = q.ScanJobs(ctx, scan)
		return err
	})
	return jobs, next, err
}

// ReadResult implements queue.ResultKeeper.
func (a *Adapter) ReadResult(ctx context.Context, messageID string) (result queue.StoredResult, ok bool, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.ResultKeeper) error {
		result, ok, err = q.ReadResult(ctx, messageID)
		return err
	})
	return result, ok, err
}

// TrimResults implements queue.ResultKeeper.
func (a *Adapter) TrimResults(ctx context.Context, epoch queue.Epoch, bounds queue.ResultBounds, limit int) (removed int, left queue.ResultTotals, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.ResultKeeper) error {
		removed, left, err = q.TrimResults(ctx, epoch, bounds, limit)
		return err
	})
	return removed, left, err
}

// ListCallbacks implements queue.CallbackKeeper.
func (a *Adapter) ListCallbacks(ctx context.Context, after int64, limit int) (callbacks []queue.Callback, pending int64, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.CallbackKeeper) error {
		callbacks, pending, err = q.ListCallbacks(ctx, after, limit)
		return err
	})
	return callbacks, pending, err
}

// RemoveCallbacks implements queue.CallbackKeeper.
func (a *Adapter) RemoveCallbacks(ctx context.Context, epoch queue.Epoch, numbers []int64) error {
	return call(ctx, a, func(ctx context.Context, q queue.CallbackKeeper) error {
		return q.RemoveCallbacks(ctx, epoch, numbers)
	})
}

// ReadMetadata implements queue.MetadataKeeper.
func (a *Adapter) ReadMetadata(ctx context.Context, keys []string) (values [][]byte, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.MetadataKeeper) error {
		values, err = q.ReadMetadata(ctx, keys)
		return err
	})
	return values, err
}

// ListMetadata implements queue.MetadataKeeper.
func (a *Adapter) ListMetadata(ctx context.Context, after, before string, limit int) (found []queue.Metadata, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.MetadataKeeper) error {
		found, err = q.ListMetadata(ctx, after, before, limit)
		return err
	})
	return found, err
}

// WriteMetadata implements queue.MetadataKeeper.
func (a *Adapter) WriteMetadata(ctx context.Context, epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error {
	return call(ctx, a, func(ctx context.Context, q queue.MetadataKeeper) error {
		return q.WriteMetadata(ctx, epoch, changes, callbacks)
	})
}

// Close implements queue.WorkQueue.
func (a *Adapter) Close() error {
	q, err := a.backend()
	if err != nil {
		return err
	}
	return q.Close()
}
