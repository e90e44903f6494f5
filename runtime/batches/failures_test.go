package batches

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// attempt returns the write for an attempt that changes no counter, as in a pause.
func (f *flow) attempt(outcome protocol.Outcome, id string) queue.Batch {
	return queue.Batch{History: []queue.JobAttempt{
		{JobRef: f.ref(id), Number: 1, StartedAt: time.Now(), Outcome: outcome},
	}}
}

func TestABatchCountsItsFailuresSinceItsLastSuccess(t *testing.T) {
	type run struct {
		Count int64
		Span  time.Duration
		Job   string
	}
	// Each case follows a failure of the job a, ten seconds earlier.
	unchanged := run{1, 0, "a"}
	for name, c := range map[string]struct {
		then func(*flow)
		want run
	}{
		"a failure": {func(f *flow) { f.apply(f.attempt(protocol.Nacked, "b")) }, run{2, 10 * time.Second, "b"}},
		"a timeout": {func(f *flow) { f.apply(f.attempt(protocol.Abandoned, "a")) }, run{2, 10 * time.Second, "a"}},
		"a last attempt": {func(f *flow) {
			write := f.attempt(protocol.Nacked, "b")
			write.DeadLetters = []queue.DeadLetterRequest{{JobRef: f.ref("b")}}
			f.apply(write)
		}, run{2, 10 * time.Second, "a"}},
		"a delay":                 {func(f *flow) { f.apply(f.attempt(protocol.Delayed, "b")) }, unchanged},
		"a rejection":             {func(f *flow) { f.apply(f.attempt(protocol.Rejected, "b")) }, unchanged},
		"another batch's failure": {func(f *flow) { f.apply(f.attempt(protocol.Nacked, "other")) }, unchanged},
		"another batch's success": {func(f *flow) { f.move(queue.StatusConfirmed, "other") }, unchanged},
		"a write that fails":      {func(f *flow) { f.Applied(new(f.attempt(protocol.Nacked, "b")), errors.New("lost")) }, unchanged},
		"a restart":               {func(f *flow) { f.stop(); f.start() }, unchanged},
		"a success":               {func(f *flow) { f.move(queue.StatusConfirmed, "b") }, run{}},
		"a success among failures": {func(f *flow) {
			f.move(queue.StatusConfirmed, "a")
			f.apply(f.attempt(protocol.Nacked, "b"))
		}, run{}},
		"the end of all jobs": {func(f *flow) { f.move(queue.StatusCancelled, "a", "b") }, run{}},
	} {
		t.Run(name, func(t *testing.T) {
			withFlow(t, func(f *flow) {
				f.submit("may", false, "a", "b")
				f.submit("june", false, "other")
				f.apply(f.attempt(protocol.Nacked, "a"))
				f.must(f.Flush(f.t.Context()))
				f.pass(10 * time.Second)
				c.then(f)
				got := f.get(may).Failures
				if diff := cmp.Diff(c.want, run{got.Count, got.Last.Sub(got.First), got.Job}); diff != "" {
					f.t.Errorf("the failures (-want +got):\n%s", diff)
				}
			})
		})
	}
}
