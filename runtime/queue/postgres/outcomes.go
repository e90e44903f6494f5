package postgres

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// addOutcomes locks no existing table. A row is written once, unless one of its parts ends before the others.
const addOutcomes = `
CREATE TABLE $S.done (
	flow         integer NOT NULL,
	result_bytes integer NOT NULL, -- what the result counts against the flow's bound; 0 without one
	seq          bigint  NOT NULL,
	result_at    bigint  NOT NULL,
	outcome      bytea   NOT NULL,
	body         bytea, -- of a result that is too large for outcome
	CONSTRAINT done_key PRIMARY KEY (flow, seq)
) WITH (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 5000, autovacuum_vacuum_cost_delay = 1);
ALTER TABLE $S.done ALTER COLUMN outcome SET STORAGE EXTERNAL, ALTER COLUMN body SET STORAGE EXTERNAL;
CREATE INDEX done_results ON $S.done (flow, result_at, seq) WHERE result_bytes > 0;
`

var outcomesAddition = addition{sql: addOutcomes, tables: []string{"done"}, what: "a table for finished jobs"}

// outcomes queues the inserts, updates and deletes for the changed outcomes.
func (w *writer) outcomes(entries []*trackedEntry) {
	var inserted, updated []*trackedEntry
	var deleted []int64
	for _, h := range entries {
		switch stored := h.before.Outcome; {
		case h.removed && stored != nil:
			deleted = append(deleted, h.after.StoreSeq)
		case h.removed || stored == h.after.Outcome:
		case stored == nil:
			inserted = append(inserted, h)
		default:
			updated = append(updated, h)
		}
	}
	if len(deleted) > 0 {
		w.expectRows(len(deleted), w.sql.deleteOutcomes, w.flow, rangesOf(deleted))
	}
	if len(inserted) > 0 {
		w.expectRows(len(inserted), w.sql.insertOutcomes, outcomeArgs(w.flow, inserted)...)
	}
	if len(updated) > 0 {
		w.expectRows(len(updated), w.sql.updateOutcomes, outcomeArgs(w.flow, updated)...)
	}
}

func outcomeArgs(flow int32, entries []*trackedEntry) []any {
	resultAt := func(h *trackedEntry) int64 {
		if !h.after.Outcome.HasResult() {
			return 0
		}
		return h.after.Outcome.Result.StoredAt.UnixNano()
	}
	withBodies := entries
	if !slices.ContainsFunc(entries, func(h *trackedEntry) bool { return h.after.Outcome.BodyNumber != 0 }) {
		withBodies = nil // unnest pads the vector with nulls
	}
	return []any{
		flow,
		bigintVector(entries, func(h *trackedEntry) int64 { return h.after.StoreSeq }),
		bigintVector(entries, resultAt),
		bigintVector(entries, func(h *trackedEntry) int64 { return h.after.ResultInfo().Bytes }),
		byteaVector(entries, 64+entries[0].after.Outcome.Bytes(), func(buf []byte, h *trackedEntry) []byte {
			return seal(ledger.AppendOutcome(buf, h.after.Outcome), len(buf), h.after.StoreSeq)
		}),
		byteaVector(withBodies, 0, func(buf []byte, h *trackedEntry) []byte {
			if h.after.Outcome.BodyNumber == 0 {
				return buf
			}
			return seal(append(buf, h.after.Outcome.Result.Body...), len(buf), h.after.StoreSeq)
		}),
	}
}

// decodeResult returns the result in the columns outcome and body of a job.
func decodeResult(ref queue.JobRef, sealedOutcome, sealedBody []byte, withBody bool) (queue.StoredResult, error) {
	outcome, err := decodeSealed(sealedOutcome, ref.StoreSeq, "a result", ledger.DecodeOutcome)
	if err != nil {
		return queue.StoredResult{}, err
	}
	result := (&ledger.Entry{JobRef: ref, Outcome: outcome}).Result(withBody)
	if !withBody || !outcome.HasResult() || outcome.BodyNumber == 0 {
		return result, nil
	}
	if result.Body, _ = unseal(sealedBody, ref.StoreSeq); result.Body == nil {
		result.Omitted = queue.OmittedDamaged
	}
	return result, nil
}

// ReadResult implements queue.FeatureQueue.
func (q *Queue) ReadResult(ctx context.Context, messageID string) (queue.StoredResult, bool, error) {
	results, err := q.ReadResults(ctx, []string{messageID}, 1)
	if err != nil {
		return queue.StoredResult{}, false, err
	}
	return results[0], results[0].MessageID != "", nil
}

// ReadResults implements queue.FeatureQueue.
func (q *Queue) ReadResults(ctx context.Context, ids []string, maxBytes int64) ([]queue.StoredResult, error) {
	results, end := make([]queue.StoredResult, len(ids)), len(ids)
	_, err := collect(ctx, q, func(row pgx.CollectableRow) (_ struct{}, err error) {
		var (
			place         int   // of the id, from 1
			seq, total    int64 // total has the bodies up to this one
			outcome, body []byte
		)
		if err := row.Scan(&place, &seq, &outcome, &body, &total); err != nil {
			return struct{}{}, err
		}
		if maxBytes > 0 && total >= maxBytes {
			end = place
		}
		results[place-1], err = decodeResult(queue.JobRef{MessageID: ids[place-1], StoreSeq: seq}, outcome, body, maxBytes > 0)
		return struct{}{}, err
	}, q.sql.readResults, q.flow, bytesOf(ids), maxBytes, queue.ResultOverhead)
	if err != nil {
		return nil, err
	}
	return results[:end], nil
}

// ListResults implements queue.FeatureQueue. A page without results has one row, for the totals.
func (q *Queue) ListResults(ctx context.Context, after queue.ResultInfo, limit int) ([]queue.ResultInfo, queue.ResultTotals, error) {
	from := int64(math.MinInt64)
	if !after.StoredAt.IsZero() {
		from = after.StoredAt.UnixNano()
	}
	var totals queue.ResultTotals
	found, err := collect(ctx, q, func(row pgx.CollectableRow) (r queue.ResultInfo, _ error) {
		var storedAt int64
		var id []byte
		err := row.Scan(&totals.Results, &totals.Bytes, &r.StoreSeq, &storedAt, &r.Bytes, &id)
		r.MessageID, r.StoredAt = string(id), fromNanos(storedAt)
		return r, err
	}, q.sql.listResults, q.flow, from, after.StoreSeq, max(limit, 0))
	if err != nil {
		return nil, queue.ResultTotals{}, err
	}
	return slices.DeleteFunc(found, func(r queue.ResultInfo) bool { return r.StoreSeq == 0 }), totals, nil
}

// Evict implements queue.FeatureQueue.
func (q *Queue) Evict(ctx context.Context, epoch queue.Epoch, refs []queue.JobRef, eviction queue.Eviction) error {
	refs = slices.Clone(refs)
	do := func(t *transaction, now time.Time) error {
		t.maintenance = true
		changes, err := ledger.Evict(t.view, refs, eviction, now)
		for _, change := range changes {
			t.put(change, body{})
		}
		return err
	}
	return q.write(&operation{Ctx: ctx, Epoch: epoch, Alone: true, Body: operationBody{refs: refs, do: do}})
}
