package memory

import (
	"context"
	"maps"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
)

var _ queue.InputScanner = (*Queue)(nil)

// ScanInputs implements queue.InputScanner.
func (q *Queue) ScanInputs(ctx context.Context, before int64, limit int) (found queue.InputPage, err error) {
	err = q.read(ctx, func() {
		pages := &q.rows.pages
		for _, head := range slices.Backward(slices.Sorted(maps.Keys(pages.byHead))) {
			p := pages.frames.at(pages.byHead[head])
			for i := perFrame - 1; i >= 0 && p.seq(0) < before; i-- {
				e, ok, _ := q.rows.entry(p, i) // the table cannot fail
				if !ok || e.StoreSeq >= before {
					continue
				}
				if len(found.Jobs) == limit {
					found.Next = e.StoreSeq + 1
					return
				}
				found.Jobs = append(found.Jobs, e.WithInput(q.rows.histories.get))
			}
		}
	})
	return found, err
}
