// Package settings holds the defaults and limits that the Go API and the sidecars share. Defaults
// that only the state machines apply are in runtime/delivery. A test in api/v1alpha1 compares both
// with the defaults of the CRDs.
package settings

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// The defaults of a flow.
const (
	DefaultPayloadBytes        = 1 << 20
	DefaultResultBytes         = 1 << 20
	DefaultDeduplicationWindow = 10 * time.Minute
	DefaultOperationTimeout    = 10 * time.Second
	// DefaultConnectionKey is the key of the Secret that holds a PostgreSQL connection string.
	DefaultConnectionKey = "dsn"
	// DefaultCAKey is the key of the Secret that holds a certificate authority.
	DefaultCAKey = "ca.crt"
)

// DiscoveryDelay is how long after its start workers may fail to find a producer: managed clusters
// cache DNS answers for 30 s, and a dial of the old address must then time out.
const DiscoveryDelay = 35 * time.Second

// PositiveOr returns value if it is positive, and otherwise fallback.
func PositiveOr[T ~int | ~int64](value, fallback T) T {
	if value > 0 {
		return value
	}
	return fallback
}

// ResultLimit returns the size limit of one result, or 0 if bounds has no room for any. It lowers
// the requested limit to fit bounds, so that no result is removed as soon as it is stored.
func ResultLimit(requested int64, bounds queue.ResultBounds) int {
	if bounds.MaxBytes <= queue.ResultOverhead {
		return 0
	}
	requested = PositiveOr(requested, DefaultResultBytes)
	return int(min(requested, protocol.MaxResultBytes, bounds.MaxBytes-queue.ResultOverhead))
}
