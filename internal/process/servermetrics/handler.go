// Package servermetrics holds the metrics endpoint and the certificate metrics that the sidecars and
// the scaler share.
package servermetrics

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Handler serves what a registry gathers at GET /metrics, in the format that the scraper asks for, and nothing else: another path is
// a 404, another method a 405. A gathering that fails is a 500.
func Handler(gatherer prometheus.Gatherer) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(gatherer, promhttp.HandlerOpts{}))
	return mux
}
