package postgres

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/queue"
)

var _ queue.InputScanner = (*Queue)(nil)

// ScanInputs implements queue.InputScanner.
func (q *Queue) ScanInputs(ctx context.Context, before int64, limit int) (queue.InputPage, error) {
	jobs, err := collect(ctx, q, func(row pgx.CollectableRow) (queue.JobInput, error) {
		var history [][]byte
		e, err := scanEntryAnd(row, &history)
		return e.WithInput(func(seq int64) []queue.Attempt { return unsealHistory(seq, history) }), err
	}, q.sql.scanInputs, q.flow, before, limit)
	if err != nil {
		return queue.InputPage{}, err
	}
	slices.SortFunc(jobs, func(a, b queue.JobInput) int { return cmp.Compare(b.StoreSeq, a.StoreSeq) })
	page := queue.InputPage{Jobs: jobs}
	if len(jobs) == limit {
		page.Next = jobs[limit-1].StoreSeq
	}
	return page, nil
}
