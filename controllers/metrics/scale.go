package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	crmetrics "sigs.k8s.io/controller-runtime/pkg/metrics"

	"github.com/workpulling/workpulling/internal/scaling/autoscale"
)

// scaleMetric is one number for autoscalers, of one kind.
type scaleMetric struct {
	kind   autoscale.Kind
	metric autoscale.Metric
	desc   *prometheus.Desc
}

// scaleMetrics collects them from a snapshot at each scrape.
type scaleMetrics struct {
	look    func() autoscale.Snapshot
	metrics []scaleMetric
}

// RegisterScaleMetrics registers the numbers that autoscalers go by. look returns those of the moment, and none where this process does not lead.
// A number that is not known has no series.
func RegisterScaleMetrics(registry crmetrics.RegistererGatherer, look func() autoscale.Snapshot) {
	collector := scaleMetrics{look: look}
	add := func(kind autoscale.Kind, metric autoscale.Metric, name, help string) {
		desc := prometheus.NewDesc("workpulling_operator_scale_"+name, help+" Absent while unknown.", []string{"namespace", string(kind)}, nil)
		collector.metrics = append(collector.metrics, scaleMetric{kind, metric, desc})
	}
	add(autoscale.Flow, autoscale.Backlog, "flow_backlog_jobs", "Jobs of a flow that no worker holds, those in a back-off included, by the newest report.")
	add(autoscale.Flow, autoscale.InFlight, "flow_in_flight_jobs", "Jobs of a flow that workers hold, by the newest report.")
	add(autoscale.Flow, autoscale.OldestAge, "flow_oldest_age_seconds", "How long the oldest due job of a flow has waited to start.")
	add(autoscale.Pool, autoscale.Backlog, "pool_backlog_jobs", "A pool's share of the deliverable jobs waiting in its flows.")
	add(autoscale.Pool, autoscale.InFlight, "pool_in_flight_jobs", "Jobs that the workers of a pool hold.")
	add(autoscale.Pool, autoscale.OldestAge, "pool_oldest_age_seconds", "How long the oldest job that waits for a pool has waited.")
	add(autoscale.Pool, autoscale.Desired, "pool_desired_workers", "Workers that a pool needs for the jobs that run or could start: "+
		"their number divided by spec.concurrency, rounded up.")
	registry.MustRegister(collector)
}

// Describe implements prometheus.Collector.
func (s scaleMetrics) Describe(out chan<- *prometheus.Desc) {
	for _, m := range s.metrics {
		out <- m.desc
	}
}

// Collect implements prometheus.Collector.
func (s scaleMetrics) Collect(out chan<- prometheus.Metric) {
	for subject, numbers := range s.look() {
		for _, m := range s.metrics {
			if m.kind != subject.Kind {
				continue
			}
			if value, err := numbers.Value(subject, m.metric); err == nil {
				out <- prometheus.MustNewConstMetric(m.desc, prometheus.GaugeValue, float64(value), subject.Namespace, subject.Name)
			}
		}
	}
}
