package postgres

import (
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
)

// Every transaction leaves a dead version of the flow's row. While an old snapshot keeps the server
// from removing them, a look-up by key reads them all. Frequent statements therefore search the
// table from the page where the row was last seen, and use the key only if that fails. The page is
// a hint: a wrong one costs time and changes no result.
//
// The search covers a range because a concurrent write moves the row, nearly always forwards. A
// range scan also prunes the pages that it reads, which a fetch of one ctid does not.
const (
	searchPages = 256

	setSearchRange = localSettings + ` || set_config('workpulling.search_from', $1::tid::text, true)
		|| set_config('workpulling.search_to', $2::tid::text, true)`

	// searchFlow adds 0 to keep the planner from the index. Without a range it finds nothing.
	searchFlow = `(SELECT ctid FROM $S.flows WHERE flow + 0 = $1
		AND ctid > nullif(current_setting('workpulling.search_from', true), '')::tid
		AND ctid < nullif(current_setting('workpulling.search_to', true), '')::tid LIMIT 1)`

	// isFlow is the condition flow = $1 on the table flows. Unlike that condition, it may match
	// nothing in a statement that has waited for another transaction's update of the row.
	isFlow = `ctid = coalesce(` + searchFlow + `, (SELECT ctid FROM $S.flows WHERE flow = $1))`
)

// queueSearchSettings is queueSettings for a transaction that uses searchFlow.
func (q *Queue) queueSearchSettings(b *pgx.Batch) {
	page := q.flowPage.Load()
	from, to := pgtype.TID{BlockNumber: page, Valid: true}, pgtype.TID{BlockNumber: page + searchPages, Valid: true}
	b.Queue(setSearchRange, from, to).Query(func(rows pgx.Rows) error { return checkServer(rows, new(string)) })
}

// pageHint is the page of a row. Scanning a ctid into it updates it.
type pageHint struct{ atomic.Uint32 }

// ScanTID implements pgtype.TIDScanner.
func (p *pageHint) ScanTID(tid pgtype.TID) error {
	p.Store(tid.BlockNumber)
	return nil
}
