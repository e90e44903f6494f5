// Package tracing records the OpenTelemetry spans of a job by the messaging semantic conventions.
// It uses only the OpenTelemetry API, so that the Go API forces no SDK on its users. Package otlp
// sets up the SDK for this project's programs.
//
// Invariants:
//   - A job's trace travels in its headers traceparent and tracestate. The digest of a job ignores
//     both, so tracing changes neither deduplication nor a stored format.
//   - A job's headers are copied, never modified, and never grow beyond the protocol's limits.
//   - No span holds a payload, a header or the reason that a handler gave.
package tracing
