package endpoint

import (
	"context"
	"encoding/json/v2"
	"sync"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/internal/retention"
	"github.com/workpulling/workpulling/runtime/queue"
)

// usageKey is the metadata key of the retention.Usage.
const usageKey = "usage"

// windowKeeper decides how long a finished job's id, log and input stay: for the deduplication window,
// or with delivery.ControllerConfig.ExtendedWindow for as long as they and the results fit.
type windowKeeper struct {
	maintenance
	restored bool // belongs to the caller of maintain

	mu      sync.Mutex // guards all below
	minimum time.Duration
	bounds  queue.ResultBounds // zero unless the window is extended
	usage   retention.Usage
	unsaved bool
}

func (k *windowKeeper) configure(config delivery.ControllerConfig) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.minimum = config.DeduplicationWindow
	k.bounds = config.ExtendedWindow
}

// extended needs the lock.
func (k *windowKeeper) extended() bool { return k.bounds != queue.ResultBounds{} }

// current returns the deduplication window in effect.
func (k *windowKeeper) current() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	// The queue reads its clock later. Without the margin, it would forget ids whose results are kept.
	return max(k.minimum, k.usage.Age(k.clock.Now().Add(k.interval), k.bounds.MaxAge))
}

// resultAge shortens the retention to the age of the oldest job that fits. Removing a result within
// the minimum window would free no log.
func (k *windowKeeper) resultAge(retention time.Duration) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.extended() {
		return retention
	}
	return min(retention, max(k.minimum, k.usage.Age(k.clock.Now(), retention)))
}

// add counts the jobs that a written batch has ended.
func (k *windowKeeper) add(batch *queue.Batch) {
	bytes := retention.Size(batch)
	if bytes == 0 {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.extended() && k.usage.Add(k.clock.Now(), bytes, k.bounds) {
		k.unsaved = true
	}
}

// evict notes that the queue has removed the results of the jobs that had ended by then.
func (k *windowKeeper) evict(endedBy time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.usage.Evict(endedBy)
}

// maintain applies the bounds. It stores the usage once for each span, so a restart loses the count of at most one.
func (k *windowKeeper) maintain(ctx context.Context) error {
	var err error
	if !k.restored {
		err = k.restore(ctx)
		k.restored = err == nil
	}
	k.mu.Lock()
	k.usage.Trim(k.clock.Now(), k.bounds)
	var value []byte
	if k.restored && k.unsaved {
		value, err = json.Marshal(k.usage)
		k.unsaved = false
	}
	k.mu.Unlock()
	if err != nil || value == nil {
		return err
	}
	return k.queue.WriteMetadata(ctx, k.queue.currentEpoch(), []queue.Metadata{{Key: usageKey, Value: value}}, nil)
}

func (k *windowKeeper) restore(ctx context.Context) error {
	evictedTo, err := k.queue.tasks.summaries.EvictedTo(ctx)
	if err != nil {
		return err
	}
	values, err := k.queue.ReadMetadata(ctx, []string{usageKey})
	if err != nil {
		return err
	}
	var stored retention.Usage
	if json.Unmarshal(values[0], &stored) != nil { // absent or damaged; the queue still bounds the results
		stored = retention.Usage{}
	}
	stored.Evict(evictedTo)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.usage.Continue(stored)
	return nil
}
