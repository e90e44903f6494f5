package local

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/runtime/queue"
)

// timeIndex orders settled jobs by a time. The jobs of one commit share their time, so a key stands for
// up to blockSequences of them: it has the time and a sequence, and its value has a byte for each job's
// offset from that. Before format 6, each job had a key of its own with an empty value.
type timeIndex int

const (
	// byWindow has the start of the deduplication window, and byResult the time of the result.
	byWindow timeIndex = iota
	byResult

	timeIndexes
)

var timeIndexBuckets = [timeIndexes]string{byWindow: string(bucketAging), byResult: "result-times"}

const blockSequences = 256

// timeOf returns the zero time for a row that is not in the index.
func (x timeIndex) timeOf(r *row) time.Time {
	switch {
	case r.deleted:
	case x == byWindow && r.Aging():
		return r.Since
	case x == byResult && r.Outcome != nil:
		return r.Outcome.Result.StoredAt
	}
	return time.Time{}
}

// timeKey is the place of a job, or of a block of jobs, in an index.
type timeKey struct{ nanos, seq int64 }

func keyAt(at time.Time, seq int64) timeKey {
	if at.IsZero() {
		return timeKey{nanos: math.MinInt64}
	}
	return timeKey{at.UnixNano(), seq}
}

func (k timeKey) compare(other timeKey) int {
	return cmp.Or(cmp.Compare(k.nanos, other.nanos), cmp.Compare(k.seq, other.seq))
}

const signBit = 1 << 63

// bytes flips the sign bit, so that times before 1970 sort first.
func (k timeKey) bytes() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, 16), uint64(k.nanos)^signBit), uint64(k.seq))
}

// offsets returns the offsets in the value of a key that exists.
func offsets(value []byte) []byte {
	if len(value) == 0 {
		return []byte{0}
	}
	return value
}

// timeKeys yields the place of each job in an index, starting with a time.
func (t *table) timeKeys(x timeIndex, from int64) func(yield func(timeKey) bool) {
	return func(yield func(timeKey) bool) {
		b := t.meta.Tx().Bucket([]byte(timeIndexBuckets[x]))
		if b == nil {
			return
		}
		cursor := b.Cursor()
		for key, value := cursor.Seek(timeKey{nanos: from}.bytes()); key != nil; key, value = cursor.Next() {
			r := newReader(key)
			block := timeKey{int64(uint64(r.Int64()) ^ signBit), r.Int64()}
			for _, offset := range offsets(value) {
				if !yield(timeKey{block.nanos, block.seq + int64(offset)}) {
					return
				}
			}
		}
	}
}

// blockEdit has the offsets that a transaction adds to a block, and those that it removes.
type blockEdit struct{ added, removed []byte }

// reindex notes how a row moves in the indexes. writeIndexes must follow.
func (t *table) reindex(before, after *row) {
	for x := range timeIndexes {
		from, to := x.timeOf(before), x.timeOf(after)
		if from.Equal(to) {
			continue
		}
		offset := after.StoreSeq % blockSequences
		if !from.IsZero() {
			edit := t.editOf(x, keyAt(from, after.StoreSeq-offset))
			edit.removed = append(edit.removed, byte(offset))
		}
		if !to.IsZero() {
			edit := t.editOf(x, keyAt(to, after.StoreSeq-offset))
			edit.added = append(edit.added, byte(offset))
		}
	}
}

func (t *table) editOf(x timeIndex, block timeKey) *blockEdit {
	if t.edits[x] == nil {
		t.edits[x] = map[timeKey]*blockEdit{}
	}
	edit := t.edits[x][block]
	if edit == nil {
		edit = &blockEdit{}
		t.edits[x][block] = edit
	}
	return edit
}

func (t *table) writeIndexes() {
	for x, edits := range t.edits {
		if len(edits) == 0 {
			continue
		}
		b, err := t.meta.Tx().CreateBucketIfNotExists([]byte(timeIndexBuckets[x]))
		if err != nil {
			t.recordError(err)
			return
		}
		b.FillPercent = appendFill
		for _, block := range slices.SortedFunc(maps.Keys(edits), timeKey.compare) {
			t.writeBlock(b, block, edits[block])
		}
		clear(edits)
	}
}

func (t *table) writeBlock(b *bolt.Bucket, block timeKey, edit *blockEdit) {
	key := block.bytes()
	var members [blockSequences]bool
	if found, value := b.Cursor().Seek(key); bytes.Equal(found, key) {
		edit.added = append(edit.added, offsets(value)...)
	}
	for _, offset := range edit.added {
		members[offset] = true
	}
	for _, offset := range edit.removed {
		if !members[offset] { // it has a key of its own
			t.delete(b, timeKey{block.nanos, block.seq + int64(offset)}.bytes())
		}
		members[offset] = false
	}
	value := t.buffer(len(edit.added))
	for offset, isMember := range members {
		if isMember {
			value = append(value, byte(offset))
		}
	}
	if len(value) == 0 {
		t.delete(b, key)
	} else {
		t.put(b, key, value)
	}
}

// oldest returns at most limit entries of an index that follow after and are not later than until, in
// the order of the index. It uses the memtables after the tree.
func (v *view) oldest(x timeIndex, after timeKey, until int64, limit int) ([]*row, error) {
	if limit <= 0 {
		return nil, nil
	}
	found, err := v.oldestInTree(x, after, until, limit)
	if err != nil {
		return nil, err
	}
	keyOf := func(r *row) timeKey { return keyAt(x.timeOf(r), r.StoreSeq) }
	if len(found) == limit {
		until = keyOf(found[limit-1]).nanos
	}
	for _, l := range v.memtables {
		if l.oldest[x].IsZero() || l.oldest[x].UnixNano() > until {
			continue
		}
		for r := range l.rows.all {
			if key := keyOf(r); key.compare(after) > 0 && key.nanos <= until && v.row(r.StoreSeq) == r {
				found = append(found, r)
			}
		}
	}
	slices.SortFunc(found, func(a, b *row) int { return keyOf(a).compare(keyOf(b)) })
	return found[:min(len(found), limit)], nil
}

// oldestInTree leaves out the entries that a memtable overrides.
func (v *view) oldestInTree(x timeIndex, after timeKey, until int64, limit int) (found []*row, _ error) {
	t, err := v.tree()
	if err != nil {
		return nil, err
	}
	for key := range t.timeKeys(x, after.nanos) {
		if key.nanos > until || len(found) == limit {
			break
		}
		if key.compare(after) <= 0 || v.row(key.seq) != nil {
			continue
		}
		e, _, err := t.entry(t.seqKey(key.seq))
		if err != nil {
			return nil, err
		}
		r := &row{Entry: e}
		if keyAt(x.timeOf(r), r.StoreSeq) != key {
			return nil, fmt.Errorf("%w: the index %s has sequence %d, but no job that fits it", queue.ErrConflict, timeIndexBuckets[x], key.seq)
		}
		found = append(found, r)
	}
	return found, nil
}
