package postgres

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// writer queues the statements of a transaction: one for each kind of change, whatever their number.
type writer struct {
	b    *pgx.Batch
	sql  *statements
	flow int32
}

// expectRows queues a statement that must affect exactly rows rows. They were read under the flow's
// lock, so another count means that something writes without it.
func (w *writer) expectRows(rows int, sql string, args ...any) {
	w.b.Queue(sql, args...).Exec(func(tag pgconn.CommandTag) error { return checkRowsAffected(tag, rows) })
}

func checkRowsAffected(tag pgconn.CommandTag, rows int) error {
	if tag.RowsAffected() != int64(rows) {
		return fmt.Errorf("%w: %d rows changed instead of %d; somebody changes them without the flow's lock", queue.ErrConflict, tag.RowsAffected(), rows)
	}
	return nil
}

// updateFlow queues the update of the flow's row, which aborts the transaction if t.before is stale.
func (w *writer) updateFlow(t *transaction) {
	w.b.Queue(w.sql.updateFlow, w.flow, t.flow.cursor, t.flow.stored, t.flow.dead, t.flow.audited, t.flow.accepted,
		t.before.turn, int64(t.before.epoch), []byte(t.before.writer), Format, t.flow.turn,
		t.flow.results.Results, t.flow.results.Bytes).QueryRow(func(row pgx.Row) error {
		return row.Scan(nil, &t.q.flowPage)
	})
}

func (w *writer) raiseFormat() { w.expectRows(1, w.sql.raiseFormat, w.flow, []byte{FlowFormat}) }

// commit queues a read of the server's time, and COMMIT.
func (w *writer) commit(t *transaction) {
	conn := t.conn.Conn().PgConn()
	w.b.Queue(w.sql.now).QueryRow(func(row pgx.Row) error {
		takeWarning(conn) // discard warnings of earlier statements
		var now int64
		err := row.Scan(&now)
		t.serverTime, t.receivedAt = fromNanos(now), time.Now() //nolint:forbidigo // measures elapsed time on the monotonic clock
		return err
	})
	w.b.Queue("COMMIT").Exec(func(tag pgconn.CommandTag) error {
		if tag.String() != "COMMIT" {
			return fmt.Errorf("committing: the server answered %s", tag)
		}
		if warning := takeWarning(conn); warning != "" {
			return fmt.Errorf("committing: the server warns: %s", warning)
		}
		return nil
	})
}

// entries queues the inserts, updates and deletes for the changed entries.
func (w *writer) entries(t *transaction) {
	var newIDs, newJobs, updatedJobs, updatedIDs []*trackedEntry
	var deletedJobs, settledSeqs []int64
	w.remove(t.view.order)
	for _, h := range t.view.order {
		if !h.dirty || h.removed {
			continue
		}
		if h.inserted() {
			newIDs = append(newIDs, h)
		}
		switch {
		case h.before.Settled():
			if tombstoneOf(h.before) != tombstoneOf(h.after) {
				updatedIDs = append(updatedIDs, h)
			}
		case h.after.Settled():
			if !h.inserted() {
				deletedJobs = append(deletedJobs, h.after.StoreSeq)
			}
			if !hasDefaultTombstone(h.after) {
				updatedIDs = append(updatedIDs, h)
			} else if h.after.Aging() {
				settledSeqs = append(settledSeqs, h.after.StoreSeq)
			}
		default:
			if h.inserted() {
				newJobs = append(newJobs, h)
			}
			if h.needsUpdate {
				updatedJobs = append(updatedJobs, h)
			}
		}
	}
	if len(newIDs) > 0 {
		w.expectRows(len(newIDs), w.sql.insertIDs, insertIDsArgs(w.flow, newIDs)...)
	}
	w.insertJobs(newJobs)
	w.updateJobs(updatedJobs)
	if len(deletedJobs) > 0 {
		w.expectRows(len(deletedJobs), w.sql.deleteJobs, w.flow, rangesOf(deletedJobs))
	}
	w.updateIDs(slices.Concat(updatedIDs, t.retypedTombstones))
	if len(settledSeqs) > 0 {
		w.expectRows(1, w.sql.insertSettlement, w.flow, t.now.UnixNano(), t.before.turn+1, int64(len(settledSeqs)), rangesOf(settledSeqs))
	}
}

// tombstoneOf returns what the table ids has of a settled entry.
func tombstoneOf(e ledger.Entry) ledger.Entry {
	e.Outcome = nil
	return e
}

// remove deletes the rows of the removed entries, which frees their ids for the inserts.
func (w *writer) remove(entries []*trackedEntry) {
	var ids, jobs, settled []int64
	first, last := int64(math.MaxInt64), int64(math.MinInt64)
	for _, h := range entries {
		e := &h.before
		if !h.removed {
			continue
		}
		ids = append(ids, e.StoreSeq)
		if !e.Settled() {
			jobs = append(jobs, e.StoreSeq)
		}
		// A confirmed job is removed only with its result, which has the time of its settlement.
		if inSettlement := e.Aging() && e.Since.IsZero(); inSettlement && e.Outcome.HasResult() {
			settled = append(settled, e.StoreSeq)
			at := e.Outcome.Result.StoredAt.UnixNano()
			first, last = min(first, at), max(last, at)
		}
	}
	if len(jobs) > 0 {
		w.expectRows(len(jobs), w.sql.deleteJobs, w.flow, rangesOf(jobs))
	}
	if len(ids) > 0 {
		w.expectRows(len(ids), w.sql.deleteIDs, w.flow, rangesOf(ids))
	}
	if len(settled) > 0 {
		w.b.Queue(w.sql.deleteSettlements, w.flow, first, last, rangesOf(settled))
		w.b.Queue(w.sql.shrinkSettlements, w.flow, first, last, rangesOf(settled))
	}
}

// column collects one value of each entry.
func column[T any](entries []*trackedEntry, value func(e ledger.Entry) T) []T {
	values := make([]T, len(entries))
	for i, h := range entries {
		values[i] = value(h.after)
	}
	return values
}

func seqOf(e ledger.Entry) int64       { return e.StoreSeq }
func statusOf(e ledger.Entry) int16    { return int16(e.Status) }
func acceptedOf(e ledger.Entry) bool   { return e.Accepted }
func attemptsOf(e ledger.Entry) int64  { return int64(e.Attempts) }
func uncountedOf(e ledger.Entry) int64 { return int64(e.Uncounted) }
func reasonOf(e ledger.Entry) []byte   { return []byte(e.Reason) }

// insertIDsArgs returns the arguments of insertIDs.
func insertIDsArgs(flow int32, entries []*trackedEntry) []any {
	var scratch []byte
	sum := func(h *trackedEntry) (sum int64) {
		scratch = appendEntry(scratch[:0], defaultTombstone(h.after))
		return checksumOf(scratch)
	}
	return append([]any{flow}, append(commonColumns(entries, sum), detailsOf(entries, defaultTombstone))...)
}

// commonColumns returns the columns that jobs and ids share. sum computes a row's checksum.
func commonColumns(entries []*trackedEntry, sum func(h *trackedEntry) int64) []any {
	return []any{
		bigintVector(entries, func(h *trackedEntry) int64 { return h.after.StoreSeq }),
		bigintVector(entries, func(h *trackedEntry) int64 { return h.after.StoredAt.UnixNano() }),
		bigintVector(entries, sum),
		byteaVector(entries, 48, func(buf []byte, h *trackedEntry) []byte { return append(buf, h.after.MessageID...) }),
		byteaVector(entries, 32, func(buf []byte, h *trackedEntry) []byte { return append(buf, h.after.Digest[:]...) }),
	}
}

// detailsOf returns the details of each entry's row. If none has any the vector is empty, and unnest
// pads it with nulls.
func detailsOf(entries []*trackedEntry, row func(ledger.Entry) ledger.Entry) vector {
	if !slices.ContainsFunc(entries, func(h *trackedEntry) bool { return h.after.Details != nil && row(h.after).Details != nil }) {
		entries = nil
	}
	return byteaVector(entries, 64, func(buf []byte, h *trackedEntry) []byte {
		return appendDetails(buf, h.after.StoreSeq, row(h.after).Details)
	})
}

func unchanged(e ledger.Entry) ledger.Entry { return e }

func (w *writer) insertJobs(entries []*trackedEntry) {
	if len(entries) == 0 {
		return
	}
	var scratch []byte
	sum := func(h *trackedEntry) int64 {
		scratch = appendEntry(scratch[:0], asInserted(h.after))
		return checksumOf(scratch)
	}
	bodySum := func(h *trackedEntry) int64 {
		scratch = h.body.appendHead(scratch[:0], h.after.JobRef)
		return h.body.checksumAfter(scratch)
	}
	payload := 0
	for _, h := range entries {
		payload += len(h.body.payload)
	}
	w.expectRows(len(entries), w.sql.insertJobs, append(append([]any{w.flow}, commonColumns(entries, sum)...), detailsOf(entries, asInserted),
		byteaVector(entries, 64, func(buf []byte, h *trackedEntry) []byte { return append(buf, h.body.headers...) }),
		byteaVector(entries, payload/len(entries)+1, func(buf []byte, h *trackedEntry) []byte { return append(buf, h.body.payload...) }),
		bigintVector(entries, bodySum))...)
}

func (w *writer) updateJobs(entries []*trackedEntry) {
	if len(entries) == 0 {
		return
	}
	w.expectRows(len(entries), w.sql.updateJobs, w.flow, column(entries, seqOf), column(entries, statusOf), column(entries, acceptedOf),
		column(entries, attemptsOf), column(entries, uncountedOf), column(entries, sinceOf), column(entries, checksum), column(entries, reasonOf),
		detailsOf(entries, unchanged))
}

func (w *writer) updateIDs(entries []*trackedEntry) {
	if len(entries) == 0 {
		return
	}
	w.expectRows(len(entries), w.sql.updateIDs, w.flow, column(entries, seqOf), column(entries, statusOf), column(entries, acceptedOf),
		column(entries, attemptsOf), column(entries, uncountedOf), column(entries, sinceOf), column(entries, checksum), detailsOf(entries, unchanged))
}

// history adds attempts. One statement can change a row only once, so a job's further attempts
// follow in further statements.
func (w *writer) history(attempts []queue.JobAttempt) {
	for len(attempts) > 0 {
		var (
			seqs   []int64
			sealed [][]byte
			later  []queue.JobAttempt
		)
		seen := map[int64]bool{}
		for _, a := range attempts {
			if seen[a.StoreSeq] {
				later = append(later, a)
				continue
			}
			seen[a.StoreSeq] = true
			seqs, sealed = append(seqs, a.StoreSeq), append(sealed, sealAttempt(a.StoreSeq, a.Attempt))
		}
		w.expectRows(len(seqs), w.sql.addAttempts, w.flow, seqs, sealed, attemptKeyBytes, queue.MaxHistory)
		attempts = later
	}
}

// endHistories goes before the other updates of the rows, whose new versions are then small enough for a full disk.
func (w *writer) endHistories(seqs []int64) {
	if len(seqs) > 0 {
		w.b.Queue(w.sql.clearHistories, w.flow, seqs)
	}
}

// checkpoints checks no row count, because a later operation of the group may have settled a job.
func (w *writer) checkpoints(checkpoints map[int64][]byte) {
	if len(checkpoints) == 0 {
		return
	}
	var (
		seqs   []int64
		sealed [][]byte
	)
	for seq, data := range checkpoints {
		seqs, sealed = append(seqs, seq), append(sealed, sealCheckpoint(seq, data))
	}
	w.b.Queue(w.sql.setCheckpoints, w.flow, seqs, sealed)
}

// workers replaces the recorded incarnations and touches only those that differ.
func (w *writer) workers(workers []protocol.Incarnation) {
	if workers == nil {
		return
	}
	pods, boots := make([][]byte, len(workers)), make([][]byte, len(workers))
	for i, worker := range workers {
		pods[i], boots[i] = []byte(worker.PodUID), []byte(worker.BootNonce)
	}
	w.b.Queue(w.sql.deleteOtherWorkers, w.flow, pods, boots)
	w.b.Queue(w.sql.addWorkers, w.flow, pods, boots)
}

// audit adds lines and drops the oldest beyond the bound.
func (w *writer) audit(lines []queue.AuditLine, last int64) {
	if len(lines) == 0 {
		return
	}
	n := len(lines)
	numbers, times, actions := make([]int64, n), make([]int64, n), make([]string, n)
	seqs, ids, texts := make([]int64, n), make([][]byte, n), make([][]byte, n)
	for i, line := range lines {
		numbers[i], times[i], actions[i] = int64(line.Number), line.At.UnixNano(), line.Action
		seqs[i], ids[i], texts[i] = line.StoreSeq, []byte(line.MessageID), []byte(line.Text)
	}
	w.expectRows(n, w.sql.addAudit, w.flow, numbers, times, actions, seqs, ids, texts)
	w.b.Queue(w.sql.trimAudit, w.flow, last-queue.MaxAuditLines)
}
