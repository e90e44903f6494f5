package endpoint

import (
	"context"
	"sync"
	"time"
	"unicode"

	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// damageMemory is how long damaged metadata is reported after it was last read. A repair may
	// have lost something, and the storage may be failing.
	damageMemory = 24 * time.Hour
	// maxDamagedKeys bounds the memory of a damageWatcher, and so its count.
	maxDamagedKeys = 1000
	// damageScanPage is how many records one read of a scan takes.
	damageScanPage = 256
)

// damageWatcher counts the damaged metadata that any reader meets, and reads all of it after each load.
type damageWatcher struct {
	maintenance
	loaded chan struct{} // holds a token while a scan is due

	mu     sync.Mutex // guards all below
	keys   map[string]bool
	seenAt time.Time
}

// ReadMetadata implements queue.FeatureQueue.
func (q *flowQueue) ReadMetadata(ctx context.Context, keys []string) ([][]byte, error) {
	values, err := q.Adapter.ReadMetadata(ctx, keys)
	q.damage.note(err)
	return values, err
}

// ListMetadata implements queue.FeatureQueue.
func (q *flowQueue) ListMetadata(ctx context.Context, after, before string, limit int) ([]queue.Metadata, error) {
	found, err := q.Adapter.ListMetadata(ctx, after, before, limit)
	q.damage.note(err)
	return found, err
}

func (w *damageWatcher) note(err error) {
	keys, _ := queue.DamagedKeys(err)
	if len(keys) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.clock.Since(w.seenAt) >= damageMemory {
		w.keys = map[string]bool{}
	}
	w.seenAt = w.clock.Now()
	for _, key := range keys {
		if !w.keys[key] && len(w.keys) < maxDamagedKeys {
			w.keys[key] = true
			w.log.Info("a record of the queue's metadata is damaged", "key", key)
		}
	}
}

// recent returns how many damaged records were found lately.
func (w *damageWatcher) recent() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.clock.Since(w.seenAt) >= damageMemory {
		return 0
	}
	return len(w.keys)
}

// run scans after each load, until ctx ends. Only a scan finds a record whose key is damaged.
func (w *damageWatcher) run(ctx context.Context) {
	w.repeatOnDemand(ctx, w.loaded, "checking the queue's metadata failed", func() error {
		for after := ""; w.queue.HasFeatures(); {
			page, err := w.queue.ListMetadata(ctx, after, string(unicode.MaxRune), damageScanPage)
			damaged, err := queue.DamagedKeys(err)
			w.queue.batches.Repair(damaged)
			if err != nil || len(page) < damageScanPage {
				return err
			}
			after = page[len(page)-1].Key
		}
		return nil
	})
}
