package local

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// The first release refuses an entry that holds ledger.Details. Until the queue has FormatJobFeatures,
// the submitter and the end of a back-off therefore go into an attachment.

// splitDetails returns the entry as its own record holds it, and the details for the attachment.
func (t *table) splitDetails(e ledger.Entry) (ledger.Entry, *ledger.Details) {
	d := e.Details
	if d == nil || t.format >= FormatJobFeatures || e.Settled() ||
		*d != (ledger.Details{Submitter: d.Submitter, Schedule: protocol.Schedule{NotBefore: d.Schedule.NotBefore}}) {
		return e, nil
	}
	e.Details = nil
	return e, d
}

// encodeAttachedDetails records the counters of the entry too. If they differ later, the first release
// has run the job since, and the back-off is over.
func encodeAttachedDetails(e *ledger.Entry, d *ledger.Details) []byte {
	b := binary.AppendUvarint(make([]byte, 0, 24+len(d.Submitter)), uint64(e.Attempts))
	return ledger.AppendDetails(binary.AppendUvarint(b, uint64(e.Uncounted)), d)
}

// detailsCache lets the consecutive jobs of one submitter share their details.
type detailsCache struct {
	encoded []byte
	details *ledger.Details
}

// complete adds the attached details to an entry. A job can run without them, so damage is ignored.
func (c *detailsCache) complete(e *ledger.Entry, read attachmentReader) {
	if e.Details != nil || e.Settled() {
		return
	}
	value, _ := read(kindDetails.key(e.StoreSeq))
	r := newReader(value)
	attempts, uncounted := r.Count(), r.Count()
	if !bytes.Equal(r.Rest, c.encoded) {
		c.encoded = r.Rest
		c.details, _ = ledger.DecodeDetails(r.Rest)
	}
	if e.Details = c.details; e.Details != nil && (attempts != e.Attempts || uncounted != e.Uncounted) {
		d := *e.Details
		d.Schedule.NotBefore = time.Time{}
		e.Details = ledger.NewDetails(d)
	}
}
