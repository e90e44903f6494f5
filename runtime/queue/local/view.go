package local

import (
	"cmp"
	"math"
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// view is the queue at one moment: the memtables, newest first, on top of the tree.
type view struct {
	memtables  []*memtable
	tree       func() (*table, error)
	lockedTree *table // set by readView: the tree, without releasing the read lock
}

// locked returns a view that keeps readView's lock, so it can use the memtables after the tree.
// That blocks the writer, so use it only for a few small records.
func (v *view) locked() *view {
	return &view{memtables: v.memtables, tree: func() (*table, error) { return v.lockedTree, nil }}
}

// row returns the newest row of a sequence in the memtables, or nil.
func (v *view) row(seq int64) *row {
	for _, l := range v.memtables {
		if r := l.rows.get(seq); r != nil {
			return r
		}
	}
	return nil
}

// rowOf is row for an id.
func (v *view) rowOf(id string) *row {
	for _, l := range v.memtables {
		if r := l.ids[id]; r != nil {
			return r
		}
	}
	return nil
}

// ByID implements ledger.View.
func (v *view) ByID(id string) (ledger.Entry, bool, error) {
	if r := v.rowOf(id); r != nil {
		return r.Entry, !r.deleted, nil
	}
	t, err := v.tree()
	if err != nil {
		return ledger.Entry{}, false, err
	}
	return t.ByID(id)
}

// BySequence implements ledger.View.
func (v *view) BySequence(seq int64) (ledger.Entry, bool, error) {
	if r := v.row(seq); r != nil {
		return r.Entry, !r.deleted, nil
	}
	t, err := v.tree()
	if err != nil {
		return ledger.Entry{}, false, err
	}
	return t.entry(t.seqKey(seq))
}

// jobs returns the jobs of the sequences. A settled or unknown sequence yields an empty job.
func (v *view) jobs(seqs []int64) ([]protocol.Job, error) {
	held, inTree := make([][]byte, len(seqs)), make([]bool, len(seqs))
	checkpoints := map[int][]byte{}
	for i, seq := range seqs {
		held[i], inTree[i] = v.job(seq)
		if checkpoint, ok := v.bufferedAttachment(kindCheckpoint.key(seq)); ok {
			checkpoints[i] = checkpoint
		}
	}
	t, err := v.tree()
	if err != nil {
		return nil, err
	}
	jobs := make([]protocol.Job, len(seqs))
	checkpointBytes := 0
	for i, seq := range seqs {
		switch {
		case inTree[i]:
			jobs[i], err = t.job(seq)
		case held[i] != nil:
			jobs[i], err = decodeJob(held[i])
		}
		if err != nil {
			return nil, err
		}
		if checkpoint, ok := checkpoints[i]; ok && jobs[i].MessageID != "" {
			jobs[i].Checkpoint = slices.Clone(checkpoint)
		} else if jobs[i].MessageID != "" {
			jobs[i].Checkpoint, _ = t.attachment(kindCheckpoint.key(seq)) // if it is damaged, the job starts over
		}
		checkpointBytes += len(jobs[i].Checkpoint)
		if checkpointBytes >= queue.ReadCheckpointBytes {
			return jobs[:i+1], nil
		}
	}
	return jobs, nil
}

// job returns the encoded job from the memtables, or nil if it has ended. inTree means that the
// caller has to look in the tree.
func (v *view) job(seq int64) (job []byte, inTree bool) {
	for _, l := range v.memtables {
		if r := l.rows.get(seq); r != nil && (r.job != nil || r.ended()) {
			return r.job, false
		}
	}
	return nil, true
}

// changed returns a copy of the newest row of each sequence in the memtables, ascending.
func (v *view) changed() []row { return v.selectRows(math.MaxInt, func(*row) bool { return true }) }

// changedFor returns the changed rows that can affect a scan of b. A fresh row affects only its own
// bucket, because the tree has no older version of it.
func (v *view) changedFor(b bucket) []row {
	return v.selectRows(math.MaxInt, func(r *row) bool { return !r.fresh || bucketOf(r.Status) == b })
}

func (v *view) selectRows(limit int, matters func(*row) bool) []row {
	var newest []*row
	for _, l := range v.memtables {
		for r := range l.rows.all {
			if matters(r) && v.row(r.StoreSeq) == r {
				newest = append(newest, r)
			}
		}
	}
	slices.SortFunc(newest, func(a, b *row) int { return cmp.Compare(a.StoreSeq, b.StoreSeq) })
	newest = newest[:min(len(newest), limit)]
	copies := make([]row, len(newest))
	for i, r := range newest {
		copies[i] = *r
	}
	return copies
}

func bySeq(r row, seq int64) int { return cmp.Compare(r.StoreSeq, seq) }

// scan visits a bucket's entries after a sequence, ascending, until visit returns false. changed
// overrides the tree. A scan from 0 starts at the first key, so that it detects invalid keys too.
func (v *view) scan(b bucket, changed []row, after int64, visit func(ledger.Entry) (more bool, err error)) error {
	if after == math.MaxInt64 {
		return nil
	}
	t, err := v.tree()
	if err != nil {
		return err
	}
	next, _ := slices.BinarySearchFunc(changed, after+1, bySeq)
	changed = changed[next:]
	cursor := t.bucket(b).Cursor()
	key, record := cursor.First()
	if after > 0 {
		key, record = cursor.Seek(seqKey(after + 1))
	}
	ahead := newPrefetcher(t.meta.Tx())
	for key != nil || len(changed) > 0 {
		ahead.follow(key)
		var e ledger.Entry
		if len(changed) > 0 && (key == nil || changed[0].StoreSeq <= keySeq(key)) {
			r := &changed[0]
			changed = changed[1:]
			if key != nil && keySeq(key) == r.StoreSeq {
				key, record = cursor.Next()
			}
			if r.deleted || bucketOf(r.Status) != b {
				continue
			}
			e = r.Entry
		} else {
			if e, err = t.decode(b, key, record); err != nil {
				return err
			}
			key, record = cursor.Next()
		}
		if more, err := visit(e); !more || err != nil {
			return err
		}
	}
	return nil
}
