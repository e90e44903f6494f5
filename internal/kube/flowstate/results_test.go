package flowstate

import (
	"strings"
	"testing"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestStatusNamesTheWindowInEffect(t *testing.T) {
	for seconds, want := range map[int64]string{30: "after 30 s", 2500: "after about 40 min", 20_000: "after about 5 h"} {
		if got := (Flow{}).evictedResults(&protocolv1.FlowStats{ShortenedWindowSeconds: seconds}).Message(); !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}

func TestTheAdviceOnMaxBytesHasOneDirection(t *testing.T) {
	volume := &protocolv1.VolumeUsage{SizeBytes: 64 << 20, UsedBytes: 63 << 20, QueueBytes: 63 << 20}
	for name, c := range map[string]struct {
		report       *protocolv1.FlowStats
		lower, raise bool
	}{
		"evictions":               {report: &protocolv1.FlowStats{EvictedResults: 1}, raise: true},
		"a nearly full volume":    {report: &protocolv1.FlowStats{QueueAvailable: true, Volume: volume}, lower: true},
		"both":                    {report: &protocolv1.FlowStats{QueueAvailable: true, Volume: volume, EvictedResults: 1}},
		"full, with a step":       {report: &protocolv1.FlowStats{QueueCode: runtimeconfig.QueueFull, Volume: volume, ResultsAtRisk: "ann|may"}},
		"full, with too many ids": {report: &protocolv1.FlowStats{QueueCode: runtimeconfig.QueueFull, Volume: volume, ShortenedWindowSeconds: 600}},
	} {
		c.report.State = runtimeconfig.StateRunning
		var advice string
		for _, p := range (Flow{Queue: v1alpha1.QueueLocal}).Problems(c.report) {
			advice += p.Remedy + "\n"
		}
		if strings.Contains(advice, "or spec.results.maxBytes") != c.lower || strings.Contains(advice, "raise that limit") != c.raise {
			t.Errorf("%s:\n%s", name, advice)
		}
	}
}
