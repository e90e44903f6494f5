package local

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// The buckets of the tree. Entries are split by status, so that Load scans no tombstones and
// listing dead letters scans no stored jobs. All keys except ids sort by sequence or time, so most
// writes append.
var (
	bucketMeta  = []byte("meta")  // format, flow, name, state, journal, secret, migration
	bucketIDs   = []byte("ids")   // message id → sequence
	bucketRows  = []byte("rows")  // sequence → entry, stored
	bucketDead  = []byte("dead")  // sequence → entry, dead-lettered
	bucketTombs = []byte("tombs") // sequence → entry, settled
	bucketJobs  = []byte("jobs")  // sequence, part → headers and payload, of stored and dead-lettered entries
	bucketAging = []byte("aging") // see timeIndex
	bucketAudit = []byte("audit") // number → audit line
	buckets     = [][]byte{bucketMeta, bucketIDs, bucketRows, bucketDead, bucketTombs, bucketJobs, bucketAging, bucketAudit}

	// bucketWorkers is apart, because Salvage does not need it: incarnation → nothing but its checksum.
	bucketWorkers = []byte("workers")

	keyFormat  = []byte("format")
	keyFlow    = []byte("flow")
	keyName    = []byte("name")
	keyState   = []byte("state")
	keyJournal = []byte("journal")
	keySecret  = []byte("secret")
	// keyMigration exists while the tree may have parts of an earlier format.
	keyMigration = []byte("migration")
)

// bucket identifies one of the three buckets that hold entries.
type bucket int

const (
	rows bucket = iota
	tombs
	dead
)

func bucketOf(status ledger.Status) bucket {
	switch status {
	case ledger.Stored:
		return rows
	case ledger.DeadLettered:
		return dead
	default:
		return tombs
	}
}

// How full a page is left when it splits.
const (
	// appendFill is for buckets whose keys rise.
	appendFill = 1.0
	// idFill suits both random ids and rising ones.
	idFill = 0.7
)

// initialise makes the buckets of an empty queue.
func initialise(tx *bolt.Tx, flow string, layout journalLayout) error {
	for _, name := range append([][]byte{bucketWorkers}, buckets...) {
		if _, err := tx.CreateBucket(name); err != nil {
			return err
		}
	}
	meta := tx.Bucket(bucketMeta)
	return errors.Join(
		meta.Put(keyFormat, binary.BigEndian.AppendUint64(nil, Format)),
		meta.Put(keyFlow, []byte(flow)),
		meta.Put(keyState, encodeState(keyState, state{})),
		meta.Put(keyJournal, encodeJournal(keyJournal, layout, journalMark{})))
}

// checkFormat refuses a tree of a format that this build does not read.
func checkFormat(tx *bolt.Tx) error {
	meta := tx.Bucket(bucketMeta)
	if meta == nil || len(meta.Get(keyFormat)) != 8 {
		return fmt.Errorf("%w: the file is no queue", queue.ErrConflict)
	}
	switch format := binary.BigEndian.Uint64(meta.Get(keyFormat)); {
	case format < oldestFormat:
		return fmt.Errorf("%w: the data have format %d, from before release 0.1.0; open them once with release 0.7",
			queue.ErrUnsupportedFormat, format)
	case format > Format:
		return fmt.Errorf("%w: the data have format %d, this build reads %d to %d; use the newer build again",
			queue.ErrUnsupportedFormat, format, oldestFormat, Format)
	}
	return nil
}

// table is the tree within one transaction.
type table struct {
	meta, ids, rows, dead, tombs, jobs, aging, audit, workers *bolt.Bucket

	attached [kinds]struct {
		*bolt.Bucket
		opened bool
	}
	details detailsBlock
	edits   [timeIndexes]map[timeKey]*blockEdit

	readers map[*bolt.Bucket]*bucketReader // for get
	key     []byte                         // used again for each key; bbolt copies those that it keeps
	values  []byte                         // the rest of a block for values, which bbolt does not copy

	deletedBytes int // of parts

	format  uint64
	state   state
	failure error // the first write error; the transaction must then be rolled back
}

func openTable(tx *bolt.Tx) (*table, error) {
	t := &table{readers: map[*bolt.Bucket]*bucketReader{}}
	for i, b := range [...]**bolt.Bucket{&t.meta, &t.ids, &t.rows, &t.dead, &t.tombs, &t.jobs, &t.aging, &t.audit} {
		*b = tx.Bucket(buckets[i])
		if *b == nil {
			return nil, fmt.Errorf("%w: bucket %s is missing", queue.ErrConflict, buckets[i])
		}
		(*b).FillPercent = appendFill
	}
	t.ids.FillPercent = idFill
	t.workers = tx.Bucket(bucketWorkers)
	if t.workers == nil {
		return nil, fmt.Errorf("%w: bucket %s is missing", queue.ErrConflict, bucketWorkers)
	}
	t.format = uint64(keySeq(t.meta.Get(keyFormat)))
	var err error
	if t.state, err = decodeState(keyState, t.meta.Get(keyState)); err != nil {
		return nil, fmt.Errorf("%w: state: %w", queue.ErrConflict, err)
	}
	return t, nil
}

// journal returns the layout of the tree's journal and the mark up to which it is flushed.
func (t *table) journal() (journalLayout, journalMark, error) {
	layout, mark, err := decodeJournal(keyJournal, t.meta.Get(keyJournal))
	if err != nil {
		err = fmt.Errorf("%w: journal: %w", queue.ErrConflict, err)
	}
	return layout, mark, err
}

// ByID implements ledger.View.
func (t *table) ByID(id string) (ledger.Entry, bool, error) {
	key := t.get(t.ids, t.idKey(id))
	if key == nil {
		return ledger.Entry{}, false, nil
	}
	e, ok, err := t.entry(key)
	if err == nil && (!ok || e.MessageID != id) {
		err = fmt.Errorf("%w: the index of message %q names no row of it", queue.ErrConflict, id)
	}
	return e, ok, err
}

func (t *table) entry(key []byte) (ledger.Entry, bool, error) {
	for _, b := range [...]bucket{rows, tombs, dead} {
		if record := t.get(t.bucket(b), key); record != nil {
			e, err := t.decode(b, key, record)
			return e, err == nil, err
		}
	}
	return ledger.Entry{}, false, nil
}

// decode reads an entry and checks that it may be in that bucket of this table.
func (t *table) decode(b bucket, key, record []byte) (ledger.Entry, error) {
	e, err := decodeEntry(key, record)
	if err != nil {
		return e, fmt.Errorf("%w: entry under %x: %w", queue.ErrConflict, key, err)
	}
	if bucketOf(e.Status) != b || e.StoreSeq > t.state.cursor {
		return e, fmt.Errorf("%w: sequence %d, %s, is out of place; the cursor is %d", queue.ErrConflict, e.StoreSeq, e.Status, t.state.cursor)
	}
	t.readDetails(&e)
	return e, nil
}

func (t *table) bucket(b bucket) *bolt.Bucket {
	switch b {
	case rows:
		return t.rows
	case dead:
		return t.dead
	default:
		return t.tombs
	}
}

// job reads the job with a sequence. It returns an empty job if that is settled or unknown.
func (t *table) job(seq int64) (protocol.Job, error) {
	fields, err := t.getParts(t.jobs, seqKey(seq))
	if err == nil && fields == nil {
		if key := seqKey(seq); t.rows.Get(key) == nil && t.dead.Get(key) == nil {
			return protocol.Job{}, nil
		}
		err = errors.New("the bytes are gone")
	}
	var job protocol.Job
	if err == nil {
		job, err = decodeJob(fields)
	}
	if err != nil {
		entry, _, unreadable := t.entry(seqKey(seq))
		return protocol.Job{}, &queue.DamagedError{StoreSeq: seq, MessageID: entry.MessageID, Err: errors.Join(err, unreadable)}
	}
	return job, nil
}

// flushBatch is the part of a memtable that one transaction writes.
type flushBatch struct {
	ids         []*row // their ids are added to the index, or removed for deleted rows
	rows        []*row
	attachments []attachment
}

func (p *flushBatch) len() int { return len(p.ids) + len(p.rows) + len(p.attachments) }

// scattered counts the ids and the metadata, of which each change can touch a page of its own.
func (p *flushBatch) scattered() int {
	n := len(p.ids)
	for i := range p.attachments {
		if p.attachments[i].kind == kindMetadata {
			n++
		}
	}
	return n
}

// cut splits off the first n changes.
func (p *flushBatch) cut(n int) (head, rest flushBatch) {
	ids := min(n, len(p.ids))
	rows := min(n-ids, len(p.rows))
	n -= ids + rows
	return flushBatch{p.ids[:ids], p.rows[:rows], p.attachments[:n]}, flushBatch{p.ids[ids:], p.rows[rows:], p.attachments[n:]}
}

// write applies a batch to the tree, replacing earlier versions of its rows. It stops early once it
// has deleted maxDeleted bytes, and returns how many changes it has applied.
func (t *table) write(p flushBatch, cursor int64, maxDeleted int) (n int, err error) {
	t.state.cursor = max(t.state.cursor, cursor) // the counters follow with the rest of the memtable
	t.put(t.meta, keyState, encodeState(keyState, t.state))
	for _, r := range p.ids {
		switch id := t.idKey(r.MessageID); {
		case r.deleted:
			t.delete(t.ids, id)
		case r.fresh || keySeq(t.get(t.ids, id)) != r.StoreSeq:
			t.put(t.ids, id, t.seqKey(r.StoreSeq))
		}
	}
	firstAttachment := len(p.ids) + len(p.rows)
	for n = len(p.ids); n < firstAttachment && t.deletedBytes < maxDeleted; n++ {
		if err := t.writeEntry(p.rows[n-len(p.ids)]); err != nil {
			return 0, err
		}
	}
	t.flushDetails()
	t.writeIndexes()
	for ; n < p.len() && t.deletedBytes < maxDeleted; n++ {
		t.putAttachment(p.attachments[n-firstAttachment])
	}
	return n, t.failure
}

// writeEntry writes one row, without updating the id index. writeIndexes must follow.
func (t *table) writeEntry(r *row) (err error) {
	var known bool
	key := t.seqKey(r.StoreSeq)
	var before ledger.Entry
	if !r.fresh {
		if before, known, err = t.entry(key); err != nil {
			return err
		}
	}
	shrinks := before.Outcome.Bytes() > r.Outcome.Bytes() // only a deletion makes bbolt merge pages
	if known && (r.deleted || shrinks || bucketOf(before.Status) != bucketOf(r.Status)) {
		t.delete(t.bucket(bucketOf(before.Status)), key)
	}
	for _, k := range jobKinds {
		if known && k.lastsFor(&row{Entry: before}) && !k.lastsFor(r) {
			t.deleteAttachment(k.key(r.StoreSeq))
		}
	}
	if known && !before.Settled() {
		t.clearDetails(r.StoreSeq) // the entry holds them from now on
	}
	if !r.deleted {
		t.put(t.bucket(bucketOf(r.Status)), key, sealEntry(t.buffer(entryBytes(&r.Entry)), key, &r.Entry))
	}
	switch ended := r.ended(); {
	case !known && !ended:
		t.putParts(t.jobs, key, r.job)
	case known && ended && !before.Settled():
		t.deleteParts(t.jobs, key, before.PayloadBytes)
	}
	t.reindex(&row{Entry: before}, r)
	return nil
}

func (t *table) getParts(b *bolt.Bucket, prefix []byte) ([]byte, error) {
	return decodeParts(prefix, func(key []byte) []byte { return t.get(b, key) })
}

func (t *table) putParts(b *bolt.Bucket, prefix, fields []byte) {
	for part, record := range encodeParts(prefix, fields) {
		t.put(b, partKey(prefix, part), record)
	}
}

// deleteParts deletes the parts of a value. Within the first minBytes it continues past missing
// parts, so that a damaged value is removed too.
func (t *table) deleteParts(b *bolt.Bucket, prefix []byte, minBytes int) {
	for part := 0; ; part++ {
		key := partKey(prefix, part)
		record := t.get(b, key)
		if record == nil && part*partBytes >= minBytes {
			return
		}
		t.delete(b, key)
		t.deletedBytes += len(record)
		if record != nil && len(record) < partBytes && (part+1)*partBytes >= minBytes { // only the last part is short
			return
		}
	}
}

// writeState writes a memtable's audit lines, secret, workers and state.
func (t *table) writeState(l *memtable) error {
	for _, line := range l.audit {
		key := binary.BigEndian.AppendUint64(nil, line.Number)
		t.put(t.audit, key, encodeAudit(key, line))
		if line.Number > queue.MaxAuditLines {
			t.delete(t.audit, binary.BigEndian.AppendUint64(nil, line.Number-queue.MaxAuditLines))
		}
	}
	if l.secret != nil {
		t.put(t.meta, keySecret, seal(keySecret, bytes.Clone(l.secret[:])))
	}
	if l.workers != nil {
		t.putWorkers(l.workers)
	}
	t.put(t.meta, keyState, encodeState(keyState, l.state))
	return t.failure
}

// finishFlush writes a memtable's state and advances the journal mark.
func (t *table) finishFlush(l *memtable, layout journalLayout, mark journalMark) error {
	t.put(t.meta, keyJournal, encodeJournal(keyJournal, layout, mark))
	return t.writeState(l)
}

// buffer returns an empty slice with room for so many bytes.
func (t *table) buffer(size int) []byte {
	const blockBytes = 4 << 10
	if size > len(t.values) {
		t.values = make([]byte, max(size, blockBytes))
	}
	b := t.values[:0:size]
	t.values = t.values[size:]
	return b
}

func (t *table) seqKey(seq int64) []byte {
	return binary.BigEndian.AppendUint64(t.buffer(8), uint64(seq))
}

// idKey is valid until its next call.
func (t *table) idKey(id string) []byte {
	t.key = append(t.key[:0], id...)
	return t.key
}

// get is b.Get with read-ahead, and without the allocations of a new cursor.
func (t *table) get(b *bolt.Bucket, key []byte) []byte {
	reader := t.readers[b]
	if reader == nil {
		reader = &bucketReader{cursor: b.Cursor(), ahead: newPrefetcher(b.Tx())}
		t.readers[b] = reader
	}
	if found, value := reader.cursor.Seek(key); bytes.Equal(found, key) {
		reader.ahead.follow(found)
		return value
	}
	return nil
}

func (t *table) put(b *bolt.Bucket, key, value []byte) { t.recordError(b.Put(key, value)) }
func (t *table) delete(b *bolt.Bucket, key []byte)     { t.recordError(b.Delete(key)) }

func (t *table) recordError(err error) {
	if err != nil && t.failure == nil {
		t.failure = fmt.Errorf("writing: %w", err)
	}
}
