package memory

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// tombstoneLog is a FIFO of tombstones, ordered by the start of their deduplication windows. They
// dominate a long-lived queue's memory, so each is packed into a few dozen bytes of a block, which
// the garbage collector does not scan.
type tombstoneLog struct {
	blocks  frames[block]
	oldest  uint32 // the block of the oldest tombstone, 0 if there is none
	newest  uint32
	removed int    // tombstones removed from the oldest block
	buffer  []byte // reused to fill each block; a full block is copied to its exact size
}

type block struct {
	bytes  []byte
	ends   [perFrame]uint16 // where each tombstone ends in bytes
	count  int32            // of tombstones
	closed bool             // no further tombstone fits
	next   uint32           // the block that came after
}

// tombstone is all that a settled and accepted job leaves behind.
type tombstone struct {
	job      handle // in the pages; 0 if the job was replaced
	digest   queue.Digest
	status   ledger.Status
	since    int64 // Unix time in nanoseconds
	attempts int
	details  []byte // encoded
	id       []byte
}

// A tombstone in bytes: digest, since, job, status, attempts in as many bytes as they need, the details with their
// length if the status has the bit hasDetails, and the id up to its end.
const (
	sinceAt    = len(queue.Digest{})
	jobAt      = sinceAt + 8
	statusAt   = jobAt + 4
	attemptsAt = statusAt + 1

	hasDetails = 0x80
	// fullBlock is the size from which the longest tombstone might end beyond 64 KiB.
	fullBlock = 56 << 10
)

// add appends a tombstone for e and returns its handle. job is e's handle in the page table.
func (l *tombstoneLog) add(e *ledger.Entry, job handle) handle {
	if l.newest == 0 || l.blocks.at(l.newest).closed {
		l.addBlock()
	}
	b := l.blocks.at(l.newest)
	b.bytes = append(b.bytes, e.Digest[:]...)
	b.bytes = binary.LittleEndian.AppendUint64(b.bytes, uint64(e.Since.UnixNano()))
	b.bytes = binary.LittleEndian.AppendUint32(b.bytes, uint32(job))
	status := len(b.bytes)
	b.bytes = append(b.bytes, byte(e.Status))
	b.bytes = binary.AppendUvarint(b.bytes, uint64(e.Attempts))
	if e.Details != nil {
		b.bytes[status] |= hasDetails
		details := ledger.AppendDetails(make([]byte, 0, 64), e.Details)
		b.bytes = append(binary.AppendUvarint(b.bytes, uint64(len(details))), details...)
	}
	b.bytes = append(b.bytes, e.MessageID...)
	b.ends[b.count] = uint16(len(b.bytes))
	at := newHandle(l.newest, int(b.count))
	b.count++
	if b.count == perFrame || len(b.bytes) >= fullBlock {
		l.buffer, b.bytes, b.closed = b.bytes[:0], bytes.Clone(b.bytes), true
	}
	return at
}

func (l *tombstoneLog) addBlock() {
	number := l.blocks.add(&block{bytes: l.buffer})
	if l.newest == 0 {
		l.oldest = number
	} else {
		l.blocks.at(l.newest).next = number
	}
	l.newest, l.buffer = number, nil
}

func (l *tombstoneLog) bytesAt(at handle) []byte {
	b, i, start := l.blocks.at(at.frame()), at.member(), 0
	if i > 0 {
		start = int(b.ends[i-1])
	}
	return b.bytes[start:b.ends[i]]
}

// orphan detaches a tombstone from its job. Its bytes stay until it is the oldest.
func (l *tombstoneLog) orphan(at handle) { binary.LittleEndian.PutUint32(l.bytesAt(at)[jobAt:], 0) }

// at reads a tombstone. Its id is valid until the next change.
func (l *tombstoneLog) at(at handle) tombstone {
	raw := l.bytesAt(at)
	attempts, n := binary.Uvarint(raw[attemptsAt:])
	t := tombstone{
		digest:   queue.Digest(raw[:sinceAt]),
		since:    int64(binary.LittleEndian.Uint64(raw[sinceAt:])),
		job:      handle(binary.LittleEndian.Uint32(raw[jobAt:])),
		status:   ledger.Status(raw[statusAt] &^ hasDetails),
		attempts: int(attempts),
		id:       raw[attemptsAt+n:],
	}
	if raw[statusAt]&hasDetails != 0 {
		r := codec.Reader{Rest: t.id}
		t.details = r.Bytes(r.Count())
		t.id = r.Rest
	}
	return t
}

// first is the oldest tombstone; ok is false if there is none.
func (l *tombstoneLog) first() (t tombstone, ok bool) {
	if l.oldest == 0 || l.removed == int(l.blocks.at(l.oldest).count) {
		return tombstone{}, false
	}
	return l.at(newHandle(l.oldest, l.removed)), true
}

// removeFirst forgets the oldest tombstone.
func (l *tombstoneLog) removeFirst() {
	l.removed++
	if b := l.blocks.at(l.oldest); !b.closed || l.removed < int(b.count) {
		return
	}
	oldest := l.oldest
	l.oldest, l.removed = l.blocks.at(oldest).next, 0
	if l.oldest == 0 {
		l.newest = 0
	}
	l.blocks.drop(oldest)
}

// entry is the tombstone of a job with the sequence, as the ledger knows it.
func (t tombstone) entry(seq int64) ledger.Entry {
	details, _ := ledger.DecodeDetails(t.details) // add has encoded them
	return ledger.Entry{
		MessageID: string(t.id), StoreSeq: seq, Digest: t.digest, Status: t.status, Accepted: true,
		Attempts: t.attempts, Since: time.Unix(0, t.since).UTC(), Details: details,
	}
}

func (t tombstone) expired(now time.Time, window time.Duration) bool {
	return ledger.Entry{Status: t.status, Accepted: true, Since: time.Unix(0, t.since)}.Expired(now, window)
}
