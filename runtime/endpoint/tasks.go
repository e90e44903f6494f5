package endpoint

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/tasks"
)

const (
	// recentJobs is how many successes stay in memory.
	recentJobs = 4096
	// typeTimeout bounds how long reading types may hold up a write.
	typeTimeout = time.Second
)

// taskRecorder counts attempts by task. It also remembers the latest successes, because a flow without
// results or history stores nothing about a job's first attempt.
type taskRecorder struct {
	maintenance

	mu    sync.Mutex // guards all below
	table *tasks.Table
	// untyped are attempts of adopted jobs. Their types are read before the next write, while a plain queue still has them.
	untyped []tasks.Attempt
	recent  [recentJobs]success // indexed by the sequence modulo recentJobs
}

type success struct {
	queue.JobRef
	queue.Completion
	jobType string
	// storedAt is an estimate for a Memory queue, which forgets the exact time.
	storedAt time.Time
}

func newTaskRecorder(m maintenance) *taskRecorder {
	return &taskRecorder{maintenance: m, table: tasks.NewTable(m.clock.Now())}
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
		r.count(now, a, now.Add(-age))
	}
}

// count needs the lock.
func (r *taskRecorder) count(now time.Time, a *tasks.Attempt, storedAt time.Time) {
	r.table.Add(now, a)
	if a.Outcome != protocol.Confirmed {
		return
	}
	s := success{JobRef: a.JobRef, Worker: a.Worker, EndedAt: now.UTC(), jobType: a.Type, storedAt: storedAt.UTC()}
	if a.Duration > 0 {
		s.StartedAt = s.EndedAt.Add(-a.Duration)
	}
	r.recent[uint64(a.StoreSeq)%recentJobs] = s
}

// complete adds to a finished job what its queue has not kept.
func (r *taskRecorder) complete(job *queue.JobInfo) {
	switch {
	case job.Status == queue.StatusCancelled || job.Status == queue.StatusDropped:
		job.EndedAt = cmp.Or(job.EndedAt, job.Since)
	case job.Status == queue.StatusConfirmed && job.Worker == "":
		r.mu.Lock()
		defer r.mu.Unlock()
		if s := &r.recent[uint64(job.StoreSeq)%recentJobs]; s.JobRef == job.JobRef {
			job.Completion = s.Completion
			job.Type = cmp.Or(job.Type, s.jobType)
			job.StoredAt = cmp.Or(job.StoredAt, s.storedAt)
		}
	}
}

func (r *taskRecorder) countUntyped(ctx context.Context) {
	r.mu.Lock()
	attempts := r.untyped
	r.untyped = nil
	r.mu.Unlock()
	types, ok := r.readTypes(ctx, mapped(attempts, func(a tasks.Attempt) queue.JobRef { return a.JobRef }))
	for i, name := range types {
		attempts[i].TypeUnknown = !ok
		attempts[i].Type = name
		r.mu.Lock()
		r.count(r.clock.Now(), &attempts[i], time.Time{})
		r.mu.Unlock()
	}
}

// readTypes returns empty types if the queue does not answer, because a write must not fail for them.
func (r *taskRecorder) readTypes(ctx context.Context, refs []queue.JobRef) (_ []string, ok bool) {
	if len(refs) == 0 {
		return nil, true
	}
	ctx, cancel := context.WithTimeout(ctx, min(typeTimeout, r.queue.Timeout()/4))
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
