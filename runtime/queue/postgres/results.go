package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// resultKey orders the results of a flow.
type resultKey struct{ turn, place int64 }

// results stores results, removes the earlier ones of their ids and of the ended ids, and updates the
// flow's totals.
func (w *writer) results(results []queue.StoredResult, ended []string, turn int64) {
	if len(results)+len(ended) == 0 {
		return
	}
	ids, total := bytesOf(ended), int64(0)
	for i := range results {
		ids, total = append(ids, []byte(results[i].MessageID)), total+ledger.ResultBytes(&results[i])
	}
	w.expectRows(1, w.sql.replaceResults, w.flow, ids, len(results), total)
	if len(results) > 0 {
		w.insertResults(results, resultKey{turn: turn})
	}
}

// insertResults inserts results after a key, and returns their size for the flow's limit.
func (w *writer) insertResults(results []queue.StoredResult, after resultKey) (total int64) {
	n := len(results)
	times, sizes, sums := make([]int64, n), make([]int64, n), make([]int64, n)
	ids, heads, bodies := make([][]byte, n), make([][]byte, n), make([][]byte, n)
	for i, r := range results {
		times[i], sizes[i], ids[i], bodies[i] = r.StoredAt.UnixNano(), ledger.ResultBytes(&r), []byte(r.MessageID), r.Body
		r.Body = nil
		heads[i] = seal(ledger.AppendResult(nil, &r), 0, 0)
		sums[i] = int64(codec.Checksum(heads[i], bodies[i]))
		total += sizes[i]
	}
	w.expectRows(n, w.sql.insertResults, w.flow, after.turn, after.place, times, sizes, sums, ids, heads, bodies)
	return total
}

// scanResult reads the head, the body and its checksum, and further columns. A body that is NULL was
// not asked for.
func scanResult(row pgx.CollectableRow, rest ...any) (queue.StoredResult, error) {
	var (
		head, body []byte
		sum        int64
	)
	if err := row.Scan(append([]any{&head, &body, &sum}, rest...)...); err != nil {
		return queue.StoredResult{}, err
	}
	result, err := decodeSealed(head, 0, "a result", ledger.DecodeResult)
	if body != nil && sum != int64(codec.Checksum(head, body)) {
		result.Omitted = queue.OmittedDamaged
	} else if len(body) > 0 {
		result.Body = body
	}
	return result, err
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
	type numbered struct {
		queue.StoredResult
		number, total int64 // of the id, from 1, and the bytes up to its body's end
	}
	found, err := collect(ctx, q, func(row pgx.CollectableRow) (r numbered, err error) {
		r.StoredResult, err = scanResult(row, &r.number, &r.total)
		return r, err
	}, q.sql.readResults, q.flow, bytesOf(ids), maxBytes)
	if err != nil {
		return nil, err
	}
	results, end := make([]queue.StoredResult, len(ids)), int64(len(ids))
	for _, r := range found {
		if id := ids[r.number-1]; r.MessageID != id {
			return nil, fmt.Errorf("%w: the result of message %q belongs to another", queue.ErrConflict, id)
		}
		results[r.number-1] = r.StoredResult
		if maxBytes > 0 && r.total >= maxBytes {
			end = r.number
		}
	}
	return results[:end], nil
}

// Erase implements queue.FeatureQueue. It commits alone, so that the result it reads is the latest.
func (q *Queue) Erase(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	do := func(t *transaction, now time.Time) error {
		rows, _ := t.conn.Query(ctx, q.sql.readResults, q.flow, bytesOf([]string{ref.MessageID}), 0) // rows has the error too
		result, err := pgx.CollectOneRow(rows, func(row pgx.CollectableRow) (queue.StoredResult, error) { return scanResult(row, nil, nil) })
		if err != nil && !errors.Is(err, pgx.ErrNoRows) {
			return err
		}
		line, err := ledger.Erase(t.view, ref, result.JobRef, audit, now)
		if err != nil {
			return err
		}
		t.endHistory(ref.StoreSeq)
		t.endedResults = append(t.endedResults, ref.MessageID)
		t.addAudit(line)
		return nil
	}
	return q.write(&operation{Ctx: ctx, Epoch: epoch, Alone: true, Body: operationBody{ids: []string{ref.MessageID}, do: do}})
}

// trimPlan describes the oldest results to delete, and the totals that remain.
type trimPlan struct {
	flow    flowRow // only its epoch and writer
	removed int
	last    resultKey // of the newest result to remove
	left    queue.ResultTotals
}

// planTrim reads the totals and the oldest results in one statement.
func (q *Queue) planTrim(ctx context.Context, db batcher, bounds queue.ResultBounds, limit int) (plan trimPlan, _ error) {
	var (
		epoch, now, storedAt, bytes int64
		writer                      []byte
		key                         resultKey
		totals                      queue.ResultTotals
		seen                        int
	)
	b := &pgx.Batch{}
	q.queueSearchSettings(b)
	b.Queue(q.sql.oldestResults, q.flow, max(limit, 0)).Query(func(rows pgx.Rows) error {
		targets := []any{&epoch, &writer, &now, &totals.Results, &totals.Bytes, &key.turn, &key.place, &storedAt, &bytes}
		_, err := pgx.ForEachRow(rows, targets, func() error {
			seen++
			if seen == 1 {
				plan.flow, plan.left = flowRow{epoch: queue.Epoch(epoch), writer: string(writer)}, totals
			}
			if bytes > 0 && plan.removed == seen-1 && ledger.ResultOutside(fromNanos(storedAt), plan.left, bounds, q.timeOr(now)) {
				plan.removed, plan.last = seen, key
				plan.left = queue.ResultTotals{Results: plan.left.Results - 1, Bytes: plan.left.Bytes - bytes, TrimmedTo: fromNanos(storedAt)}
			}
			return nil
		})
		return err
	})
	err := db.SendBatch(ctx, b).Close()
	if err == nil && seen == 0 {
		err = errFlowGone
	}
	return plan, err
}

type batcher interface {
	SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults
}

// TrimResults implements queue.FeatureQueue. It takes the flow's lock only if there is something to
// remove.
func (q *Queue) TrimResults(ctx context.Context, epoch queue.Epoch, bounds queue.ResultBounds, limit int) (int, queue.ResultTotals, error) {
	first, err := q.planTrim(ctx, q.pool, bounds, min(limit, 1))
	if err == nil {
		err = q.checkEpoch(epoch, first.flow)
	}
	if err != nil {
		return 0, queue.ResultTotals{}, q.classifyError(ctx, err)
	}
	if first.removed == 0 {
		return 0, first.left, nil
	}
	var plan trimPlan
	do := func(t *transaction, _ time.Time) (err error) {
		plan, err = q.planTrim(ctx, t.conn, bounds, limit)
		t.trim = plan
		return err
	}
	if err := q.write(&operation{Ctx: ctx, Epoch: epoch, Alone: true, Body: operationBody{do: do}}); err != nil {
		return 0, queue.ResultTotals{}, err
	}
	return plan.removed, plan.left, nil
}

func (w *writer) trim(plan trimPlan) {
	if plan.removed > 0 {
		w.expectRows(plan.removed, w.sql.trimResults, w.flow, plan.last.turn, plan.last.place)
		w.expectRows(1, w.sql.countResults, w.flow, plan.left.Results, plan.left.Bytes)
	}
}
