package batches

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/queue"
)

// cancel plays the producer's CancelEach. It writes only to the queue, and so needs no lock of the flow.
func (f *flow) cancel(ctx context.Context, refs []queue.JobRef, _ string) error {
	if f.refusesCancels.Load() {
		return context.DeadlineExceeded
	}
	var write queue.Batch
	for _, ref := range refs {
		write.Cancels = append(write.Cancels, queue.Cancel{JobRef: ref, Final: true})
	}
	_, err := f.q.Apply(ctx, f.epoch, write)
	f.Applied(&write, err)
	return err
}

// submitFor makes a job the parent of an owner's batch, and closes that.
func (f *flow) submitFor(parent, owner, name string, ids ...string) error {
	s := submission(owner, name, false, ids...)
	s.Parent = parent
	intent, err := f.Announce(f.t.Context(), s)
	if err != nil {
		return err
	}
	var jobs []Job
	for _, id := range ids {
		jobs = append(jobs, f.store(owner, id, false))
	}
	f.must(intent.Finish(f.t.Context(), jobs, false))
	_, err = f.Close(f.t.Context(), ID(owner, name))
	return err
}

// cancelAsAnn cancels a job with the rights to ann's batches. meanwhile runs just before the job's own cancellation.
func (f *flow) cancelAsAnn(id string, meanwhile func()) Stopped {
	jobs := []queue.JobRef{f.ref(id)}
	by := func() Canceller { return Canceller{Owners: []string{"ann"}} }
	stopped, err := f.CancelParents(f.t.Context(), jobs, by, func() error {
		meanwhile()
		f.move(queue.StatusCancelled, id)
		return nil
	})
	f.must(err)
	return stopped
}

func (f *flow) cancelledAmong(ids ...string) (cancelled []string) {
	for _, id := range ids {
		if state, _, _ := f.q.Lookup(f.t.Context(), id); state.Status == queue.StatusCancelled {
			cancelled = append(cancelled, strings.Replace(id, mayStep, "step", 1))
		}
	}
	return cancelled
}

func TestCancellingAParentStopsItsBatches(t *testing.T) {
	succeed := func(f *flow, ids ...string) { f.move(queue.StatusConfirmed, ids...) }
	for name, c := range map[string]struct {
		before, meanwhile, after func(*flow)
		stopped                  Stopped
		cancelled                string
	}{
		"an unfinished parent":        {stopped: Stopped{Batches: 1}, cancelled: "parent a b step"},
		"a parent that has succeeded": {before: func(f *flow) { succeed(f, "parent", "a") }, stopped: Stopped{Batches: 1}, cancelled: "b step"},
		"only the step is left":       {before: func(f *flow) { succeed(f, "parent", "a", "b") }, stopped: Stopped{Batches: 1}, cancelled: "step"},
		"nothing is left":             {before: func(f *flow) { succeed(f, "parent", "a", "b", mayStep) }},
		"a member's batch": {stopped: Stopped{Batches: 1}, cancelled: "parent a b step c", before: func(f *flow) {
			f.must(f.submitFor("a", "ann", "june", "c"))
		}},
		"the batch of a step that has succeeded": {stopped: Stopped{Batches: 1}, cancelled: "c", before: func(f *flow) {
			f.must(f.submitFor(mayStep, "ann", "june", "c"))
			succeed(f, "parent", "a", "b", mayStep)
		}},
		"a batch that begins during the cancellation": {stopped: Stopped{Batches: 1}, cancelled: "parent c",
			before:    func(f *flow) { succeed(f, "a", "b", mayStep) },
			meanwhile: func(f *flow) { f.must(f.submitFor("parent", "ann", "june", "c")) },
		},
		"another account's batches": {stopped: Stopped{Batches: 1, Forbidden: 2}, cancelled: "parent a b step", before: func(f *flow) {
			f.must(f.submitFor("parent", "bob", "june", "c"))
			f.must(f.submitFor("a", "bob", "july", "d"))
		}},
		"a member that another account has replaced": {stopped: Stopped{Batches: 1}, cancelled: "parent a step", before: func(f *flow) {
			f.submitAs("bob", "", true, "b")
		}},
		"a batch that names its own member as its parent": {stopped: Stopped{Batches: 1}, cancelled: "parent a b step", before: func(f *flow) {
			f.must(f.submitFor("c", "ann", "june", "c"))
			succeed(f, "c")
			f.UnfinishedBatches(f.t.Context(), "c")
		}},
		"a restart before it": {before: func(f *flow) { f.unnoticed(func() {}) }, stopped: Stopped{Batches: 1}, cancelled: "parent a b step"},
		"a crash after its answer": {stopped: Stopped{Batches: 1}, cancelled: "parent a b step",
			before: func(f *flow) { f.refusesCancels.Store(true) },
			after:  func(f *flow) { f.unnoticed(func() { f.refusesCancels.Store(false) }) },
		},
		"a full queue": {before: func(f *flow) { f.q.full.Store(true) }, stopped: Stopped{Batches: 1}, cancelled: "parent a b step"},
	} {
		t.Run(name, func(t *testing.T) {
			withFlow(t, func(f *flow) {
				run := func(do func(*flow)) {
					if do != nil {
						do(f)
					}
				}
				f.store("ann", "parent", false)
				f.store("ann", "child", false)
				f.must(f.submitFor("parent", "ann", "may", "a", "b"))
				f.submitStep()
				run(c.before)
				f.pass(time.Second)
				stopped := f.cancelAsAnn("parent", func() { run(c.meanwhile) })
				run(c.after)
				got := strings.Join(f.cancelledAmong("parent", "child", "a", "b", mayStep, "c", "d"), " ")
				if stopped != c.stopped || got != c.cancelled {
					f.t.Errorf("stopped %+v and cancelled %q, want %+v and %q", stopped, got, c.stopped, c.cancelled)
				}
				synctest.Wait() // the answer does not wait for the removal of an order that has been carried out
				if orders, _ := f.q.ListMetadata(f.t.Context(), firstStopKey, lastStopKey, 1); len(orders) > 0 {
					f.t.Errorf("the order %s is left", orders[0].Key)
				}
			})
		})
	}
}

func TestACancelledParentAddsNothing(t *testing.T) {
	withFlow(t, func(f *flow) {
		f.store("ann", "parent", false)
		f.must(f.submitFor("parent", "ann", "may", "a"))
		f.move(queue.StatusConfirmed, "a")
		f.apply(queue.Batch{Cancels: []queue.Cancel{{JobRef: f.ref("parent")}}}) // a worker still runs it
		_, stepErr := f.Link(f.t.Context(), Submission{Owner: "ann", Name: "may", Parent: "parent"})
		for what, err := range map[string]error{
			"a batch": f.submitFor("parent", "ann", "june", "b"), "a member": f.submitFor("parent", "ann", "may", "b"), "a step": stepErr,
		} {
			if !errors.Is(err, ErrCancelled) {
				f.t.Errorf("%s got %v, want %v", what, err, ErrCancelled)
			}
		}
	})
}

func TestAParentLeavesWithItsBatch(t *testing.T) {
	withFlow(t, func(f *flow) {
		f.must(f.submitFor("a|parent", "ann", "may", "a"))
		f.move(queue.StatusConfirmed, "a")
		f.pass(time.Second)
		f.forget()
		f.trimResults()
		f.pass(2 * sweepEvery)
		left, err := f.q.ListMetadata(f.t.Context(), "a", "z", 10)
		f.must(err)
		if len(left) > 0 || f.hasParents() {
			f.t.Errorf("%v is left, and the index has parents: %t", left, f.hasParents())
		}
	})
}

func FuzzStopsAndParentKeys(f *testing.F) {
	f.Add("a|b", int64(7), encode(&stop{By: Canceller{Audit: "by ann", Owners: []string{"ann"}}}))
	f.Fuzz(func(t *testing.T, id string, number int64, value []byte) {
		number = max(number, 0)
		if gotID, gotNumber := splitParentKey(parentKey(id, number)); gotID != id || gotNumber != number {
			t.Errorf("got %q and %d, want %q and %d", gotID, gotNumber, id, number)
		}
		first := encode(decodeStop(value))
		if diff := cmp.Diff(first, encode(decodeStop(first))); diff != "" {
			t.Error(diff)
		}
	})
}
