package heap

import (
	"maps"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const (
	// baseBytes is what a sidecar without jobs takes of its limit.
	baseBytes = 12 << 20
	// minUsableBytes keeps a sidecar working, as far as it can, under a limit that leaves it nothing.
	minUsableBytes = 16 << 20
	// logEvery paces the log of one buffer.
	logEvery = time.Minute
)

// Remedy is what a user can do when a sidecar takes less than its settings allow.
const Remedy = runtimeconfig.MemoryRemedy

// Budget divides the memory of one sidecar among its buffers, and counts how often each was full.
type Budget struct {
	limit int64
	log   logr.Logger
	usage usage

	mu        sync.Mutex
	throttled map[string]uint64
	logged    map[string]time.Time
}

// NewBudget returns the budget of a process whose heap may take limit bytes, or nil if limit is 0.
func NewBudget(log logr.Logger, limit int64) *Budget {
	if limit <= 0 {
		return nil
	}
	return &Budget{limit: limit, log: log, throttled: map[string]uint64{}, logged: map[string]time.Time{}}
}

// Share returns one nth of the memory that jobs may take. A nil Budget returns 0, for no bound.
func (b *Budget) Share(n int64) int64 {
	if b == nil {
		return 0
	}
	return max(b.limit-baseBytes, minUsableBytes) / n
}

// Throttle notes that work waits, or is refused, because a buffer is full.
func (b *Budget) Throttle(buffer string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.throttled[buffer]++
	if now := time.Now(); now.Sub(b.logged[buffer]) >= logEvery { //nolint:forbidigo // pacing of the log
		b.logged[buffer] = now
		b.log.Info("Taking less to stay within the memory limit; to take more, "+Remedy, "buffer", buffer)
	}
}

// Throttled returns the number of calls of Throttle for each buffer. A nil Budget has none.
func (b *Budget) Throttled() map[string]uint64 {
	counts := map[string]uint64{}
	if b != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		maps.Copy(counts, b.throttled)
	}
	return counts
}
