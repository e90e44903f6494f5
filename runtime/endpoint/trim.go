package endpoint

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/settings"
)

const (
	// trimPause keeps a flow whose results are at their bound from following each write with a trim.
	trimPause = 100 * time.Millisecond
	// freshFor is how long a result does not give way to older ones that a final step needs. Its caller may still wait for it.
	freshFor = settings.DefaultDeduplicationWindow
)

// sparedResults are those that are past their time, and stay for a final step.
type sparedResults struct {
	batches map[string]bool
	// last is the newest result that was examined. All up to it are spared, or gone.
	last queue.ResultInfo
}

// resume starts over once a final step has ended. Until then, no trim reads the spared results again.
func (s *sparedResults) resume(tracker *batches.Tracker) {
	unchanged := len(s.batches) > 0
	for id := range s.batches {
		unchanged = unchanged && tracker.Linked(id)
	}
	if !unchanged {
		*s = sparedResults{batches: map[string]bool{}}
	}
}

// run keeps the stored results within their bounds, until ctx ends.
func (k *resultKeeper) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.clock.After(k.interval):
		case <-k.trim:
		}
		if k.queue.require("results") == nil {
			if err := k.trimAll(ctx); err != nil {
				k.log.V(1).Info("trimming the results failed", "cause", err.Error())
			}
		}
		sleep(ctx, k.clock, trimPause)
	}
}

// trimAll takes every step even after an error, because a full queue depends on the later ones.
func (k *resultKeeper) trimAll(ctx context.Context) error {
	restoreErr := k.queue.window.applyBounds(ctx)
	bounds, _ := k.get()
	now, maxAge := k.clock.Now(), k.queue.window.resultAge(bounds.MaxAge)

	// Logs and inputs take the room of other results, but never of those that a final step needs.
	k.spared.resume(k.queue.batches)
	unneededErr := k.trimWhile(ctx, &k.spared.last, func(r queue.ResultInfo, total int64) bool {
		age := now.Sub(r.StoredAt)
		return maxAge <= 0 || age >= maxAge || total > bounds.MaxBytes && age >= freshFor
	}, func(due []queue.ResultInfo) error {
		unneeded, err := k.spare(ctx, due, bounds)
		if err != nil {
			return err
		}
		return k.remove(ctx, unneeded, func(r queue.ResultInfo) bool { return bounds.MaxAge > 0 && now.Sub(r.StoredAt) < bounds.MaxAge })
	})

	oldestErr := k.trimWhile(ctx, &queue.ResultInfo{}, func(_ queue.ResultInfo, total int64) bool {
		return total > bounds.MaxBytes
	}, func(due []queue.ResultInfo) error {
		return k.remove(ctx, due, func(queue.ResultInfo) bool { return bounds.MaxAge > 0 })
	})
	return errors.Join(restoreErr, unneededErr, oldestErr, k.queue.window.save(ctx))
}

// trimWhile passes pages of the results that follow after to handle, and advances after, until one is not
// due. isDue also gets the size of all results.
func (k *resultKeeper) trimWhile(
	ctx context.Context, after *queue.ResultInfo, isDue func(queue.ResultInfo, int64) bool, handle func([]queue.ResultInfo) error,
) error {
	for limit := 1; ; {
		page, total, err := k.list(ctx, *after, limit)
		due := 0
		for due < len(page) && isDue(page[due], total) {
			total -= page[due].Bytes
			due++
		}
		if err != nil || due == 0 {
			return err
		}
		last := page[due-1]
		if err := handle(page[:due]); err != nil {
			return err
		}
		*after = last
		if due < limit {
			limit = 1 // the next result is probably not due
		} else {
			limit = compactLimit
		}
	}
}

// list returns a page of results and the size of all, and notes the totals.
func (k *resultKeeper) list(ctx context.Context, after queue.ResultInfo, limit int) ([]queue.ResultInfo, int64, error) {
	k.mu.Lock()
	added := k.added
	k.mu.Unlock()
	page, totals, err := k.queue.ListResults(ctx, after, limit)
	if err != nil {
		return nil, 0, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.counted = totals
	k.added -= added
	return page, totals.Bytes, nil
}

// spare takes out of due the results that a final step needs. Their logs and inputs still go.
func (k *resultKeeper) spare(ctx context.Context, due []queue.ResultInfo, bounds queue.ResultBounds) ([]queue.ResultInfo, error) {
	if bounds.MaxAge <= 0 {
		return due, nil
	}
	needed, err := k.queue.batches.Needed(ctx, mapped(due, func(r queue.ResultInfo) string { return r.MessageID }))
	if err != nil {
		return nil, err
	}
	var unneeded, withHistory []queue.ResultInfo
	for _, r := range due {
		batch, isNeeded := needed[r.MessageID]
		if !isNeeded {
			unneeded = append(unneeded, r)
			continue
		}
		k.spared.batches[batch] = true
		if r.Compare(k.strippedTo) > 0 {
			withHistory = append(withHistory, r)
		}
	}
	if len(withHistory) == 0 || !k.queue.window.eviction().History {
		return unneeded, nil
	}
	if err := k.evict(ctx, withHistory, queue.Eviction{History: true}); err != nil {
		return nil, err
	}
	k.strippedTo = withHistory[len(withHistory)-1]
	return unneeded, nil
}

func (k *resultKeeper) evict(ctx context.Context, results []queue.ResultInfo, eviction queue.Eviction) error {
	refs := mapped(results, func(r queue.ResultInfo) queue.JobRef { return r.JobRef })
	return k.queue.Evict(ctx, k.queue.currentEpoch(), refs, eviction)
}

// remove removes results, and counts those that are early as evicted.
func (k *resultKeeper) remove(ctx context.Context, results []queue.ResultInfo, isEarly func(queue.ResultInfo) bool) error {
	if len(results) == 0 {
		return nil
	}
	eviction := k.queue.window.eviction()
	if k.queue.needsIDs() {
		eviction.ForgetAfter = math.MaxInt64
	}
	if err := k.evict(ctx, results, eviction); err != nil {
		return err
	}
	evicted := slices.DeleteFunc(results, func(r queue.ResultInfo) bool { return !isEarly(r) })
	if len(evicted) == 0 {
		return nil
	}
	k.evictedTotal.Add(uint64(len(evicted)))
	k.queue.window.evict(evicted[len(evicted)-1].StoredAt)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.forgetOldEvictions()
	k.evicted += int64(len(evicted))
	k.evictedAt = k.clock.Now()
	return nil
}
