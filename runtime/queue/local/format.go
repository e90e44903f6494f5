package local

import (
	"encoding/binary"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// CurrentFormat implements queue.Versioned.
func (q *Queue) CurrentFormat() uint64 { return q.format.Load() }

// raiseFormatFor marks the tree before the journal takes changes that its format cannot hold. The
// caller holds the committer.
func (q *Queue) raiseFormatFor(c *changes) error {
	format := uint64(Format)
	switch {
	case c.extended && c.hasRow((*row).Placed):
		format = FormatKeyPlaces
	case c.extended:
		format = FormatJobFeatures
	case c.hasRow((*row).large):
		format = FormatLargePayloads
	}
	if q.format.Load() >= format {
		return nil
	}
	if err := q.awaitFlush(); err != nil {
		return err
	}
	if _, err := q.transact(func(t *table) error { t.raiseFormat(format); return t.failure }); err != nil {
		return err
	}
	q.format.Store(format)
	return nil
}

func (c *changes) hasRow(matches func(*row) bool) bool {
	for i := range c.rows {
		if matches(&c.rows[i]) {
			return true
		}
	}
	return false
}

func (r *row) large() bool { return r.PayloadBytes > protocol.BasePayloadBytes }

func (t *table) raiseFormat(format uint64) {
	t.format = max(t.format, format)
	t.put(t.meta, keyFormat, binary.BigEndian.AppendUint64(nil, t.format))
}
