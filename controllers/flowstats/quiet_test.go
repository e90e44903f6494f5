package flowstats

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"

	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// A flow stays quiet only while each report is idle and the totals show no job between two reports.
func TestQuietSince(t *testing.T) {
	flow := types.NamespacedName{Namespace: "media", Name: "thumbnails"}
	cases := map[string]struct {
		change func(*protocolv1.FlowStats)
		// want is how long the flow has been quiet at the second report, ten seconds after the first.
		want time.Duration
		// busy says that it is not quiet then.
		busy bool
	}{
		"nothing":          {change: func(*protocolv1.FlowStats) {}, want: 10 * time.Second},
		"unrelated fields": {change: func(s *protocolv1.FlowStats) { s.FreeDemand, s.ConfigHash = 7, "x" }, want: 10 * time.Second},
		"a job waits":      {change: func(s *protocolv1.FlowStats) { s.BacklogJobs = 1 }, busy: true},
		"a job runs":       {change: func(s *protocolv1.FlowStats) { s.InFlight = 1 }, busy: true},
		"jobs arrive for tomorrow": {want: 10 * time.Second, change: func(s *protocolv1.FlowStats) {
			s.AcceptedTotal, s.BacklogJobs, s.Jobs = 5, 5, &protocolv1.JobCounts{Scheduled: 5}
		}},
		"a scheduled job is nearly due": {busy: true, change: func(s *protocolv1.FlowStats) {
			s.BacklogJobs, s.Jobs = 5, &protocolv1.JobCounts{Scheduled: 5, WantedSlots: 1}
		}},
		"one came and went between reports": {change: func(s *protocolv1.FlowStats) {
			s.AcceptedTotal, s.ConfirmedTotal = 1, 1
		}},
		"one was confirmed":      {change: func(s *protocolv1.FlowStats) { s.ConfirmedTotal = 1 }},
		"one ran again":          {change: func(s *protocolv1.FlowStats) { s.RedeliveredTotal = 1 }},
		"one was dead-lettered":  {change: func(s *protocolv1.FlowStats) { s.DeadLetters = 1 }},
		"another pod":            {change: func(s *protocolv1.FlowStats) { s.PodUid = "q" }},
		"another load":           {change: func(s *protocolv1.FlowStats) { s.Session, s.Epoch = "s2", 2 }},
		"it loads the queue":     {change: func(s *protocolv1.FlowStats) { s.State = "Loading" }},
		"a flow of the old name": {change: func(s *protocolv1.FlowStats) { s.FlowUid = "another" }},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			clock := clocktesting.NewFakeClock(time.Now())
			registry := NewRegistry(clock, time.Second)
			stats := func() *protocolv1.FlowStats {
				return &protocolv1.FlowStats{FlowUid: "u", PodUid: "p", Session: "s1", Epoch: 1, State: "Running"}
			}
			registry.Accept(flow, stats())
			clock.Step(10 * time.Second)
			next := stats()
			tc.change(next)
			registry.Accept(flow, next)
			live, _ := registry.Live(flow)
			if live.QuietSince.IsZero() != tc.busy || !tc.busy && clock.Since(live.QuietSince) != tc.want {
				t.Errorf("quiet for %s, want %s (busy: %v)", clock.Since(live.QuietSince), tc.want, tc.busy)
			}
		})
	}
}

func TestFresh(t *testing.T) {
	flow := types.NamespacedName{Namespace: "media", Name: "thumbnails"}
	clock := clocktesting.NewFakeClock(time.Now())
	registry := NewRegistry(clock, time.Second)
	fresh := func() bool {
		live, _ := registry.Live(flow)
		return live.Fresh(clock.Now())
	}
	if fresh() {
		t.Error("without a report")
	}
	registry.Accept(flow, &protocolv1.FlowStats{PodUid: "p"})
	clock.Step(FreshFor)
	if !fresh() {
		t.Errorf("not within %s", FreshFor)
	}
	clock.Step(time.Millisecond)
	if fresh() {
		t.Errorf("after %s", FreshFor)
	}
	registry.Accept(flow, &protocolv1.FlowStats{PodUid: "p"})
	registry.Disconnect(flow, "p")
	if fresh() {
		t.Error("after its stream ended")
	}
}

// A change of demand is announced at once, also where that is not published yet.
func TestOnDemand(t *testing.T) {
	flow := types.NamespacedName{Namespace: "media", Name: "thumbnails"}
	clock := clocktesting.NewFakeClock(time.Now())
	registry := NewRegistry(clock, time.Hour)
	calls := 0
	registry.OnDemand(func(types.NamespacedName) { calls++ })
	for i, step := range []struct {
		backlog, inFlight int64
		want              int
	}{{0, 3, 1}, {0, 3, 1}, {1, 3, 2}, {1, 3, 2}, {1, 0, 3}} {
		registry.Accept(flow, &protocolv1.FlowStats{PodUid: "p", BacklogJobs: step.backlog, InFlight: step.inFlight})
		if calls != step.want {
			t.Errorf("step %d: told %d times, want %d", i, calls, step.want)
		}
	}
	registry.Disconnect(flow, "p")
	registry.Accept(flow, &protocolv1.FlowStats{PodUid: "p", BacklogJobs: 1})
	if calls != 4 {
		t.Errorf("told %d times after the producer came back with a job, want 4", calls)
	}
	clock.Step(FreshFor + time.Second) // no pool can act on a stale report
	registry.Accept(flow, &protocolv1.FlowStats{PodUid: "p", BacklogJobs: 1})
	if calls != 5 {
		t.Errorf("told %d times after the producer was silent on an open stream, want 5", calls)
	}
	for _, draining := range []bool{false, true} {
		registry.Accept(flow, &protocolv1.FlowStats{PodUid: "p", InFlight: 1, Workers: []*protocolv1.BoundWorker{{InFlight: 1, Draining: draining}}})
	}
	if calls != 7 {
		t.Errorf("told %d times after a worker took a job and began to drain, want 7", calls)
	}
}

func TestPoolsAreToldAtOnceWhenAScheduledJobWantsAWorker(t *testing.T) {
	flow := types.NamespacedName{Namespace: "media", Name: "thumbnails"}
	registry := NewRegistry(clocktesting.NewFakeClock(time.Now()), time.Hour)
	var woken, published int
	registry.OnDemand(func(types.NamespacedName) { woken++ })
	registry.OnPublish(func(types.NamespacedName) { published++ })
	for i, step := range []struct {
		wanted           int64
		woken, published int
	}{{0, 1, 1}, {1, 2, 2}, {2, 3, 2}, {0, 4, 3}} {
		registry.Accept(flow, &protocolv1.FlowStats{PodUid: "p", BacklogJobs: 5, Jobs: &protocolv1.JobCounts{Scheduled: 5, WantedSlots: step.wanted}})
		if woken != step.woken || published != step.published {
			t.Errorf("after report %d: woken %d times and published %d times, want %+v", i, woken, published, step)
		}
	}
}
