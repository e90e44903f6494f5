package endpoint

import (
	"context"
	"encoding/json/v2"
	"math"
	"sync"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/internal/retention"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// usageKey is the metadata key of the retention.Usage.
	usageKey = "usage"
	// evictionKey is where release 0.7 stored the end of the newest job whose result it had evicted. The usage replaces it.
	evictionKey = "f/0000000000000000"
)

// windowKeeper decides how long a finished job's id, log and input stay: for the deduplication window,
// or with delivery.ControllerConfig.ExtendedWindow for as long as they fit. The log and input then go
// with the result, and the id only when the ids alone do not fit.
type windowKeeper struct {
	maintenance

	mu                sync.Mutex // guards all below
	minimum           time.Duration
	bounds            queue.ResultBounds // zero unless the window is extended
	usage             retention.Usage
	restored, unsaved bool
	// shortenedAt is when ids last had to make room under the current bounds.
	shortenedAt time.Time
}

func (k *windowKeeper) configure(config delivery.ControllerConfig) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.minimum = config.DeduplicationWindow
	if k.bounds != config.ExtendedWindow {
		k.shortenedAt = time.Time{}
	}
	k.bounds = config.ExtendedWindow
}

// extended needs the lock.
func (k *windowKeeper) extended() bool { return k.bounds != queue.ResultBounds{} }

// current returns the deduplication window in effect.
func (k *windowKeeper) current() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.currentLocked()
}

func (k *windowKeeper) currentLocked() time.Duration {
	return max(k.minimum, k.usage.IDs.Age(k.clock.Now(), k.bounds.MaxAge))
}

// shortened returns the window in effect if ids have lately had to go within the retention, and otherwise 0.
func (k *windowKeeper) shortened() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if window := k.currentLocked(); window < k.bounds.MaxAge && k.clock.Since(k.shortenedAt) < evictionMemory {
		return window
	}
	return 0
}

// eviction returns what goes with a result now.
func (k *windowKeeper) eviction() queue.Eviction {
	k.mu.Lock()
	defer k.mu.Unlock()
	eviction := queue.Eviction{Result: true, History: k.extended(), ForgetAfter: k.currentLocked()}
	if k.minimum <= 0 { // the queue has a window of its own
		eviction.ForgetAfter = math.MaxInt64
	}
	return eviction
}

// resultAge shortens the retention to the age of the oldest job that fits. Logs and inputs evict no
// result within the minimum window, because its caller may still wait for it.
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
	size := retention.Size(batch)
	if size.Data == 0 {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.extended() && k.usage.Add(k.clock.Now(), size, k.bounds) {
		k.unsaved = true
	}
}

// evict notes that the queue has removed the results of the jobs that had ended by then.
func (k *windowKeeper) evict(endedBy time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.usage.Evict(endedBy)
	if !k.extended() { // otherwise the ids keep their jobs listed
		k.usage.Unlist(endedBy)
	}
	k.unsaved = true
}

// applyBounds shortens the window to the jobs that fit.
func (k *windowKeeper) applyBounds(ctx context.Context) error {
	err := k.restore(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	now, before := k.clock.Now(), k.usage.IDs.Horizon
	k.usage.Trim(now, k.bounds)
	if k.usage.IDs.Horizon.After(before) {
		k.shortenedAt = now
		k.usage.Unlist(k.usage.IDs.Horizon)
	}
	return err
}

// unlistedTo returns the end of the newest job that may have left the lists early, or the zero time.
func (k *windowKeeper) unlistedTo(ctx context.Context) (time.Time, error) {
	err := k.applyBounds(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.usage.UnlistedTo, err
}

// save stores the usage once for each span and eviction, so a restart loses the count of at most one span.
func (k *windowKeeper) save(ctx context.Context) error {
	k.mu.Lock()
	if !k.restored || !k.unsaved {
		k.mu.Unlock()
		return nil
	}
	value, err := json.Marshal(k.usage)
	k.unsaved = false
	k.mu.Unlock()
	if err != nil {
		return err
	}
	return k.queue.WriteMetadata(ctx, k.queue.currentEpoch(), []queue.Metadata{{Key: evictionKey}, {Key: usageKey, Value: value}}, nil)
}

// restore reads what an earlier producer has counted, once.
func (k *windowKeeper) restore(ctx context.Context) error {
	k.mu.Lock()
	restored := k.restored
	k.mu.Unlock()
	if restored {
		return nil
	}
	values, err := k.queue.ReadMetadata(ctx, []string{usageKey, evictionKey})
	damaged, err := queue.DamagedKeys(err)
	if err != nil {
		return err
	}
	var stored retention.Usage
	if json.Unmarshal(values[0], &stored) != nil { // the queue still bounds the results
		stored = retention.Usage{}
	}
	var eviction struct {
		EndedAt int64 `json:"e"`
	}
	if json.Unmarshal(values[1], &eviction) == nil {
		stored.Unlist(time.UnixMicro(eviction.EndedAt))
	}
	if len(damaged) > 0 { // nothing says any longer which jobs were evicted
		stored.Unlist(k.clock.Now())
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.restored {
		k.usage.Continue(stored)
		k.unsaved = k.unsaved || len(damaged) > 0
	}
	k.restored = true
	return nil
}
