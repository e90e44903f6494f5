package queuetest

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func resultOf(r queue.JobRef, body string) queue.JobResult {
	return queue.JobResult{JobRef: r, ContentType: "text/plain", Body: append([]byte(nil), body...), Size: int64(len(body))}
}

func (f *fixture) confirmWith(results ...queue.JobResult) {
	f.Helper()
	b := queue.Batch{Results: results}
	for _, r := range results {
		b.Confirms = append(b.Confirms, r.JobRef)
	}
	f.apply(b)
}

func (f *fixture) resultsAre(count, bodies int64) {
	f.Helper()
	all, totals := f.listResults(queue.ResultInfo{}, 100)
	f.equal("listed and counted", []any{len(all), totals}, []any{int(count), queue.ResultTotals{Results: count, Bytes: count*queue.ResultOverhead + bodies}})
}

var results = []scenario{
	{"many results are read within a bound", func(f *fixture) {
		refs := f.store("a", "b", "empty", "waiting")
		f.confirmWith(resultOf(refs[0], "12"), resultOf(refs[1], "345"), resultOf(refs[2], ""))
		ids := []string{"waiting", "b", "empty", "a", "b", "unknown"}
		for maxBytes, want := range map[int64][]string{
			queue.WithoutBodies: {"=", "b=", "empty=", "a=", "b=", "="},
			1:                   {"=", "b=345"},
			3:                   {"=", "b=345"},
			4:                   {"=", "b=345", "empty=", "a=12"},
			8:                   {"=", "b=345", "empty=", "a=12", "b=345"},
			9:                   {"=", "b=345", "empty=", "a=12", "b=345", "="},
		} {
			found, err := f.features().ReadResults(f.Context(), ids, maxBytes)
			f.fails("reading", err, nil)
			var got []string
			for _, r := range found {
				got = append(got, fmt.Sprintf("%s=%s%s", r.MessageID, r.Body, r.Omitted))
			}
			f.equal(fmt.Sprintf("results within %d bytes", maxBytes), got, want)
		}
	}},
	{"a result is stored only by the batch that confirms its job", func(f *fixture) {
		a, refs := f.storeWith("a", "ann", protocol.Schedule{}), f.store("running", "earlier", "dead")
		f.confirm(refs[1])
		f.deadLetter("poison", refs[2])
		f.reopen()
		first := resultOf(a, "first")
		f.apply(queue.Batch{
			Confirms: []queue.JobRef{a, refs[1], refs[2]},
			Results:  []queue.JobResult{first, resultOf(refs[0], "x"), resultOf(refs[1], "x"), resultOf(refs[2], "late")},
		})
		want := queue.StoredResult{JobResult: resultOf(a, "first"), Submitter: "ann", StoredAt: f.clock.Now()}
		clear(first.Body)
		clear(f.result("a").Body)
		f.clock.Advance(time.Second)
		f.confirmWith(resultOf(a, "second"))
		f.checkAcrossRestart(func() {
			f.equal("results", []queue.StoredResult{f.result("a"), f.result("running"), f.result("earlier")}, []queue.StoredResult{want, {}, {}})
			f.equal("result of a dead letter", string(f.result("dead").Body), "late")
			f.resultsAre(2, 9)
		})
	}},
	{"a result outlives its id until that is stored again", func(f *fixture) {
		refs := f.store("a", "b")
		f.confirmWith(resultOf(refs[0], "old"), resultOf(refs[1], "b"))
		f.forget(refs...)
		f.checkAcrossRestart(func() { f.equal("result", f.result("a").JobResult, resultOf(refs[0], "old")) })
		again := f.store("a")[0]
		f.checkAcrossRestart(func() { f.resultsAre(1, 1) })
		f.confirmWith(resultOf(again, "newer"))
		f.checkAcrossRestart(func() { f.resultsAre(2, 6) })
		f.trim(1)
		f.equal("results", []queue.JobResult{f.result("a").JobResult, f.result("b").JobResult}, []queue.JobResult{resultOf(again, "newer"), {}})
	}},
	{"the largest, an empty and an omitted result come back as they were", func(f *fixture) {
		refs := f.store("large", "empty", "omitted", "too large")
		large := resultOf(refs[0], strings.Repeat("x", protocol.MaxResultBytes))
		omitted := queue.JobResult{JobRef: refs[2], Size: 1 << 33, Omitted: queue.OmittedTooLarge}
		f.confirmWith(large, resultOf(refs[1], ""), omitted)
		_, err := f.q.Apply(f.Context(), f.epoch, queue.Batch{Confirms: refs[3:], Results: []queue.JobResult{resultOf(refs[3], string(large.Body)+"x")}})
		f.fails("storing more", err, protocol.ErrInvalid)
		f.checkAcrossRestart(func() {
			f.equal("large", bytes.Equal(f.result("large").Body, large.Body), true)
			f.equal("others", []queue.JobResult{f.result("empty").JobResult, f.result("omitted").JobResult}, []queue.JobResult{resultOf(refs[1], ""), omitted})
		})
	}},
	{"results are listed by their time, in pages", func(f *fixture) {
		refs := f.store(numbered("r", 5)...)
		var want []queue.ResultInfo
		for _, together := range [][]queue.JobRef{{refs[4]}, {refs[0], refs[3]}, {refs[1], refs[2]}} {
			var results []queue.JobResult
			for _, r := range together {
				results = append(results, resultOf(r, "12345678"))
				want = append(want, queue.ResultInfo{JobRef: r, StoredAt: f.clock.Now(), Bytes: queue.ResultOverhead + 8})
			}
			f.confirmWith(results...)
			f.clock.Advance(time.Second)
		}
		f.checkAcrossRestart(func() {
			first, _ := f.listResults(queue.ResultInfo{}, 2)
			rest, _ := f.listResults(want[1], 9)
			f.equal("pages", [][]queue.ResultInfo{first, rest}, [][]queue.ResultInfo{want[:2], want[2:]})
		})
		f.removeResults(never, refs[3], refs[3], ref("r-1", 2), ref("unknown", 99))
		f.checkAcrossRestart(func() { f.resultsAre(4, 32) })
	}},
}

var callbacks = []scenario{
	{"each outcome has one callback, which outlives its job", func(f *fixture) {
		keyed, refs := f.storeWith("keyed", "ann", protocol.Schedule{Key: "k"}), f.store("dead", "cancelled", "requested", "silent")
		f.confirm(refs[3])
		f.applyAcrossRestart(queue.Batch{
			Attempts: []queue.AttemptRecord{{JobRef: keyed, Attempts: 1, LastReason: "500"}}, Confirms: []queue.JobRef{keyed, refs[3]},
			DeadLetters: []queue.DeadLetterRequest{{JobRef: refs[0], Attempts: 3, Reason: "poison"}},
			Cancels:     []queue.Cancel{{JobRef: refs[1], Final: true}, {JobRef: refs[2]}}, Callbacks: true,
		})
		f.apply(queue.Batch{Accepts: refs, Confirms: refs[:1], Callbacks: true})
		now := f.clock.Now()
		f.forget(keyed, refs[0], refs[1], refs[3])
		f.checkAcrossRestart(func() {
			f.equal("callbacks", f.callbacks(), []queue.Callback{
				{Number: 1, JobRef: keyed, Status: queue.StatusConfirmed, Attempts: 1, Key: "k", At: now},
				{Number: 2, JobRef: refs[0], Status: queue.StatusDeadLettered, Attempts: 3, Reason: "poison", At: now},
				{Number: 3, JobRef: refs[1], Status: queue.StatusCancelled, At: now},
				{Number: 4, JobRef: refs[0], Status: queue.StatusConfirmed, Attempts: 3, At: now},
			})
		})
	}},
	{"a dead letter asks once for the job of its failure task", func(f *fixture) {
		var b queue.Batch
		for _, job := range [][2]string{{"a", "load"}, {"b", "other"}, {protocol.FailureJobPrefix + "1", "load"}, {"cancelled", "load"}} {
			request := requestOf(job[0])
			request.Job.Headers = map[string]string{"ce-type": job[1]}
			b.Stores = append(b.Stores, request)
		}
		f.apply(b)
		ends := cancelOf(ref("cancelled", 4), true)
		ends.FailureTasks = map[string]string{"load": "undo"}
		for i, request := range b.Stores[:3] {
			ends.DeadLetters = append(ends.DeadLetters, queue.DeadLetterRequest{JobRef: ref(request.Job.MessageID, int64(i+1)), Reason: "bad"})
		}
		f.apply(ends)
		f.apply(ends)
		f.checkAcrossRestart(func() {
			f.equal("callbacks", f.callbacks(), []queue.Callback{
				{Number: 1, JobRef: ref("a", 1), Status: queue.StatusFailureJob, Reason: "bad", Type: "undo", At: f.clock.Now()},
			})
		})
	}},
	{"callbacks are listed in pages and removed in any order, and no number returns", func(f *fixture) {
		f.apply(queue.Batch{Confirms: f.store(numbered("c", 5)...), Callbacks: true})
		all := f.callbacks()
		f.checkAcrossRestart(func() {
			f.removeCallbacks(5, 2, 2, 0, -1, 99)
			page, pending, err := f.features().ListCallbacks(f.Context(), 1, 1)
			f.equal("page", []any{page, pending, err}, []any{all[2:3], int64(3), nil})
		})
		f.removeCallbacks()
		f.removeCallbacks(1, 3, 4)
		f.reopen()
		f.equal("callbacks", len(f.callbacks()), 0)
		f.apply(queue.Batch{Confirms: f.store("next"), Callbacks: true})
		f.equal("number", f.callbacks()[0].Number, int64(6))
	}},
}
