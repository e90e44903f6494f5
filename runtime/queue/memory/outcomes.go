package memory

import (
	"context"
	"math"
	"slices"
	"time"

	"k8s.io/utils/third_party/forked/golang/btree"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// outcomes holds what the entries with an outcome have besides their tombstones, and orders their results.
type outcomes struct {
	bySeq   map[int64]outcome
	results *btree.BTree[resultKey]
	totals  queue.ResultTotals
}

type outcome struct {
	*ledger.Outcome
	storedAt int64 // of the job, in Unix nanoseconds
}

type resultKey struct{ storedAt, seq int64 }

func keyOf(r queue.ResultInfo) resultKey {
	if r.StoredAt.IsZero() {
		return resultKey{storedAt: math.MinInt64}
	}
	return resultKey{r.StoredAt.UnixNano(), r.StoreSeq}
}

func newOutcomes() outcomes {
	less := func(a, b resultKey) bool { return a.storedAt < b.storedAt || a.storedAt == b.storedAt && a.seq < b.seq }
	return outcomes{bySeq: map[int64]outcome{}, results: btree.New(treeDegree, less)}
}

func (o *outcomes) put(c *ledger.Change) {
	if c.Before.Outcome == c.After.Outcome {
		return
	}
	if c.After.Outcome == nil {
		delete(o.bySeq, c.Before.StoreSeq)
	} else {
		o.bySeq[c.After.StoreSeq] = outcome{c.After.Outcome, c.After.StoredAt.UnixNano()}
	}
	results, bytes := c.ResultGrowth()
	o.totals.Results += results
	o.totals.Bytes += bytes
	if results > 0 {
		o.results.ReplaceOrInsert(keyOf(c.After.ResultInfo()))
	} else if results < 0 {
		o.results.Delete(keyOf(c.Before.ResultInfo()))
	}
}

// complete adds to the entry of a tombstone what that lacks.
func (o *outcomes) complete(e ledger.Entry) ledger.Entry {
	if kept, ok := o.bySeq[e.StoreSeq]; ok {
		e.Outcome, e.StoredAt = kept.Outcome, time.Unix(0, kept.storedAt).UTC()
	}
	return e
}

// ReadResult implements queue.FeatureQueue.
func (q *Queue) ReadResult(ctx context.Context, messageID string) (result queue.StoredResult, ok bool, err error) {
	var e ledger.Entry
	err = q.read(ctx, func() { e, _, _ = q.rows.ByID(messageID) })
	return e.Result(true), e.Outcome.HasResult(), err // an outcome never changes, so this needs no lock
}

// ReadResults implements queue.FeatureQueue.
func (q *Queue) ReadResults(ctx context.Context, ids []string, maxBytes int64) ([]queue.StoredResult, error) {
	return ledger.ReadEachResult(ids, maxBytes, func(id string) (queue.StoredResult, bool, error) { return q.ReadResult(ctx, id) })
}

// ListResults implements queue.FeatureQueue.
func (q *Queue) ListResults(ctx context.Context, after queue.ResultInfo, limit int) (found []queue.ResultInfo, totals queue.ResultTotals, err error) {
	from := keyOf(after)
	from.seq++
	err = q.read(ctx, func() {
		totals = q.rows.outcomes.totals
		q.rows.outcomes.results.AscendGreaterOrEqual(from, func(key resultKey) bool {
			if len(found) < limit {
				e, _, _ := q.rows.BySequence(key.seq)
				found = append(found, e.ResultInfo())
			}
			return len(found) < limit
		})
	})
	return found, totals, err
}

// Evict implements queue.FeatureQueue.
func (q *Queue) Evict(ctx context.Context, epoch queue.Epoch, refs []queue.JobRef, eviction queue.Eviction) error {
	return q.write(ctx, epoch, func(now time.Time) error {
		changes, err := ledger.Evict(q.rows, slices.Clone(refs), eviction, now)
		for i := range changes {
			q.rows.put(&changes[i], nil)
		}
		return err
	})
}
