package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/tasks"
)

// emitTasks emits the series of each task. tasks.Table bounds their number.
func (p *Producer) emitTasks(report tasks.Report, out chan<- prometheus.Metric) {
	for i := range report.Rows {
		row := &report.Rows[i]
		count := func(outcome protocol.Outcome, n uint64) {
			out <- prometheus.MustNewConstMetric(p.taskAttempts, prometheus.CounterValue, float64(n), row.Type, outcome.String())
		}
		count(protocol.Confirmed, row.Confirmed)
		count(protocol.Nacked, row.Nacked)
		count(protocol.Rejected, row.Rejected)
		count(protocol.Abandoned, row.Abandoned)
		count(protocol.Delayed, row.Delayed)
		out <- taskHistogram(p.taskDuration, &row.Duration, row.Type)
		out <- taskHistogram(p.taskWait, &row.Wait, row.Type)
	}
}

func taskHistogram(desc *prometheus.Desc, h *tasks.Histogram, name string) prometheus.Metric {
	buckets := make(map[float64]uint64, len(tasks.Bounds))
	var total uint64
	for i, bound := range tasks.Bounds {
		total += h.Buckets[i]
		buckets[bound.Seconds()] = total
	}
	return prometheus.MustNewConstHistogram(desc, h.Count, h.Seconds, buckets, name)
}
