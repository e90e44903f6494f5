package source

import (
	"github.com/prometheus/client_golang/prometheus"

	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

var (
	stateMetric = prometheus.NewDesc("workpulling_source_state",
		"1 for the reason that describes the source now. A pod that is not the active one stays at Connecting.", []string{"reason"}, nil)
	depthMetric = prometheus.NewDesc("workpulling_source_depth",
		"Messages that wait at the broker or are being stored. Absent while that is unknown.", nil, nil)
	storedMetric = prometheus.NewDesc("workpulling_source_stored_total",
		"Messages that were stored in the flow and acknowledged at the broker.", nil, nil)
	asideMetric = prometheus.NewDesc("workpulling_source_set_aside",
		"Messages at the broker that cannot become jobs.", nil, nil)
	skippedMetric = prometheus.NewDesc("workpulling_source_skipped_repeats_total",
		"RabbitMQ messages that did not run because they had the id and content of an earlier one.", nil, nil)
	jobsMetric = prometheus.NewDesc("workpulling_source_jobs",
		"Unfinished jobs and dead letters of the source, which exist only in the flow.", nil, nil)
	blockedMetric = prometheus.NewDesc("workpulling_source_read_ahead_blocked",
		"1 if dead letters or jobs that cannot start keep the source from reading, and otherwise 0.", nil, nil)
)

// Collector exports the status that it returns.
type Collector func() *pb.SourceStatus

// Describe implements prometheus.Collector.
func (Collector) Describe(out chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{stateMetric, depthMetric, storedMetric, asideMetric, skippedMetric, jobsMetric, blockedMetric} {
		out <- desc
	}
}

// Collect implements prometheus.Collector.
func (c Collector) Collect(out chan<- prometheus.Metric) {
	status := c()
	out <- prometheus.MustNewConstMetric(stateMetric, prometheus.GaugeValue, 1, status.GetReason())
	out <- prometheus.MustNewConstMetric(storedMetric, prometheus.CounterValue, float64(status.GetStoredTotal()))
	out <- prometheus.MustNewConstMetric(asideMetric, prometheus.GaugeValue, float64(status.GetSetAside()))
	out <- prometheus.MustNewConstMetric(skippedMetric, prometheus.CounterValue, float64(status.GetSkippedRepeats()))
	if jobs := status.GetJobs(); jobs != nil {
		blocked := 0.0
		if jobs.GetReadAheadBlocked() {
			blocked = 1
		}
		out <- prometheus.MustNewConstMetric(jobsMetric, prometheus.GaugeValue, float64(jobs.GetUnfinished()+jobs.GetDeadLetters()))
		out <- prometheus.MustNewConstMetric(blockedMetric, prometheus.GaugeValue, blocked)
	}
	if status.Depth != nil {
		out <- prometheus.MustNewConstMetric(depthMetric, prometheus.GaugeValue, float64(status.GetDepth()))
	}
}
