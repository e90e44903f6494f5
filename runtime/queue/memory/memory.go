package memory

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/third_party/forked/golang/btree"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

var errClosed = errors.New("memory queue: closed")

// Options of a volatile queue. The zero value works.
type Options struct {
	// DeduplicationWindow is how long a settled id is remembered at least. Zero means that Compact forgets at once.
	DeduplicationWindow time.Duration
	// Clock is the wall clock; nil means time.Now. It dates rows and ages tombstones, nothing else.
	Clock func() time.Time
	// Random makes the secret; nil means crypto/rand.Reader.
	Random io.Reader
	// LossFile, if set, is a file that outlives the process (an emptyDir outlives a container) and in which the number of
	// unsettled jobs is kept, so that the next process can say how many were lost. It is not synced: it survives the process,
	// not the machine.
	LossFile string
}

// Queue is the volatile back-end. See queue.WorkQueue for its methods.
type Queue struct {
	queue.BuiltIn

	clock  func() time.Time
	window atomic.Int64

	writing chan struct{} // semaphore of one; holds a token while a writer or a Load is at work

	mu     sync.RWMutex // guards all below; a writer takes it only inside the semaphore
	closed bool
	epoch  queue.Epoch
	cursor int64
	secret queue.Secret
	// workers is replaced, never changed.
	workers   []protocol.Incarnation
	rows      *table
	audit     auditLog
	loss      *lossFile
	callbacks callbacks
	metadata  *btree.BTree[metadata]
}

var (
	_ queue.FeatureQueue = (*Queue)(nil)
	_ queue.Immediate    = (*Queue)(nil)
)

// New returns an empty queue. It fails only if Options.LossFile cannot be opened or Options.Random fails.
func New(options Options) (*Queue, error) {
	random := options.Random
	if random == nil {
		random = rand.Reader
	}
	secret, err := queue.NewSecret(random)
	if err != nil {
		return nil, err
	}
	q := &Queue{clock: options.Clock, writing: make(chan struct{}, 1), rows: newTable(), secret: secret, metadata: newMetadataTree()}
	if q.clock == nil {
		q.clock = time.Now //nolint:forbidigo // the default of the injected clock
	}
	q.SetDeduplicationWindow(options.DeduplicationWindow)
	if options.LossFile != "" {
		loss, err := openLossFile(options.LossFile)
		if err != nil {
			return nil, fmt.Errorf("opening the loss file: %w", err)
		}
		q.loss = loss
	}
	return q, nil
}

// SetDeduplicationWindow implements queue.FeatureQueue.
func (q *Queue) SetDeduplicationWindow(window time.Duration) { q.window.Store(int64(window)) }

// Immediate implements queue.Immediate. The loss file is a few bytes in the page cache.
func (q *Queue) Immediate() bool { return true }

// Load implements queue.WorkQueue. Nobody but this process can ask for the owner, so it is not kept.
func (q *Queue) Load(ctx context.Context, _ string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	if err := q.lock(ctx); err != nil {
		return queue.State{}, 0, err
	}
	defer q.unlock()
	var deadKeys []queue.DeadKey
	for r := range q.rows.records(0) { // the semaphore excludes writers without blocking readers
		if key, ok := r.DeadKey(); ok {
			deadKeys = append(deadKeys, key)
		}
		if r.Status != ledger.Stored {
			continue
		}
		if err := ctx.Err(); err != nil {
			return queue.State{}, 0, err
		}
		if err := visit(r.Row()); err != nil {
			return queue.State{}, 0, err
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return queue.State{}, 0, errClosed
	}
	q.epoch++
	return queue.State{
		Cursor: q.cursor, DeadLetters: int64(q.rows.dead), Lost: q.loss.lost(), Secret: q.secret, Workers: slices.Clone(q.workers),
		DeadKeys: deadKeys,
	}, q.epoch, nil
}

// Apply implements queue.WorkQueue.
func (q *Queue) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	checked, err := ledger.Borrow(batch)
	if err != nil {
		return queue.Result{}, err
	}
	var result queue.Result
	err = q.write(ctx, epoch, func(now time.Time) error {
		q.rows.prefetch(&batch)
		plan, err := ledger.Apply(q.rows, q.cursor, checked, now)
		if err != nil {
			return err
		}
		if err := q.checkRoom(&plan); err != nil {
			return err
		}
		for i := range plan.Changes { // without copying them
			change, job := &plan.Changes[i], (*protocol.Job)(nil)
			if change.Job >= 0 {
				job = &batch.Stores[change.Job].Job
			}
			q.rows.put(change, job)
		}
		q.keepOutputs(&plan)
		if workers := checked.Workers(); workers != nil {
			q.workers = workers
		}
		q.cursor, result = plan.Result.Cursor, plan.Result
		plan.Release()
		return nil
	})
	return result, err
}

// keepOutputs writes the parts of a plan that are not entries.
func (q *Queue) keepOutputs(plan *ledger.Plan) {
	for _, a := range plan.History {
		q.rows.histories.add(a)
	}
	for _, c := range plan.Checkpoints {
		q.rows.checkpoints.set(c.StoreSeq, c.Data)
	}
	for _, c := range plan.Callbacks {
		q.callbacks.add(c)
	}
	for _, line := range plan.Audit {
		q.audit.add(line)
	}
}

// Redrive implements queue.WorkQueue.
func (q *Queue) Redrive(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) (queue.Row, error) {
	var row queue.Row
	err := q.applyAudited(ctx, epoch, queue.AuditRedrive, audit, func(time.Time) (ledger.Change, error) {
		change, err := ledger.Redrive(q.rows, ref)
		row = change.After.Row()
		return change, err
	})
	if err != nil {
		return queue.Row{}, err
	}
	return row, nil
}

// Drop implements queue.WorkQueue.
func (q *Queue) Drop(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	return q.applyAudited(ctx, epoch, queue.AuditDrop, audit, func(now time.Time) (ledger.Change, error) {
		return ledger.Drop(q.rows, ref, now)
	})
}

// Erase implements queue.FeatureQueue.
func (q *Queue) Erase(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	return q.applyAudited(ctx, epoch, queue.AuditErase, audit, func(time.Time) (ledger.Change, error) { return ledger.Erase(q.rows, ref) })
}

// AcceptOrphan implements queue.FeatureQueue.
func (q *Queue) AcceptOrphan(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	return q.applyAudited(ctx, epoch, queue.AuditAcceptOrphan, audit, func(now time.Time) (ledger.Change, error) {
		return ledger.AcceptOrphan(q.rows, ref, now)
	})
}

// applyAudited is an administrator's operation on one job, with its audit line.
func (q *Queue) applyAudited(ctx context.Context, epoch queue.Epoch, action, text string, plan func(now time.Time) (ledger.Change, error)) error {
	return q.write(ctx, epoch, func(now time.Time) error {
		change, err := plan(now)
		if err != nil {
			return err
		}
		q.rows.put(&change, nil)
		q.audit.add(queue.AuditLine{At: now, Action: action, JobRef: change.Before.JobRef, Text: ledger.CutText(text)})
		return nil
	})
}

// Compact implements queue.WorkQueue.
func (q *Queue) Compact(ctx context.Context, epoch queue.Epoch, limit int) (int, error) {
	removed := 0
	err := q.write(ctx, epoch, func(now time.Time) error {
		removed = q.rows.expireTombstones(now, time.Duration(q.window.Load()), limit)
		return nil
	})
	return removed, err
}

// write runs one operation of the writer that holds the epoch, under all locks.
func (q *Queue) write(ctx context.Context, epoch queue.Epoch, operation func(now time.Time) error) error {
	if err := q.lock(ctx); err != nil {
		return err
	}
	defer q.unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return errClosed
	}
	if epoch == 0 || epoch != q.epoch {
		return fmt.Errorf("%w: epoch %d, the newest is %d", queue.ErrFenced, epoch, q.epoch)
	}
	if err := operation(q.clock().UTC().Round(0)); err != nil {
		return err
	}
	q.loss.record(q.rows.stored + q.rows.dead)
	return nil
}

func (q *Queue) lock(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case q.writing <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (q *Queue) unlock() { <-q.writing }

// Close implements queue.WorkQueue. What is unsettled stays counted in the loss file.
func (q *Queue) Close() error {
	q.writing <- struct{}{}
	defer q.unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return nil
	}
	q.closed, q.rows, q.callbacks = true, newTable(), callbacks{}
	return q.loss.close()
}
