package summaries

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// maxCallbacks is how many pending callbacks keep their summaries.
	maxCallbacks = 100_000
	// maxSweepRead is large, because a Local queue searches all its recent writes for each list.
	maxSweepRead = 10 * page
)

// Sweep removes stale summaries, and continues where the previous call stopped. It passes twice as
// many live ones as were written since then, so the stale ones stay fewer than the live ones.
func (k *Keeper) Sweep(ctx context.Context, epoch queue.Epoch) error {
	k.mu.Lock()
	budget := max(page, 2*k.written)
	k.written = 0
	k.mu.Unlock()
	callbacks := pendingCallbacks{jobs: map[int64]bool{}}
	for budget > 0 {
		found, next, err := k.List(ctx, k.sweptTo, math.MaxInt64, min(max(budget, page), maxSweepRead), nil)
		if err != nil {
			return err
		}
		k.sweptTo = next // before any error, so that a damaged result does not stop the sweeps
		for part := range slices.Chunk(found, page) {
			stale, err := k.stale(ctx, part, &callbacks)
			if err == nil && len(stale) > 0 {
				err = k.queue.WriteMetadata(ctx, epoch, stale, nil)
			}
			if err != nil {
				return err
			}
			budget -= len(part) - len(stale)
		}
		if next == 0 {
			break
		}
	}
	return nil
}

// stale returns the removals for a page. Results are trimmed in the order of their ends, so the whole
// page stays while its oldest job has one.
func (k *Keeper) stale(ctx context.Context, found []Summary, callbacks *pendingCallbacks) (removals []queue.Metadata, _ error) {
	oldest := slices.MinFunc(found, func(a, b Summary) int { return cmp.Compare(a.EndedAt, b.EndedAt) })
	results, err := k.queue.ReadResults(ctx, []string{oldest.ID}, queue.WithoutBodies)
	if err != nil || results[0].JobRef == oldest.Ref() {
		return nil, err
	}
	results, err = k.queue.ReadResults(ctx, idsOf(found), queue.WithoutBodies)
	if err := cmp.Or(err, callbacks.update(ctx, k.queue)); err != nil {
		return nil, err
	}
	for i, s := range found {
		if results[i].JobRef != s.Ref() && !callbacks.jobs[s.Seq] {
			removals = append(removals, queue.Metadata{Key: keyOf(s.Seq)})
		}
	}
	return removals, nil
}

func idsOf(summaries []Summary) []string {
	ids := make([]string, len(summaries))
	for i := range summaries {
		ids[i] = summaries[i].ID
	}
	return ids
}

// pendingCallbacks has the sequences of the jobs whose callback was undelivered during a sweep.
type pendingCallbacks struct {
	jobs map[int64]bool
	last int64 // the highest number of a callback that was read
}

// update adds the callbacks that are new since the previous call.
func (p *pendingCallbacks) update(ctx context.Context, q queue.FeatureQueue) error {
	for len(p.jobs) < maxCallbacks {
		callbacks, _, err := q.ListCallbacks(ctx, p.last, page)
		for _, c := range callbacks {
			p.jobs[c.StoreSeq] = true
			p.last = c.Number
		}
		if len(callbacks) < page {
			return err
		}
	}
	return nil
}
