package local

import (
	"context"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// Apply implements queue.WorkQueue. It encodes the jobs first, so that the commit does not use the caller's memory.
func (q *Queue) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	checked, err := ledger.Check(batch)
	if err != nil {
		return queue.Result{}, err
	}
	jobs, size := make([][]byte, len(batch.Stores)), checked.Bytes()
	for i, request := range batch.Stores {
		jobs[i] = encodeJob(request.Job)
		size += len(jobs[i])
	}
	var result queue.Result
	err = q.write(ctx, epoch, size, func(d *draft, now time.Time) error {
		plan, err := ledger.Apply(d, d.state.cursor, checked, now)
		if err != nil {
			return err
		}
		if err := d.allocateStores(plan.Changes, jobs); err != nil {
			return q.refuse(err, largestCost(plan.Changes, jobs))
		}
		if err := d.applyPlan(&plan, jobs); err != nil {
			return err
		}
		if workers := checked.Workers(); workers != nil {
			d.putWorkers(workers)
		}
		d.state.cursor, result = plan.Result.Cursor, plan.Result
		plan.Release()
		return nil
	})
	if err != nil {
		return queue.Result{}, err
	}
	return result, nil
}

// Redrive implements queue.WorkQueue.
func (q *Queue) Redrive(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) (queue.Row, error) {
	change, err := q.applyAudited(ctx, epoch, queue.AuditRedrive, audit, func(d *draft, _ time.Time) (ledger.Change, error) {
		return ledger.Redrive(d, ref)
	})
	if err != nil {
		return queue.Row{}, err
	}
	return change.After.Row(), nil
}

// Drop implements queue.WorkQueue.
func (q *Queue) Drop(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	_, err := q.applyAudited(ctx, epoch, queue.AuditDrop, audit, func(d *draft, now time.Time) (ledger.Change, error) {
		return ledger.Drop(d, ref, now)
	})
	return err
}

// Erase implements queue.FeatureQueue.
func (q *Queue) Erase(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	_, err := q.applyAudited(ctx, epoch, queue.AuditErase, audit, func(d *draft, _ time.Time) (ledger.Change, error) {
		return ledger.Erase(d, ref)
	})
	return err
}

// AcceptOrphan implements queue.FeatureQueue.
func (q *Queue) AcceptOrphan(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	_, err := q.applyAudited(ctx, epoch, queue.AuditAcceptOrphan, audit, func(d *draft, now time.Time) (ledger.Change, error) {
		return ledger.AcceptOrphan(d, ref, now)
	})
	return err
}

// applyAudited is an administrator's operation on one job, with its audit line.
func (q *Queue) applyAudited(
	ctx context.Context, epoch queue.Epoch, action, text string, plan func(*draft, time.Time) (ledger.Change, error),
) (ledger.Change, error) {
	var change ledger.Change
	err := q.write(ctx, epoch, 0, func(d *draft, now time.Time) (err error) {
		if change, err = plan(d, now); err != nil {
			return err
		}
		line := queue.AuditLine{At: now, Action: action, JobRef: change.Before.JobRef, Text: ledger.CutText(text)}
		return d.applyPlan(&ledger.Plan{Changes: []ledger.Change{change}, Audit: []queue.AuditLine{line}}, nil)
	})
	if err != nil {
		return ledger.Change{}, err
	}
	return change, nil
}

// Compact implements queue.WorkQueue. Ids are scattered over their index, so on a full volume
// deleting many can need more pages than are free; it then retries with fewer. It also starts to
// return unused space to the volume.
func (q *Queue) Compact(ctx context.Context, epoch queue.Epoch, limit int) (int, error) {
	for {
		removed, err := q.compactOnce(ctx, epoch, limit)
		if err == nil {
			q.startReclaim()
			return removed, nil
		}
		limit /= 8
		if limit == 0 || !outOfSpace(err) {
			return 0, err
		}
	}
}

// compactOnce has its own limit, because a write can still run after ctx has ended.
func (q *Queue) compactOnce(ctx context.Context, epoch queue.Epoch, limit int) (int, error) {
	var removed int
	err := q.write(ctx, epoch, 0, func(d *draft, now time.Time) (err error) {
		removed, err = d.expireTombstones(now, time.Duration(q.window.Load()), limit)
		return err
	})
	if err != nil {
		return 0, err
	}
	return removed, nil
}
