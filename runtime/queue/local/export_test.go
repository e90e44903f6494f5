package local

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"unsafe"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// FileName is the file in the directory.
const FileName = fileName

// Hang makes commits of the queue hang until release is called.
func Hang(q *Queue) (release func()) {
	gate := make(chan struct{})
	SetGate(q, func() error { <-gate; return nil })
	return sync.OnceFunc(func() { close(gate) })
}

// SetGate runs gate before each commit; its error is that of the commit.
func SetGate(q *Queue, gate func() error) {
	_ = q.committer.Hold(context.Background())
	q.beforeCommit = gate
	q.committer.Release()
}

// SetTreeGate runs gate before each commit of the tree, of which none may be under way; its error is that of the commit.
func SetTreeGate(q *Queue, gate func() error) {
	_ = q.committer.Hold(context.Background())
	q.beforeTreeCommit = gate
	q.committer.Release()
}

// SetTreeSync runs sync after each commit of the tree, of which none may be under way; its error is that of the commit, which shows
// nevertheless.
func SetTreeSync(q *Queue, sync func() error) {
	_ = q.committer.Hold(context.Background())
	q.afterTreeCommit = sync
	q.committer.Release()
}

// Waiting is how many operations wait for a commit that has not started.
func Waiting(q *Queue) int { return q.committer.Waiting() }

// SetFormat pretends that another build wrote the file.
func SetFormat(tx *bolt.Tx, format uint64) error {
	return tx.Bucket(bucketMeta).Put(keyFormat, seqKey(int64(format)))
}

// SpoilEntry rewrites the row of a sequence.
func SpoilEntry(tx *bolt.Tx, seq int64, spoil func(*ledger.Entry)) error {
	rows := tx.Bucket(bucketRows)
	e, err := decodeEntry(seqKey(seq), rows.Get(seqKey(seq)))
	if err != nil {
		return err
	}
	spoil(&e)
	if e.StoreSeq > seq { // moved whole, index and all
		if err := errors.Join(rows.Delete(seqKey(seq)), tx.Bucket(bucketIDs).Put([]byte(e.MessageID), seqKey(e.StoreSeq))); err != nil {
			return err
		}
	}
	return rows.Put(seqKey(e.StoreSeq), encodeEntry(e))
}

func encodeEntry(e ledger.Entry) []byte { return sealEntry(nil, seqKey(e.StoreSeq), &e) }

// SpoilRow rewrites the raw row of a sequence; nil deletes it.
func SpoilRow(tx *bolt.Tx, seq int64, spoil func([]byte) []byte) error {
	return spoilRecord(tx.Bucket(bucketRows), seqKey(seq), spoil)
}

// SpoilPart rewrites a raw part of a job; nil deletes it.
func SpoilPart(tx *bolt.Tx, seq int64, part int, spoil func([]byte) []byte) error {
	return spoilRecord(tx.Bucket(bucketJobs), partKey(seqKey(seq), part), spoil)
}

// SpoilBucket flips a bit in the first record of a bucket.
func SpoilBucket(tx *bolt.Tx, name string) error {
	b := tx.Bucket([]byte(name))
	key, _ := b.Cursor().First()
	return spoilRecord(b, bytes.Clone(key), func(record []byte) []byte { record[len(record)/2] ^= 1; return record })
}

// SpoilSecret rewrites the raw secret.
func SpoilSecret(tx *bolt.Tx, spoil func([]byte) []byte) error {
	return spoilRecord(tx.Bucket(bucketMeta), keySecret, spoil)
}

// AddBrokenWorker records a worker under a wrong checksum.
func AddBrokenWorker(tx *bolt.Tx) error {
	key := workerKey(protocol.Incarnation{PodUID: "pod", BootNonce: "boot"})
	return tx.Bucket(bucketWorkers).Put(key, seal(keySecret, nil))
}

// MakeFormat2 moves the details of the stored jobs into blocks, where the releases up to 0.7 kept those
// of plain jobs.
func MakeFormat2(tx *bolt.Tx) error {
	t, err := openTable(tx)
	if err != nil {
		return err
	}
	var entries []ledger.Entry
	if err := t.rows.ForEach(func(key, record []byte) error {
		e, err := decodeEntry(key, record)
		entries = append(entries, e)
		return err
	}); err != nil {
		return err
	}
	blocks := map[int64][]detailsSlot{}
	for _, e := range entries {
		number, i := blockOf(e.StoreSeq)
		if blocks[number] == nil {
			blocks[number] = make([]detailsSlot, blockJobs)
		}
		blocks[number][i] = slotOf(&e)
		e.Details = nil
		t.put(t.rows, seqKey(e.StoreSeq), encodeEntry(e))
	}
	for number, slots := range blocks {
		t.putAttachment(attachment{kindDetails.key(number), encodeSlots(slots)})
	}
	return errors.Join(t.failure, SetFormat(tx, oldestFormat))
}

// StoredFormat returns the format that the file names.
func StoredFormat(tx *bolt.Tx) int64 { return keySeq(tx.Bucket(bucketMeta).Get(keyFormat)) }

// JournalName is the journal in the directory.
const JournalName = journalName

// WithJournal sets the size of each half of a new queue's journal.
func WithJournal(options Options, halfBytes int64) Options {
	options.journalHalf = halfBytes
	return options
}

// SmallJournal speeds up Open, which scans the whole journal.
func SmallJournal(options Options) Options { return WithJournal(options, 2*minHalfBytes) }

// Hasty makes the journal of a new queue small and its memtables of so many rows, so that they are written to the tree all the time.
func Hasty(options Options, rows int) Options {
	options.journalHalf, options.maxRows = minHalfBytes, rows
	return options
}

// Drain waits until the tree holds all.
func Drain(q *Queue) error {
	_ = q.committer.Hold(context.Background())
	defer q.committer.Release()
	return q.flushAll()
}

func spoilRecord(b *bolt.Bucket, key []byte, spoil func([]byte) []byte) error {
	record := spoil(bytes.Clone(b.Get(key)))
	if record == nil {
		return b.Delete(key)
	}
	return b.Put(key, record)
}

// Check verifies every index against every other, for tests: it returns the first contradiction.
func Check(tx *bolt.Tx) error {
	t, err := openTable(tx)
	if err != nil {
		return err
	}
	return t.check()
}

// FillAudit writes audit lines in one commit.
func FillAudit(t testing.TB, q *Queue, lines int) {
	t.Helper()
	if err := q.update(func(d *draft) {
		for range lines {
			if err := d.appendAudit(queue.AuditLine{Action: queue.AuditDrop, Text: "filler"}); err != nil {
				t.Error(err)
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
}

// LayeredBytes is the size of the jobs and attachments that are held in memory.
func LayeredBytes(q *Queue) (bytes int) {
	q.mu.RLock()
	defer q.mu.RUnlock()
	for _, l := range q.memtables() {
		for r := range l.rows.all {
			bytes += len(r.job)
		}
		for _, value := range l.attachments {
			bytes += len(value)
		}
	}
	return bytes
}

// ReclaimEvery is the time between two checks for unused space.
const ReclaimEvery = reclaimEvery

// AwaitBackground waits for the reclaimer and for the memtable that is on its way to the tree.
func AwaitBackground(q *Queue) error {
	q.reclaimer.running.Lock()
	defer q.reclaimer.running.Unlock()
	_ = q.committer.Hold(context.Background())
	defer q.committer.Release()
	return q.awaitFlush()
}

// DenyHoles makes the queue take its file system for one that cannot punch holes.
func DenyHoles(q *Queue) { q.space.sparse = false }

// BucketBytes returns the size of the pages of each bucket.
func BucketBytes(q *Queue) (map[string]int64, error) {
	sizes := map[string]int64{}
	return sizes, q.db.View(func(tx *bolt.Tx) error {
		return tx.ForEach(func(name []byte, b *bolt.Bucket) error {
			stats := b.Stats()
			sizes[string(name)] = int64(stats.LeafAlloc + stats.BranchAlloc)
			return nil
		})
	})
}

// HasHoles reports whether the queue's file system can punch holes.
func HasHoles(q *Queue) bool { return q.space.sparse }

// Repack moves the records of a bucket together, in one transaction.
func Repack(q *Queue, bucket string) error {
	_, err := q.transact(func(t *table) error { t.repack([]byte(bucket), nil, maxBatchBytes, 0); return t.failure })
	return err
}

// LeaveRoom makes the queue count only so many bytes of its reserve.
func LeaveRoom(q *Queue, bytes int64) {
	q.space.shrink(q.space.used() + bytes)
	_ = q.space.truncate(max(q.space.size, q.space.end))
}

// FreeListPage returns the page of the last commit's free list, or -1.
func FreeListPage(db *bolt.DB) (number int) {
	_ = db.View(func(tx *bolt.Tx) error {
		head := unsafe.Slice(*(**byte)(unsafe.Pointer(&db.Info().Data)), metaPages*db.Info().PageSize)
		number = int(freeListOf(head, uint64(db.Info().PageSize), tx.ID()))
		return nil
	})
	return number
}

// OmitFreeList decides whether commits leave the free list out, as they do after a failed one.
func OmitFreeList(q *Queue, omit bool) {
	q.treeWriter.Lock()
	defer q.treeWriter.Unlock()
	q.commitFailed = omit
}

// PunchAllFreePages makes holes of all the pages that the reclaimer may take, and stops before its last commit.
func PunchAllFreePages(q *Queue) error {
	buffer := make([]byte, reclaimStep)
	return q.withFreePages(func(tx *bolt.Tx) (err error) {
		q.space.shrink(0)
		for err == nil && !q.reclaimer.done {
			err = q.punchNext(tx, buffer)
		}
		return err
	})
}

// MakeFormat5 turns an import that was not loaded yet into the file of release 0.7: no job has a type, and
// each tombstone has a key of its own in the index of windows.
func MakeFormat5(tx *bolt.Tx) error {
	if err := tx.DeleteBucket(bucketAging); err != nil {
		return err
	}
	if _, err := tx.CreateBucket(bucketAging); err != nil {
		return err
	}
	t, err := openTable(tx)
	if err != nil {
		return err
	}
	for _, b := range []bucket{rows, dead, tombs} {
		var entries []ledger.Entry
		v := view{tree: func() (*table, error) { return t, nil }}
		t.recordError(v.scan(b, nil, 0, func(e ledger.Entry) (bool, error) { entries = append(entries, e); return true, nil }))
		for _, e := range entries {
			e.Details = nil
			t.put(t.bucket(b), seqKey(e.StoreSeq), encodeEntry(e))
			if e.Aging() {
				t.put(t.aging, keyAt(e.Since, e.StoreSeq).bytes(), nil)
			}
		}
	}
	t.delete(t.meta, keyMigration)
	return errors.Join(t.failure, SetFormat(tx, 5))
}
