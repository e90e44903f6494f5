package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// compaction deletes up to limit tombstones whose deduplication window started by until.
type compaction struct {
	until int64
	limit int

	seqs  []int64
	whole []settlement // settlements to delete
	part  *settlement  // sequences to remove from a settlement that remains
}

// settlement is a row of the table settlements: the jobs that one transaction settled.
type settlement struct {
	since, turn int64
	seqs        ranges
}

// selectExpiredTombstones selects the oldest tombstones. The start of a tombstone's window is in
// ids.since, or else in its settlement.
func (t *transaction) selectExpiredTombstones(ctx context.Context) error {
	f := t.compaction
	var found []settlement
	b := &pgx.Batch{}
	b.Queue(t.sql.expiredIDs, t.q.flow, f.until, f.limit).Query(func(rows pgx.Rows) error {
		single, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (s settlement, err error) {
			var seq int64
			err = row.Scan(&s.since, &seq)
			s.seqs = ranges{{seq, seq}}
			return s, err
		})
		found = append(found, single...)
		return err
	})
	b.Queue(t.sql.expiredSettlements, t.q.flow, f.until, f.limit).Query(func(rows pgx.Rows) error {
		several, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (s settlement, err error) {
			err = row.Scan(&s.since, &s.turn, &s.seqs)
			return s, err
		})
		found = append(found, several...)
		return err
	})
	if err := t.conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("reading: %w", err)
	}
	slices.SortStableFunc(found, func(a, b settlement) int { return cmp.Compare(a.since, b.since) })
	for _, s := range found {
		f.take(s)
	}
	t.compacted = len(f.seqs)
	if t.flow.results.Results == 0 || len(f.seqs) == 0 {
		return nil
	}
	return t.keepResults(ctx)
}

// keepResults takes the jobs with a result out of the compaction, and makes them forgotten ones.
func (t *transaction) keepResults(ctx context.Context) error {
	f, b := t.compaction, &pgx.Batch{}
	t.fetch(b, t.sql.withResults, rangesOf(f.seqs))
	if err := t.conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("reading: %w", err)
	}
	for _, h := range t.view.order {
		t.put(ledger.Expire(h.after), body{})
	}
	f.seqs = slices.DeleteFunc(f.seqs, func(seq int64) bool { return t.view.bySeq[seq] != nil })
	return nil
}

// take chooses the tombstones of a settlement, as many as the limit allows.
func (f *compaction) take(s settlement) {
	room := int64(f.limit - len(f.seqs))
	if room <= 0 {
		return
	}
	taken := s.seqs.first(room)
	for _, span := range taken {
		for seq := span.low; seq <= span.high; seq++ {
			f.seqs = append(f.seqs, seq)
		}
	}
	switch {
	case s.turn == 0: // from ids.since; it has no settlement
	case taken.count() == s.seqs.count():
		f.whole = append(f.whole, s)
	default:
		f.part = &settlement{since: s.since, turn: s.turn, seqs: taken}
	}
}

// compact queues the deletion of the selected tombstones.
func (w *writer) compact(t *transaction) {
	f := t.compaction
	if f == nil {
		return
	}
	if len(f.seqs) > 0 {
		w.expectRows(len(f.seqs), w.sql.deleteIDs, w.flow, rangesOf(f.seqs))
		w.b.Queue(w.sql.deleteOutcomes, w.flow, rangesOf(f.seqs))
	}
	for _, s := range f.whole {
		w.expectRows(1, w.sql.deleteSettlement, w.flow, s.since, s.turn)
	}
	if s := f.part; s != nil {
		w.expectRows(1, w.sql.shrinkSettlement, w.flow, s.since, s.turn, s.seqs, s.seqs.count())
	}
}
