package batches

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/google/go-cmp/cmp"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/store"
)

const (
	window     = 10 * time.Minute
	sweepEvery = time.Minute
	may        = "ann|may"
)

// faultyQueue can be full, or lose the answers to writes of metadata.
type faultyQueue struct {
	*memory.Queue
	full, loseAnswers atomic.Bool
	reads             atomic.Int64
}

func (q *faultyQueue) ReadMetadata(ctx context.Context, keys []string) ([][]byte, error) {
	q.reads.Add(1)
	return q.Queue.ReadMetadata(ctx, keys)
}

func (q *faultyQueue) WriteMetadata(ctx context.Context, epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error {
	if q.full.Load() && slices.ContainsFunc(changes, func(m queue.Metadata) bool { return len(m.Value) > 0 }) {
		return queue.ErrFull
	}
	err := q.Queue.WriteMetadata(ctx, epoch, changes, callbacks)
	if err == nil && q.loseAnswers.Load() {
		return context.DeadlineExceeded
	}
	return err
}

// flow plays the producer: it writes to the queue, and tells the tracker unless that is nil.
type flow struct {
	*Tracker
	t      *testing.T
	q      *faultyQueue
	epoch  queue.Epoch
	cursor int64
	stop   func()
	// storing is set while a submission whose caller has gone may still be written.
	storing  atomic.Bool
	releases atomic.Int64
	// refusesCancels makes the producer fail the tracker's cancellations.
	refusesCancels atomic.Bool
}

func withFlow(t *testing.T, test func(*flow)) {
	t.Helper()
	testkit.Synctest(t, func(t *testing.T) {
		q, err := memory.New(memory.Options{DeduplicationWindow: window})
		f := &flow{t: t, q: &faultyQueue{Queue: q}}
		f.must(err)
		f.start()
		defer func() { f.stop() }()
		test(f)
	})
}

func (f *flow) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *flow) start() {
	_, epoch, err := f.q.Load(f.t.Context(), "", func(queue.Row) error { return nil })
	f.must(err)
	tracker := New(Options{
		Queue: store.From(f.q), Epoch: func() queue.Epoch { return epoch }, OnCallbacks: func() {}, RunNow: f.runNow, Cancel: f.cancel,
		Storing:    func(context.Context, []string) (bool, error) { return f.storing.Load(), nil },
		Window:     func() time.Duration { return window },
		SweepEvery: sweepEvery, Clock: clock.RealClock{}, Log: logr.Discard(),
	})
	tracker.SetCallbacks(true)
	tracker.CheckAll()
	ctx, cancel := context.WithCancel(f.t.Context())
	f.Tracker, f.epoch, f.stop = tracker, epoch, func() {
		cancel()
		synctest.Wait()
		f.Tracker = nil
	}
	go tracker.Run(ctx)
	synctest.Wait()
}

func (f *flow) apply(write queue.Batch) queue.Result {
	f.t.Helper()
	write.Cursor = f.cursor
	result, err := f.q.Apply(f.t.Context(), f.epoch, write)
	f.must(err)
	f.cursor = result.Cursor
	if f.Tracker != nil {
		f.Applied(&write, nil)
	}
	return result
}

// store submits a job, in the place of an unsuccessful one with its id if replace is set.
func (f *flow) store(submitter, id string, replace bool) Job {
	f.t.Helper()
	request := queue.StoreRequest{Job: protocol.Job{MessageID: id, Payload: []byte("x")}, Digest: queue.Digest{3: 7}, Submitter: submitter}
	if old, ok, _ := f.q.Lookup(f.t.Context(), id); ok && replace {
		request.Replaces = &protocol.Replacement{StoreSeq: old.StoreSeq, Status: old.Status}
	}
	stored := f.apply(queue.Batch{Stores: []queue.StoreRequest{request}}).Stores[0]
	ref := queue.JobRef{MessageID: id, StoreSeq: stored.StoreSeq}
	f.apply(queue.Batch{Accepts: []queue.JobRef{ref}})
	return Job{MessageID: id, StoreSeq: ref.StoreSeq, Digest: 7, New: stored.Verdict == protocol.StoredNew}
}

func submission(owner, name string, replace bool, ids ...string) Submission {
	s := Submission{Owner: owner, Name: name, Replace: replace}
	for _, id := range ids {
		s.Jobs = append(s.Jobs, Job{MessageID: id, Digest: 7})
	}
	return s
}

func (f *flow) announce(s Submission) *Intent {
	f.t.Helper()
	intent, err := f.Announce(f.t.Context(), s)
	f.must(err)
	return intent
}

func (f *flow) submitAs(owner, name string, replace bool, ids ...string) {
	f.t.Helper()
	intent := f.announce(submission(owner, name, replace, ids...))
	var jobs []Job
	for _, id := range ids {
		jobs = append(jobs, f.store(owner, id, replace))
	}
	f.must(intent.Finish(f.t.Context(), jobs, false))
}

// submit adds ann's jobs to a batch.
func (f *flow) submit(name string, replace bool, ids ...string) {
	f.t.Helper()
	f.submitAs("ann", name, replace, ids...)
}

func (f *flow) ref(id string) queue.JobRef {
	state, _, err := f.q.Lookup(f.t.Context(), id)
	f.must(err)
	return queue.JobRef{MessageID: id, StoreSeq: state.StoreSeq}
}

// move gives jobs a state.
func (f *flow) move(state string, ids ...string) {
	f.t.Helper()
	for _, id := range ids {
		switch ref := f.ref(id); state {
		case queue.StatusConfirmed:
			f.apply(queue.Batch{Confirms: []queue.JobRef{ref}, Results: []queue.JobResult{{JobRef: ref}}})
		case queue.StatusDeadLettered:
			f.apply(queue.Batch{DeadLetters: []queue.DeadLetterRequest{{JobRef: ref}}})
		case queue.StatusCancelled:
			f.apply(queue.Batch{Cancels: []queue.Cancel{{JobRef: ref, Final: true}}})
		case queue.StatusDropped:
			if err := f.q.Drop(f.t.Context(), f.epoch, ref, ""); f.Tracker != nil {
				f.Dropped(ref, err)
			}
		default:
			if _, err := f.q.Redrive(f.t.Context(), f.epoch, ref, ""); f.Tracker != nil {
				f.Redriven(ref, err)
			}
		}
	}
}

// forget ends the deduplication window of all finished jobs at once.
func (f *flow) forget() {
	f.q.SetDeduplicationWindow(0)
	_, err := f.q.Compact(f.t.Context(), f.epoch, 1<<20)
	f.must(err)
}

func (f *flow) trimResults() {
	results, _, err := f.q.ListResults(f.t.Context(), queue.ResultInfo{}, 1<<20)
	f.must(err)
	for _, r := range results {
		f.must(f.q.Evict(f.t.Context(), f.epoch, []queue.JobRef{r.JobRef}, queue.Eviction{Result: true, ForgetAfter: math.MaxInt64}))
	}
}

func (f *flow) close(id string) {
	f.t.Helper()
	_, err := f.Close(f.t.Context(), id)
	f.must(err)
}

func (f *flow) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (f *flow) get(id string) *Batch {
	f.t.Helper()
	b, err := f.Get(f.t.Context(), id)
	f.must(err)
	return b
}

func (f *flow) callbacks() []queue.Callback {
	callbacks, _, err := f.q.ListCallbacks(f.t.Context(), 0, 1000)
	f.must(err)
	return callbacks
}

// expect checks a batch's state, the flow's callbacks so far, and the members as "id state".
func (f *flow) expect(id, state string, callbacks int, members ...string) {
	f.t.Helper()
	b := f.get(id)
	if b == nil {
		f.t.Fatalf("there is no batch %s", id)
	}
	stored, err := f.Members(f.t.Context(), b, 0, b.Size)
	f.must(err)
	var got []string
	var counts Counts
	for _, m := range stored {
		got = append(got, m.ID+" "+m.State)
		*counts.of(m.State)++
	}
	diff := cmp.Diff(members, got) + cmp.Diff(counts, b.Counts) + cmp.Diff(state, b.State()) + cmp.Diff(callbacks, len(f.callbacks()))
	if diff != "" {
		f.t.Fatalf("batch %s (-want +got):\n%s", id, diff)
	}
}

func (f *flow) keys() int {
	all, err := f.q.ListMetadata(f.t.Context(), "", "z", 1<<20)
	f.must(err)
	return len(all)
}

func numbered(prefix string, n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprint(prefix, i))
	}
	return ids
}

func TestBatches(t *testing.T) {
	const stored, confirmed, dead, cancelled = queue.StatusStored, queue.StatusConfirmed, queue.StatusDeadLettered, queue.StatusCancelled
	for name, test := range map[string]func(*flow){
		"a batch completes once, when it is closed and its last job has ended": func(f *flow) {
			f.submit("may", false, "a")
			f.move(confirmed, "a")
			f.expect(may, StateOpen, 0, "a confirmed")
			f.submit("may", false, "b")
			f.close(may)
			f.expect(may, StateClosed, 0, "a confirmed", "b stored")
			f.move(dead, "b")
			lagged := f.Lagging()
			f.pass(refreshDelay) // nobody asks
			if !lagged || f.Lagging() {
				f.t.Errorf("lagging %t, and then %t", lagged, f.Lagging())
			}
			want := []queue.Callback{{
				Number: 1, MessageID: may, StoreSeq: 2, Status: queue.StatusBatchCompleted, At: time.Now(),
				Reason: `{"total":2,"counts":{"stored":0,"confirmed":1,"deadLettered":1,"dropped":0,"cancelled":0}}`,
			}}
			if diff := cmp.Diff(want, f.callbacks()); diff != "" {
				f.t.Errorf("callbacks (-want +got):\n%s", diff)
			}
			f.submit("may", false, "a", "b")
			f.close(may)
			f.move(queue.StatusDropped, "b")
			f.expect(may, StateComplete, 1, "a confirmed", "b dropped")
		},
		"an empty batch completes once, and is kept for a day": func(f *flow) {
			for range 2 {
				_, err := f.CloseEmpty(f.t.Context(), "ann", "may")
				f.must(err)
				f.pass(openLifetime / 3)
				f.expect(may, StateComplete, 1)
			}
			if f.pass(openLifetime / 2); f.keys() > 0 {
				f.t.Errorf("%d keys are left", f.keys())
			}
		},
		"a repeat keeps its batch, and a job without one joins if it is the owner's": func(f *flow) {
			f.submit("may", false, "a")
			f.store("ann", "unanswered", false)
			f.store("bob", "bob's", false)
			f.submit("june", false, "a", "bob's")
			if b := f.get("ann|june"); b != nil {
				f.t.Errorf("repeats have made the batch %+v", b)
			}
			f.submit("june", false, "a", "unanswered", "bob's", "unanswered")
			f.expect(may, StateOpen, 0, "a stored")
			f.expect("ann|june", StateOpen, 0, "unanswered stored")
		},
		"a replacement keeps its position, and holds its batch open until the one that it names is closed": func(f *flow) {
			f.submit("may", false, "a", "b", "c")
			f.close(may)
			f.move(dead, "a", "b")
			f.move(cancelled, "c")
			f.expect(may, StateComplete, 1, "a dead-lettered", "b dead-lettered", "c cancelled")
			f.submit("june", true, "a")
			f.move(confirmed, "a")
			f.expect(may, StateOpen, 1, "a confirmed", "b dead-lettered", "c cancelled")
			f.submitAs("bob", "", true, "c")
			f.close("ann|june")
			f.expect(may, StateClosed, 1, "a confirmed", "b dead-lettered", "c stored")
			f.submit("may", true, "b")
			f.move(confirmed, "a", "b", "c")
			f.expect(may, StateOpen, 1, "a confirmed", "b confirmed", "c confirmed")
			members, err := f.Members(f.t.Context(), f.get(may), 1, 2)
			want := []Member{
				{ID: "b", Sequence: 6, State: confirmed, Digest: 7, Corrected: true},
				{ID: "c", Sequence: 5, State: confirmed, Digest: 7, Corrected: true, Foreign: true},
			}
			if diff := cmp.Diff(want, members); err != nil || diff != "" {
				f.t.Errorf("error %v (-want +got):\n%s", err, diff)
			}
		},
		"a job that runs again after the window is one member": func(f *flow) {
			f.submit("may", false, "a", "b")
			f.move(confirmed, "a", "b")
			f.forget()
			f.submit("may", false, "a")
			f.submit("june", false, "b")
			f.expect(may, StateOpen, 0, "a stored", "b confirmed")
			f.expect("ann|june", StateOpen, 0, "b stored")
		},
		"a redriven job completes its batch again, even if it fails at once": func(f *flow) {
			f.submit("may", false, "a", "b")
			f.close(may)
			f.move(dead, "a", "b")
			f.expect(may, StateComplete, 1, "a dead-lettered", "b dead-lettered")
			f.move(stored, "a")
			f.move(dead, "a")
			f.expect(may, StateComplete, 2, "a dead-lettered", "b dead-lettered")
			f.must(f.BeginRedrive(f.t.Context(), may))
			f.move(stored, "a")
			f.move(confirmed, "a")
			f.expect(may, StateOpen, 2, "a confirmed", "b dead-lettered")
			f.must(f.EndRedrive(f.t.Context(), may))
			f.expect(may, StateComplete, 3, "a confirmed", "b dead-lettered")
		},
		"a load finds the outcomes that no tracker saw": func(f *flow) {
			f.submit("may", false, "result", "gone", "dead", "replaced", "waits")
			f.close(may)
			f.stop()
			f.move(confirmed, "result")
			f.move(cancelled, "gone")
			f.move(dead, "dead")
			f.store("ann", "replaced", true)
			f.forget()
			f.start()
			f.expect(may, StateClosed, 0, "result confirmed", "gone unknown", "dead dead-lettered", "replaced stored", "waits stored")
			f.move(confirmed, "replaced", "waits")
			f.expect(may, StateComplete, 1, "result confirmed", "gone unknown", "dead dead-lettered", "replaced confirmed", "waits confirmed")
		},
		"a job whose caller has gone joins before its batch is closed, however late it is stored": func(f *flow) {
			f.submit("may", false, "a")
			f.close(may)
			intent := f.announce(submission("ann", "may", false, "late", "never"))
			f.storing.Store(true)
			f.must(intent.Finish(f.t.Context(), nil, true))
			f.move(confirmed, "a")
			if _, err := f.Close(f.t.Context(), may); !errors.Is(err, errJoining) || !f.Checking() {
				f.t.Errorf("closing: %v; compaction waits: %t", err, f.Checking())
			}
			f.expect(may, StateClosed, 0, "a confirmed")
			f.store("ann", "late", false)
			f.storing.Store(false)
			f.close(may)
			f.expect(may, StateClosed, 0, "a confirmed", "late stored")
		},
		"a cancellation stops the submitters that began before it": func(f *flow) {
			f.submit("may", false, "a")
			f.must(f.StopSubmitters(f.t.Context(), may))
			for began, want := range []error{ErrCancelled, nil} {
				s := submission("ann", "may", false, "b")
				s.Cancellations = new(int64(began))
				if _, err := f.Announce(f.t.Context(), s); !errors.Is(err, want) {
					f.t.Errorf("after %d cancellations: %v", began, err)
				}
			}
		},
		"a resumed batch skips its own successes with equal content, and is in use for one window": func(f *flow) {
			f.submit("may", false, "same", "edited", "failed")
			f.submit("june", false, "other")
			f.move(confirmed, "same", "edited", "other")
			f.move(cancelled, "failed")
			f.forget()
			s := submission("ann", "may", false, "same", "edited", "failed", "other", "new")
			s.Resume, s.Jobs[1].Digest = true, 8
			same := Member{ID: "same", Sequence: 1, State: confirmed, Digest: 7}
			other := Member{ID: "other", Sequence: 4, State: confirmed, Digest: 7}
			if diff := cmp.Diff(map[string]Member{"same": same}, f.announce(s).Known); diff != "" {
				f.t.Errorf("(-want +got):\n%s", diff)
			}
			s.AnyBatch = true
			if diff := cmp.Diff(map[string]Member{"same": same, "other": other}, f.announce(s).Known); diff != "" {
				f.t.Errorf("in any batch (-want +got):\n%s", diff)
			}
			recent := f.Resumable(f.get(may))
			f.pass(window)
			if later := f.Resumable(f.get(may)); !recent || later {
				f.t.Errorf("resumable %t, and then %t", recent, later)
			}
		},
		"a batch closes again by itself when the client of a redrive or replacement dies": func(f *flow) {
			f.submit("may", false, "a")
			f.close(may)
			for i, interrupted := range []func(){
				func() { f.must(f.BeginRedrive(f.t.Context(), may)); f.move(stored, "a") },
				func() { f.submit("may", true, "a") },
				func() { f.submit("june", true, "a") },
			} {
				f.move(dead, "a")
				f.expect(may, StateComplete, i+1, "a dead-lettered")
				interrupted()
				f.pass(time.Hour)
				f.expect(may, StateOpen, i+1, "a stored")
				f.move(dead, "a")
				f.pass(holdTime + 2*time.Second)
				if n := len(f.callbacks()); n != i+2 {
					f.t.Fatalf("%d callbacks after interruption %d", n, i)
				}
			}
			f.pass(2 * sweepEvery)
			if n := f.keys(); n != 4 {
				f.t.Errorf("%d keys, want the record, the name, a chunk and a job", n)
			}
		},
		"a batch that is open for a client closes by itself after a restart too": func(f *flow) {
			f.submit("may", false, "a")
			f.close(may)
			f.submit("may", true, "a")
			f.move(confirmed, "a")
			f.expect(may, StateOpen, 0, "a confirmed")
			f.stop()
			f.start()
			f.pass(holdTime + 2*time.Second)
			if n := len(f.callbacks()); n != 1 {
				f.t.Errorf("%d callbacks", n)
			}
		},
		"any kept result keeps its batch, which delays no other": func(f *flow) {
			f.submit("may", false, "a", "b")
			f.move(confirmed, "a", "b")
			f.close(may)
			f.forget()
			f.submit("june", false, "b") // which ends the result of the first b
			f.move(cancelled, "b")
			f.close("ann|june")
			f.forget()
			f.pass(3 * sweepEvery)
			if f.get(may) == nil || f.get("ann|june") != nil {
				f.t.Errorf("left are %v", f.Largest())
			}
		},
		"an open batch that fills the queue can be closed": func(f *flow) {
			ids := numbered("row-", removalKeys+1)
			f.submit("may", false, ids...)
			f.move(cancelled, ids...)
			f.forget()
			if largest := f.Largest(); len(largest) != 1 || largest[0].Size != removalKeys+1 {
				f.t.Errorf("the largest batches are %v", largest)
			}
			f.must(f.Flush(f.t.Context()))
			f.q.full.Store(true)
			if _, err := f.Close(f.t.Context(), may); !errors.Is(err, queue.ErrFull) || f.keys() != 2 {
				f.t.Errorf("%d keys are left; error %v", f.keys(), err)
			}
			f.q.full.Store(false)
			f.close(may)
			if b := f.get(may); b.State() != StateComplete || b.Counts.Cancelled != removalKeys+1 {
				f.t.Errorf("the batch is %+v", b)
			}
		},
		"a batch whose members are lost still completes": func(f *flow) {
			f.submit("may", false, "a")
			f.close(may)
			f.stop()
			f.must(f.q.WriteMetadata(f.t.Context(), f.epoch, []queue.Metadata{{Key: place{1, 0}.chunkKey(), Value: []byte("{")}}, nil))
			f.start()
			f.expect(may, StateComplete, 1, " unknown")
		},
		"a full queue delays the counts, but not the reads or the removal of old batches": func(f *flow) {
			f.submit("old", false, "x")
			f.move(cancelled, "x")
			f.close("ann|old")
			f.submit("may", false, "a")
			f.q.full.Store(true)
			if err := f.Add(f.t.Context(), "ann", "may", []Job{f.store("ann", "b", false)}); !errors.Is(err, queue.ErrFull) {
				f.t.Errorf("adding: %v", err)
			}
			f.move(cancelled, "a")
			f.forget()
			f.pass(2 * sweepEvery)
			f.expect(may, StateOpen, 1, "a stored")
			if f.get("ann|old") != nil {
				f.t.Error("the old batch is left")
			}
			f.q.full.Store(false)
			f.expect(may, StateOpen, 1, "a cancelled")
		},
		"a batch goes with its last result, unless it has a dead letter or may get more jobs": func(f *flow) {
			ids := numbered("row-", 3*removalKeys+1)
			f.submit("may", false, ids...)
			f.move(confirmed, ids[1:]...)
			f.move(dead, ids[0])
			f.close(may)
			f.submit("open", false, "a")
			f.move(cancelled, "a")
			for _, step := range []struct {
				do   func()
				want int
			}{
				{f.forget, 2},
				{func() { f.move(queue.StatusDropped, ids[0]); f.forget() }, 2},
				{f.trimResults, 1},
				{func() { f.pass(openLifetime) }, 0},
			} {
				step.do()
				f.pass(2 * sweepEvery)
				if page, _, err := f.List(f.t.Context(), 0, 10); err != nil || len(page) != step.want {
					f.t.Fatalf("%d batches are left, want %d; error %v", len(page), step.want, err)
				}
			}
			if n := f.keys(); n != 0 {
				f.t.Errorf("%d keys are left", n)
			}
		},
		"the rate follows recent outcomes, and falls when they stop": func(f *flow) {
			ids := numbered("", 400)
			f.submit("may", false, ids...)
			for i, id := range ids[:300] {
				f.pass(time.Second / time.Duration(1+i/100*2)) // 1, 3 and then 5 a second
				f.move(confirmed, id)
			}
			b := f.get(may)
			if now, later := b.Rate(time.Now()), b.Rate(time.Now().Add(time.Hour)); now < 3 || now > 5 || later > 0.1 {
				f.t.Errorf("the rate is %v, and %v an hour later", now, later)
			}
		},
		"later jobs without a batch cost no read": func(f *flow) {
			f.submit("may", false, "a")
			before := f.q.reads.Load()
			f.store("ann", "plain", false)
			f.move(confirmed, "plain")
			f.pass(time.Second)
			if n := f.q.reads.Load() - before; n > 0 {
				f.t.Errorf("%d reads", n)
			}
		},
		"batches are listed newest first, and found by their name": func(f *flow) {
			f.submit("may", false, "a")
			f.submit("may 2", false, "b")
			f.must(f.Add(f.t.Context(), "bob", "may", []Job{f.store("bob", "c", false)}))
			first, next, err1 := f.List(f.t.Context(), 0, 2)
			second, end, err2 := f.List(f.t.Context(), next, 1)
			named, err3 := f.Named(f.t.Context(), "may", 5)
			f.must(errors.Join(err1, err2, err3))
			var got []string
			for _, b := range slices.Concat(first, second, named) {
				got = append(got, b.ID())
			}
			if diff := cmp.Diff([]string{"bob|may", "ann|may 2", may, may, "bob|may"}, got); diff != "" || end != 0 {
				f.t.Errorf("the last next is %d (-want +got):\n%s", end, diff)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { withFlow(t, test) })
	}
}

func TestOverwritesCountOnlyKeptResultsOfOtherBatches(t *testing.T) {
	for name, c := range map[string]struct {
		between func(*flow)
		batch   string
		want    int64
	}{
		"another batch":      {(*flow).forget, "june", 1},
		"the same batch":     {(*flow).forget, "may", 0},
		"a known job":        {func(*flow) {}, "june", 0},
		"the result is gone": {func(f *flow) { f.forget(); f.trimResults() }, "june", 0},
	} {
		withFlow(t, func(f *flow) {
			f.submit("may", false, "a", "b")
			f.move(queue.StatusConfirmed, "a")
			f.move(queue.StatusCancelled, "b")
			c.between(f)
			f.submit(c.batch, false, "a", "b", "c")
			if got := f.get(ID("ann", c.batch)).Overwrites; got != c.want {
				f.t.Errorf("%s: got %d overwrites, want %d", name, got, c.want)
			}
		})
	}
}
