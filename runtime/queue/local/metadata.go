package local

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// aboveAllKeys is no UTF-8, and sorts after every text that is.
const aboveAllKeys = "\xff"

func metadataKey(key string) attachmentKey { return attachmentKey{kind: kindMetadata, id: key} }

// parseMetadataKey returns the key of the value whose first part has the given key in the tree, or "".
func parseMetadataKey(part []byte) string {
	prefix, first := bytes.CutSuffix(part, []byte{0, 0})
	if key, _ := parseAttachmentKey(prefix); first && key == metadataKey(key.id) {
		return key.id
	}
	return ""
}

// WriteMetadata implements queue.FeatureQueue. Its callbacks do not use the reserve, unlike those
// of jobs, so their reasons are never truncated. If a full volume cannot take many removals at once,
// they are made in several steps, in their order.
func (q *Queue) WriteMetadata(ctx context.Context, epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error {
	if err := ledger.CheckMetadata(changes); err != nil {
		return err
	}
	callbacks = slices.Clone(callbacks)
	metadata, size, cost := make([]attachment, len(changes)), 0, int64(0)
	for i, c := range changes {
		metadata[i].attachmentKey, size = metadataKey(c.Key), size+len(c.Key)+len(c.Value)
		if len(c.Value) > 0 {
			metadata[i].value, cost = bytes.Clone(c.Value), cost+metadataCost(c)
		}
	}
	err := q.write(ctx, epoch, size, func(d *draft, _ time.Time) error {
		if err := d.atomically(func() error { return d.addCallbacksAndAllocate(callbacks, cost) }); err != nil {
			return err
		}
		d.metadata = append(d.metadata, metadata...)
		d.changed = d.changed || len(metadata) > 0
		return nil
	})
	if !outOfSpace(err) || errors.Is(err, queue.ErrFull) {
		return err
	}
	// A write that is too large for the journal needs a free page for every page that it changes.
	half := len(changes) / 2
	if cost > 0 || len(callbacks) > 0 || half == 0 {
		return allocationError(err)
	}
	if err := q.WriteMetadata(ctx, epoch, changes[:half], nil); err != nil {
		return err
	}
	return q.WriteMetadata(ctx, epoch, changes[half:], nil)
}

// addCallbacksAndAllocate allocates the space of the callbacks and cost bytes more.
func (d *draft) addCallbacksAndAllocate(callbacks []queue.Callback, cost int64) error {
	for _, c := range callbacks {
		c.Number = d.state.callbacks.add()
		value := ledger.AppendCallback(nil, &c)
		d.attach(attachment{kindCallback.key(c.Number), value})
		cost += attachmentCost(len(value))
	}
	if cost == 0 { // removals succeed even if the reserve is in use
		return nil
	}
	return d.allocate(cost)
}

// ReadMetadata implements queue.FeatureQueue.
func (q *Queue) ReadMetadata(ctx context.Context, keys []string) ([][]byte, error) {
	keys = slices.Clone(keys)
	return ledger.MetadataValues(readView(ctx, q, func(v *view) ([]queue.Metadata, error) {
		found, buffered := make([]queue.Metadata, len(keys)), make([]bool, len(keys))
		for i, key := range keys {
			found[i].Value, buffered[i] = v.bufferedAttachment(metadataKey(key))
		}
		t, err := v.tree()
		if err != nil {
			return nil, err
		}
		for i, key := range keys {
			if buffered[i] {
				found[i] = ledger.StoredMetadata(key, bytes.Clone(found[i].Value), true)
			} else {
				value, err := t.attachment(metadataKey(key))
				found[i] = ledger.StoredMetadata(key, value, err == nil)
			}
		}
		return found, nil
	}))
}

// ListMetadata implements queue.FeatureQueue.
func (q *Queue) ListMetadata(ctx context.Context, after, before string, limit int) ([]queue.Metadata, error) {
	return ledger.MetadataList(readView(ctx, q, func(v *view) (found []queue.Metadata, _ error) {
		scan, err := v.scanMetadata(after, before)
		if err != nil {
			return nil, err
		}
		for m := (queue.Metadata{}); len(found) < limit && scan.next(&m); {
			found = append(found, m)
		}
		return found, nil
	}))
}

// metadataScan reads the metadata between two keys in ascending order.
type metadataScan struct {
	table         *table
	buffered      map[string][]byte // the memtables' changes, which override the tree
	bufferedKeys  []string          // those that are not read yet, ascending
	after, before string
}

func (v *view) scanMetadata(after, before string) (_ *metadataScan, err error) {
	s := &metadataScan{buffered: map[string][]byte{}, after: after, before: before}
	for _, l := range slices.Backward(v.memtables) {
		for _, key := range l.metadataKeys {
			if after < key && key < before {
				s.buffered[key] = l.attachments[metadataKey(key)]
			}
		}
	}
	s.table, err = v.tree()
	s.bufferedKeys = slices.Sorted(maps.Keys(s.buffered))
	return s, err
}

// next skips removed values, and returns false at the end.
func (s *metadataScan) next(m *queue.Metadata) bool {
	for *m = (queue.Metadata{}); m.Value == nil && !m.Damaged; s.after = m.Key {
		m.Key = s.table.nextMetadataKey(s.after)
		switch {
		case len(s.bufferedKeys) > 0 && (m.Key == "" || s.bufferedKeys[0] <= m.Key):
			m.Key, s.bufferedKeys = s.bufferedKeys[0], s.bufferedKeys[1:]
			*m = ledger.StoredMetadata(m.Key, bytes.Clone(s.buffered[m.Key]), true)
		case m.Key == "" || m.Key >= s.before:
			return false
		default:
			value, _ := s.table.attachment(metadataKey(m.Key))
			*m = ledger.StoredMetadata(m.Key, value, value != nil)
		}
	}
	return true
}

// nextMetadataKey returns the lowest key above after, or "". The first parts of the values are in the
// order of their keys, because their part number is all zeros.
func (t *table) nextMetadataKey(after string) string {
	b := t.attachmentBucket(kindMetadata)
	if b == nil {
		return ""
	}
	cursor := b.Cursor()
	for part, record := cursor.Seek(metadataKey(after).prefix()); part != nil; part, record = cursor.Next() {
		key := parseMetadataKey(part)
		if key == "" {
			key = keyOfDamagedPart(part, record)
		}
		if key > after {
			return key
		}
	}
	return ""
}

// keyOfDamagedPart finds a value whose first part no longer looks like one. It returns "" for an intact part.
func keyOfDamagedPart(part, record []byte) string {
	const partNumberBytes = 2
	if _, err := unseal(part, record); err == nil || len(part) < attachmentKeyBytes+partNumberBytes {
		return ""
	}
	return string(part[attachmentKeyBytes : len(part)-partNumberBytes])
}
