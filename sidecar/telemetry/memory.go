package telemetry

import "github.com/prometheus/client_golang/prometheus"

// RegisterMemory registers how often each buffer made the sidecar take less.
func RegisterMemory(registry prometheus.Registerer, throttled func() map[string]uint64) {
	desc := prometheus.NewDesc("workpulling_memory_throttled_total",
		"Times that work waited or was refused because a buffer had used its share of the memory limit.", []string{"buffer"}, nil)
	registry.MustRegister(throttling{desc, throttled})
}

type throttling struct {
	desc   *prometheus.Desc
	counts func() map[string]uint64
}

// Describe implements prometheus.Collector.
func (t throttling) Describe(out chan<- *prometheus.Desc) { out <- t.desc }

// Collect implements prometheus.Collector.
func (t throttling) Collect(out chan<- prometheus.Metric) {
	for buffer, n := range t.counts() {
		out <- prometheus.MustNewConstMetric(t.desc, prometheus.CounterValue, float64(n), buffer)
	}
}
