package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/groupcommit"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// ownership is what this process's last Load wrote to the flow's row. writer is its random mark.
type ownership struct {
	epoch  queue.Epoch
	writer string
	owner  string
}

// flowRow is the row that every transaction locks.
type flowRow struct {
	epoch        queue.Epoch
	turn         int64 // the row's version; see revisionShift
	cursor       int64
	stored, dead int64
	audited      int64
	accepted     ranges // jobs that are accepted, whatever their rows say, and sequences that are settled
	writer       string
	secret       []byte
	format       uint64
	results      queue.ResultTotals
}

// maxAcceptedSpans keeps flows.accepted small. An accept that does not fit updates the job's row.
const maxAcceptedSpans = 64

// transaction collects the changes of one database transaction on a flow.
type transaction struct {
	q                 *Queue
	sql               *statements
	conn              *pgxpool.Conn
	now               time.Time // the server's, with the lock held
	before            flowRow   // at the start
	flow              flowRow   // after the commit
	acceptedOrSettled ranges    // see rowCache
	view              *view

	workers    []protocol.Incarnation // nil if they stay
	audit      []queue.AuditLine
	compaction *compaction
	compacted  int
	// maintenance is set if the transaction changes nothing that a backup would miss.
	maintenance bool

	history        []queue.JobAttempt
	endedHistories []int64 // sequences
	checkpoints    map[int64][]byte
	callbacks      []queue.Callback
	delivered      []int64           // numbers of callbacks
	metadata       map[string][]byte // see sealMetadata
	// retypedTombstones are the rows in ids of the unsettled jobs that a migration has given their types.
	retypedTombstones []*trackedEntry
	staged            stagedOutcomes

	serverTime, receivedAt time.Time // see rowCache
}

// transact commits a group, from the cache if possible. Otherwise one round trip locks and reads, and
// another writes and commits. It returns an error for each operation, or one for all.
func (q *Queue) transact(ctx context.Context, group []*operation) ([]error, error) {
	conn, err := q.pool.Acquire(ctx)
	if err != nil {
		return nil, fmt.Errorf("connecting: %w", err)
	}
	defer conn.Release() // a connection with an open transaction is closed by this, which ends the transaction
	defer closeIfAbandoned(conn.Conn().PgConn())
	if errs, err := q.commitFromCache(ctx, conn, group); !errors.Is(err, errCacheMiss) {
		return errs, err
	}
	q.forcedLookups = max(q.forcedLookups-1, 0)
	t := &transaction{q: q, sql: q.sql, conn: conn, view: newView()}
	if err := t.begin(ctx, group); err != nil {
		return nil, err
	}
	errs := groupcommit.Each(group, func(op *operation) error {
		if err := q.checkEpoch(op.Epoch, t.flow); err != nil {
			return err
		}
		if err := q.checkPosition(t.before); err != nil {
			return err
		}
		return op.Body.do(t, t.now)
	})
	if !slices.Contains(errs, nil) {
		_, err := conn.Exec(ctx, "ROLLBACK")
		return errs, err
	}
	if t.compaction != nil {
		if err := t.selectExpiredTombstones(ctx); err != nil {
			return nil, err
		}
	}
	// Commit even if nothing changed. The rows read may be visible but unreplicated, if an earlier
	// commit stopped waiting for a synchronous standby. This commit waits for them too.
	return errs, t.commit(ctx, false)
}

// checkEpoch returns queue.ErrFenced unless epoch is current. An epoch that this process loaded must
// also have its writer mark, because a restored database can issue the same epoch again.
func (q *Queue) checkEpoch(epoch queue.Epoch, flow flowRow) error {
	q.mu.Lock()
	own := q.ownership
	q.mu.Unlock()
	if epoch == 0 || epoch != flow.epoch {
		return fmt.Errorf("%w: epoch %d, the newest is %d", queue.ErrFenced, epoch, flow.epoch)
	}
	if epoch == own.epoch && own.writer != flow.writer {
		return fmt.Errorf("%w: epoch %d was issued anew; the database was restored from a backup", queue.ErrFenced, epoch)
	}
	return nil
}

// begin opens the transaction, locks the flow's row and fetches what the group's operations name.
func (t *transaction) begin(ctx context.Context, group []*operation) error {
	var ids []string
	var refs []queue.JobRef
	for _, op := range group {
		ids = append(ids, op.Body.ids...)
		refs = append(refs, op.Body.refs...)
	}
	b := &pgx.Batch{}
	b.Queue(t.sql.begin)
	t.q.queueSearchSettings(b)
	t.lock(b)
	return t.fetchAll(ctx, b, ids, refs)
}

// fetchAll sends b with the look-ups of some ids and jobs.
func (t *transaction) fetchAll(ctx context.Context, b *pgx.Batch, ids []string, refs []queue.JobRef) error {
	if ids = t.view.unfetched(ids); len(ids) > 0 {
		t.fetch(b, t.sql.byID, bytesOf(ids))
	}
	var seqs []int64
	for _, ref := range refs {
		if !t.view.fetchedSeqs[ref.StoreSeq] {
			t.view.fetchedSeqs[ref.StoreSeq] = true
			seqs = append(seqs, ref.StoreSeq)
		}
	}
	if len(seqs) > 0 {
		t.fetch(b, t.sql.bySeq, seqs)
	}
	if err := t.conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("reading: %w", err)
	}
	// Look up by id the references that no sequence matched, such as jobs stored by the same batch.
	var missing []string
	for _, ref := range refs {
		if t.view.byID[ref.MessageID] == nil && !t.view.fetchedIDs[ref.MessageID] {
			missing = append(missing, ref.MessageID)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return t.fetchAll(ctx, &pgx.Batch{}, missing, nil)
}

func bytesOf(texts []string) [][]byte {
	b := make([][]byte, len(texts))
	for i, s := range texts {
		b[i] = []byte(s)
	}
	return b
}

// lock queues the row lock that serializes a flow's writers and loaders, and a read of the time.
func (t *transaction) lock(b *pgx.Batch) {
	b.Queue(t.sql.lock, t.q.flow, t.q.uid).Query(func(rows pgx.Rows) error {
		flow, err := pgx.CollectExactlyOneRow(rows, scanFlow)
		if err == pgx.ErrNoRows { //nolint:errorlint // pgx returns it bare
			return errFlowGone
		}
		t.flow, t.before = flow, flow
		return err
	})
	b.Queue(t.sql.now).QueryRow(func(row pgx.Row) error {
		var now int64
		err := row.Scan(&now)
		t.now = t.q.timeOr(now)
		return err
	})
}

// timeOr returns the time of Options.Clock, or else the server's.
func (q *Queue) timeOr(server int64) time.Time {
	if q.clock != nil {
		return q.clock()
	}
	return fromNanos(server)
}

func scanFlow(row pgx.CollectableRow) (flowRow, error) {
	var (
		f       flowRow
		epoch   int64
		writer  []byte
		version int
	)
	if err := row.Scan(&epoch, &f.turn, &f.cursor, &f.stored, &f.dead, &f.audited, &f.accepted, &writer, &f.secret,
		&f.results.Results, &f.results.Bytes, &version); err != nil {
		return flowRow{}, err
	}
	f.epoch, f.writer, f.format = queue.Epoch(epoch), string(writer), Format
	if n := len(queue.Secret{}); len(f.secret) == n+1 { // see statements.raiseFormat
		f.secret, f.format = f.secret[:n], uint64(f.secret[n])
	}
	if f.format > FlowFormat {
		return flowRow{}, fmt.Errorf("%w: the flow has format %d, this build reads up to %d; use the newer build again",
			queue.ErrUnsupportedFormat, f.format, FlowFormat)
	}
	if epoch < 0 || f.turn < 0 || f.cursor < 0 || f.stored < 0 || f.dead < 0 || f.stored+f.dead > f.cursor || len(f.secret) != len(queue.Secret{}) {
		return flowRow{}, fmt.Errorf("%w: the flow's row is damaged", queue.ErrConflict)
	}
	return f, checkFormat(version)
}

// fetch queues a statement that reads entries by a list of keys.
func (t *transaction) fetch(b *pgx.Batch, sql string, keys any) {
	b.Queue(sql, t.q.flow, keys).Query(func(rows pgx.Rows) error {
		entries, err := pgx.CollectRows(rows, scanEntry)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if e.StoreSeq > t.flow.cursor {
				return aboveCursor(e, t.flow.cursor)
			}
			t.view.addFetched(t.flow.withAccepted(e))
		}
		return nil
	})
}

// withAccepted sets e.Accepted if flows.accepted has the job, whose own row may not show it.
func (f flowRow) withAccepted(e ledger.Entry) ledger.Entry {
	e.Accepted = e.Accepted || !e.Settled() && f.accepted.has(e.StoreSeq)
	return e
}

func aboveCursor(e ledger.Entry, cursor int64) error {
	return fmt.Errorf("%w: sequence %d is above the cursor %d", queue.ErrConflict, e.StoreSeq, cursor)
}

// put applies a change to the view, and to the flow's counters.
func (t *transaction) put(change ledger.Change, b body) {
	stored, dead := change.Growth()
	t.flow.stored += stored
	t.flow.dead += dead
	results, bytes := change.ResultGrowth()
	t.flow.results.Results += results
	t.flow.results.Bytes += bytes
	if change.EndsHistory() {
		t.endHistory(change.After.StoreSeq)
	}
	t.view.put(change, b)
}

// endHistory removes a job's history, with the attempts that earlier operations of the group have added.
func (t *transaction) endHistory(seq int64) {
	t.endedHistories = append(t.endedHistories, seq)
	t.history = slices.DeleteFunc(t.history, func(a queue.JobAttempt) bool { return a.StoreSeq == seq })
}

// addPlan adds everything in a plan except its changes of entries.
func (t *transaction) addPlan(plan *ledger.Plan) {
	for _, line := range plan.Audit {
		t.addAudit(line)
	}
	for _, c := range plan.Checkpoints {
		if t.checkpoints == nil {
			t.checkpoints = map[int64][]byte{}
		}
		t.checkpoints[c.StoreSeq] = c.Data
	}
	t.history = append(t.history, plan.History...)
	t.callbacks = append(t.callbacks, plan.Callbacks...)
}

func (t *transaction) addAudit(line queue.AuditLine) {
	t.flow.audited++
	line.Number = uint64(t.flow.audited)
	t.audit = append(t.audit, line)
}

// updateAccepted adds the accepted and settled sequences to flows.accepted. Accepts that do not fit
// are written to the jobs' rows instead.
func (t *transaction) updateAccepted() {
	before := t.before.accepted
	if t.q.cache.matches(t.before) {
		before = t.q.cache.acceptedOrSettled
	}
	t.acceptedOrSettled = slices.Clone(before)
	for _, h := range t.view.order {
		if h.after.Settled() || h.removed || h.dirty && h.after.Accepted {
			t.acceptedOrSettled.add(h.after.StoreSeq)
		}
	}
	t.flow.accepted = t.acceptedOrSettled
	if len(t.acceptedOrSettled) <= maxAcceptedSpans {
		return
	}
	t.flow.accepted = slices.Clone(t.before.accepted)
	for _, h := range t.view.order {
		if !h.dirty || !h.after.Accepted || h.after.Settled() || h.removed {
			continue
		}
		if with := slices.Clone(t.flow.accepted); !with.has(h.after.StoreSeq) {
			with.add(h.after.StoreSeq)
			if len(with) > maxAcceptedSpans {
				h.needsUpdate = true
				continue
			}
			t.flow.accepted = with
		}
	}
}

// commit writes all changes and commits in one round trip. If begin is set, it also sends BEGIN.
func (t *transaction) commit(ctx context.Context, begin bool) error {
	b := &pgx.Batch{}
	if begin {
		b.Queue(t.sql.begin)
		t.q.queueSearchSettings(b)
	}
	t.updateAccepted()
	t.flow.turn = t.nextTurn()
	w := writer{b: b, sql: t.sql, flow: t.q.flow}
	w.updateFlow(t)
	w.endHistories(t.endedHistories)
	w.entries(t)
	w.history(t.history)
	w.checkpoints(t.checkpoints)
	w.outcomes(t.view.order)
	w.callbacks(t.callbacks, t.delivered)
	w.metadata(t.metadata)
	w.workers(t.workers)
	w.audit(t.audit, t.flow.audited)
	w.compact(t)
	w.commit(t)
	if err := t.conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("writing: %w", err)
	}
	t.q.updateCache(t)
	return nil
}
