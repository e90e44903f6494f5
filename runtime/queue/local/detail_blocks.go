package local

import (
	"encoding/binary"
	"time"

	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// Formats 2 and 3 keep the submitter and the end of a back-off outside the entry, in an attachment that
// neighbours share. A file of any format can still have such blocks. An entry takes its details over
// when it is next written.

// blockJobs is how many consecutive sequences share an attachment.
const blockJobs = 64

// detailsBlock caches the most recently used details attachment.
type detailsBlock struct {
	number int64
	slots  []detailsSlot // nil if all are empty
	dirty  bool
}

// detailsSlot has the counters of the entry if it has a back-off. If they differ later, the first
// release has run the job since, and the back-off is over.
type detailsSlot struct {
	details             *ledger.Details
	attempts, uncounted int
}

func slotOf(e *ledger.Entry) detailsSlot {
	if e.Details == nil || e.Details.Schedule.NotBefore.IsZero() {
		return detailsSlot{details: e.Details}
	}
	return detailsSlot{e.Details, e.Attempts, e.Uncounted}
}

func (s detailsSlot) equal(other detailsSlot) bool {
	return s == other || s.attempts == other.attempts && s.uncounted == other.uncounted && s.details.Value() == other.details.Value()
}

// blockOf returns the number of a sequence's block, from 1, and its slot there.
func blockOf(seq int64) (number int64, slot int) { return seq/blockJobs + 1, int(seq % blockJobs) }

// sameSlot marks the index of a slot that equals the one that was written before it.
const sameSlot = 0x80

func encodeSlots(slots []detailsSlot) (b []byte) {
	var last detailsSlot
	for i, s := range slots {
		switch {
		case s.details == nil:
		case s.equal(last):
			b = append(b, byte(i)|sameSlot)
		default:
			b = binary.AppendUvarint(append(b, byte(i)), uint64(s.attempts))
			b, last = appendDetails(binary.AppendUvarint(b, uint64(s.uncounted)), s.details), s
		}
	}
	return b
}

// decodeSlots returns nil for a damaged block, because jobs can run without their details.
func decodeSlots(value []byte) []detailsSlot {
	if len(value) == 0 {
		return nil
	}
	var last detailsSlot
	slots := make([]detailsSlot, blockJobs)
	for r := newReader(value); len(r.Rest) > 0; {
		i := r.Byte()
		if i&sameSlot == 0 {
			last = detailsSlot{attempts: r.Count(), uncounted: r.Count(), details: r.details()}
		}
		i &^= sameSlot
		if r.Failed || i >= blockJobs {
			return nil
		}
		slots[i] = last
	}
	return slots
}

func (b *detailsBlock) load(number int64, read attachmentReader) {
	if b.number != number {
		value, _ := read(kindDetails.key(number))
		*b = detailsBlock{number: number, slots: decodeSlots(value)}
	}
}

// complete adds the attached details to an entry.
func (b *detailsBlock) complete(e *ledger.Entry, read attachmentReader) {
	if e.Details != nil || e.Settled() {
		return
	}
	number, i := blockOf(e.StoreSeq)
	b.load(number, read)
	if b.slots == nil {
		return
	}
	e.Details = b.slots[i].details
	if slotOf(e) != b.slots[i] {
		d := e.Details.Value()
		d.Schedule.NotBefore = time.Time{}
		e.Details = ledger.NewDetails(d)
	}
}

// readDetails adds the attached details to an entry. It saves the cached block before evicting it.
func (t *table) readDetails(e *ledger.Entry) {
	if number, _ := blockOf(e.StoreSeq); number != t.details.number {
		t.flushDetails()
	}
	t.details.complete(e, t.attachment)
}

// clearDetails empties a slot of the cached block, which flushDetails writes to the tree.
func (t *table) clearDetails(seq int64) {
	b := &t.details
	number, i := blockOf(seq)
	if number != b.number {
		t.flushDetails()
		b.load(number, t.attachment)
	}
	if len(b.slots) > 0 && b.slots[i].details != nil {
		b.slots[i] = detailsSlot{}
		b.dirty = true
	}
}

func (t *table) flushDetails() {
	if b := &t.details; b.dirty {
		b.dirty = false
		t.putAttachment(attachment{kindDetails.key(b.number), encodeSlots(b.slots)})
	}
}
