package local

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// extensionRef names the last row of a group, whose job bytes hold the details, counters and
// attachments. The row says that a job which cannot exist is forgotten.
var extensionRef = queue.JobRef{MessageID: "\x00", StoreSeq: math.MaxInt64}

func (c *changes) needsExtension() bool {
	if len(c.attachments) > 0 || c.state.outcomes != (outcomes{}) {
		return true
	}
	for i := range c.rows {
		if c.rows[i].Details != nil {
			return true
		}
	}
	return false
}

// What an extension says about the details of each row.
const (
	detailsNone byte = iota
	detailsFollow
	detailsRepeat // those that followed last
)

func appendExtension(b []byte, c *changes) []byte {
	b = binary.AppendUvarint(append(b, rowDeleted|rowJob), uint64(extensionRef.StoreSeq))
	b = appendEntry(b, &ledger.Entry{JobRef: extensionRef})
	start := len(b)
	b = appendOutcomes(b, c.state.outcomes)
	var last *ledger.Details
	for i := range c.rows {
		switch d := c.rows[i].Details; d {
		case nil:
			b = append(b, detailsNone)
		case last:
			b = append(b, detailsRepeat)
		default:
			b, last = appendDetails(append(b, detailsFollow), d), d
		}
	}
	for _, a := range c.attachments {
		b = codec.AppendText(b, string(a.prefix()))
		b = append(binary.AppendUvarint(b, uint64(len(a.value))), a.value...)
	}
	return insertLength(b, start)
}

// takeExtension moves the content of the extension's row, if there is one, into the changes.
func (c *changes) takeExtension() (ok bool) {
	n := len(c.rows) - 1
	if n < 0 || c.rows[n].JobRef != extensionRef {
		return true
	}
	r := newReader(c.rows[n].job)
	c.rows, c.state.outcomes = slices.Delete(c.rows, n, n+1), r.outcomes()
	var last *ledger.Details
	for i := range c.rows {
		switch r.Byte() {
		case detailsNone:
		case detailsFollow:
			last = r.details()
			c.rows[i].Details = last
		case detailsRepeat:
			c.rows[i].Details = last
		default:
			return false
		}
	}
	for len(r.Rest) > 0 {
		var a attachment
		a.attachmentKey, ok = parseAttachmentKey(r.Bytes(r.Count()))
		if !ok {
			return false
		}
		if value := r.Bytes(r.Count()); len(value) > 0 {
			a.value = value
		}
		c.attachments = append(c.attachments, a)
	}
	return !r.Failed
}

// insertLength inserts the length of b[start:] at start, as a uvarint.
func insertLength(b []byte, start int) []byte {
	var length [binary.MaxVarintLen64]byte
	return slices.Insert(b, start, binary.AppendUvarint(length[:0], uint64(len(b)-start))...)
}

func appendDetails(b []byte, d *ledger.Details) []byte {
	return insertLength(ledger.AppendDetails(b, d), len(b))
}

func (r *reader) details() *ledger.Details {
	d, err := ledger.DecodeDetails(r.Bytes(r.Count()))
	r.Failed = r.Failed || err != nil
	return d
}
