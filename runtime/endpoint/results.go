package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// ErrResultsOff is returned when a result is requested from a flow that keeps none.
var ErrResultsOff = errors.New("endpoint: the flow keeps no results")

// resultKeeper reads the stored results and keeps them within their bounds.
type resultKeeper struct {
	maintenance
	trim         chan struct{} // holds a token when a trim is due before its time
	evictedTotal atomic.Uint64 // since the process started
	spared       sparedResults // belongs to run
	// strippedTo is the newest spared result whose job has lost its history. It belongs to run.
	strippedTo queue.ResultInfo

	mu      sync.Mutex // guards all below
	bounds  queue.ResultBounds
	counted queue.ResultTotals // by the last trim
	added   int64              // bytes, since that trim began
	// evicted counts the results that MaxBytes has removed, the last of them at evictedAt.
	evicted   int64
	evictedAt time.Time
}

// evictionMemory is how long evictions are reported after the last one, at most.
const evictionMemory = time.Hour

// recentlyEvicted returns how many results MaxBytes has removed within their retention. The count
// starts again when the bounds change, or after a pause of the retention or evictionMemory.
func (k *resultKeeper) recentlyEvicted() int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.forgetOldEvictions()
	return k.evicted
}

func (k *resultKeeper) forgetOldEvictions() {
	if k.clock.Since(k.evictedAt) >= min(k.bounds.MaxAge, evictionMemory) {
		k.evicted = 0
	}
}

func (k *resultKeeper) get() (queue.ResultBounds, queue.ResultTotals) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.bounds, k.counted
}

// update changes the budget, and asks for a trim if the results may exceed their bound.
func (k *resultKeeper) update(change func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	change()
	if k.counted.Bytes+k.added > k.bounds.MaxBytes {
		select {
		case k.trim <- struct{}{}:
		default:
		}
	}
}

func (k *resultKeeper) setBounds(bounds queue.ResultBounds) {
	k.update(func() {
		if bounds != k.bounds {
			k.bounds, k.evicted = bounds, 0
		}
	})
}

func (k *resultKeeper) enabled() bool {
	bounds, _ := k.get()
	return bounds != queue.ResultBounds{}
}

// nearlyFull reports whether the results take most of MaxBytes, so that the oldest may soon go.
func (k *resultKeeper) nearlyFull() bool {
	const warnAt = 0.8
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.bounds.MaxBytes > 0 && float64(k.counted.Bytes+k.added) >= warnAt*float64(k.bounds.MaxBytes)
}

// withoutExpired clears the results that are past their retention, unless a final step needs them.
func (k *resultKeeper) withoutExpired(ctx context.Context, results ...queue.StoredResult) ([]queue.StoredResult, error) {
	bounds, _ := k.get()
	var old []int
	for i, result := range results {
		if result.MessageID != "" && k.clock.Since(result.StoredAt) > bounds.MaxAge {
			old = append(old, i)
		}
	}
	needed, err := k.queue.batches.Needed(ctx, mapped(old, func(i int) string { return results[i].MessageID }))
	if err != nil {
		return nil, fmt.Errorf("%w: finding the results that final steps need: %w", ErrUnavailable, err)
	}
	for _, i := range old {
		if needed[results[i].MessageID] == "" {
			results[i] = queue.StoredResult{}
		}
	}
	return results, nil
}

func (k *resultKeeper) read(ctx context.Context, messageID string) (queue.StoredResult, error) {
	if !k.enabled() {
		return queue.StoredResult{}, ErrResultsOff
	}
	if err := k.queue.require("results"); err != nil {
		return queue.StoredResult{}, err
	}
	result, ok, err := k.queue.ReadResult(ctx, messageID)
	if err != nil {
		return queue.StoredResult{}, queueError("reading a result", err)
	}
	if !ok {
		return queue.StoredResult{}, ErrNotFound
	}
	if readable, err := k.withoutExpired(ctx, result); err != nil || readable[0].MessageID == "" {
		return queue.StoredResult{}, cmp.Or(err, ErrNotFound)
	}
	return result, nil
}

func (k *resultKeeper) readMany(ctx context.Context, ids []string, maxBytes int64) ([]queue.StoredResult, error) {
	if !k.enabled() {
		return nil, ErrResultsOff
	}
	if err := k.queue.require("results"); err != nil || len(ids) == 0 {
		return nil, err
	}
	results, err := k.queue.ReadResults(ctx, ids, max(maxBytes, 0))
	if err != nil {
		return nil, queueError("reading results", err)
	}
	return k.withoutExpired(ctx, results...)
}

// evictedSince reports whether a job may have left the lists early that ended at that time or later, and within the retention.
func (k *resultKeeper) evictedSince(ctx context.Context, since time.Time) (bool, error) {
	newest, err := k.queue.window.unlistedTo(ctx)
	bounds, _ := k.get()
	return !newest.Before(since) && k.clock.Since(newest) < bounds.MaxAge, queueError("reading the record of evictions", err)
}

// add counts results that may have been written.
func (k *resultKeeper) add(results []queue.JobResult) {
	k.update(func() {
		for i := range results {
			k.added += int64(len(results[i].Body)) + queue.ResultOverhead
		}
	})
}
