package producer

import (
	"math"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/runtime/waits"
	"github.com/workpulling/workpulling/sidecar/producer/internal/sourcejobs"
)

func TestSourcesReadAheadAndAskForSlots(t *testing.T) {
	type counts = delivery.JobCounts
	const depth, none = 1000, math.MaxInt32
	for name, c := range map[string]struct {
		stats        delivery.Stats
		full         bool
		rate         float64
		room, wanted int
	}{
		"no worker":          {stats: delivery.Stats{SlotLimit: none}, room: 1, wanted: 1000},
		"no worker, one job": {stats: delivery.Stats{SlotLimit: none, Jobs: counts{Runnable: 1}, WantedSlots: 1}, wanted: 1001},
		"busy slots":         {stats: delivery.Stats{SlotLimit: none, Slots: 10, Jobs: counts{Running: 10, Runnable: 5}, WantedSlots: 15}, room: 15, wanted: 1015},
		"short jobs":         {stats: delivery.Stats{SlotLimit: none, Slots: 10}, rate: 2000, room: 500, wanted: 1000},
		"a flow's limit":     {stats: delivery.Stats{SlotLimit: 3, Slots: 10, Jobs: counts{Running: 3, Blocked: 6}, Startable: 6, WantedSlots: 3}, wanted: 3},
		"blocked keys":       {stats: delivery.Stats{SlotLimit: none, Slots: 10, Jobs: counts{Running: 3, Blocked: 90}, WantedSlots: 3}, room: 20, wanted: 4},
		"scheduled jobs":     {stats: delivery.Stats{SlotLimit: none, Jobs: counts{Scheduled: 90}}, room: 1, wanted: 1},
		"full of scheduled":  {stats: delivery.Stats{SlotLimit: none, Jobs: counts{Scheduled: 90}}, full: true},
		"no backlog allowed": {stats: delivery.Stats{SlotLimit: none}, full: true, wanted: 1000},
	} {
		n := c.stats.Jobs
		r := readAhead{
			flow: &endpoint.ProducerStats{Stats: c.stats, BacklogFull: c.full},
			own:  sourcejobs.Counts{Unfinished: n.Scheduled + n.Blocked + n.Runnable + n.Running},
		}
		room, _ := r.room(c.rate)
		if wanted := min(c.stats.WantedSlots+r.slotsFor(depth), c.stats.SlotLimit); room != c.room || wanted != c.wanted {
			t.Errorf("%s: room for %d jobs and %d wanted slots, want %d and %d", name, room, wanted, c.room, c.wanted)
		}
	}
}

func TestASourceGetsItsOwnShare(t *testing.T) {
	type (
		counts = delivery.JobCounts
		own    = sourcejobs.Counts
	)
	direct := counts{Running: 2, Runnable: 200}
	for name, c := range map[string]struct {
		flow               counts
		own                own
		maxJobs, backedOff int
		limited            int64
		full, limitsKeys   bool
		want               [3]int // room, room with credit, and slots for 1000 messages
	}{
		"behind direct jobs":           {flow: direct, own: own{Unfinished: 1}, want: [3]int{3, 0, 1000}},
		"its share is stored":          {flow: direct, own: own{Unfinished: 4}, want: [3]int{0, 0, 1000}},
		"direct jobs fill the backlog": {flow: direct, full: true, want: [3]int{0, 4, 1000}},
		"its own jobs are delayed":     {flow: counts{Runnable: 200, Scheduled: 9}, own: own{Unfinished: 9, Timed: 9}, want: [3]int{4, 0, 1000}},
		"direct jobs are in back-off":  {flow: counts{Runnable: 9, Scheduled: 9}, backedOff: 9, own: own{Unfinished: 9, Timed: 9}, want: [3]int{0, 0, 1000}},
		"direct jobs are delayed":      {flow: counts{Runnable: 9, Scheduled: 900}, own: own{Unfinished: 9, Keyed: 9}, want: [3]int{0, 0, 1000}},
		"near its limit":               {own: own{DeadLetters: 48}, maxJobs: 50, want: [3]int{2, 0, 2}},
		"above a lowered limit":        {flow: counts{Scheduled: 90}, own: own{Unfinished: 90, Timed: 90}, maxJobs: 50},
		"dead letters are uncounted":   {own: own{Incomplete: true}, maxJobs: 50},

		"six keys seen once": {flow: counts{Running: 2, Runnable: 4}, own: own{Unfinished: 6, Keyed: 6}, limitsKeys: true, want: [3]int{0, 0, 6}},
		"three keys repeat":  {flow: counts{Running: 2, Runnable: 1, Blocked: 3}, own: own{Unfinished: 6, Keyed: 6}, limitsKeys: true, want: [3]int{0, 0, 1}},
		"jobs without keys":  {flow: counts{Running: 2, Runnable: 4}, own: own{Unfinished: 6}, limitsKeys: true, want: [3]int{0, 0, 1000}},

		"its task is limited":     {flow: counts{Running: 1, Runnable: 1, Blocked: 90}, limited: 90, own: own{Unfinished: 92}, want: [3]int{0, 0, 1}},
		"direct jobs are limited": {flow: counts{Running: 2, Runnable: 2, Blocked: 90}, limited: 90, own: own{Unfinished: 4, Keyed: 4}, want: [3]int{0, 0, 1000}},
	} {
		stats := delivery.Stats{Slots: 2, SlotLimit: math.MaxInt32, Jobs: c.flow, Startable: c.flow.Runnable, BacklogJobs: c.flow.Runnable + c.flow.Blocked}
		stats.Waits[waits.StartTime] = int64(c.flow.Scheduled - c.backedOff)
		stats.Waits[waits.Backoff] = int64(c.backedOff)
		stats.Waits[waits.TaskRate] = c.limited
		r := readAhead{flow: &endpoint.ProducerStats{Stats: stats, BacklogFull: c.full}, own: c.own, maxJobs: c.maxJobs, limitsKeys: c.limitsKeys}
		room, withCredit := r.room(0)
		if got := [3]int{room, withCredit, r.slotsFor(1000)}; got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestMinJobsReadsFurtherAhead(t *testing.T) {
	type (
		counts = delivery.JobCounts
		own    = sourcejobs.Counts
	)
	for name, c := range map[string]struct {
		flow          counts
		own           own
		bytes         int64
		maxJobs, want int
		full          bool
	}{
		"no job":                 {want: 100},
		"some jobs":              {flow: counts{Runnable: 30}, own: own{Unfinished: 30}, want: 70},
		"enough jobs":            {flow: counts{Runnable: 100}, own: own{Unfinished: 100}},
		"behind direct jobs":     {flow: counts{Runnable: 300}, want: 100},
		"delayed jobs":           {flow: counts{Runnable: 10, Scheduled: 200}, own: own{Unfinished: 210, Timed: 200}, want: 90},
		"only delayed jobs":      {flow: counts{Scheduled: 200}, own: own{Unfinished: 200, Timed: 200}, want: 100},
		"near half of the jobs":  {flow: counts{Runnable: 480}, own: own{Unfinished: 10}, want: 20},
		"half of the bytes":      {flow: counts{Runnable: 10}, own: own{Unfinished: 10}, bytes: 500},
		"a full backlog":         {flow: counts{Runnable: 10}, own: own{Unfinished: 10}, full: true},
		"near the source's most": {own: own{DeadLetters: 95}, maxJobs: 100, want: 5},
	} {
		stats := delivery.Stats{
			SlotLimit: math.MaxInt32, Jobs: c.flow, Startable: c.flow.Runnable,
			BacklogJobs: c.flow.Runnable + c.flow.Scheduled, BacklogMaxJobs: 1000, BacklogBytes: c.bytes, BacklogMaxBytes: 1000,
		}
		stats.Waits[waits.StartTime] = int64(c.flow.Scheduled)
		r := readAhead{flow: &endpoint.ProducerStats{Stats: stats, BacklogFull: c.full}, own: c.own, minJobs: 100, maxJobs: c.maxJobs}
		if room, _ := r.room(0); room != c.want {
			t.Errorf("%s: room for %d jobs, want %d", name, room, c.want)
		}
	}
}

func TestFinishRateStartsAgainWithItsCounter(t *testing.T) {
	var rate finishRate
	for second, c := range []struct {
		finished uint64
		want     float64
	}{{500, 0}, {600, 100}, {10, 0}, {30, 20}} {
		if got := rate.update(time.Unix(int64(second), 0), c.finished); got != c.want {
			t.Errorf("second %d: the rate is %v, want %v", second, got, c.want)
		}
	}
}

func TestOnlyItsServiceAccountReportsForASource(t *testing.T) {
	r := &sourceRegistry{document: func() runtimeconfig.Producer {
		return runtimeconfig.Producer{Namespace: "shop", Sources: []runtimeconfig.ProducerSource{{Name: "inbox", ServiceAccount: "reader"}}}
	}}
	for _, c := range []struct {
		account, source string
		want            codes.Code
	}{
		{"shop:reader", "inbox", codes.OK},
		{"shop:web", "inbox", codes.PermissionDenied},
		{"other:reader", "inbox", codes.PermissionDenied},
		{"shop:reader", "unknown", codes.NotFound},
	} {
		if got := status.Code(r.admit(transport.Submitter{Subject: "system:serviceaccount:" + c.account}, c.source)); got != c.want {
			t.Errorf("%s reports for %s: %s, want %s", c.account, c.source, got, c.want)
		}
	}
}
