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
		stats := endpoint.ProducerStats{Stats: c.stats, BacklogFull: c.full}
		if room, wanted := roomForSources(stats, c.rate), wantedWithDepth(stats, depth); room != c.room || wanted != c.wanted {
			t.Errorf("%s: room for %d jobs and %d wanted slots, want %d and %d", name, room, wanted, c.room, c.wanted)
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
