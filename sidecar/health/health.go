// Package health answers kubelet's probes over HTTP. It exports the server that the sidecars and
// the scaler share.
// This package is plumbing; most programs need only the packages workpulling and client.
package health

import (
	"context"
	"net/http"

	"github.com/workpulling/workpulling/internal/process/health"
)

// Check returns nil when fine, otherwise an error that says what is missing.
type Check = health.Check

// Checks are the Startup, Readiness and Liveness probes. A nil check always passes.
type Checks = health.Checks

// Serve answers /startupz, /readyz and /healthz on address until ctx ends.
func Serve(ctx context.Context, address string, checks Checks) error {
	return health.Serve(ctx, address, checks)
}

// ServeHTTP serves a small plain-HTTP endpoint of the pod on address until ctx ends.
func ServeHTTP(ctx context.Context, address string, handler http.Handler) error {
	return health.ServeHTTP(ctx, address, handler)
}
