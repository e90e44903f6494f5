package postgres

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// Apply implements queue.WorkQueue. On a full disk it gives up history and then the bodies of
// results, so that jobs can still finish. The caller gives up new jobs and checkpoints first.
func (q *Queue) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	omitted := 0
	for {
		result, err := q.apply(ctx, epoch, batch)
		if err == nil {
			result.OmittedResults = omitted
		}
		switch {
		case errors.As(err, new(*queue.RegressedError)):
			q.regressionReported.Store(true)
			return result, err
		case sqlState(err) != diskFull || len(batch.Stores)+len(batch.Checkpoints) > 0:
			return result, err
		case len(batch.History) > 0:
			batch.History = nil
		case slices.ContainsFunc(batch.Results, func(r queue.JobResult) bool { return len(r.Body) > 0 }):
			batch.Results, omitted = withoutBodies(batch.Results)
		default:
			return result, err
		}
	}
}

func withoutBodies(results []queue.JobResult) (_ []queue.JobResult, omitted int) {
	results = slices.Clone(results)
	for i := range results {
		if r := &results[i]; len(r.Body) > 0 {
			r.Size, r.Body, r.Omitted = max(r.Size, int64(len(r.Body))), nil, queue.OmittedQueueFull
			omitted++
		}
	}
	return results, omitted
}

// apply copies the jobs before it queues the write, so that the transaction owns their bytes.
func (q *Queue) apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	checked, err := ledger.Check(batch)
	if err != nil {
		return queue.Result{}, err
	}
	op := &operation{Ctx: ctx, Epoch: epoch, Bytes: checked.Bytes(), Body: operationBody{refs: refsOf(batch), cacheable: true}}
	bodies := make([]body, len(batch.Stores))
	for i, request := range batch.Stores {
		bodies[i] = bodyOf(request.Job)
		op.Bytes += len(bodies[i].headers) + len(bodies[i].payload)
		op.Body.ids = append(op.Body.ids, request.Job.MessageID)
		if request.Replaces != nil { // the job may not be cached, and no other operation may name it
			op.Alone, op.Body.cacheable = true, false
		}
	}
	var result queue.Result
	op.Body.do = func(t *transaction, now time.Time) error {
		plan, err := ledger.Apply(t.view, t.flow.cursor, checked, now)
		if err != nil {
			return err
		}
		for _, change := range plan.Changes {
			var b body
			if change.Job >= 0 {
				b = bodies[change.Job]
			}
			t.put(change, b)
		}
		t.addPlan(&plan)
		if workers := checked.Workers(); workers != nil {
			t.workers = workers
		}
		t.flow.cursor, result = plan.Result.Cursor, plan.Result
		plan.Release()
		return nil
	}
	if err := q.write(op); err != nil {
		return queue.Result{}, err
	}
	return result, nil
}

// refsOf are all jobs that a batch names by their sequence.
func refsOf(b queue.Batch) []queue.JobRef {
	refs := make([]queue.JobRef, 0, len(b.Accepts)+len(b.Attempts)+len(b.DeadLetters)+len(b.Confirms))
	refs = append(refs, b.Accepts...)
	for _, r := range b.Attempts {
		refs = append(refs, r.JobRef)
	}
	for _, r := range b.DeadLetters {
		refs = append(refs, r.JobRef)
	}
	for _, r := range b.History {
		refs = append(refs, r.JobRef)
	}
	for _, r := range b.Reschedules {
		refs = append(refs, r.JobRef)
	}
	for _, r := range b.Starts {
		refs = append(refs, r.JobRef)
	}
	for _, r := range b.Checkpoints {
		refs = append(refs, r.JobRef)
	}
	for _, r := range b.Cancels {
		refs = append(refs, r.JobRef)
	}
	return append(refs, b.Confirms...)
}

// Redrive implements queue.WorkQueue.
func (q *Queue) Redrive(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) (queue.Row, error) {
	change, err := q.applyAudited(ctx, epoch, ref, queue.AuditRedrive, audit, func(v ledger.View, _ time.Time) (ledger.Change, error) {
		return ledger.Redrive(v, ref)
	})
	if err != nil {
		return queue.Row{}, err
	}
	return change.After.Row(), nil
}

// Drop implements queue.WorkQueue.
func (q *Queue) Drop(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	_, err := q.applyAudited(ctx, epoch, ref, queue.AuditDrop, audit, func(v ledger.View, now time.Time) (ledger.Change, error) {
		return ledger.Drop(v, ref, now)
	})
	return err
}

// Erase implements queue.FeatureQueue.
func (q *Queue) Erase(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	_, err := q.applyAudited(ctx, epoch, ref, queue.AuditErase, audit, func(v ledger.View, _ time.Time) (ledger.Change, error) {
		return ledger.Erase(v, ref)
	})
	return err
}

// AcceptOrphan implements queue.FeatureQueue.
func (q *Queue) AcceptOrphan(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	_, err := q.applyAudited(ctx, epoch, ref, queue.AuditAcceptOrphan, audit, func(v ledger.View, now time.Time) (ledger.Change, error) {
		return ledger.AcceptOrphan(v, ref, now)
	})
	return err
}

// applyAudited is an administrator's operation on one job, with its audit line.
func (q *Queue) applyAudited(
	ctx context.Context, epoch queue.Epoch, ref queue.JobRef, action, text string, plan func(ledger.View, time.Time) (ledger.Change, error),
) (ledger.Change, error) {
	var change ledger.Change
	do := func(t *transaction, now time.Time) (err error) {
		if change, err = plan(t.view, now); err != nil {
			return err
		}
		t.put(change, body{})
		t.addAudit(queue.AuditLine{At: now, Action: action, JobRef: change.Before.JobRef, Text: ledger.CutText(text)})
		return nil
	}
	if err := q.write(&operation{Ctx: ctx, Epoch: epoch, Body: operationBody{ids: []string{ref.MessageID}, do: do}}); err != nil {
		return ledger.Change{}, err
	}
	return change, nil
}

// Compact implements queue.WorkQueue.
func (q *Queue) Compact(ctx context.Context, epoch queue.Epoch, limit int) (int, error) {
	var done *transaction
	do := func(t *transaction, now time.Time) error {
		done, t.maintenance = t, true
		if limit > 0 {
			t.compaction = &compaction{until: now.Add(-time.Duration(q.window.Load())).UnixNano(), limit: limit}
		}
		return nil
	}
	if err := q.write(&operation{Ctx: ctx, Epoch: epoch, Alone: true, Body: operationBody{do: do}}); err != nil {
		return 0, err
	}
	return done.compacted, nil
}
