package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

const (
	// backupIdleTimeout lets an export or import wait for a slow file. Neither holds the flow's
	// lock meanwhile.
	backupIdleTimeout = `SET LOCAL idle_in_transaction_session_timeout = '10min'`

	exportBatchRows  = 2048
	exportBatchBytes = 4 << 20
	// exportLargeRows bounds a batch of rows that may have a history, a checkpoint or metadata.
	exportLargeRows = 256

	selectFlow = `SELECT epoch, turn, last_seq, stored, dead, audited, accepted, writer, secret, {{results, result_bytes|0::bigint, 0::bigint}},
		(SELECT version FROM $S.format) FROM $S.flows WHERE flow = $1`
	selectIDs     = `SELECT $ENTRY FROM $S.ids WHERE flow = $1 ORDER BY flow, seq`
	selectWindows = `SELECT lower(r), upper(r) - 1, since FROM $S.settlements, unnest(seqs) AS r WHERE flow = $1 ORDER BY 1`

	selectHistories    = `SELECT seq, {{history|NULL::bytea[]}} FROM $S.ids WHERE flow = $1 AND {{history IS NOT NULL|false}} ORDER BY flow, seq`
	selectLastCallback = `SELECT {{last_callback|0::bigint}} FROM $S.flows WHERE flow = $1`
	selectCallbacks    = `SELECT number, outcome FROM $S.callbacks WHERE flow = $1 AND number > $2 ORDER BY flow, number LIMIT $3`
	// selectResults returns those after a sequence, until they have $4 bytes.
	selectResults = `SELECT u.n, (SELECT message_id FROM $S.ids WHERE $BY_SEQ), outcome, body FROM (
		SELECT seq AS n, outcome, body, sum(result_bytes) OVER (ORDER BY flow, seq ROWS UNBOUNDED PRECEDING) - result_bytes AS older
		FROM $S.done WHERE flow = $1 AND seq > $2 AND result_bytes > 0 ORDER BY flow, seq LIMIT $3) AS u WHERE older < $4::bigint`
)

var _ queue.Exporter = (*Queue)(nil)

// Export is Queue.Export without New: it creates, migrates and records nothing.
func Export(ctx context.Context, options Options, read func(queue.Snapshot) error) error {
	q, err := connect(ctx, options)
	if err != nil {
		return err
	}
	defer q.pool.Close()
	if err := inTransaction(ctx, q.pool, func(tx pgx.Tx) error {
		if version, err := formatOf(ctx, tx, q.sql.schema); err != nil {
			return err
		} else if version == 0 {
			return fmt.Errorf("the database has no tables of format %d; check the connection string, or start the flow once", Format)
		}
		found, err := q.findQueue(ctx, tx, options.FlowUID)
		if errors.Is(err, pgx.ErrNoRows) {
			return fmt.Errorf("the database has no queue with the id %q", options.FlowUID)
		} else if err != nil {
			return err
		}
		name, err := q.recordedName(ctx, tx)
		if err == nil && !name.IsZero() && !options.Flow.IsZero() && name != options.Flow {
			return &queue.ForeignError{Summary: found.Summary, Flow: name}
		}
		return err
	}); err != nil {
		return q.classifyError(ctx, err)
	}
	return q.Export(ctx, read)
}

// Export implements queue.Exporter with a read-only transaction that locks no row.
func (q *Queue) Export(ctx context.Context, read func(queue.Snapshot) error) error {
	options := pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}
	return q.classifyError(ctx, pgx.BeginTxFunc(ctx, q.pool, options, func(tx pgx.Tx) error {
		s, err := openSnapshot(ctx, q, tx)
		if err != nil {
			return err
		}
		contents := queue.Snapshot{Cursor: s.flow.cursor, Audit: s.audit, Records: stream(ctx, q, s.readRecords), LastCallback: s.lastCallback}
		if s.hasMetadata {
			contents.Metadata = stream(ctx, q, s.readMetadata)
		}
		if s.flow.format >= formatJobFeatures {
			contents.Results, contents.Callbacks = stream(ctx, q, s.readResults), stream(ctx, q, s.readCallbacks)
		}
		return read(contents)
	}))
}

// stream yields what read yields, and then its error.
func stream[T any](ctx context.Context, q *Queue, read func(context.Context, func(T, error) bool) error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		if err := read(ctx, yield); err != nil {
			var none T
			yield(none, q.classifyError(ctx, err))
		}
	}
}

// snapshot merges the tables of one flow by sequence. A join would depend on the planner's
// statistics, which know nothing of a new flow.
type snapshot struct {
	q            *Queue
	sql          *statements // for the schema as it is, because an export adds nothing
	hasMetadata  bool
	tx           pgx.Tx
	flow         flowRow
	audit        []queue.AuditLine
	lastCallback int64

	ids, jobs rowCursor[ledger.Entry]
	windows   rowCursor[settledSpan]
	histories rowCursor[historyRow]
}

type historyRow struct {
	Seq      int64
	Attempts [][]byte
}

// settledSpan is a range of sequences whose deduplication window started together.
type settledSpan struct{ First, Last, Since int64 }

func openSnapshot(ctx context.Context, q *Queue, tx pgx.Tx) (*snapshot, error) {
	hasFeatures, err := featuresAddition.exists(ctx, tx, q.sql.schema)
	if err != nil {
		return nil, err
	}
	hasMetadata, err := metadataAddition.exists(ctx, tx, q.sql.schema)
	if err != nil {
		return nil, err
	}
	hasOutcomes, err := outcomesAddition.exists(ctx, tx, q.sql.schema)
	if err != nil {
		return nil, err
	}
	s := &snapshot{
		q: q, sql: statementsOf(q.sql.schema, additions{features: hasFeatures, outcomes: hasOutcomes}), tx: tx, hasMetadata: hasMetadata,
		ids:       rowCursor[ledger.Entry]{name: "export_ids", scan: scanEntry},
		jobs:      rowCursor[ledger.Entry]{name: "export_jobs", scan: scanEntry},
		windows:   rowCursor[settledSpan]{name: "export_windows", scan: pgx.RowToStructByPos[settledSpan]},
		histories: rowCursor[historyRow]{name: "export_histories", scan: pgx.RowToStructByPos[historyRow], batch: exportLargeRows},
	}
	b := &pgx.Batch{}
	queueSettings(b)
	b.Queue(backupIdleTimeout)
	b.Queue(s.sql.inSchema(selectFlow), q.flow).Query(func(rows pgx.Rows) (err error) {
		s.flow, err = pgx.CollectExactlyOneRow(rows, scanFlow)
		return err
	})
	b.Queue(q.sql.audit, q.flow, 0, queue.MaxAuditLines).Query(func(rows pgx.Rows) (err error) {
		s.audit, err = pgx.CollectRows(rows, scanAudit)
		return err
	})
	b.Queue(s.sql.inSchema(selectLastCallback), q.flow).QueryRow(func(row pgx.Row) error { return row.Scan(&s.lastCallback) })
	for name, query := range map[string]string{
		s.ids.name: s.sql.inSchema(selectIDs), s.jobs.name: s.sql.allJobs, s.windows.name: s.sql.inSchema(selectWindows),
		s.histories.name: s.sql.inSchema(selectHistories),
	} {
		b.Queue("DECLARE "+name+" NO SCROLL CURSOR FOR "+query, q.flow)
	}
	return s, tx.SendBatch(ctx, b).Close()
}

func (s *snapshot) readRecords(ctx context.Context, yield func(queue.Record, error) bool) error {
	counts := map[ledger.Status]int64{}
	for after := int64(0); ; {
		entries, unfinished, err := s.readBatch(ctx, after)
		if err != nil {
			return err
		}
		if len(entries) == 0 {
			return ledger.CheckTotals(counts[ledger.Stored], counts[ledger.DeadLettered], s.flow.stored, s.flow.dead)
		}
		jobs := make(map[int64]protocol.Job, len(unfinished))
		if err := s.readJobs(ctx, unfinished, jobs); err != nil {
			return err
		}
		for _, e := range entries {
			counts[e.Status]++
			record := e.Record(jobs[e.StoreSeq])
			history, err := s.historyOf(ctx, e.StoreSeq)
			if err != nil {
				return err
			}
			record.History = e.History(history)
			if after = e.StoreSeq; !yield(record, nil) {
				return nil
			}
		}
	}
}

func (s *snapshot) historyOf(ctx context.Context, seq int64) ([]queue.Attempt, error) {
	row, err := s.histories.seek(ctx, s.tx, func(row *historyRow) bool { return row.Seq >= seq })
	if err != nil || row.Seq != seq {
		return nil, err
	}
	return unsealHistory(seq, row.Attempts), nil
}

func (s *snapshot) readMetadata(ctx context.Context, yield func(queue.Metadata, error) bool) error {
	var last string
	return readPages(func(m queue.Metadata, _ error) bool {
		last = m.Key
		return yield(m, nil)
	}, func() (pgx.Rows, error) {
		return s.tx.Query(ctx, s.sql.listMetadata, s.q.flow, []byte(last), []byte(migrationKey), exportLargeRows)
	}, scanMetadata)
}

// readResults yields the results in the table done, and then the loose ones.
func (s *snapshot) readResults(ctx context.Context, yield func(queue.StoredResult, error) bool) error {
	more := true
	if s.sql.outcomes {
		var last int64
		if err := readPages(func(r queue.StoredResult, _ error) bool {
			more = yield(r, nil)
			return more
		}, func() (pgx.Rows, error) {
			return s.tx.Query(ctx, s.sql.inSchema(selectResults), s.q.flow, last, exportBatchRows, exportBatchBytes)
		}, func(row pgx.CollectableRow) (queue.StoredResult, error) {
			var id, outcome, body []byte
			if err := row.Scan(&last, &id, &outcome, &body); err != nil {
				return queue.StoredResult{}, err
			}
			return decodeResult(queue.JobRef{MessageID: string(id), StoreSeq: last}, outcome, body, true)
		}); err != nil || !more {
			return err
		}
	}
	last := beforeAllResults
	return readPages(yield, func() (pgx.Rows, error) {
		return s.tx.Query(ctx, s.sql.inSchema(selectLooseResults), s.q.flow, last.turn, last.place, exportBatchRows, exportBatchBytes)
	}, func(row pgx.CollectableRow) (queue.StoredResult, error) {
		return scanLooseResult(row, &last, new(int64))
	})
}

func (s *snapshot) readCallbacks(ctx context.Context, yield func(queue.Callback, error) bool) error {
	var last int64
	return readPages(yield, func() (pgx.Rows, error) {
		return s.tx.Query(ctx, s.sql.inSchema(selectCallbacks), s.q.flow, last, exportBatchRows)
	}, func(row pgx.CollectableRow) (queue.Callback, error) {
		var sealed []byte
		if err := row.Scan(&last, &sealed); err != nil {
			return queue.Callback{}, err
		}
		return unsealCallback(last, sealed)
	})
}

// readPages yields the rows of one query after another, until one has none.
func readPages[T any](yield func(T, error) bool, query func() (pgx.Rows, error), scan pgx.RowToFunc[T]) error {
	for {
		rows, err := query()
		if err != nil {
			return err
		}
		page, err := pgx.CollectRows(rows, scan)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, value := range page {
			if !yield(value, nil) {
				return nil
			}
		}
	}
}

// readBatch returns the next entries, and the sequences of those that have a payload.
func (s *snapshot) readBatch(ctx context.Context, after int64) (entries []ledger.Entry, unfinished []int64, _ error) {
	for bytes := 0; bytes < exportBatchBytes && len(entries) < exportLargeRows; {
		e, err := s.entryAfter(ctx, after)
		if err != nil || e.StoreSeq == 0 {
			return entries, unfinished, err
		}
		entries, after, bytes = append(entries, e), e.StoreSeq, bytes+e.PayloadBytes
		if !e.Settled() {
			unfinished = append(unfinished, e.StoreSeq)
		}
	}
	return entries, unfinished, nil
}

// entryAfter returns the zero value at the end. Every entry has a row in ids, which counts only if
// it has none in jobs.
func (s *snapshot) entryAfter(ctx context.Context, after int64) (ledger.Entry, error) {
	later := func(e *ledger.Entry) bool { return e.StoreSeq > after }
	id, err := s.ids.seek(ctx, s.tx, later)
	if err != nil {
		return id, err
	}
	job, err := s.jobs.seek(ctx, s.tx, later)
	if err != nil || job.StoreSeq > 0 && (id.StoreSeq == 0 || job.StoreSeq <= id.StoreSeq) {
		return s.flow.withAccepted(job), err
	}
	if !id.Aging() || !id.Since.IsZero() {
		return id, nil
	}
	window, err := s.windows.seek(ctx, s.tx, func(w *settledSpan) bool { return w.Last >= id.StoreSeq })
	if err == nil && (window.First == 0 || window.First > id.StoreSeq) {
		err = fmt.Errorf("%w: job %d has no row, but was never settled", queue.ErrConflict, id.StoreSeq)
	}
	id.Since = fromNanos(window.Since)
	return id, err
}

// readJobs adds the jobs that are not damaged to found.
func (s *snapshot) readJobs(ctx context.Context, seqs []int64, found map[int64]protocol.Job) error {
	if len(seqs) == 0 {
		return nil
	}
	err := pgx.BeginFunc(ctx, s.tx, func(savepoint pgx.Tx) error {
		rows, err := savepoint.Query(ctx, s.sql.readJobs, s.q.flow, seqs)
		if err != nil {
			return err
		}
		jobs, err := pgx.CollectRows(rows, scanJob)
		for _, j := range jobs {
			found[j.seq] = j.job
		}
		return err
	})
	if _, damaged := errors.AsType[*queue.DamagedError](err); !damaged && sqlState(err) != dataCorrupted {
		return err
	}
	if half := len(seqs) / 2; half > 0 { // the server's own report of damage names no row
		return cmp.Or(s.readJobs(ctx, seqs[:half], found), s.readJobs(ctx, seqs[half:], found))
	}
	return nil
}

// rowCursor reads a declared cursor in batches.
type rowCursor[T any] struct {
	name  string
	scan  pgx.RowToFunc[T]
	batch int // 0 means exportBatchRows
	rows  []T
	ended bool
}

// seek skips to the first row that is wanted and stays there. It returns the zero value at the end.
func (c *rowCursor[T]) seek(ctx context.Context, tx pgx.Tx, wanted func(*T) bool) (none T, _ error) {
	for {
		for ; len(c.rows) > 0; c.rows = c.rows[1:] {
			if wanted(&c.rows[0]) {
				return c.rows[0], nil
			}
		}
		if c.ended {
			return none, nil
		}
		batch := cmp.Or(c.batch, exportBatchRows)
		rows, err := tx.Query(ctx, fmt.Sprintf("FETCH %d FROM %s", batch, c.name))
		if err != nil {
			return none, err
		}
		if c.rows, err = pgx.CollectRows(rows, c.scan); err != nil {
			return none, err
		}
		c.ended = len(c.rows) < batch
	}
}
