package telemetry

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/workpulling/workpulling/internal/process/servermetrics"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Certificate is what a sidecar serves with, such as a transport.Certificate.
type Certificate = servermetrics.Certificate

// RegisterCertificate registers gauges about the served certificate and the trusted CA bundle.
func RegisterCertificate(registry prometheus.Registerer, certificate Certificate, bundle func() (transport.Bundle, error)) {
	servermetrics.RegisterCertificate(registry, certificate, bundle)
}

// Handler serves what a registry gathers at GET /metrics, and nothing else.
func Handler(gatherer prometheus.Gatherer) http.Handler { return servermetrics.Handler(gatherer) }
