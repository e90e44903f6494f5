package backlog

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/waits"
)

func TestDelaysYieldOnlyWhileThereAreFewRetries(t *testing.T) {
	for postponed, want := range map[int64]int64{maxPostponed - 1: maxPostponed, maxPostponed: 1} {
		b := New(func() *testJob { return new(testJob) })
		newJob := func(seq int64) *testJob {
			return &testJob{Seq: seq, Body: bodyOf(seq), Postponed: seq <= postponed}
		}
		for seq := range postponed {
			b.Delay(newJob(seq+1), waits.Delay, time.Second)
		}
		b.Add(newJob(postponed + 1))
		b.Release(time.Second)
		b.RetryPostponed(0)
		if got := b.Next().Seq; got != want {
			t.Errorf("with %d postponed jobs, job %d is next, want %d", postponed, got, want)
		}
	}
}

func TestAPostponedJobPassesAFailedOneButNoOlderUntriedOne(t *testing.T) {
	for untried, want := range map[int64]int64{2: 1, 4: 3} {
		b := New(func() *testJob { return new(testJob) })
		newJob := func(seq int64) *testJob {
			return &testJob{Seq: seq, Body: bodyOf(seq)}
		}
		failed, postponed := newJob(1), newJob(3)
		failed.failed, postponed.Postponed = 1, true
		b.Delay(failed, waits.Backoff, 2*time.Second)
		b.Delay(postponed, waits.Delay, time.Second)
		b.Add(newJob(untried))
		b.Release(2 * time.Second)
		if got := b.Next().Seq; got != want {
			t.Errorf("with untried job %d, job %d is next, want %d", untried, got, want)
		}
	}
}
