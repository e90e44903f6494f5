package endpoint

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/internal/summaries"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/tasks"
)

// taskRecorder counts attempts by task, and keeps the summaries of finished jobs.
type taskRecorder struct {
	maintenance
	summaries *summaries.Keeper
	// durable is set if the flow has results or callbacks, which need stored summaries.
	durable atomic.Bool

	mu    sync.Mutex // guards all below
	table *tasks.Table
	// untyped are attempts of adopted jobs. Their types are read before the next write.
	untyped []tasks.Attempt
}

func newTaskRecorder(m maintenance) *taskRecorder {
	return &taskRecorder{maintenance: m, summaries: summaries.NewKeeper(m.queue), table: tasks.NewTable(m.clock.Now())}
}

func (r *taskRecorder) configure(config delivery.ControllerConfig) {
	needed := config.MaxResultBytes > 0 || config.Callbacks
	r.durable.Store(needed && r.queue.HasFeatures())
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
	if a.Outcome != protocol.Confirmed || a.TypeUnknown {
		return
	}
	s := summaries.Summary{Seq: a.StoreSeq, ID: a.MessageID, Type: a.Type, Worker: a.Worker, StoredAt: storedAt, EndedAt: summaries.TimeOf(now)}
	if a.Duration > 0 {
		s.StartedAt = s.EndedAt - summaries.Time(a.Duration.Microseconds())
	}
	r.keep(s)
}

func (r *taskRecorder) keep(s summaries.Summary) { r.summaries.Add(s, r.durable.Load()) }

// write calls end, and stores the summaries of the jobs that it ends if the flow needs them.
func (r *taskRecorder) write(ctx context.Context, epoch queue.Epoch, ending []queue.JobRef, end func(context.Context) error) error {
	if len(ending) == 0 || !r.durable.Load() {
		return end(ctx)
	}
	return r.summaries.Write(ctx, epoch, ending, end)
}

// beforeWrite reads the types that the Controller does not know, while the queue still has them. It
// returns the jobs whose summaries are to be stored with the batch.
func (r *taskRecorder) beforeWrite(ctx context.Context, batch *queue.Batch) (ending []queue.JobRef) {
	r.countUntyped(ctx)
	for _, c := range batch.Cancels {
		if c.Final {
			ending = append(ending, c.JobRef)
		}
	}
	if !r.durable.Load() {
		r.beforeEnd(ctx, ending...)
		return nil
	}
	for i := range batch.Stores {
		if s := &batch.Stores[i]; s.Replaces != nil { // a dead letter's callback may still be pending
			ending = append(ending, queue.JobRef{MessageID: s.Job.MessageID, StoreSeq: s.Replaces.StoreSeq})
		}
	}
	unknown := slices.Clone(ending)
	for _, ref := range batch.Confirms {
		if r.summaries.InMemory(ref).ID == "" {
			unknown = append(unknown, ref)
		}
	}
	r.beforeEnd(ctx, unknown...)
	return append(ending, batch.Confirms...)
}

func (r *taskRecorder) countUntyped(ctx context.Context) {
	r.mu.Lock()
	attempts := r.untyped
	r.untyped = nil
	r.mu.Unlock()
	types, ok := r.readTypes(ctx, mapped(attempts, func(a tasks.Attempt) queue.JobRef { return a.JobRef }))
	for i, name := range types {
		attempts[i].TypeUnknown = !ok // it then gets no summary here, so each try of its write reads again
		attempts[i].Type = tasks.Clip(name)
		r.mu.Lock()
		r.count(r.clock.Now(), &attempts[i], 0)
		r.mu.Unlock()
	}
}

// beforeEnd makes summaries of jobs that are about to end without an attempt.
func (r *taskRecorder) beforeEnd(ctx context.Context, refs ...queue.JobRef) {
	types, _ := r.readTypes(ctx, refs)
	for i, name := range types {
		if name != "" { // it is empty too if this is the repeat of a write that has ended the job
			r.keep(summaries.Summary{Seq: refs[i].StoreSeq, ID: refs[i].MessageID, Type: tasks.Clip(name), EndedAt: summaries.TimeOf(r.clock.Now())})
		}
	}
}

// readTypes returns empty types if the queue does not answer, because a write must not fail for them.
func (r *taskRecorder) readTypes(ctx context.Context, refs []queue.JobRef) (_ []string, ok bool) {
	if len(refs) == 0 {
		return nil, true
	}
	ctx, cancel := context.WithTimeout(ctx, min(summaries.Timeout, r.queue.Timeout()/4))
	defer cancel()
	types, err := r.queue.ReadTypes(ctx, sequences(refs))
	if err != nil {
		return make([]string, len(refs)), false
	}
	return types, true
}

func (r *taskRecorder) report(config delivery.ControllerConfig) tasks.Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	limitsKeys := config.StrictKeys || config.KeyConcurrency > 0 || config.KeyMaxJobs > 0
	return r.table.Report(!config.KeyByType && !limitsKeys)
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
