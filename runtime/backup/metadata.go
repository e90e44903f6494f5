package backup

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"iter"

	"github.com/workpulling/workpulling/runtime/queue"
)

// A line of metadata ends at either bound. An entry has up to eight tokens, and a byte of a key takes at
// most six, so the line stays below maxLineTokens and maxLineBytes.
const (
	metadataLineEntries = 1000
	metadataLineBytes   = 1 << 20
)

type metadataEntry struct {
	Key string `json:"key"`
	// Value is damagedValue if Damaged is set.
	Value   []byte `json:"value"`
	Damaged bool   `json:"damaged,omitzero"`
}

// damagedValue is for release 0.8, which demands a value, and cannot decode this one.
const damagedValue = "?"

// damagedEntry returns the entry of a damaged value. Its key may be damaged too, and is then replaced by one that follows previousKey.
func damagedEntry(m *queue.Metadata, previousKey string) *queue.Metadata {
	entry := &queue.Metadata{Key: m.Key, Value: []byte(damagedValue), Damaged: true}
	if checkMetadata(entry, previousKey) != nil {
		entry.Key = previousKey + "\x00"
	}
	return entry
}

func checkMetadata(m *queue.Metadata, previousKey string) error {
	err := m.Validate()
	if err == nil && (m.Key <= previousKey || len(m.Value) == 0) {
		return fmt.Errorf("the metadata %.100q is out of order or has no value", m.Key)
	}
	return err
}

func writeMetadata(encoder *jsontext.Encoder, s queue.Snapshot) error {
	if !canHoldMetadata(s.Cursor) {
		return nil
	}
	var (
		entries      []metadataEntry
		bytes, lines int
		lastKey      string
	)
	flush := func() error {
		lines++
		full := line{Result: placeholderResult(lines), Metadata: entries}
		entries, bytes = entries[:0], 0
		return json.MarshalEncode(encoder, &full)
	}
	err := each(s.Metadata, func(m *queue.Metadata) error {
		if m.Damaged {
			m = damagedEntry(m, lastKey)
		}
		if err := checkMetadata(m, lastKey); err != nil {
			return err
		}
		entries, bytes, lastKey = append(entries, metadataEntry(*m)), bytes+len(m.Key)+len(m.Value), m.Key
		if len(entries) < metadataLineEntries && bytes < metadataLineBytes {
			return nil
		}
		return flush()
	})
	if err != nil || len(entries) == 0 {
		return err
	}
	return flush()
}

func (r *reader) metadata() (m queue.Metadata, ok bool, err error) {
	if len(r.current.Metadata) == 0 {
		return m, false, nil
	}
	if !canHoldMetadata(r.header.Cursor) {
		return m, true, errors.New("an export with the cursor 0 has no metadata")
	}
	m = queue.Metadata(r.current.Metadata[0])
	err = checkMetadata(&m, r.lastKey)
	r.lastKey = m.Key
	if m.Damaged {
		m.Value = nil
	}
	return m, true, err
}

// results first skips the metadata that is left, for a caller that does not know of it.
func (r *reader) results() iter.Seq2[queue.StoredResult, error] {
	return func(yield func(queue.StoredResult, error) bool) {
		for r.failure == nil && len(r.current.Metadata) > 0 {
			r.failure = r.next()
		}
		section(r, r.result)(yield)
	}
}
