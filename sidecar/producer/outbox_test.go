package producer

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
)

func TestAFlowMissesItsOutboxForAWeek(t *testing.T) {
	now := time.Date(2027, 1, 9, 23, 0, 0, 0, time.UTC)
	for day, want := range map[string]string{"2027-01-09": "2027-01-09", "2027-01-02": "2027-01-02", "2027-01-01": "", "damaged": "", "": ""} {
		var record outboxRecord
		record.day.Store(&day)
		if got := record.recentDay(now); got != want {
			t.Errorf("the record %q gives %q, want %q", day, got, want)
		}
	}
}

func TestAnOutboxReadsAheadByTheFlowsTotals(t *testing.T) {
	type counts = delivery.JobCounts
	busy := counts{Running: 2, Runnable: 200}
	for name, c := range map[string]struct {
		jobs                        counts
		deadLetters                 int64
		minJobs, maxJobs, overtaken int
		full                        bool
		want                        [2]int // room, and room with credit
	}{
		"an empty flow":           {want: [2]int{4, 0}},
		"a backlog":               {jobs: busy},
		"below its minimum":       {jobs: busy, minJobs: 300, want: [2]int{98, 0}},
		"near its limit":          {deadLetters: 48, maxJobs: 50, want: [2]int{2, 0}},
		"overtaken":               {jobs: busy, overtaken: 9, want: [2]int{5, 0}},
		"overtaken while full":    {jobs: busy, overtaken: 9, full: true, want: [2]int{0, 5}},
		"overtaken above a limit": {jobs: busy, overtaken: 9, maxJobs: 50},
	} {
		stats := delivery.Stats{
			Slots: 2, SlotLimit: 2, Jobs: c.jobs, DeadLetters: c.deadLetters, BacklogJobs: c.jobs.Runnable, Startable: c.jobs.Runnable,
			BacklogMaxJobs: 10_000, BacklogMaxBytes: 1 << 30,
		}
		r := readAhead{
			flow:   &endpoint.ProducerStats{Stats: stats, BacklogFull: c.full},
			outbox: true, minJobs: c.minJobs, maxJobs: c.maxJobs, overtaken: c.overtaken,
		}
		r.own = r.flowTotals()
		room, withCredit := r.room(0)
		if diff := cmp.Diff(c.want, [2]int{room, withCredit}); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
