package local

import (
	"context"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

var _ queue.InputScanner = (*Queue)(nil)

// ScanInputs implements queue.InputScanner. It examines a range of limit sequences, so that writers wait
// only for as many look-ups in the memtables, and the tree is read in the order of its pages.
func (q *Queue) ScanInputs(ctx context.Context, before int64, limit int) (queue.InputPage, error) {
	return readView(ctx, q, func(v *view) (page queue.InputPage, _ error) {
		last := min(before-1, v.memtables[0].state.cursor)
		after := max(last-int64(limit), 0)
		changed, histories := v.changedBetween(after, last)
		lastInTree := v.memtables[len(v.memtables)-1].rows.base
		t, err := v.tree()
		if err != nil {
			return page, err
		}
		read := attachmentReader(func(key attachmentKey) ([]byte, error) {
			if value, buffered := histories[key]; buffered {
				return value, nil
			}
			return t.attachment(key)
		})
		jobs := make([]queue.JobInput, last-after)
		for _, b := range [...]bucket{rows, tombs, dead} {
			if err := v.scan(b, changed, after, func(e ledger.Entry) (bool, error) {
				if e.StoreSeq <= last {
					jobs[last-e.StoreSeq] = e.WithInput(read.history)
				}
				return e.StoreSeq < last, nil
			}); err != nil {
				return page, err
			}
		}
		page.Jobs = slices.DeleteFunc(jobs, func(job queue.JobInput) bool { return job.StoreSeq == 0 })
		if after <= lastInTree {
			after = t.lastSequenceUpTo(after)
		}
		if after > 0 {
			page.Next = after + 1
		}
		return page, nil
	})
}

// changedBetween copies what the memtables have of the sequences above after and up to last.
func (v *view) changedBetween(after, last int64) (changed []row, histories map[attachmentKey][]byte) {
	histories = map[attachmentKey][]byte{}
	for seq := after + 1; seq <= last; seq++ {
		if r := v.row(seq); r != nil {
			changed = append(changed, *r)
		}
		if value, ok := v.bufferedAttachment(kindHistory.key(seq)); ok {
			histories[kindHistory.key(seq)] = slices.Clone(value)
		}
	}
	return changed, histories
}

// lastSequenceUpTo returns the highest sequence of an entry that is at most seq, or 0.
func (t *table) lastSequenceUpTo(seq int64) (last int64) {
	for _, b := range [...]bucket{rows, tombs, dead} {
		cursor := t.bucket(b).Cursor()
		key, _ := cursor.Seek(seqKey(seq + 1))
		if key == nil {
			key, _ = cursor.Last()
		} else {
			key, _ = cursor.Prev()
		}
		if key != nil {
			last = max(last, min(keySeq(key), seq))
		}
	}
	return last
}
