package telemetry

import "github.com/prometheus/client_golang/prometheus"

// RegisterCallbacks registers the state of the flow's callback. A failure is empty while it works.
func RegisterCallbacks(registry prometheus.Registerer, status func() (pending int64, failure string)) {
	registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "workpulling_flow_pending_callbacks",
			Help: "Outcomes that the callback has not delivered yet.",
		}, func() float64 {
			pending, _ := status()
			return float64(pending)
		}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "workpulling_flow_callback_failing",
			Help: "1 while the callback's receiver does not accept outcomes.",
		}, func() float64 {
			_, failure := status()
			return flag(failure != "")
		}),
	)
}
