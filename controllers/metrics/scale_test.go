package metrics

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/workpulling/workpulling/internal/scaling/autoscale"
)

// The snapshot of the moment is what is scraped. What is not known has no series, and neither has what is gone, nor anything on a process that
// does not lead.
func TestScaleMetrics(t *testing.T) {
	of := func(kind autoscale.Kind, name string) autoscale.Subject {
		return autoscale.Subject{Kind: kind, Namespace: "shop", Name: name}
	}
	snapshot := autoscale.Snapshot{
		of(autoscale.Flow, "orders"):  {Backlog: 7, InFlight: 2, OldestAge: 30},
		of(autoscale.Flow, "returns"): {Unknown: "its producer loads the queue"},
		of(autoscale.Pool, "packers"): {Backlog: 7, InFlight: 1, OldestAge: 30, Desired: 4},
		of(autoscale.Pool, "idle"):    {},
		of(autoscale.Pool, "lost"):    {Unknown: "flow returns: its producer loads the queue"},
	}
	registry := prometheus.NewRegistry()
	RegisterScaleMetrics(registry, func() autoscale.Snapshot { return snapshot })
	var samples []string
	gather := func() []string {
		t.Helper()
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		samples = nil
		for _, family := range families {
			for _, m := range family.GetMetric() {
				line := strings.TrimPrefix(family.GetName(), "workpulling_operator_scale_")
				for _, label := range m.GetLabel() {
					line += " " + label.GetName() + "=" + label.GetValue()
				}
				samples = append(samples, line)
			}
		}
		return samples
	}
	want := `
		flow_backlog_jobs flow=orders namespace=shop
		flow_in_flight_jobs flow=orders namespace=shop
		flow_oldest_age_seconds flow=orders namespace=shop
		pool_backlog_jobs namespace=shop pool=idle
		pool_backlog_jobs namespace=shop pool=packers
		pool_desired_workers namespace=shop pool=idle
		pool_desired_workers namespace=shop pool=packers
		pool_in_flight_jobs namespace=shop pool=idle
		pool_in_flight_jobs namespace=shop pool=packers
		pool_oldest_age_seconds namespace=shop pool=idle
		pool_oldest_age_seconds namespace=shop pool=packers`
	if got := strings.Join(gather(), "\n"); got != strings.TrimSpace(strings.ReplaceAll(want, "\t", "")) {
		t.Errorf("there are\n%s", got)
	}
	text := `
# HELP workpulling_operator_scale_pool_desired_workers Workers that a pool needs for the jobs that run or could start: their number divided by spec.concurrency, rounded up. Absent while unknown.
# TYPE workpulling_operator_scale_pool_desired_workers gauge
workpulling_operator_scale_pool_desired_workers{namespace="shop",pool="idle"} 0
workpulling_operator_scale_pool_desired_workers{namespace="shop",pool="packers"} 4
`
	if err := testutil.GatherAndCompare(registry, strings.NewReader(text), "workpulling_operator_scale_pool_desired_workers"); err != nil {
		t.Error(err)
	}
	if problems, err := testutil.GatherAndLint(registry); err != nil || len(problems) > 0 {
		t.Errorf("lint: %v, error %v", problems, err)
	}
	delete(snapshot, of(autoscale.Pool, "packers"))
	if got := strings.Join(gather(), "\n"); strings.Contains(got, "packers") || !strings.Contains(got, "idle") {
		t.Errorf("after packers is gone there are\n%s", got)
	}
	snapshot = nil
	if got := gather(); len(got) != 0 {
		t.Errorf("without a lead there are %q", got)
	}
}
