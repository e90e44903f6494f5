package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

const (
	selectCursor = `SELECT last_seq FROM $S.flows WHERE flow = $1`
	finishImport = `UPDATE $S.flows SET turn = turn + 1, epoch = epoch + 1, writer = '', last_seq = $2, stored = $3, dead = $4, audited = $5
		WHERE flow = $1 AND last_seq = 0`
	countOutcomes = `UPDATE $S.flows SET results = $2, result_bytes = $3, callbacks = $4, last_callback = $5 WHERE flow = $1`
	// dropEarlierMetadata deletes the rows that this transaction has not written. A flow without jobs
	// can have some, and its writer can add more until finishImport.
	dropEarlierMetadata = `DELETE FROM $S.metadata WHERE flow = $1 AND xmin <> pg_current_xact_id()::xid`
)

var _ queue.Importer = (*Queue)(nil)

// Import implements queue.Importer with one transaction, which locks the flow's row only at its end.
func (q *Queue) Import(ctx context.Context, s queue.Snapshot, beforeCommit func() error) error {
	if err := q.ensureAdditions(ctx); err != nil {
		return q.classifyError(ctx, err)
	}
	conn, err := q.pool.Acquire(ctx)
	if err != nil {
		return q.classifyError(ctx, err)
	}
	defer conn.Release() // without a commit this closes the connection, which ends the transaction
	t := &transaction{q: q, sql: q.sql, conn: conn}
	totals, err := t.stageImport(ctx, s)
	if err == nil && beforeCommit != nil {
		err = beforeCommit()
	}
	if err == nil {
		err = t.commitImport(ctx, s, totals)
	}
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == uniqueViolation {
		switch pgErr.ConstraintName {
		case "ids_id":
			return fmt.Errorf("%w: two jobs have the same id", protocol.ErrInvalid)
		case "results_id":
			return fmt.Errorf("%w: two results have the same id", protocol.ErrInvalid)
		}
		return queue.ErrNotEmpty
	}
	return q.classifyError(ctx, err)
}

func (t *transaction) stageImport(ctx context.Context, s queue.Snapshot) (ledger.ImportTotals, error) {
	b := &pgx.Batch{}
	b.Queue(t.sql.begin)
	queueSettings(b)
	b.Queue(backupIdleTimeout)
	b.Queue(t.sql.inSchema(selectCursor), t.q.flow).QueryRow(func(row pgx.Row) error {
		var cursor int64
		if err := row.Scan(&cursor); err != nil || cursor == 0 {
			return err
		}
		return queue.ErrNotEmpty
	})
	if err := t.conn.SendBatch(ctx, b).Close(); err != nil {
		return ledger.ImportTotals{}, err
	}
	totals, err := ledger.ImportBatches(ctx, s, func(batch []ledger.Imported) error { return t.copyBatch(ctx, batch) })
	if err != nil {
		return totals, err
	}
	if err := ledger.ImportMetadata(ctx, s, func(batch []queue.Metadata) error { return t.copyMetadata(ctx, batch) }); err != nil {
		return totals, err
	}
	return totals, ledger.ImportOutcomes(ctx, s,
		func(results []queue.StoredResult) error { return t.copyResults(ctx, results) },
		func(callbacks []queue.Callback) error { return t.copyCallbacks(ctx, callbacks) })
}

func (t *transaction) copyBatch(ctx context.Context, batch []ledger.Imported) error {
	const entryColumns = "flow seq status accepted attempts uncounted stored_at since sum message_id digest "
	values := func(e ledger.Entry, rest ...any) []any {
		return slices.Concat([]any{
			t.q.flow, e.StoreSeq, statusOf(e), e.Accepted, attemptsOf(e), uncountedOf(e), e.StoredAt.UnixNano(), sinceOf(e),
			checksum(e), []byte(e.MessageID), e.Digest[:],
		}, rest, []any{appendDetails(nil, e.StoreSeq, e.Details)})
	}
	var ids, jobs [][]any
	var finished []*trackedEntry
	for _, r := range batch {
		if r.Outcome != nil {
			finished = append(finished, &trackedEntry{after: r.Entry})
		}
		id := r.Entry
		if !r.Settled() {
			id = defaultTombstone(r.Entry)
			b := bodyOf(r.Job)
			jobs = append(jobs, values(r.Entry, int32(r.PayloadBytes), reasonOf(r.Entry), b.headers, b.payload, b.checksum(r.JobRef),
				sealCheckpoint(r.StoreSeq, r.Job.Checkpoint)))
		}
		ids = append(ids, values(id, sealHistory(r.StoreSeq, r.History)))
	}
	w := writer{b: &pgx.Batch{}, sql: t.sql, flow: t.q.flow}
	w.outcomes(finished)
	if err := t.conn.SendBatch(ctx, w.b).Close(); err != nil {
		return err
	}
	if err := t.copyRows(ctx, "ids", entryColumns+"history details", ids); err != nil {
		return err
	}
	return t.copyRows(ctx, "jobs", entryColumns+"payload_bytes reason headers payload body_sum checkpoint details", jobs)
}

func (t *transaction) copyRows(ctx context.Context, table, columns string, rows [][]any) error {
	_, err := t.conn.CopyFrom(ctx, pgx.Identifier{t.sql.schema, table}, strings.Fields(columns), pgx.CopyFromRows(rows))
	return err
}

func (t *transaction) copyMetadata(ctx context.Context, batch []queue.Metadata) error {
	sealed, _ := sealMetadata(batch)
	w := writer{b: &pgx.Batch{}, sql: t.sql, flow: t.q.flow}
	w.metadata(sealed)
	return t.conn.SendBatch(ctx, w.b).Close()
}

// stagedOutcomes counts what an import has copied.
type stagedOutcomes struct {
	queue.ResultTotals
	callbacks int64
}

func (t *transaction) copyResults(ctx context.Context, results []queue.StoredResult) error {
	w := writer{b: &pgx.Batch{}, sql: t.sql, flow: t.q.flow}
	t.staged.Bytes += w.looseResults(results, t.staged.Results)
	t.staged.Results += int64(len(results))
	return t.conn.SendBatch(ctx, w.b).Close()
}

func (t *transaction) copyCallbacks(ctx context.Context, callbacks []queue.Callback) error {
	rows := make([][]any, len(callbacks))
	for i, c := range callbacks {
		rows[i] = []any{t.q.flow, c.Number, sealCallback(c)}
	}
	t.staged.callbacks += int64(len(callbacks))
	return t.copyRows(ctx, "callbacks", "flow number outcome", rows)
}

func (t *transaction) commitImport(ctx context.Context, s queue.Snapshot, totals ledger.ImportTotals) error {
	audited := int64(0)
	if n := len(s.Audit); n > 0 {
		audited = int64(s.Audit[n-1].Number)
	}
	b := &pgx.Batch{}
	queueSettings(b) // the usual timeout applies again while the flow's row is locked
	b.Queue(t.sql.inSchema(finishImport), t.q.flow, s.Cursor, totals.Stored, totals.Dead, audited).Exec(func(tag pgconn.CommandTag) error {
		if tag.RowsAffected() == 0 {
			return queue.ErrNotEmpty
		}
		return nil
	})
	if err := t.conn.SendBatch(ctx, b).Close(); err != nil {
		return err
	}
	w := writer{b: &pgx.Batch{}, sql: t.sql, flow: t.q.flow}
	w.raiseFormat()
	w.metadata(migration{Step: stepCallbacks}.record())
	w.expectRows(1, t.sql.inSchema(countOutcomes), w.flow, t.staged.Results, t.staged.Bytes, t.staged.callbacks, s.LastCallback)
	w.b.Queue(t.sql.inSchema(dropEarlierMetadata), w.flow)
	w.audit(s.Audit, audited)
	w.commit(t)
	return t.conn.SendBatch(ctx, w.b).Close()
}
