package local

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// mergeTreeAttachments adds the loose attachments of damaged buckets to the live ones, and gives the
// tree's entries their details.
func (s *salvage) mergeTreeAttachments() {
	t := s.tree
	for key, at := range t.loose.attached {
		// Metadata and the kinds before kindResult are rewritten, so their parts may belong to
		// different versions.
		_, live := t.live.attached[key]
		if k := kind(key[0]); !live && !t.intact[attachmentBuckets[k]] && k >= kindResult && k != kindMetadata {
			t.live.attached[key] = at
		}
	}
	var details detailsBlock
	for _, e := range s.entries {
		details.complete(e, s.attachment)
	}
}

// attachment is an attachmentReader.
func (s *salvage) attachment(key attachmentKey) ([]byte, error) {
	if value, ok := s.journal.attachments[key]; ok {
		return value, nil
	}
	return decodeParts(key.prefix(), func(part []byte) []byte {
		if at, ok := s.tree.live.attached[string(part)]; ok {
			return s.tree.readRange(at)
		}
		return nil
	})
}

// numbers returns, ascending, the numbers that results or callbacks may have.
func (s *salvage) numbers(k kind) []int64 {
	found := map[int64]bool{}
	add := func(key attachmentKey) {
		if key.kind == k && key.number > s.state.series(k).floor {
			found[key.number] = true
		}
	}
	for part := range s.tree.live.attached {
		key, _ := parseAttachmentKey([]byte(part))
		add(key)
	}
	for key := range s.journal.attachments {
		add(key)
	}
	return slices.Sorted(maps.Keys(found))
}

// metadata yields the values whose keys are left, and reports the damaged ones. Nothing counts the others.
func (s *salvage) metadata(ctx context.Context) iter.Seq2[queue.Metadata, error] {
	return func(yield func(queue.Metadata, error) bool) {
		var keys []string
		for part := range s.tree.live.attached {
			if key := parseMetadataKey([]byte(part)); key != "" {
				keys = append(keys, key)
			}
		}
		for key := range s.journal.attachments {
			if key.kind == kindMetadata {
				keys = append(keys, key.id)
			}
		}
		slices.Sort(keys)
		damaged := 0
		for _, key := range slices.Compact(keys) {
			value, err := s.attachment(metadataKey(key))
			m := ledger.StoredMetadata(key, value, err == nil)
			if m.Damaged {
				damaged++
			} else if m.Value == nil {
				continue
			}
			if err := ctx.Err(); !yield(m, err) || err != nil {
				return
			}
		}
		if damaged > 0 {
			s.reportf("%d records of batches, schedules or tasks are damaged.", damaged)
		}
	}
}

// results yields those of the entries with the given sequences and the loose ones, and reports how many are lost.
func (s *salvage) results(ctx context.Context, seqs []int64, cursor int64) iter.Seq2[queue.StoredResult, error] {
	return func(yield func(queue.StoredResult, error) bool) {
		read, lost := attachmentReader(s.attachment), s.state.results.count
		found := map[string]bool{}
		emit := func(result queue.StoredResult, stored queue.Omission) (more bool) {
			if result.Validate(cursor) != nil || found[result.MessageID] {
				return true
			}
			found[result.MessageID] = true
			if result.Omitted == stored {
				lost--
			}
			err := ctx.Err()
			return yield(result, err) && err == nil
		}
		for _, seq := range seqs {
			if e := s.entries[seq]; e.Outcome.HasResult() {
				if result, _ := read.result(e, true); !emit(result, e.Outcome.Result.Omitted) {
					return
				}
			}
		}
		for _, n := range slices.Backward(s.numbers(kindResult)) {
			head, _ := read.resultHead(n)
			if result, _ := read.looseResult(n, head); !emit(result, head.Omitted) {
				return
			}
		}
		if lost > 0 {
			s.reportf("%d results are lost.", lost)
		}
	}
}

// addCallbacks adds the callbacks to a snapshot, and reports those that are lost.
func (s *salvage) addCallbacks(ctx context.Context, snapshot *queue.Snapshot) {
	read := attachmentReader(s.attachment)
	numbers := s.numbers(kindCallback)
	snapshot.LastCallback = slices.Max(append([]int64{s.state.callbacks.last}, numbers...))
	snapshot.Callbacks = func(yield func(queue.Callback, error) bool) {
		lost := s.state.callbacks.count
		for _, n := range numbers {
			callback, err := read.callback(n)
			if err != nil || callback.Validate(n-1, n, snapshot.Cursor) != nil {
				continue
			}
			lost--
			if err := ctx.Err(); !yield(callback, err) || err != nil {
				return
			}
		}
		if lost > 0 {
			s.reportf("%d callbacks are lost: their outcomes will not be posted.", lost)
		}
	}
}
