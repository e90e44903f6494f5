package local

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
)

// metadataRef names the row that carries a group's metadata through the journal. It comes before the
// row of extensionRef.
var metadataRef = queue.JobRef{MessageID: extensionRef.MessageID, StoreSeq: math.MaxInt64 - 1}

// withMetadataRow returns the changes as the journal holds them. It does not modify c.
func (c *changes) withMetadataRow() *changes {
	if len(c.metadata) == 0 {
		return c
	}
	var b []byte
	for _, a := range c.metadata {
		b = append(binary.AppendUvarint(codec.AppendText(b, a.id), uint64(len(a.value))), a.value...)
	}
	journalled := *c
	journalled.rows = append(slices.Clip(c.rows), row{JobRef: metadataRef, deleted: true, job: b})
	return &journalled
}

// takeMetadataRow is the inverse of withMetadataRow.
func (c *changes) takeMetadataRow() (ok bool) {
	n := len(c.rows) - 1
	if n < 0 || c.rows[n].JobRef != metadataRef {
		return true
	}
	r := newReader(c.rows[n].job)
	c.rows = slices.Delete(c.rows, n, n+1)
	for len(r.Rest) > 0 && !r.Failed {
		a := attachment{attachmentKey: metadataKey(r.Text())}
		if value := r.Bytes(r.Count()); len(value) > 0 {
			a.value = value
		}
		c.metadata = append(c.metadata, a)
	}
	return !r.Failed
}
