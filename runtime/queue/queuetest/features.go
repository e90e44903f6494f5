package queuetest

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// WithoutCapabilities makes q a plain queue.WorkQueue, without any other interface. It refuses the
// parts of a batch that such a queue would ignore, so that a test notices them.
func WithoutCapabilities(q queue.WorkQueue) queue.WorkQueue { return basic{q} }

type basic struct{ queue.WorkQueue }

func (q basic) Apply(ctx context.Context, epoch queue.Epoch, b queue.Batch) (queue.Result, error) {
	scheduled := slices.ContainsFunc(b.Stores, func(r queue.StoreRequest) bool { return r.Schedule != nil })
	if scheduled || b.Callbacks || len(b.History)+len(b.Reschedules)+len(b.Starts)+len(b.Checkpoints)+len(b.Results)+len(b.Cancels) > 0 {
		return queue.Result{}, fmt.Errorf("%w: the batch needs a queue.FeatureQueue", protocol.ErrInvalid)
	}
	return q.WorkQueue.Apply(ctx, epoch, b)
}

func (f *fixture) hasFeatures() bool {
	_, ok := f.q.(queue.FeatureQueue)
	return ok
}

// features skips the scenario for a plain queue.
func (f *fixture) features() queue.FeatureQueue {
	q, ok := f.q.(queue.FeatureQueue)
	if !ok {
		f.fails("checking the implementation", queue.CheckImplementation(f.q), nil)
		f.t.Skip("this back-end is no queue.FeatureQueue")
	}
	return q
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

// auditIs checks the action, id and text of each audit line.
func (f *fixture) auditIs(want ...string) {
	f.Helper()
	var got []string
	for _, line := range f.snapshot().Audit {
		got = append(got, line.Action+" "+line.MessageID+": "+line.Text)
	}
	f.equal("audit lines", got, want)
}

// inspect returns the zero value for an unknown id.
func (f *fixture) inspect(id string) queue.JobDetails {
	f.Helper()
	details, ok, err := f.features().Inspect(f.Context(), id)
	if err != nil || ok != (details.MessageID == id) {
		f.Fatalf("inspecting %q: %+v, found %v, error %v", id, details, ok, err)
	}
	return details
}

// scan returns the sequences of all pages.
func (f *fixture) scan(scan queue.JobScan) (seqs []int64) {
	f.Helper()
	for {
		jobs, next, err := f.features().ScanJobs(f.Context(), scan)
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
	result, ok, err := f.features().ReadResult(f.Context(), id)
	if err != nil || ok != (result.MessageID == id) {
		f.Fatalf("reading the result of %q: found %v, error %v", id, ok, err)
	}
	return result
}

func (f *fixture) listResults(after queue.ResultInfo, limit int) ([]queue.ResultInfo, queue.ResultTotals) {
	f.Helper()
	results, totals, err := f.features().ListResults(f.Context(), after, limit)
	f.fails("listing results", err, nil)
	return append([]queue.ResultInfo(nil), results...), totals
}

// never is a forgetAfter that keeps every id.
const never = time.Duration(math.MaxInt64)

func (f *fixture) removeResults(forgetAfter time.Duration, refs ...queue.JobRef) {
	f.Helper()
	f.evict(queue.Eviction{Result: true, ForgetAfter: forgetAfter}, refs...)
}

func (f *fixture) evict(eviction queue.Eviction, refs ...queue.JobRef) {
	f.Helper()
	f.fails("evicting", f.features().Evict(f.Context(), f.epoch, refs, eviction), nil)
}

// trim removes the oldest results, and keeps their ids.
func (f *fixture) trim(limit int) {
	f.Helper()
	oldest, _ := f.listResults(queue.ResultInfo{}, limit)
	for _, r := range oldest {
		f.removeResults(never, r.JobRef)
	}
}

// callbacks returns all pending callbacks.
func (f *fixture) callbacks() []queue.Callback {
	f.Helper()
	callbacks, pending, err := f.features().ListCallbacks(f.Context(), 0, 1000)
	if err != nil || pending != int64(len(callbacks)) {
		f.Fatalf("listing callbacks: %d of %d, error %v", len(callbacks), pending, err)
	}
	return append([]queue.Callback(nil), callbacks...)
}

func (f *fixture) removeCallbacks(numbers ...int64) {
	f.Helper()
	f.fails("removing callbacks", f.features().RemoveCallbacks(f.Context(), f.epoch, numbers), nil)
}
