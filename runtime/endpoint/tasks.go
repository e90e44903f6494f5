package endpoint

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/internal/runtime/summaries"
	"github.com/workpulling/workpulling/internal/runtime/tasks"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// summaryDelay gathers summaries for one write. A killed producer loses those of this period.
	summaryDelay = 100 * time.Millisecond
	// summaryTimeout bounds how long types and summaries may hold up a write or a stop.
	summaryTimeout = time.Second
)

// taskRecorder counts attempts by task, and keeps the summaries of finished jobs.
type taskRecorder struct {
	maintenance
	summaries *summaries.Keeper
	// durable is set if the flow has results or callbacks, which need stored summaries.
	durable   atomic.Bool
	unwritten chan struct{} // holds a token while summaries wait for a write

	mu    sync.Mutex // guards all below
	table *tasks.Table
	// untyped are attempts of adopted jobs. Their types are read before the next write.
	untyped []tasks.Attempt
}

func newTaskRecorder(m maintenance) *taskRecorder {
	return &taskRecorder{
		maintenance: m, summaries: summaries.NewKeeper(m.queue), table: tasks.NewTable(m.clock.Now()), unwritten: make(chan struct{}, 1),
	}
}

func (r *taskRecorder) configure(config delivery.ControllerConfig) {
	r.durable.Store(config.MaxResultBytes > 0 || config.Callbacks)
}

// record takes the attempts that have ended in one step of the Controller.
func (r *taskRecorder) record(attempts []tasks.Attempt, stored *ages) {
	now := r.clock.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range attempts {
		a := &attempts[i]
		if a.TypeUnknown {
			r.untyped = append(r.untyped, *a)
			continue
		}
		age := stored.of(a.StoreSeq, now)
		a.Wait = min(a.Wait, max(0, age-a.Duration))
		r.count(now, a, summaries.TimeOf(now)-summaries.Time(age.Microseconds()))
	}
}

// count needs the lock. storedAt is an estimate for a Memory queue, which forgets the exact time.
func (r *taskRecorder) count(now time.Time, a *tasks.Attempt, storedAt summaries.Time) {
	r.table.Add(now, a)
	if a.Outcome != protocol.Confirmed {
		return
	}
	s := summaries.Summary{Seq: a.StoreSeq, ID: a.MessageID, Type: a.Type, Worker: a.Worker, StoredAt: storedAt, EndedAt: summaries.TimeOf(now)}
	if a.Duration > 0 {
		s.StartedAt = s.EndedAt - summaries.Time(a.Duration.Microseconds())
	}
	r.keep(s)
}

func (r *taskRecorder) keep(s summaries.Summary) {
	durable := r.durable.Load()
	r.summaries.Add(s, durable)
	if durable {
		r.requestFlush()
	}
}

func (r *taskRecorder) requestFlush() {
	select {
	case r.unwritten <- struct{}{}:
	default:
	}
}

// beforeWrite reads the types that the Controller does not know, while the queue still has them.
func (r *taskRecorder) beforeWrite(ctx context.Context, batch *queue.Batch) {
	var cancelled []queue.JobRef
	for _, c := range batch.Cancels {
		if c.Final {
			cancelled = append(cancelled, c.JobRef)
		}
	}
	r.beforeEnd(ctx, cancelled...)

	r.mu.Lock()
	attempts := r.untyped
	r.untyped = nil
	r.mu.Unlock()
	for i, name := range r.readTypes(ctx, mapped(attempts, func(a tasks.Attempt) queue.JobRef { return a.JobRef })) {
		attempts[i].Type = tasks.Clip(name)
		r.mu.Lock()
		r.count(r.clock.Now(), &attempts[i], 0)
		r.mu.Unlock()
	}
}

// beforeEnd makes summaries of jobs that are about to end without an attempt.
func (r *taskRecorder) beforeEnd(ctx context.Context, refs ...queue.JobRef) {
	for i, name := range r.readTypes(ctx, refs) {
		if name != "" { // it is empty too if this is the repeat of a write that has ended the job
			r.keep(summaries.Summary{Seq: refs[i].StoreSeq, ID: refs[i].MessageID, Type: tasks.Clip(name), EndedAt: summaries.TimeOf(r.clock.Now())})
		}
	}
}

// readTypes returns empty types if the queue does not answer, because a write must not fail for them.
func (r *taskRecorder) readTypes(ctx context.Context, refs []queue.JobRef) []string {
	if len(refs) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(summaryTimeout, r.queue.Timeout()/4))
	defer cancel()
	types, err := r.queue.ReadTypes(ctx, sequences(refs))
	if err != nil {
		return make([]string, len(refs))
	}
	return types
}

func (r *taskRecorder) report(config delivery.ControllerConfig) tasks.Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	limitsKeys := config.StrictKeys || config.KeyConcurrency > 0 || config.KeyMaxJobs > 0
	return r.table.Report(!config.KeyByType && !limitsKeys)
}

// run stores summaries until ctx ends.
func (r *taskRecorder) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.unwritten:
		}
		if sleep(ctx, r.clock, summaryDelay) && !r.flush(ctx) {
			sleep(ctx, r.clock, r.interval)
		}
	}
}

// stop stores the last summaries, after run has returned.
func (r *taskRecorder) stop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), summaryTimeout)
	defer cancel()
	r.flush(ctx)
}

func (r *taskRecorder) flush(ctx context.Context) (ok bool) {
	more, err := r.summaries.Flush(ctx, r.queue.currentEpoch(), r.clock.Now())
	if more {
		r.requestFlush()
	}
	if err != nil {
		r.log.V(1).Info("storing the summaries of jobs failed", "cause", err.Error())
	}
	return err == nil
}

func sequences(refs []queue.JobRef) []int64 {
	return mapped(refs, func(ref queue.JobRef) int64 { return ref.StoreSeq })
}

func mapped[T, V any](items []T, convert func(T) V) []V {
	out := make([]V, len(items))
	for i, item := range items {
		out[i] = convert(item)
	}
	return out
}
