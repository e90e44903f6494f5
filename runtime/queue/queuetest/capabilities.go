package queuetest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// WithoutCapabilities makes q look like a back-end that was written for the first release: it
// announces no capability and has no optional interface. Unlike such a back-end it refuses the
// parts of a batch that it would have to ignore, so that a test notices them.
func WithoutCapabilities(q queue.WorkQueue) queue.WorkQueue { return basic{q} }

type basic struct{ queue.WorkQueue }

func (q basic) Load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	state, epoch, err := q.WorkQueue.Load(ctx, owner, visit)
	state.Capabilities, state.CanReplace, state.DeadKeys = 0, false, nil
	return state, epoch, err
}

func (q basic) Apply(ctx context.Context, epoch queue.Epoch, b queue.Batch) (queue.Result, error) {
	scheduled := slices.ContainsFunc(b.Stores, func(r queue.StoreRequest) bool { return r.Schedule != nil })
	if scheduled || b.Callbacks || len(b.History)+len(b.Reschedules)+len(b.Checkpoints)+len(b.Results)+len(b.Cancels) > 0 {
		return queue.Result{}, fmt.Errorf("%w: the batch needs a capability that the queue lacks", protocol.ErrInvalid)
	}
	return q.WorkQueue.Apply(ctx, epoch, b)
}

// needing returns the scenarios so that they skip a back-end without the capabilities.
func needing(capabilities protocol.Capabilities, scenarios []scenario) []scenario {
	guarded := make([]scenario, len(scenarios))
	for i, s := range scenarios {
		guarded[i] = scenario{s.name, func(f *fixture) {
			if !f.can(capabilities) {
				f.t.Skipf("this back-end lacks one of: %s", capabilities)
			}
			s.run(f)
		}}
	}
	return guarded
}

func (f *fixture) can(capabilities protocol.Capabilities) bool {
	return f.state.Capabilities.Has(capabilities)
}

// as returns the interface that goes with an announced capability.
func as[T any](f *fixture) T {
	f.Helper()
	optional, ok := f.q.(T)
	if !ok {
		f.Fatalf("%T announces a capability without implementing %T", f.q, (*T)(nil))
	}
	return optional
}

// checkAcrossRestart runs check before and after a restart.
func (f *fixture) checkAcrossRestart(check func()) {
	f.Helper()
	check()
	f.reopen()
	check()
}

// applyAcrossRestart applies a batch, and again after a restart, as a caller does who got no answer.
func (f *fixture) applyAcrossRestart(b queue.Batch) {
	f.Helper()
	f.checkAcrossRestart(func() { f.apply(b) })
}

// storeWith stores a new job with options and a submitter.
func (f *fixture) storeWith(id, submitter string, schedule protocol.Schedule) queue.JobRef {
	f.Helper()
	request := requestOf(id)
	request.Submitter = submitter
	if !schedule.IsZero() {
		request.Schedule = &schedule
	}
	return ref(id, f.apply(queue.Batch{Stores: []queue.StoreRequest{request}}).Stores[0].StoreSeq)
}

// forget lets the deduplication window of settled jobs pass and compacts them.
func (f *fixture) forget(refs ...queue.JobRef) {
	f.Helper()
	f.accept(refs...)
	f.clock.Advance(window)
	f.equal("compacted", f.compact(len(refs)), len(refs))
}

func (f *fixture) redrive(r queue.JobRef) queue.Row {
	f.Helper()
	row, err := f.q.Redrive(f.Context(), f.epoch, r, "test")
	f.fails("redriving", err, nil)
	return row
}

func (f *fixture) in(d time.Duration) time.Time { return f.clock.Now().Add(d) }

// auditIs checks the action, id and text of each audit line, if the back-end keeps them.
func (f *fixture) auditIs(want ...string) {
	f.Helper()
	if _, ok := f.q.(queue.Auditor); !ok {
		return
	}
	var got []string
	for _, line := range f.snapshot().Audit {
		got = append(got, line.Action+" "+line.MessageID+": "+line.Text)
	}
	f.equal("audit lines", got, want)
}

// inspect returns the zero value for an unknown id.
func (f *fixture) inspect(id string) queue.JobDetails {
	f.Helper()
	details, ok, err := as[queue.Inspector](f).Inspect(f.Context(), id)
	if err != nil || ok != (details.MessageID == id) {
		f.Fatalf("inspecting %q: %+v, found %v, error %v", id, details, ok, err)
	}
	return details
}

// scan returns the sequences of all pages.
func (f *fixture) scan(scan queue.JobScan) (seqs []int64) {
	f.Helper()
	for {
		jobs, next, err := as[queue.Inspector](f).ScanJobs(f.Context(), scan)
		if err != nil || len(jobs) > scan.Limit || next != 0 && next <= scan.After {
			f.Fatalf("scanning %+v: %d jobs, next %d, error %v", scan, len(jobs), next, err)
		}
		for _, job := range jobs {
			seqs = append(seqs, job.StoreSeq)
		}
		if scan.After = next; next == 0 {
			return seqs
		}
	}
}

// result returns the zero value for an id without a result.
func (f *fixture) result(id string) queue.StoredResult {
	f.Helper()
	result, ok, err := as[queue.ResultKeeper](f).ReadResult(f.Context(), id)
	if err != nil || ok != (result.MessageID == id) {
		f.Fatalf("reading the result of %q: found %v, error %v", id, ok, err)
	}
	return result
}

func (f *fixture) trim(bounds queue.ResultBounds, limit int) (int, queue.ResultTotals) {
	f.Helper()
	removed, left, err := as[queue.ResultKeeper](f).TrimResults(f.Context(), f.epoch, bounds, limit)
	if err != nil {
		f.Fatalf("trimming results: %v", err)
	}
	return removed, left
}

// callbacks returns all pending callbacks.
func (f *fixture) callbacks() []queue.Callback {
	f.Helper()
	callbacks, pending, err := as[queue.CallbackKeeper](f).ListCallbacks(f.Context(), 0, 1000)
	if err != nil || pending != int64(len(callbacks)) {
		f.Fatalf("listing callbacks: %d of %d, error %v", len(callbacks), pending, err)
	}
	return append([]queue.Callback(nil), callbacks...)
}

func (f *fixture) removeCallbacks(numbers ...int64) {
	f.Helper()
	f.fails("removing callbacks", as[queue.CallbackKeeper](f).RemoveCallbacks(f.Context(), f.epoch, numbers), nil)
}
