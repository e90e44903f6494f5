package postgres

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// Contradicts tells whether a server's error code is a conflict.
var Contradicts = isConflictCode

// Place gives an error its place in the contract.
func Place(ctx context.Context, q *Queue, err error) error { return q.classifyError(ctx, err) }

// JobPath are the statements that every job passes through, by name, with arguments of the right types.
func JobPath(q *Queue) map[string]Statement {
	seqs, set, ids := []int64{1, 2, 3}, ranges{{1, 3}}, [][]byte{[]byte("a"), []byte("b")}
	sql := q.sql
	return map[string]Statement{
		"lock":             {sql.lock, []any{q.flow, q.uid}},
		"owner":            {sql.owner, []any{q.flow, q.uid}},
		"promise":          {sql.now, nil},
		"by id":            {sql.byID, []any{q.flow, ids}},
		"by sequence":      {sql.bySeq, []any{q.flow, seqs}},
		"lookup":           {sql.lookup, []any{q.flow, ids[0]}},
		"delete jobs":      {sql.deleteJobs, []any{q.flow, set}},
		"delete ids":       {sql.deleteIDs, []any{q.flow, set}},
		"expired":          {sql.expiredIDs, []any{q.flow, int64(0), 100}},
		"settled":          {sql.expiredSettlements, []any{q.flow, int64(0), 100}},
		"forget":           {sql.deleteSettlement, []any{q.flow, int64(1), int64(1)}},
		"forget some":      {sql.shrinkSettlement, []any{q.flow, int64(1), int64(1), set, int64(3)}},
		"read jobs":        {sql.readJobs, []any{q.flow, seqs}},
		"dead letters":     {sql.deadLetters, []any{q.flow, int64(0), 100}},
		"update jobs":      {sql.updateJobs, []any{q.flow, seqs, []int16{1, 1, 1}, []bool{true, true, true}, seqs, seqs, seqs, seqs, [][]byte{{1}, {2}, {3}}, ids}},
		"update ids":       {sql.updateIDs, []any{q.flow, seqs, []int16{3, 3, 3}, []bool{true, true, true}, seqs, seqs, seqs, seqs, ids}},
		"checkpoints":      {sql.setCheckpoints, []any{q.flow, seqs, ids}},
		"history":          {sql.addAttempts, []any{q.flow, seqs[:2], ids, attemptKeyBytes, 10}},
		"inspect":          {sql.inspect, []any{q.flow, ids[0]}},
		"describe":         {sql.describe, []any{q.flow, seqs}},
		"scan inputs":      {sql.scanInputs, []any{q.flow, int64(4), 3}},
		"scan ids":         {sql.scanIDs, []any{q.flow, int64(0), int16(0), []byte{}, 3, 50_000}},
		"scan jobs":        {sql.scanJobs, []any{q.flow, int64(0), int16(1), []byte{}, 3, 50_000}},
		"scan dead":        {sql.scanDead, []any{q.flow, int64(0), int16(2), []byte{}, 3, 50_000}},
		"read results":     {sql.readResults, []any{q.flow, ids, int64(1), 512}},
		"list results":     {sql.listResults, []any{q.flow, int64(0), int64(0), 100}},
		"with results":     {sql.withResults, []any{q.flow, set}},
		"update outcomes":  {sql.updateOutcomes, []any{q.flow, seqs[:2], seqs[:2], seqs[:2], ids, ids}},
		"delete outcomes":  {sql.deleteOutcomes, []any{q.flow, set}},
		"unsettle":         {sql.deleteSettlements, []any{q.flow, int64(1), int64(2), set}},
		"unsettle some":    {sql.shrinkSettlements, []any{q.flow, int64(1), int64(2), set}},
		"callbacks":        {sql.callbacks, []any{q.flow, int64(0), 100}},
		"remove callbacks": {sql.removeCallbacks, []any{q.flow, seqs}},
		"read metadata":    {sql.readMetadata, []any{q.flow, ids}},
		"list metadata":    {sql.listMetadata, []any{q.flow, []byte("a"), []byte("z"), 100}},
		"set metadata":     {sql.setMetadata, []any{q.flow, ids, ids}},
		"remove metadata":  {sql.removeMetadata, []any{q.flow, ids}},
		"rows":             {sql.allJobs, []any{q.flow}},
		"workers":          {sql.workers, []any{q.flow}},
		"audit":            {sql.audit, []any{q.flow, int64(0), 100}},
		"turn":             {sql.updateFlow, []any{q.flow, int64(1), int64(1), int64(1), int64(1), set, int64(0), int64(0), []byte{}, Format, int64(1), 0, 0}},
	}
}

// NextTurn is the update of the flow's row, with arguments under which it succeeds.
func NextTurn(q *Queue) Statement {
	f := q.cache.flow
	return Statement{q.sql.updateFlow, []any{
		q.flow, f.cursor, f.stored, f.dead, f.audited, f.accepted, f.turn, int64(f.epoch), []byte(f.writer), Format, f.turn + 1,
		f.results.Results, f.results.Bytes,
	}}
}

// Statement is a text with its arguments.
type Statement struct {
	SQL  string
	Args []any
}

// Explain is the plan of a statement in a session of the queue, as lines. The statement is executed and undone if analyze is set.
func Explain(ctx context.Context, q *Queue, s Statement, analyze bool) (plan []string, err error) {
	tx, err := q.pool.Begin(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = tx.Rollback(ctx) }()
	b := &pgx.Batch{}
	q.queueSearchSettings(b)
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return nil, err
	}
	options := "EXPLAIN (COSTS OFF) "
	if analyze {
		options = "EXPLAIN (ANALYZE, BUFFERS, COSTS OFF, TIMING OFF) "
	}
	if _, err := tx.Exec(ctx, "SET LOCAL plan_cache_mode = force_generic_plan"); err != nil {
		return nil, err
	}
	rows, err := tx.Query(ctx, options+s.SQL, append([]any{pgx.QueryExecModeDescribeExec}, s.Args...)...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// Setting is the value of a setting in a transaction of the queue.
func Setting(ctx context.Context, q *Queue, name string) (string, error) {
	values, err := collect(ctx, q, pgx.RowTo[string], "SELECT current_setting($1)", name)
	if err != nil {
		return "", err
	}
	return values[0], nil
}

// SleepInTransaction runs a transaction of the queue that takes a given time.
func SleepInTransaction(ctx context.Context, q *Queue, d time.Duration) error {
	_, err := collect(ctx, q, pgx.RowTo[string], "SELECT pg_sleep($1)::text", d.Seconds())
	return err
}

// SessionSetting is the value of a setting between the transactions of the queue.
func SessionSetting(ctx context.Context, q *Queue, name string) (value string, err error) {
	err = q.pool.QueryRow(ctx, "SELECT current_setting($1)", name).Scan(&value)
	return value, err
}

// ConnectTimeout bounds the making of a connection.
func ConnectTimeout(q *Queue) time.Duration { return q.pool.Config().ConnConfig.ConnectTimeout }

// Key is the number of the flow in the tables.
func Key(q *Queue) int32 { return q.flow }

// Edit changes the row of a sequence and gives it the checksum of what it says then.
func Edit(ctx context.Context, q *Queue, seq int64, assignment string) error {
	if _, err := q.pool.Exec(ctx, `UPDATE workpulling.jobs SET `+assignment+` WHERE flow = $1 AND seq = $2`, q.flow, seq); err != nil {
		return err
	}
	rows, err := q.pool.Query(ctx, `SELECT `+q.sql.inSchema(entryOfJob)+` FROM workpulling.jobs WHERE flow = $1`, q.flow)
	if err != nil {
		return err
	}
	entries, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (ledger.Entry, error) {
		e, _, err := readEntry(row)
		return e, err
	})
	for _, e := range entries {
		_, failure := q.pool.Exec(ctx, `UPDATE workpulling.jobs SET sum = $3 WHERE flow = $1 AND seq = $2`, q.flow, e.StoreSeq, checksum(e))
		err = errors.Join(err, failure)
	}
	return err
}

// Exec runs a statement in a session of the queue.
func Exec(ctx context.Context, q *Queue, sql string, args ...any) error {
	_, err := q.pool.Exec(ctx, sql, args...)
	return err
}

// Remembered is how many transactions of the queue rested on what the one before had left.
func Remembered(q *Queue) int { return q.cacheHits }

// MostAccepted bounds the spans in the flow's row.
const MostAccepted = maxAcceptedSpans

// FirstReleaseSchema makes the tables of format 2 without the additions of later releases.
func FirstReleaseSchema(ctx context.Context, options Options) error {
	q, err := connect(ctx, options)
	if err != nil {
		return err
	}
	defer q.pool.Close()
	return migrate(ctx, q.pool, DefaultSchema)
}

// SkipCommits makes the next commit the one after which OldSnapshot asks the server.
func SkipCommits(q *Queue) { q.snapshots.commits.Store(snapshotCheckCommits - 1) }

// MakeFormat5 turns an import that was not loaded yet, and whose jobs have no options, into a flow of release 0.7.
func MakeFormat5(ctx context.Context, q *Queue) error {
	b := &pgx.Batch{}
	b.Queue(`UPDATE workpulling.jobs SET details = NULL WHERE flow = $1`, q.flow)
	b.Queue(`UPDATE workpulling.ids SET details = NULL WHERE flow = $1`, q.flow)
	b.Queue(q.sql.removeMetadata, q.flow, [][]byte{[]byte(migrationKey)})
	b.Queue(q.sql.raiseFormat, q.flow, []byte{5})
	return q.pool.SendBatch(ctx, b).Close()
}

// LoggedBytes is the size of all that the server has written to its log.
func LoggedBytes(ctx context.Context, q *Queue) (bytes int64) {
	_ = q.pool.QueryRow(ctx, `SELECT (pg_current_wal_lsn() - '0/0')::bigint`).Scan(&bytes)
	return bytes
}
