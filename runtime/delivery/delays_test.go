package delivery

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestARunOfDelaysIsReported(t *testing.T) {
	for name, tc := range map[string]struct {
		// outcome is the handler's answer after the run has been reported, or 0 for none.
		outcome protocol.Outcome
		cancel  bool
		after   time.Duration
		want    string
	}{
		"while it lasts":               {outcome: protocol.Delayed, after: time.Hour, want: "delayed"},
		"until a job succeeds":         {outcome: protocol.Confirmed, after: 2 * time.Second},
		"until long jobs run":          {after: 15 * time.Second},
		"until the jobs are cancelled": {outcome: protocol.Delayed, cancel: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			outcome := protocol.Delayed
			w.worker("a", nil).serve(func(protocol.Delivery) protocol.Outcome { return outcome })
			w.producer(1).submit(newJob("1"), newJob("2"), optionJob("3", "key=k"))
			w.advance(9 * time.Second)
			w.equal("after nine seconds", w.ctl.Stats().DelayReason, "")
			w.advance(5 * time.Second)
			w.equal("after more than ten", w.ctl.Stats().DelayReason, "delayed")
			outcome = tc.outcome
			if tc.cancel {
				w.cancel("1", "2", "3")
			}
			w.advance(tc.after)
			w.equal("in the end", w.ctl.Stats().DelayReason, tc.want)
		})
	}
}

func TestDelaysAmongSuccessesAreNotReported(t *testing.T) {
	w := newWorld(t, nil)
	w.worker("a", nil).serve(func(d protocol.Delivery) protocol.Outcome {
		if d.Job.MessageID == "polls" {
			return protocol.Delayed
		}
		return protocol.Confirmed
	})
	source := w.producer(1)
	source.submit(newJob("polls"))
	for _, id := range []string{"1", "2", "3", "4", "5"} {
		w.advance(9 * time.Second)
		w.equal("before job "+id, w.ctl.Stats().DelayReason, "")
		source.submit(newJob(id))
	}
}

func TestListsSayWhyAJobWasDelayed(t *testing.T) {
	w := newWorld(t, nil)
	outcome := protocol.Delayed
	w.worker("a", nil).serve(func(protocol.Delivery) protocol.Outcome { return outcome })
	w.producer(1).submit(newJob("plain"), optionJob("keyed", "key=k"))
	reasons := func() (all []string) {
		jobs, _ := w.ctl.ListJobs(JobFilter{Phase: JobScheduled}, 0, 10)
		for _, j := range jobs {
			all = append(all, j.DelayReason)
		}
		return all
	}
	w.equal("after a delay", reasons(), []string{"delayed", "delayed"})
	outcome = protocol.Nacked
	w.advance(2 * time.Second)
	w.equal("after a failure", reasons(), []string{"", ""})
}
