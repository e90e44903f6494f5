package delivery

import (
	"context"
	"errors"
	"math"
	"time"
)

// operationSize is the size of one write or read of the queue.
type operationSize struct{ rows, bytes int }

// sizeLimit adapts the size of operations to the queue's speed. An operation that is too large for
// its deadline would otherwise fail at every try.
type sizeLimit struct {
	lowered operationSize // valid once timeout is set
	timeout time.Duration // how long the last operation that timed out took; only the host knows the deadline

	sent   operationSize
	sentAt Now
}

const (
	// shrinkFactor is large, because each timeout wastes a whole deadline, and the next write may
	// have to wait for what the network has buffered of the last.
	shrinkFactor = 8
	// Smaller operations than these shares of the largest would hardly be faster.
	minRowsShare  = 64
	minBytesShare = 256
	// A limit grows by at most maxGrowth at a time, and up to what takes targetShare of the deadline.
	maxGrowth   = 2
	targetShare = 2.0 / 3
)

// within returns the limit for operations whose size on a fast queue is largest.
func (l *sizeLimit) within(largest operationSize) operationSize {
	if l.timeout == 0 {
		return largest
	}
	return operationSize{
		rows:  min(max(l.lowered.rows, largest.rows/minRowsShare, 1), largest.rows),
		bytes: min(max(l.lowered.bytes, largest.bytes/minBytesShare), largest.bytes),
	}
}

func (l *sizeLimit) started(now Now, size operationSize) { l.sent, l.sentAt = size, now }

// finished lowers the limit after a timeout, and raises it after a success with time to spare.
func (l *sizeLimit) finished(now Now, err error) {
	took := max(now-l.sentAt, 1)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		l.timeout = took
		l.lowered = operationSize{rows: l.sent.rows / shrinkFactor, bytes: l.sent.bytes / shrinkFactor}
	case err == nil && l.timeout > 0:
		growth := min(maxGrowth, targetShare*float64(l.timeout)/float64(took))
		l.lowered.rows = max(l.lowered.rows, int(math.Ceil(growth*float64(l.sent.rows))))
		l.lowered.bytes = max(l.lowered.bytes, int(growth*float64(l.sent.bytes)))
	}
}
