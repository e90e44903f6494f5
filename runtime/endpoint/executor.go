package endpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/go-logr/logr"
	"golang.org/x/time/rate"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/store"
)

// queueExecutor runs operations of the queue outside the loop. The Controller keeps at most one
// write and one read in flight.
type queueExecutor struct {
	base    context.Context //nolint:containedctx // the life of all operations
	cancel  context.CancelFunc
	running sync.WaitGroup
	writes  atomic.Int64
	// loadProgress is nil unless a load is under way and has reported.
	loadProgress atomic.Pointer[string]
}

func newQueueExecutor() *queueExecutor {
	base, cancel := context.WithCancel(context.Background())
	return &queueExecutor{base: base, cancel: cancel}
}

// idle reports whether no write is in flight.
func (x *queueExecutor) idle() bool { return x.writes.Load() == 0 }

// end cancels what is in flight and waits for it.
func (x *queueExecutor) end() {
	x.cancel()
	x.running.Wait()
}

// startQueueOperation runs one operation on a goroutine of its own. On the loop it then calls the
// function that the operation returned, if any, and gives its event to the Controller.
func (p *Producer) startQueueOperation(write bool, operation func(context.Context) (delivery.Event, func())) {
	if write {
		p.executor.writes.Add(1)
	}
	incarnation := p.incarnation
	p.executor.running.Go(func() {
		event, before := operation(p.executor.base)
		p.loop.do(func() {
			if write {
				p.executor.writes.Add(-1)
			}
			if p.incarnation != incarnation {
				return
			}
			if before != nil {
				before()
			}
			p.step(event)
		})
	})
}

// errStalled is the error of a load that has stopped returning rows.
var errStalled = errors.New("the queue gives no more rows")

// rowsPerLoadTimeout is how many rows renew a load's deadline: a large backlog takes long even at full speed.
const rowsPerLoadTimeout = 1000

// loadLogInterval is the time between two lines about one stage of a load.
const loadLogInterval = 5 * time.Second

// loadLog logs each stage of a load when it begins, so that even a short migration leaves a line.
type loadLog struct {
	log logr.Logger

	mu    sync.Mutex
	stage string
	pace  rate.Sometimes
}

func (l *loadLog) add(progress string) {
	stage := strings.Join(strings.FieldsFunc(progress, unicode.IsDigit), "")
	l.mu.Lock()
	defer l.mu.Unlock()
	if stage != l.stage {
		l.stage, l.pace = stage, rate.Sometimes{Interval: loadLogInterval}
	}
	l.pace.Do(func() { l.log.Info("loading the queue", "progress", progress) })
}

func (p *Producer) load(a delivery.LoadQueue) {
	rows := p.controller.NewPackedRows()
	p.startQueueOperation(true, func(ctx context.Context) (delivery.Event, func()) {
		timeout := 10 * p.queue.Timeout()
		ctx, cancel := context.WithCancelCause(ctx)
		stall := time.AfterFunc(timeout, func() { cancel(errStalled) })
		defer stall.Stop()
		defer cancel(nil)
		logged := loadLog{log: p.log}
		advance := func(progress string) {
			stall.Reset(timeout)
			p.executor.loadProgress.Store(&progress)
			logged.add(progress)
		}
		defer p.executor.loadProgress.Store(nil)
		var stored ages
		visited := 0
		readTasks := sync.OnceValue(func() error { // only the load opens the queue
			table, err := p.table.read(ctx)
			rows.SetTasks(table)
			return err
		})
		state, epoch, err := p.queue.Load(store.WithProgress(ctx, advance), p.options.Owner, func(row queue.Row) error {
			if err := readTasks(); err != nil {
				return err
			}
			rows.Add(row)
			p.queue.occurrences.add(row.JobRef, false)
			stored.add(row.StoreSeq, row.StoredAt)
			visited++
			if visited%rowsPerLoadTimeout == 0 {
				advance(fmt.Sprintf("%d jobs read", visited))
			}
			return ctx.Err()
		})
		if err == nil {
			err = readTasks()
		}
		if err != nil && errors.Is(context.Cause(ctx), errStalled) {
			err = fmt.Errorf("%w, for %s: %w", errStalled, timeout, err)
		}
		return delivery.Loaded{Op: a.Op, Epoch: epoch, State: state, Plain: !p.queue.HasFeatures(), Packed: rows, Err: err}, func() {
			if err != nil {
				return
			}
			p.queue.setLoaded(epoch)
			p.failureJobs.notify()
			p.queueChanged.raise()
			p.wakeCallbacks()
			p.lost, p.format = state.Lost, state.Format
			p.ages = stored
			p.reportDeletedWorkers(state.Workers)
		}
	})
}

func (p *Producer) apply(a delivery.ApplyBatch) {
	if p.queue.Immediate() {
		p.executor.writes.Add(1)
		p.unwritten = &a
		return
	}
	p.startQueueOperation(true, func(ctx context.Context) (delivery.Event, func()) {
		ctx, cancel := p.queue.WithTimeout(ctx)
		defer cancel()
		result, err := p.queue.applyBatch(ctx, a.Epoch, a.Batch)
		return delivery.Applied{Op: a.Op, Result: result, Err: err}, func() { p.noteWrite(&a.Batch, result) }
	})
}

// applyNow is apply without a goroutine of its own.
func (p *Producer) applyNow() {
	a := p.unwritten
	p.unwritten = nil
	result, err := p.queue.applyBatch(p.executor.base, a.Epoch, a.Batch)
	p.executor.writes.Add(-1)
	p.noteWrite(&a.Batch, result)
	p.step(delivery.Applied{Op: a.Op, Result: result, Err: err})
}

// forgetUnwritten drops the pending write of a Controller that has been replaced.
func (p *Producer) forgetUnwritten() {
	if p.unwritten != nil {
		p.unwritten = nil
		p.executor.writes.Add(-1)
	}
}

func (p *Producer) noteWrite(batch *queue.Batch, result queue.Result) {
	p.noteAges(result)
	p.noteOutcomes(batch)
	p.queueChanged.raise()
}

// noteOutcomes counts the results of a batch that may have been written, and wakes the callback
// sender if the batch has callbacks.
func (p *Producer) noteOutcomes(batch *queue.Batch) {
	if len(batch.Results) > 0 {
		p.results.add(batch.Results)
	}
	if batch.Callbacks {
		p.wakeCallbacks()
	}
	isFailureJob := func(r queue.DeadLetterRequest) bool { return protocol.IsFailureJob(r.MessageID) }
	if len(batch.FailureTasks) > 0 || slices.ContainsFunc(batch.DeadLetters, isFailureJob) {
		p.failureJobs.notify()
	}
}

func (p *Producer) wakeCallbacks() {
	if p.options.OnCallbacks != nil {
		p.options.OnCallbacks()
	}
}

func (p *Producer) noteAges(result queue.Result) {
	now := p.options.Clock.Now()
	for _, stored := range result.Stores {
		if stored.Verdict == protocol.StoredNew {
			p.ages.add(stored.StoreSeq, now)
			return // the others have the same time
		}
	}
}

func (p *Producer) read(a delivery.ReadJobs) {
	p.startQueueOperation(false, func(ctx context.Context) (delivery.Event, func()) {
		if a.TypesOnly {
			types, err := p.queue.ReadTypes(ctx, a.Seqs)
			typed := func(name string) protocol.Job {
				return protocol.Job{Headers: map[string]string{cloudevents.TypeHeader: name}}
			}
			return delivery.JobsRead{Op: a.Op, Jobs: mapped(types, typed), Err: err}, nil
		}
		jobs, err := p.queue.ReadJobs(ctx, a.Seqs)
		return delivery.JobsRead{Op: a.Op, Jobs: jobs, Err: err}, nil
	})
}

// confirmOwnership also compares the owner's name, because epochs can repeat after a restore.
func (p *Producer) confirmOwnership(a delivery.ConfirmOwnership) {
	p.startQueueOperation(false, func(ctx context.Context) (delivery.Event, func()) {
		ctx, cancel := context.WithTimeout(ctx, a.Timeout)
		defer cancel()
		owner, err := p.queue.Owner(ctx)
		owned := owner == queue.Owner{Epoch: a.Epoch, Address: p.options.Owner}
		return delivery.OwnershipChecked{Op: a.Op, Owned: owned, Err: err}, nil
	})
}

func (p *Producer) resolve(a delivery.ResolveClaims) {
	p.failureJobs.resolving.Add(1)
	p.startQueueOperation(true, func(context.Context) (delivery.Event, func()) {
		defer p.failureJobs.resolving.Add(-1)
		return p.deadLetters.resolve(a), nil
	})
}
