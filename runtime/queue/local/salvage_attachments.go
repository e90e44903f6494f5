package local

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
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

// metadata yields the values that are intact. Nothing counts them, so it cannot say how many are lost.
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
		for _, key := range slices.Compact(keys) {
			value, _ := s.attachment(metadataKey(key))
			if value == nil {
				continue
			}
			if err := ctx.Err(); !yield(queue.Metadata{Key: key, Value: value}, err) || err != nil {
				return
			}
		}
	}
}

// addOutcomes adds the results and callbacks to a snapshot, and reports those that are lost.
func (s *salvage) addOutcomes(ctx context.Context, snapshot *queue.Snapshot) {
	read, newest := attachmentReader(s.attachment), map[string]int64{}
	for _, n := range s.numbers(kindResult) {
		if head, _ := read.resultHead(n); head.Validate(snapshot.Cursor) == nil {
			newest[head.MessageID] = n
		}
	}
	snapshot.Results = func(yield func(queue.StoredResult, error) bool) {
		lost := s.state.results.count - int64(len(newest))
		for _, n := range slices.Sorted(maps.Values(newest)) {
			head, _ := read.resultHead(n)
			result, _ := read.result(n, head)
			if result.Omitted != head.Omitted {
				lost++
			}
			if err := ctx.Err(); !yield(result, err) || err != nil {
				return
			}
		}
		if lost > 0 {
			s.reportf("%d results are lost.", lost)
		}
	}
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
