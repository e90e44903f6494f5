package standalone

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/waits"
)

func TestARunEndsOnlyWhenNoJobCanRunWithoutAPerson(t *testing.T) {
	for name, c := range map[string]struct {
		stats     delivery.Stats
		callbacks int64
		done      bool
		line      string
	}{
		"empty": {done: true, line: "0 waiting, 0 running, 0 succeeded, 0 dead letters, 0 jobs/s"},
		"scheduled": {
			stats: delivery.Stats{DelayedJobs: 2, Jobs: delivery.JobCounts{Scheduled: 2}}, line: "2 waiting (2 scheduled), 0 running",
		},
		"prefetched": {
			stats: delivery.Stats{InFlight: 40, Jobs: delivery.JobCounts{Runnable: 39, Running: 1}}, line: "39 waiting, 1 running",
		},
		"limited": {
			stats: delivery.Stats{BacklogJobs: 3, DelayedJobs: 1, Jobs: delivery.JobCounts{Scheduled: 1, Blocked: 3}},
			line:  "4 waiting (1 scheduled, 3 blocked), 0 running",
		},
		"all behind a dead letter": {
			stats: delivery.Stats{BacklogJobs: 3, Jobs: delivery.JobCounts{Blocked: 3}, BlockedKeys: 1, Waits: waits.Counts{waits.KeyDead: 3}}, done: true,
			line: "1 keys wait behind a dead letter",
		},
		"some behind a dead letter, others limited": {
			stats: delivery.Stats{BacklogJobs: 3, Jobs: delivery.JobCounts{Blocked: 3}, BlockedKeys: 1, Waits: waits.Counts{waits.KeyDead: 2, waits.Rate: 1}},
		},
		"some behind a dead letter, others behind an abandoned handler": {
			stats: delivery.Stats{BacklogJobs: 3, Jobs: delivery.JobCounts{Blocked: 3}, BlockedKeys: 1, Waits: waits.Counts{waits.KeyDead: 2, waits.KeyBusy: 1}},
		},
		"a unique job behind one that waits for a dead letter": {
			stats: delivery.Stats{BacklogJobs: 2, Waits: waits.Counts{waits.KeyDead: 1, waits.Unique: 1}}, done: true,
		},
		"a unique job behind an abandoned handler": {stats: delivery.Stats{BacklogJobs: 1, Waits: waits.Counts{waits.Unique: 1}}},
		"a suspended task": {
			stats: delivery.Stats{
				BacklogJobs: 1, Waits: waits.Counts{waits.TaskSuspended: 1}, LimitedTasks: []delivery.LimitedTask{{Name: "mail", Suspended: true}},
			},
			line: "(suspended: mail), 1 waiting",
		},
		"callbacks pending": {callbacks: 2, line: "2 callbacks pending"},
		"cancelled":         {stats: delivery.Stats{Cancelled: 5}, done: true, line: "0 succeeded, 5 cancelled, 0 dead letters"},
	} {
		c.stats.Phase = delivery.PhaseRunning
		status := openFlow(endpoint.ProducerStats{Stats: c.stats, Intake: delivery.SetIntake{Dispatch: true}})
		status.PendingCallbacks = c.callbacks
		if status.done() != c.done {
			t.Errorf("%s: done is %v", name, status.done())
		}
		if got := line(status); !strings.Contains(got, c.line) {
			t.Errorf("%s: the line is %q, without %q", name, got, c.line)
		}
	}
}

func TestTheProblemsThatAreLeftDecideTheEndOfARun(t *testing.T) {
	held := delivery.Stats{DelayedJobs: 1, Waits: waits.Counts{waits.Batch: 1}}
	hold := batches.HeldStep{Batch: "ann|may", Hold: batches.Hold{Member: batches.Member{ID: "a", State: "cancelled"}}}
	for name, c := range map[string]struct {
		stats endpoint.ProducerStats
		says  string
	}{
		"none":                    {},
		"a warning about room":    {stats: endpoint.ProducerStats{EvictedResults: 1}},
		"damaged metadata":        {endpoint.ProducerStats{DamagedMetadata: 1}, "failed a checksum"},
		"a dead letter":           {endpoint.ProducerStats{DeadLetters: 1}, "dead letter"},
		"a held step":             {endpoint.ProducerStats{Stats: held, HeldStep: hold, HeldSteps: 1}, `job "a" was cancelled`},
		"a step that is not sent": {endpoint.ProducerStats{UnsealedBatch: "ann|may", UnsealedBatches: 1}, `batch "ann|may" has stopped`},
	} {
		c.stats.Phase = delivery.PhaseRunning
		c.stats.Intake = delivery.SetIntake{Dispatch: true}
		c.stats.QueueAvailable = true
		err := problemsLeft([]Status{openFlow(c.stats)})
		if errors.Is(err, ErrProblemsLeft) != (c.says != "") || !strings.Contains(fmt.Sprint(err), c.says) {
			t.Errorf("%s: got %v, want %q", name, err, c.says)
		}
	}
}

func TestTheStatusReportsRefusalsOfAFullQueue(t *testing.T) {
	const full = "new jobs are refused, or were within the last minute: no room; add workers, or enlarge the file system of --data"
	for name, c := range map[string]struct {
		full        bool
		fault, want string
	}{
		"full":          {full: true, fault: "no room", want: full},
		"room again":    {want: full},
		"another fault": {fault: "timeout", want: "operations of the queue fail: timeout; check the queue's volume"},
	} {
		status := openFlow(endpoint.ProducerStats{
			Phase: delivery.PhaseRunning, QueueFull: c.full, RecentlyFull: errors.New("no room"),
			QueueMessage: c.fault,
		})
		if status.Message != c.want {
			t.Errorf("%s: the message is %q, want %q", name, status.Message, c.want)
		}
	}
}

// openFlow returns the status of a flow that is not suspended.
func openFlow(stats endpoint.ProducerStats) Status {
	stats.Intake, stats.QueueAvailable = delivery.SetIntake{Open: true, Dispatch: true}, stats.QueueMessage == ""
	return statusOf(flowstate.Flow{Name: "orders"}, time.Time{}, stats, jobs.Report(stats))
}

func TestAHaltedRunShowsNoCountsAndPromisesNothing(t *testing.T) {
	var out strings.Builder
	r := run{Screen: &Screen{Out: &out}}
	halted := openFlow(endpoint.ProducerStats{
		Epoch: 1, BacklogJobs: 5, Failures: map[delivery.Stage]uint64{delivery.StageStore: 1},
		Failure: &delivery.Failed{Stage: delivery.StageStore, Cause: errors.New("damaged")},
	})
	if err := r.conclude(context.Canceled, []Status{halted}); err != nil {
		t.Fatal(err)
	}
	want := "orders: failed: the flow is halted: stage Store: damaged; remove the cause, then change spec.recoverNonce in the manifest and restart\n"
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
