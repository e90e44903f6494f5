// Package appprobe evaluates the startup and readiness probes of a worker's app inside its pod, so
// that the sidecar knows their outcome without the API server.
//
// Invariants:
//   - A result counts only for the run of the app during which it was obtained.
//   - Every result can be obtained again, so a reset or a sidecar restart never stalls a worker.
//   - What a wrapped probe tells the kubelet does not depend on the sidecar.
package appprobe
