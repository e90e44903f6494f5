package local

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// ignoringDamage reads an attachment, and treats a damaged one as absent.
func (read attachmentReader) ignoringDamage(key attachmentKey) ([]byte, error) {
	value, err := read(key)
	if errors.Is(err, errRecord) {
		return nil, nil
	}
	return value, err
}

// addBody gives a result the body with a number, or marks it as damaged.
func (read attachmentReader) addBody(result *queue.StoredResult, number int64, size int) error {
	body, err := read.ignoringDamage(kindResultBody.key(number))
	if len(body) == size {
		result.Body = bytes.Clone(body)
	} else {
		result.Omitted = queue.OmittedDamaged
	}
	return err
}

// result returns the result of an entry, or the zero value.
func (read attachmentReader) result(e *ledger.Entry, withBody bool) (queue.StoredResult, error) {
	result := e.Result(withBody)
	if !withBody || !e.Outcome.HasResult() || e.Outcome.BodyNumber == 0 {
		return result, nil
	}
	err := read.addBody(&result, e.Outcome.BodyNumber, e.Outcome.BodyBytes)
	return result, err
}

// ReadResult implements queue.FeatureQueue.
func (q *Queue) ReadResult(ctx context.Context, messageID string) (queue.StoredResult, bool, error) {
	results, err := q.ReadResults(ctx, []string{messageID}, math.MaxInt64)
	if err != nil {
		return queue.StoredResult{}, false, err
	}
	return results[0], results[0].MessageID != "", nil
}

// ReadResults implements queue.FeatureQueue. It copies what the memtables have, so that reading the tree
// does not block the writer.
func (q *Queue) ReadResults(ctx context.Context, ids []string, maxBytes int64) ([]queue.StoredResult, error) {
	ids = slices.Clone(ids)
	return readView(ctx, q, func(v *view) ([]queue.StoredResult, error) {
		entries, bodies := v.bufferedResults(ids)
		t, err := v.tree()
		if err != nil {
			return nil, err
		}
		read := attachmentReader(func(key attachmentKey) ([]byte, error) {
			if body, ok := bodies[key]; ok {
				return body, nil
			}
			return t.attachment(key)
		})
		return ledger.ReadEachResult(ids, maxBytes, func(id string) (result queue.StoredResult, _ bool, err error) {
			e, buffered := entries[id]
			if !buffered {
				e, _, err = t.ByID(id)
			}
			if err == nil {
				result, err = read.result(&e, maxBytes != queue.WithoutBodies)
			}
			return result, result.MessageID != "", cmp.Or(err, ctx.Err())
		})
	})
}

// bufferedResults returns the entries and the bodies that the memtables have of some ids. The entry of a
// deleted row has no outcome.
func (v *view) bufferedResults(ids []string) (map[string]ledger.Entry, map[attachmentKey][]byte) {
	entries, bodies := map[string]ledger.Entry{}, map[attachmentKey][]byte{}
	for _, id := range ids {
		r := v.rowOf(id)
		if r == nil {
			continue
		}
		entries[id] = r.Entry
		if r.Outcome == nil || r.Outcome.BodyNumber == 0 {
			continue
		}
		key := kindResultBody.key(r.Outcome.BodyNumber)
		if body, ok := v.bufferedAttachment(key); ok {
			bodies[key] = body
		}
	}
	return entries, bodies
}

// ListResults implements queue.FeatureQueue.
func (q *Queue) ListResults(ctx context.Context, after queue.ResultInfo, limit int) ([]queue.ResultInfo, queue.ResultTotals, error) {
	var totals queue.ResultTotals
	results, err := readView(ctx, q, func(v *view) ([]queue.ResultInfo, error) {
		totals = v.memtables[0].state.resultTotals()
		found, err := v.locked().oldest(byResult, keyAt(after.StoredAt, after.StoreSeq), math.MaxInt64, limit)
		results := make([]queue.ResultInfo, len(found))
		for i, r := range found {
			results[i] = r.ResultInfo()
		}
		return results, err
	})
	if err != nil {
		return nil, queue.ResultTotals{}, err
	}
	return results, totals, nil
}

// Evict implements queue.FeatureQueue. Ids are scattered over their index, so on a full volume
// deleting many can need more pages than are free; it then takes several steps.
func (q *Queue) Evict(ctx context.Context, epoch queue.Epoch, refs []queue.JobRef, eviction queue.Eviction) error {
	refs = slices.Clone(refs)
	err := q.write(ctx, epoch, 0, func(d *draft, now time.Time) error {
		changes, err := ledger.Evict(d, refs, eviction, now)
		if err != nil {
			return err
		}
		return d.applyPlan(&ledger.Plan{Changes: changes}, nil)
	})
	half := len(refs) / 2
	if !outOfSpace(err) || half == 0 {
		return err
	}
	if err := q.Evict(ctx, epoch, refs[:half], eviction); err != nil {
		return err
	}
	return q.Evict(ctx, epoch, refs[half:], eviction)
}
