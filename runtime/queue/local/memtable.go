package local

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// memtable holds the changes of one journal generation. It overrides the tree until it is flushed.
type memtable struct {
	rows            rowSet
	ids             map[string]*row // the newest row of each id, which may be deleted
	attachments     map[attachmentKey][]byte
	metadataKeys    []string      // of attachments, so that a list need not search the other kinds
	initialOutcomes outcomes      // before all changes
	state           state         // after all changes
	secret          *queue.Secret // nil if unchanged
	workers         []protocol.Incarnation
	audit           []queue.AuditLine
	groups          int                    // number of groups added
	cost            int64                  // bounds the space that the changes need in the tree
	replayed        bool                   // rebuilt from the journal, which does not record row.fresh
	heapBytes       int64                  // estimates the memory that the memtable holds
	oldest          [timeIndexes]time.Time // the earliest time that a row has had in each index, or zero
}

// row is the complete new version of a changed entry.
type row struct {
	ledger.Entry
	job     []byte // the encoded job, if it was stored in this memtable and has not ended
	deleted bool   // the entry and its id are to be removed
	fresh   bool   // the entry is not in the tree
}

// The memory of a row, an outcome and an attachment, with their indexes but without their texts and values.
const (
	rowHeap        = 288
	outcomeHeap    = 448
	attachmentHeap = 96
)

func newMemtable(s state) *memtable {
	return &memtable{rows: rowSet{base: s.cursor}, ids: map[string]*row{}, state: s, initialOutcomes: s.outcomes}
}

// put inserts a copy of r, replacing any row with the same sequence.
func (m *memtable) put(r *row) {
	at, fresh, job := m.rows.get(r.StoreSeq), r.fresh, r.job
	if at != nil {
		fresh = at.fresh
		if job == nil && !r.ended() {
			job = at.job
		}
	} else {
		at = m.rows.add(r.StoreSeq)
		m.heapBytes += rowHeap + int64(len(r.MessageID))
		if fresh || m.isNewest(r) {
			m.ids[r.MessageID] = at
		}
	}
	m.heapBytes += int64(len(job) + len(r.Reason) - len(at.job) - len(at.Reason))
	if r.Outcome != nil && r.Outcome != at.Outcome {
		m.heapBytes += outcomeHeap + int64(r.Outcome.Bytes())
	}
	*at = *r
	at.fresh, at.job = fresh, job
	for x, oldest := range m.oldest {
		if at := timeIndex(x).timeOf(r); !at.IsZero() && (oldest.IsZero() || at.Before(oldest)) {
			m.oldest[x] = at
		}
	}
}

// isNewest reports whether the memtable has no later job with the row's id.
func (m *memtable) isNewest(r *row) bool {
	known := m.ids[r.MessageID]
	return known == nil || known.StoreSeq < r.StoreSeq
}

// pendingChanges returns the ids, rows and attachments to flush. The ids are sorted separately, so
// that each page of their index is written once, however many transactions the flush takes.
func (m *memtable) pendingChanges() flushBatch {
	p := flushBatch{rows: m.rows.sorted(), attachments: m.sortedAttachments()}
	p.ids = make([]*row, 0, len(p.rows))
	for _, r := range p.rows {
		// Only a deleted row can share its id with a later one.
		if r.deleted && m.ids[r.MessageID] == r || !r.deleted && (r.fresh || m.replayed) {
			p.ids = append(p.ids, r)
		}
	}
	slices.SortFunc(p.ids, func(a, b *row) int { return strings.Compare(a.MessageID, b.MessageID) })
	return p
}

// ended reports whether the job's payload is no longer needed.
func (r *row) ended() bool { return r.deleted || r.Settled() }

// changes is the write set of one group, and the content of its journal record.
type changes struct {
	rows    []row
	state   state
	secret  *queue.Secret
	workers []protocol.Incarnation
	audit   []queue.AuditLine
	cost    int64

	attachments []attachment
	metadata    []attachment // apart from the others, because it has its own row in the journal
}

// add puts the changes into the memtable.
func (m *memtable) add(c *changes) {
	for i := range c.rows {
		m.put(&c.rows[i])
	}
	m.attachAll(c)
	m.groups++
	m.state, m.cost = c.state, m.cost+c.cost
	m.audit = append(m.audit, c.audit...)
	if c.secret != nil {
		m.secret = c.secret
	}
	if c.workers != nil {
		m.workers = c.workers
	}
}

func (m *memtable) attachAll(c *changes) {
	for _, a := range c.attachments {
		m.attach(a)
	}
	for _, a := range c.metadata {
		m.attach(a)
	}
}

// The flags of a row in the journal.
const (
	rowDeleted byte = 1 << iota
	rowJob
)

// appendChanges encodes a group for the journal. Fields are encoded as in the tree, and
// each list starts with its count.
func appendChanges(b []byte, c *changes) []byte {
	c = c.withMetadataRow()
	b = slices.Grow(b, c.recordBytes())
	b = appendState(b, c.state)
	b = binary.AppendUvarint(b, uint64(c.cost))
	count := len(c.rows)
	if c.needsExtension() {
		count++
	}
	b = binary.AppendUvarint(b, uint64(count))
	for i := range c.rows {
		b = appendRow(b, &c.rows[i])
	}
	if count > len(c.rows) {
		b = appendExtension(b, c)
	}
	b = binary.AppendUvarint(b, uint64(len(c.audit)))
	for _, line := range c.audit {
		b = appendAudit(binary.AppendUvarint(b, line.Number), line)
	}
	if c.secret == nil {
		b = codec.AppendText(b, "")
	} else {
		b = codec.AppendText(b, string(c.secret[:]))
	}
	if c.workers == nil {
		return append(b, 0)
	}
	b = binary.AppendUvarint(b, uint64(len(c.workers)+1))
	for _, w := range c.workers {
		b = append(b, workerKey(w)...)
	}
	return b
}

// recordBytes estimates the size of the group's journal record with its padding. A large record that
// grew with each job would be copied about five times.
func (c *changes) recordBytes() int {
	const framing = 32
	size := 2 * journalBlock
	for i := range c.rows {
		size += framing + entryBytes(&c.rows[i].Entry) + len(c.rows[i].job)
	}
	for i := range c.attachments {
		size += framing + len(c.attachments[i].value)
	}
	return size
}

func appendRow(b []byte, r *row) []byte {
	flags := byte(0)
	if r.deleted {
		flags |= rowDeleted
	}
	if r.job != nil {
		flags |= rowJob
	}
	b = appendEntry(binary.AppendUvarint(append(b, flags), uint64(r.StoreSeq)), &r.Entry)
	if r.job != nil {
		b = append(binary.AppendUvarint(b, uint64(len(r.job))), r.job...)
	}
	return b
}

// decodeChanges is the inverse of appendChanges. It marks no row as fresh, because a flush may have
// written the row since.
func decodeChanges(fields []byte) (*changes, error) {
	r := newReader(fields)
	c := &changes{state: r.state(), cost: int64(r.Count())}
	for n := r.Count(); n > 0 && !r.Failed; n-- {
		c.rows = append(c.rows, r.row())
	}
	for n := r.Count(); n > 0 && !r.Failed; n-- {
		number := uint64(r.Count())
		line := r.audit()
		line.Number = number
		c.audit = append(c.audit, line)
	}
	if secret := r.Bytes(r.Count()); len(secret) == len(queue.Secret{}) {
		c.secret = (*queue.Secret)(slices.Clone(secret))
	} else if len(secret) > 0 {
		r.Failed = true
	}
	if n := r.Count(); n > 0 {
		c.workers = []protocol.Incarnation{}
		for ; n > 1 && !r.Failed; n-- {
			c.workers = append(c.workers, protocol.Incarnation{PodUID: r.Text(), BootNonce: r.Text()})
		}
	}
	if r.Failed || len(r.Rest) > 0 || !c.state.valid() || !c.takeExtension() || !c.takeMetadataRow() {
		return nil, fmt.Errorf("%w: changes of a group", errRecord)
	}
	return c, nil
}

func (r *reader) row() row {
	flags := r.Byte()
	seq := int64(r.Count())
	w := row{Entry: r.entry(), deleted: flags&rowDeleted != 0}
	w.StoreSeq = seq
	if flags&rowJob != 0 {
		w.job = slices.Clone(r.Bytes(r.Count()))
	}
	if flags&^(rowDeleted|rowJob) != 0 || seq < 1 || w.MessageID == "" {
		r.Failed = true
	}
	return w
}
