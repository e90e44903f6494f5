package queuetest

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func (f *fixture) attemptOf(r queue.JobRef, number int) queue.JobAttempt {
	return queue.JobAttempt{
		JobRef: r,
		Number: number, StartedAt: f.in(time.Duration(number) * time.Second), Duration: 1500 * time.Millisecond, Worker: "worker-1",
		Outcome: protocol.Nacked, Reason: "500", Output: protocol.Output{ContentType: "text/plain", Body: []byte("oops\x00"), Size: 5000},
	}
}

var inspections = []scenario{
	{"repeating an id confers no ownership", func(f *fixture) {
		a := f.storeWith("a", "ann", protocol.Schedule{})
		f.store("anonymous")
		f.storeWith("a", "bob", protocol.Schedule{})
		f.storeWith("anonymous", "bob", protocol.Schedule{})
		f.equal("job", f.read(1)[0], jobOf("a"))
		f.deadLetter("poison", a)
		f.checkAcrossRestart(func() {
			f.equal("submitters", []string{f.inspect("a").Submitter, f.inspect("anonymous").Submitter}, []string{"ann", ""})
		})
		f.confirm(a)
		f.forget(a)
		f.equal("forgotten", f.inspect("a"), queue.JobDetails{})
		f.storeWith("a", "bob", protocol.Schedule{})
		f.equal("the next job of the id", f.inspect("a").Submitter, "bob")
	}},
	{"the history keeps the last attempts once each, for as long as the id", func(f *fixture) {
		a := f.store("a", "b")[0]
		var all []queue.JobAttempt
		var want []queue.Attempt
		for number := 1; number <= queue.MaxHistory+3; number++ {
			all = append(all, f.attemptOf(a, number))
			want = append(want, all[number-1].Attempt)
		}
		f.applyAcrossRestart(queue.Batch{History: all[:2]})
		f.equal("history", f.inspect("a").History, want[:2])
		f.applyAcrossRestart(queue.Batch{History: all, Confirms: []queue.JobRef{a}})
		f.apply(queue.Batch{History: all[:1]})
		f.checkAcrossRestart(func() { f.equal("history", f.inspect("a").History, want[3:]) })
		f.equal("history of another job", len(f.inspect("b").History), 0)
		f.forget(a)
		f.store("a")
		f.apply(queue.Batch{History: all})
		f.equal("history of the next job of the id", len(f.inspect("a").History), 0)
	}},
	{"an attempt is cut and copied, and never fails its batch", func(f *fixture) {
		attempt := f.attemptOf(f.store("a")[0], 1)
		attempt.Reason, attempt.Output.Body = strings.Repeat("r", 3000), bytes.Repeat([]byte("b"), 3000)
		f.apply(queue.Batch{History: []queue.JobAttempt{attempt}})
		want := attempt.Attempt
		want.Reason, want.Output.Body = want.Reason[:protocol.MaxReasonBytes], bytes.Clone(want.Output.Body[:protocol.MaxFailureOutputBytes])
		clear(attempt.Output.Body)
		clear(f.inspect("a").History[0].Output.Body)
		f.checkAcrossRestart(func() { f.equal("history", f.inspect("a").History, []queue.Attempt{want}) })
	}},
	{"jobs are described and listed in every state", func(f *fixture) {
		ids := f.storeEveryState()
		f.checkAcrossRestart(func() {
			jobs, err := f.features().DescribeJobs(f.Context(), []int64{8, 7, 6, 5, 4, 3, 2, 1, 1, 0, 99})
			f.fails("describing", err, nil)
			for i, id := range append(reversed(ids), ids[0], "none", "none") {
				f.equal(id, jobs[i], f.inspect(id).JobInfo)
				state, _ := f.lookup(id)
				f.equal(id, []any{jobs[i].Status, jobs[i].Accepted, jobs[i].Reason, jobs[i].Digest},
					[]any{state.Status, state.Accepted, state.Reason + state.LastReason, state.Digest})
			}
			for status, want := range map[string][]int64{
				"": {1, 2, 3, 4, 5, 6, 7}, queue.StatusStored: {1, 2, 6}, queue.StatusDeadLettered: {3}, queue.StatusDropped: {4},
				queue.StatusConfirmed: {5, 7}, queue.StatusCancelled: nil, "unknown": nil,
			} {
				for _, limit := range []int{1, 2, 100} {
					f.equal("jobs that are "+status, f.scan(queue.JobScan{Status: status, Limit: limit}), want)
				}
			}
			f.equal("after", f.scan(queue.JobScan{After: 5, Limit: 100}), []int64{6, 7})
		})
	}},
}

func reversed(ids []string) []string {
	ids = slices.Clone(ids)
	slices.Reverse(ids)
	return ids
}

// combinations use several features at once.
var combinations = []scenario{
	{"a settled job keeps its key and priority, and a cancelled one its submitter", func(f *fixture) {
		options := f.everyOption()
		done, cancelled := f.storeWith("done", "ann", options), f.storeWith("cancelled", "ann", options)
		f.storeWith("prefix", "ann", protocol.Schedule{Key: options.Key[:2]})
		f.storeWith("waiting", "ann", options)
		f.storeWith("no key", options.Key, protocol.Schedule{})
		f.apply(queue.Batch{Checkpoints: []queue.Checkpoint{checkpointOf(done, "123"), checkpointOf(cancelled, "123")}})
		f.equal("checkpoint", f.inspect("done").CheckpointBytes, 3)
		f.accept(done, cancelled)
		f.confirm(done)
		f.apply(cancelOf(cancelled, true))
		f.checkAcrossRestart(func() {
			for _, id := range []string{"done", "cancelled"} {
				got := f.inspect(id)
				f.equal(id, got.Schedule, protocol.Schedule{Key: options.Key, Priority: options.Priority})
				f.equal(id, []any{got.CancelRequested, got.CheckpointBytes}, []any{false, 0})
			}
			f.equal("submitter and time", []any{f.inspect("cancelled").Submitter, f.inspect("cancelled").Since}, []any{"ann", f.clock.Now()})
			f.equal("by key", f.scan(queue.JobScan{Key: options.Key, Limit: 2}), []int64{1, 2, 4})
			f.equal("by a prefix of that key", f.scan(queue.JobScan{Key: options.Key[:2], Limit: 2}), []int64{3})
			f.equal("by key and state", f.scan(queue.JobScan{Key: options.Key, Status: queue.StatusCancelled, Limit: 2}), []int64{2})
		})
	}},
	{"a fenced writer and a failed batch leave nothing", func(f *fixture) {
		refs := f.store("a", "b", "c", "called")
		f.apply(queue.Batch{Confirms: refs[3:], Results: []queue.JobResult{resultOf(refs[3], "kept")}, Callbacks: true})
		b := queue.Batch{
			History: []queue.JobAttempt{f.attemptOf(refs[0], 1)}, Reschedules: []queue.Reschedule{{JobRef: refs[0], NotBefore: f.in(1), Audit: "x"}},
			Checkpoints: []queue.Checkpoint{checkpointOf(refs[0], "x")}, Confirms: refs[1:2], Results: []queue.JobResult{resultOf(refs[1], "x")},
			Cancels: cancelOf(refs[2], true).Cancels, Callbacks: true,
		}
		all := func() []any {
			return []any{f.snapshot("a", "b", "c"), f.inspect("a"), f.result("b"), f.result("called"), f.callbacks()}
		}
		want, former, stale := all(), f.q, f.epoch
		if _, shared := f.q.(queue.Shared); shared {
			f.open() // another process takes over
		}
		f.load()
		_, err := former.Apply(f.Context(), stale, b)
		f.fails("applying", err, queue.ErrFenced)
		err = former.(queue.FeatureQueue).Evict(f.Context(), stale, []queue.JobRef{f.result("called").JobRef}, queue.Eviction{Result: true})
		f.fails("removing results", err, queue.ErrFenced)
		f.fails("removing callbacks", former.(queue.FeatureQueue).RemoveCallbacks(f.Context(), stale, []int64{1}), queue.ErrFenced)
		b.Cancels = append(b.Cancels, queue.Cancel{JobRef: ref("never issued", 99)})
		_, err = f.q.Apply(f.Context(), f.epoch, b)
		f.fails("applying", err, queue.ErrConflict)
		f.checkAcrossRestart(func() { f.equal("contents", all(), want) })
	}},
}
