package standalone

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
)

func TestARunEndsOnlyWhenNoJobCanRunWithoutAPerson(t *testing.T) {
	for name, c := range map[string]struct {
		stats     delivery.Stats
		callbacks int64
		done      bool
		line      string
	}{
		"empty": {done: true, line: "0 stored, 0 in flight, 0 confirmed, 0 dead letters, 0 jobs/s"},
		"scheduled": {
			stats: delivery.Stats{DelayedJobs: 2, Jobs: delivery.JobCounts{Scheduled: 2}}, line: "2 stored (2 scheduled), 0 in flight",
		},
		"limited": {
			stats: delivery.Stats{BacklogJobs: 3, DelayedJobs: 1, Jobs: delivery.JobCounts{Scheduled: 1, Blocked: 3}},
			line:  "4 stored (1 scheduled, 3 blocked), 0 in flight",
		},
		"all behind a dead letter": {
			stats: delivery.Stats{BacklogJobs: 3, Jobs: delivery.JobCounts{Blocked: 3}, BlockedKeys: 1}, done: true,
			line: "1 keys wait behind a dead letter",
		},
		"some behind a dead letter, others limited": {
			stats: delivery.Stats{BacklogJobs: 3, Jobs: delivery.JobCounts{Blocked: 3}, BlockedKeys: 1, WantedSlots: 1},
		},
		"callbacks pending": {callbacks: 2, line: "2 callbacks pending"},
		"cancelled":         {stats: delivery.Stats{Cancelled: 5}, done: true, line: "0 confirmed, 5 cancelled, 0 dead letters"},
	} {
		c.stats.Phase = delivery.PhaseRunning
		status := statusOf("f", time.Time{}, endpoint.ProducerStats{Stats: c.stats, Intake: delivery.SetIntake{Dispatch: true}})
		status.PendingCallbacks = c.callbacks
		if status.done() != c.done {
			t.Errorf("%s: done is %v", name, status.done())
		}
		if got := line(status); !strings.Contains(got, c.line) {
			t.Errorf("%s: the line is %q, without %q", name, got, c.line)
		}
	}
}

func TestTheStatusReportsRefusalsOfAFullQueue(t *testing.T) {
	for name, c := range map[string]struct {
		full        bool
		fault, want string
	}{
		"full":          {full: true, fault: "no room", want: "no room; new jobs are refused until there is room, stored ones go on"},
		"room again":    {want: "no room; new jobs were refused within the last minute"},
		"another fault": {fault: "timeout", want: "timeout"},
	} {
		status := statusOf("f", time.Time{}, endpoint.ProducerStats{
			Stats: delivery.Stats{Phase: delivery.PhaseRunning, QueueFull: c.full}, RecentlyFull: errors.New("no room"),
			QueueAvailable: c.fault == "", QueueMessage: c.fault,
		})
		if status.Message != c.want {
			t.Errorf("%s: the message is %q, want %q", name, status.Message, c.want)
		}
	}
}
