package postgres

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
	"github.com/workpulling/workpulling/runtime/store"
)

// migrationKey is the metadata key of an unfinished migration. It is no UTF-8, and above every key that is.
const migrationKey = "\xff"

const (
	// migrationChunk is how many records one transaction of a migration moves.
	migrationChunk = 2000

	selectHeaders = `SELECT $JOB, headers FROM $S.jobs WHERE flow = $1 AND seq > $2 ORDER BY flow, seq LIMIT $3`
	setCallbacks  = `UPDATE $S.callbacks AS c SET outcome = u.outcome FROM unnest($2::bigint[], $3::bytea[]) AS u (n, outcome)
		CROSS JOIN LATERAL (SELECT ctid FROM $S.callbacks WHERE flow = $1 AND number BETWEEN u.n AND u.n ORDER BY number OFFSET 0) AS at
		WHERE c.ctid = at.ctid`
)

// migration says how far one flow has come in moving what earlier formats and imports keep apart into its
// entries. It is stored with each transaction, so any producer can continue.
type migration struct {
	Step int `json:"step"`
	// Done counts the records of the step, and After and Place are the key of the last.
	Done  int64 `json:"done"`
	After int64 `json:"after"`
	Place int64 `json:"place"`
}

const (
	stepTypes = iota
	stepCallbacks
	stepResults
	stepSummaries

	migrationSteps
)

var stepSubjects = [migrationSteps]string{"unfinished jobs", "callbacks", "results", "other finished jobs"}

// record returns the sealed metadata that stores the migration, or removes it at its end.
func (m migration) record() map[string][]byte {
	change := queue.Metadata{Key: migrationKey}
	if m.Step < migrationSteps {
		change.Value, _ = json.Marshal(m) // numbers cannot fail
	}
	sealed, _ := sealMetadata([]queue.Metadata{change})
	return sealed
}

// lockMigrated returns an open transaction that holds the flow's lock, once the flow needs no migration.
func (q *Queue) lockMigrated(ctx context.Context, conn *pgxpool.Conn, owner string) (*transaction, error) {
	for {
		t := &transaction{q: q, sql: q.sql, conn: conn, view: newView()}
		var stored []byte
		b := &pgx.Batch{}
		b.Queue(q.sql.begin)
		queueSettings(b)
		b.Queue(loadIdleTimeout)
		t.lock(b)
		b.Queue(q.sql.readMetadata, q.flow, [][]byte{[]byte(migrationKey)}).QueryRow(func(row pgx.Row) error { return row.Scan(nil, &stored) })
		if err := conn.SendBatch(ctx, b).Close(); err != nil {
			return nil, fmt.Errorf("locking: %w", err)
		}
		outdated := t.flow.format < formatOutcomes && t.flow.cursor > 0
		if !outdated && stored == nil {
			return t, nil
		}
		if err := q.admit(t.flow); err != nil {
			return nil, err
		}
		var err error
		if outdated {
			err = t.beginMigration(ctx, owner)
		} else {
			err = t.continueMigration(ctx, stored)
		}
		if err != nil {
			return nil, fmt.Errorf("migrating the flow to format %d: %w", FlowFormat, err)
		}
	}
}

// beginMigration raises the format, and fences the producer that would go on writing the earlier one.
func (t *transaction) beginMigration(ctx context.Context, owner string) error {
	w := writer{b: &pgx.Batch{}, sql: t.sql, flow: t.q.flow}
	w.expectRows(1, t.sql.takeOwnership, t.q.flow, int64(t.flow.epoch+1), []byte{}, []byte(owner))
	w.raiseFormat()
	w.metadata(migration{}.record())
	w.commit(t)
	return t.conn.SendBatch(ctx, w.b).Close()
}

// continueMigration commits one chunk. If the stored progress is damaged, it starts over.
func (t *transaction) continueMigration(ctx context.Context, stored []byte) error {
	var m migration
	value, _ := unseal(stored, keySum(migrationKey))
	if json.Unmarshal(value, &m) != nil || m.Step < 0 || m.Step >= migrationSteps {
		m = migration{}
	}
	steps := [migrationSteps]func(context.Context, *migration) (int, error){t.migrateTypes, t.migrateCallbacks, t.migrateResults, t.migrateSummaries}
	n, err := steps[m.Step](ctx, &m)
	if err != nil {
		return err
	}
	if n == 0 {
		m = migration{Step: m.Step + 1}
	} else {
		m.Done += int64(n)
		store.ReportProgress(ctx, fmt.Sprintf("%d %s migrated to format %d", m.Done, stepSubjects[m.Step], FlowFormat))
	}
	t.maintenance = true
	t.addMetadata(m.record())
	return t.commit(ctx, false)
}

// query returns the rows of a statement whose first argument is the flow.
func query[T any](ctx context.Context, t *transaction, scan pgx.RowToFunc[T], sql string, args ...any) ([]T, error) {
	rows, _ := t.conn.Query(ctx, sql, append([]any{t.q.flow}, args...)...) // rows has the error too
	return pgx.CollectRows(rows, scan)
}

func (t *transaction) migrateTypes(ctx context.Context, m *migration) (int, error) {
	jobs, err := query(ctx, t, func(row pgx.CollectableRow) (ledger.Change, error) {
		var b body
		e, err := scanEntryAnd(row, &b.headers)
		headers, _ := b.decodeHeaders() // ReadJobs reports damage
		c, _ := ledger.MigrateType(t.flow.withAccepted(e), headers)
		return c, err
	}, t.sql.inSchema(selectHeaders), m.After, migrationChunk)
	for _, c := range jobs {
		m.After = c.After.StoreSeq
		if c.After != c.Before {
			t.view.addFetched(c.Before)
			t.put(c, body{})
			t.retypedTombstones = append(t.retypedTombstones, &trackedEntry{after: defaultTombstone(c.After)})
		}
	}
	return len(jobs), err
}

// fetchWithSummaries fetches the entries of jobs, or else of their ids, and returns their stored summaries.
func (t *transaction) fetchWithSummaries(ctx context.Context, refs []queue.JobRef) ([]queue.Metadata, error) {
	keys := make([][]byte, len(refs))
	for i, ref := range refs {
		keys[i] = []byte(ledger.SummaryKey(ref.StoreSeq))
	}
	if err := t.fetchAll(ctx, &pgx.Batch{}, nil, refs); err != nil {
		return nil, err
	}
	return query(ctx, t, scanMetadata, t.sql.readMetadata, keys)
}

func (t *transaction) migrateCallbacks(ctx context.Context, m *migration) (int, error) {
	callbacks, err := query(ctx, t, func(row pgx.CollectableRow) (queue.Callback, error) {
		c, err := scanCallback(row, new(int64))
		return c, unlessDamaged(err) // ListCallbacks reports it, and it must not keep jobs from running
	}, t.sql.callbacks, m.After, migrationChunk)
	callbacks = slices.DeleteFunc(callbacks, noCallback)
	if err != nil || len(callbacks) == 0 {
		return 0, err
	}
	refs := make([]queue.JobRef, len(callbacks))
	for i, c := range callbacks {
		refs[i], m.After = c.JobRef, c.Number
	}
	summaries, err := t.fetchWithSummaries(ctx, refs)
	var numbers []int64
	var sealed [][]byte
	for i := 0; i < len(callbacks) && err == nil; i++ {
		var changed bool
		if changed, err = ledger.MigrateCallback(t.view, &callbacks[i], summaries[i].Value); changed {
			numbers, sealed = append(numbers, callbacks[i].Number), append(sealed, sealCallback(callbacks[i]))
		}
	}
	if err == nil {
		_, err = t.conn.Exec(ctx, t.sql.inSchema(setCallbacks), t.q.flow, numbers, sealed)
	}
	return len(callbacks), err
}

func unlessDamaged(err error) error {
	if errors.Is(err, queue.ErrConflict) {
		return nil
	}
	return err
}

// migrateResults drops the results that no release could read, because they are damaged or their id was taken.
func (t *transaction) migrateResults(ctx context.Context, m *migration) (int, error) {
	after, bytes := resultKey{m.After, m.Place}, int64(0)
	last := after
	results, err := query(ctx, t, func(row pgx.CollectableRow) (queue.StoredResult, error) {
		result, err := scanLooseResult(row, &last, &bytes)
		return result, unlessDamaged(err)
	}, t.sql.inSchema(selectLooseResults), after.turn, after.place, migrationChunk, exportBatchBytes)
	if err != nil || len(results) == 0 {
		return 0, err
	}
	m.After, m.Place = last.turn, last.place
	t.flow.results.Results -= int64(len(results))
	t.flow.results.Bytes -= bytes
	refs := make([]queue.JobRef, len(results))
	for i := range results {
		refs[i] = results[i].JobRef
	}
	summaries, err := t.fetchWithSummaries(ctx, refs)
	if err != nil {
		return 0, err
	}
	for i, result := range results {
		if result.MessageID == "" {
			continue
		}
		c, readable, err := ledger.MigrateResult(t.view, result, len(result.Body), summaries[i].Value)
		if err != nil {
			return 0, err
		}
		if readable {
			t.put(c, body{})
		}
		t.removeSummary(summaries[i])
	}
	_, err = t.conn.Exec(ctx, t.sql.inSchema(deleteLooseResults), t.q.flow, after.turn, after.place, len(results))
	return len(results), err
}

func (t *transaction) removeSummary(summary queue.Metadata) {
	if summary.Value != nil {
		t.addMetadata(map[string][]byte{summary.Key: nil})
	}
}

// migrateSummaries handles those of jobs without a result.
func (t *transaction) migrateSummaries(ctx context.Context, m *migration) (int, error) {
	summaries, err := query(ctx, t, scanMetadata, t.sql.listMetadata, []byte(ledger.SummaryKey(m.After)), []byte(ledger.SummariesBefore), migrationChunk)
	refs := make([]queue.JobRef, len(summaries))
	for i, summary := range summaries {
		refs[i].StoreSeq = ledger.SummarySequence(summary.Key)
		m.After = max(m.After, refs[i].StoreSeq)
		t.addMetadata(map[string][]byte{summary.Key: nil})
	}
	if err := cmp.Or(err, t.fetchAll(ctx, &pgx.Batch{}, nil, refs)); err != nil {
		return 0, err
	}
	for _, summary := range summaries {
		c, found, err := ledger.MigrateSummary(t.view, summary)
		if err != nil {
			return 0, err
		}
		if found {
			t.put(c, body{})
		}
	}
	return len(summaries), nil
}
