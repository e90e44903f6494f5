package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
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
		if !needed[results[i].MessageID] {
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
	// A result outlives its job's id, which a newer job may have by now.
	switch state, err := k.queue.findJob(ctx, messageID); {
	case errors.Is(err, ErrNotFound):
	case err != nil:
		return queue.StoredResult{}, err
	case state.StoreSeq != result.StoreSeq:
		return queue.StoredResult{}, ErrNotFound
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

// trimPause keeps a flow whose results are at their bound from following each write with a trim.
const trimPause = 100 * time.Millisecond

// run keeps the stored results within their bounds and removes stale summaries, until ctx ends.
func (k *resultKeeper) run(ctx context.Context) {
	sweptAt := k.clock.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.clock.After(k.interval):
		case <-k.trim:
		}
		err := k.queue.require("results")
		if err == nil {
			if err := k.queue.window.maintain(ctx); err != nil {
				k.log.V(1).Info("reading or storing the size of the finished jobs failed", "cause", err.Error())
			}
		}
		for removed := compactLimit; err == nil && removed == compactLimit; {
			if removed, err = k.trimOnce(ctx); err != nil {
				k.log.V(1).Info("trimming the results failed", "cause", err.Error())
			}
		}
		if err == nil && k.clock.Since(sweptAt) >= k.interval {
			if err := k.queue.tasks.summaries.Sweep(ctx, k.queue.currentEpoch()); err != nil {
				k.log.V(1).Info("removing stale summaries of jobs failed", "cause", err.Error())
			}
			sweptAt = k.clock.Now()
		}
		sleep(ctx, k.clock, trimPause)
	}
}

func (k *resultKeeper) trimOnce(ctx context.Context) (int, error) {
	k.mu.Lock()
	bounds, added := k.bounds, k.added
	k.mu.Unlock()
	epoch, needed := k.queue.currentEpoch(), k.neededAge(ctx, bounds.MaxAge)
	// The expired results go first, so that whatever else has to go is an eviction.
	byAge := queue.ResultBounds{MaxAge: max(bounds.MaxAge, needed), MaxBytes: math.MaxInt64}
	expired, totals, err := k.queue.TrimResults(ctx, epoch, byAge, compactLimit)
	// Logs and inputs take the room of other results, but never of those that a final step needs.
	byRoom := queue.ResultBounds{MaxAge: max(k.queue.window.resultAge(bounds.MaxAge), needed), MaxBytes: bounds.MaxBytes}
	tooLarge := totals.Bytes > bounds.MaxBytes
	lacksRoom := tooLarge || byRoom.MaxAge < byAge.MaxAge
	evicted := 0
	if err == nil && expired < compactLimit && lacksRoom {
		evicted, totals, err = k.queue.TrimResults(ctx, epoch, byRoom, compactLimit-expired)
	}
	if err != nil {
		return 0, err
	}
	if evicted > 0 {
		k.evictedTotal.Add(uint64(evicted))
		evictedTo := cmp.Or(totals.TrimmedTo, k.clock.Now())
		if tooLarge {
			k.queue.window.evict(evictedTo)
		}
		// A failure must not stop the trimming of a full queue.
		if err := k.queue.tasks.summaries.RecordEviction(ctx, epoch, evictedTo); err != nil {
			k.log.V(1).Info("recording an eviction of results failed", "cause", err.Error())
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.counted = queue.ResultTotals{Results: totals.Results, Bytes: totals.Bytes}
	k.added -= added
	if evicted > 0 {
		k.forgetOldEvictions()
		k.evicted, k.evictedAt = k.evicted+int64(evicted), k.clock.Now()
	}
	return expired + evicted, nil
}

// neededAge returns the age of the oldest result that a final step may need. A queue trims
// the oldest results first, so all later ones stay too.
func (k *resultKeeper) neededAge(ctx context.Context, retention time.Duration) time.Duration {
	const unlimited = 100 * 365 * 24 * time.Hour
	if retention <= 0 {
		return 0
	}
	needed, err := k.queue.batches.NeededAge(ctx)
	if err != nil { // MaxBytes still applies
		k.log.V(1).Info("finding the results that final steps need failed", "cause", err.Error())
		return unlimited
	}
	return needed
}

// evictedSince reports whether a job has lost its result that ended at that time or later, and within the retention.
func (k *resultKeeper) evictedSince(ctx context.Context, since time.Time) (bool, error) {
	newest, err := k.queue.tasks.summaries.EvictedTo(ctx)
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
