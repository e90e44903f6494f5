package queuetest

import (
	"bytes"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// storeTask stores and acknowledges a job of the type "mail".
func (f *fixture) storeTask(id string) queue.JobRef {
	f.Helper()
	request := requestOf(id)
	request.Job.Headers = map[string]string{"ce-type": "mail"}
	r := ref(id, f.apply(queue.Batch{Stores: []queue.StoreRequest{request}}).Stores[0].StoreSeq)
	f.accept(r)
	return r
}

func (f *fixture) successOf(r queue.JobRef, number, logBytes int) queue.JobAttempt {
	a := f.attemptOf(r, number)
	a.Outcome, a.Reason, a.Output = protocol.Confirmed, "", protocol.Output{}
	if logBytes > 0 {
		a.Log = history.Part{Data: bytes.Repeat([]byte("l"), logBytes), Size: 9000}
		a.Input = history.Part{Size: 5000, Loss: history.TooLarge}
	}
	return a
}

// succeed confirms a job at its second attempt, which it returns.
func (f *fixture) succeed(r queue.JobRef, bodyBytes, logBytes int) queue.Attempt {
	f.Helper()
	a := f.successOf(r, 2, logBytes)
	f.apply(queue.Batch{
		History: []queue.JobAttempt{f.attemptOf(r, 1), a}, Confirms: []queue.JobRef{r},
		Results: []queue.JobResult{resultOf(r, strings.Repeat("b", bodyBytes))},
	})
	return a.Attempt
}

// remains is what a queue has of a finished job.
type remains struct {
	Remembered, Listed bool
	Attempts, Body     int
}

func (f *fixture) remainsAre(r queue.JobRef, want remains) {
	f.Helper()
	f.checkAcrossRestart(func() {
		remembered := len(f.knownIDs([]string{r.MessageID})) == 1
		described, err := f.features().DescribeJobs(f.Context(), []int64{r.StoreSeq})
		f.fails("describing", err, nil)
		job := described[0]
		f.equal("what remains of "+r.MessageID, remains{
			Remembered: remembered, Listed: job.JobRef == r, Attempts: len(f.inspect(r.MessageID).History), Body: len(f.result(r.MessageID).Body),
		}, want)
		if want.Listed {
			f.equal("description", []any{job.Type, job.Worker, job.Forgotten}, []any{"mail", "worker-1", !want.Remembered})
		}
	})
}

// forEachSize tries outcomes that a queue may keep in one record, and some that are too large for that.
func forEachSize(run func(f *fixture, r queue.JobRef, bodyBytes int)) func(*fixture) {
	return func(f *fixture) {
		for _, size := range []struct{ body, log int }{{1, 0}, {10, 1000}, {1000, 1000}, {5000, 10}, {5000, history.MaxLogBytes}} {
			r := f.storeTask("a")
			want := f.succeed(r, size.body, size.log)
			f.checkAcrossRestart(func() {
				job := f.inspect("a")
				f.equal("the successful attempt", job.History[1:], []queue.Attempt{want})
				f.equal("completion", job.Completion, queue.Completion{Worker: want.Worker, StartedAt: want.StartedAt, EndedAt: want.StartedAt.Add(want.Duration)})
			})
			run(f, r, size.body)
			f.remainsAre(r, remains{})
			f.resultsAre(0, 0)
			f.equal("compacted at the end", f.compact(10), 0)
		}
	}
}

var finishedJobs = []scenario{
	{"the window is shorter than the retention", forEachSize(func(f *fixture, r queue.JobRef, bodyBytes int) {
		f.forget(r)
		f.apply(queue.Batch{History: []queue.JobAttempt{f.attemptOf(r, 3)}})
		f.remainsAre(r, remains{Listed: true, Body: bodyBytes})
		f.equal("compacted again", f.compact(10), 0)
		f.removeResults(never, r)
	})},
	{"the window is longer than the retention, or the result is evicted", forEachSize(func(f *fixture, r queue.JobRef, _ int) {
		f.clock.Advance(window - 1)
		f.removeResults(window, r)
		f.remainsAre(r, remains{Remembered: true, Listed: true, Attempts: 2})
		f.forget(r)
	})},
	{"the id and the result end together", forEachSize(func(f *fixture, r queue.JobRef, _ int) {
		f.clock.Advance(window)
		f.removeResults(window, r)
	})},
	{"the result and the history are evicted before the id", forEachSize(func(f *fixture, r queue.JobRef, _ int) {
		f.evict(queue.Eviction{Result: true, History: true, ForgetAfter: window}, r)
		f.remainsAre(r, remains{Remembered: true, Listed: true})
		f.forget(r)
	})},
	{"the history is evicted before the result and the id", forEachSize(func(f *fixture, r queue.JobRef, size int) {
		f.clock.Advance(window)
		f.evict(queue.Eviction{History: true}, r)
		f.remainsAre(r, remains{Remembered: true, Listed: true, Body: size})
		f.removeResults(window, r)
	})},
	{"an erasure leaves only the id", forEachSize(func(f *fixture, r queue.JobRef, _ int) {
		f.erase(r, nil)
		f.remainsAre(r, remains{Remembered: true, Listed: true})
		f.forget(r)
	})},
	{"a job that ends a day late holds up no other", func(f *fixture) {
		late, prompt := f.storeTask("late"), f.storeTask("prompt")
		f.succeed(prompt, 1, 0)
		f.clock.Advance(24 * time.Hour)
		f.succeed(late, 1, 0)
		f.reopen()
		f.equal("compacted", f.compact(10), 1)
		f.trim(1)
		f.remainsAre(prompt, remains{})
		f.remainsAre(late, remains{Remembered: true, Listed: true, Attempts: 2, Body: 1})
	}},
	{"an accept after the confirmation keeps the outcome, and starts the window", func(f *fixture) {
		refs := f.store("early", "late")
		f.succeed(refs[0], 5000, 10)
		f.succeed(refs[1], 5000, 10)
		f.clock.Advance(window)
		f.removeResults(window, refs[0])
		f.accept(refs...)
		f.checkAcrossRestart(func() { f.equal("body", len(f.result("late").Body), 5000) })
		f.removeResults(window, refs[1])
		f.equal("attempts", f.attemptsKept("early", "late"), []int{2, 2})
		f.forget(refs...)
	}},
}
