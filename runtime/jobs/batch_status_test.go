package jobs

import (
	"testing"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
)

func TestKeepsFailing(t *testing.T) {
	healthy := delivery.BindingStats{Worker: delivery.Worker{Pool: "p", Revision: "old"}}
	paused := delivery.BindingStats{Worker: delivery.Worker{Pool: "p", Revision: "new"}}
	for name, c := range map[string]struct {
		stored   int64
		failures batches.Failures
		workers  []delivery.BindingStats
		want     bool
	}{
		"no failure":            {stored: 20},
		"a flaky call":          {stored: 20, failures: batches.Failures{Count: 2, Job: "a"}},
		"failures in a row":     {stored: 20, failures: batches.Failures{Count: 3, Job: "a"}, want: true},
		"the last job fails":    {stored: 1, failures: batches.Failures{Count: 1, Job: "a"}, want: true},
		"no failure is retried": {stored: 20, failures: batches.Failures{Count: 9}},
		"one worker is paused":  {stored: 20, workers: []delivery.BindingStats{paused, healthy}},
		"all are paused":        {stored: 20, workers: []delivery.BindingStats{paused, {PauseReason: "500"}}, want: true},
	} {
		var stats endpoint.ProducerStats
		stats.Bindings = c.workers
		stats.Paused = []delivery.RevisionStats{{Pool: "p", Revision: "new"}}
		if got := keepsFailing(&batches.Batch{Counts: batches.Counts{Stored: c.stored}, Failures: c.failures}, stats); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
