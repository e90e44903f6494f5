package producer

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// scrapeTimeout bounds how long a scrape waits for the producer.
const scrapeTimeout = 5 * time.Second

var problemDesc = prometheus.NewDesc("workpulling_flow_problem",
	"1 for each problem that the producer reports, by its reason in the status. Other reasons have no series.", []string{"reason"}, nil)

// ProblemGauge exports the problems that a flow's status shows, so that alerts can see them. It reads
// a producer's report at each scrape. After an error, the scrape has no problems.
type ProblemGauge func(context.Context) (*protocolv1.FlowStats, error)

// Describe implements prometheus.Collector.
func (ProblemGauge) Describe(out chan<- *prometheus.Desc) { out <- problemDesc }

// Collect implements prometheus.Collector.
func (g ProblemGauge) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	report, err := g(ctx)
	if err != nil {
		return
	}
	reasons := map[string]bool{} // a repeated series would fail the whole scrape
	for _, p := range (flowstate.Flow{}).Problems(report) {
		reasons[p.Reason] = true
	}
	for reason := range reasons {
		out <- prometheus.MustNewConstMetric(problemDesc, prometheus.GaugeValue, 1, reason)
	}
}
