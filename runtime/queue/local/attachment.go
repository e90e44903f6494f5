package local

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	bolt "go.etcd.io/bbolt"
)

// attachment is a value that is kept beside the entries, in a bucket for each kind.
// A nil value removes it. Values are replaced and never changed, so readers may share them.
type attachment struct {
	attachmentKey
	value []byte
}

type attachmentKey struct {
	kind   kind
	number int64
	id     string // only for kindResultID and kindMetadata
}

// kind says what an attachment holds. The values are stored.
type kind byte

const (
	// kindDetails is numbered by blockOf.
	kindDetails kind = iota + 1
	// These are numbered by the job's sequence.
	kindHistory
	kindCheckpoint
	// These are numbered in the order of the outcomes. kindResult and kindResultID await a migration.
	kindResult
	kindResultBody
	kindCallback
	// kindResultID maps a message id to the number of its result.
	kindResultID
	// kindMetadata maps the key of a queue.Metadata to its value.
	kindMetadata

	kinds
)

var attachmentBuckets = [kinds]string{
	kindDetails: "details", kindHistory: "history", kindCheckpoint: "checkpoints",
	kindResult: "results", kindResultBody: "result-bodies", kindCallback: "callbacks", kindResultID: "result-ids",
	kindMetadata: "metadata",
}

// jobKinds are the attachments that end with their job.
var jobKinds = [...]kind{kindHistory, kindCheckpoint}

// lastsFor reports whether a job in the row's state still has attachments of a kind.
func (k kind) lastsFor(r *row) bool { return !r.ended() || k == kindHistory && !r.deleted }

func (k kind) key(number int64) attachmentKey { return attachmentKey{kind: k, number: number} }

func resultIDKey(id string) attachmentKey { return attachmentKey{kind: kindResultID, id: id} }

// attachmentKeyBytes is the length of a prefix without an id.
const attachmentKeyBytes = 1 + 8

// prefix starts the keys of the attachment's parts. The kind lets Salvage recognise a loose record.
func (k attachmentKey) prefix() []byte {
	b := append(make([]byte, 0, attachmentKeyBytes+len(k.id)), byte(k.kind))
	return append(binary.BigEndian.AppendUint64(b, uint64(k.number)), k.id...)
}

// parseAttachmentKey is the reverse of prefix.
func parseAttachmentKey(prefix []byte) (attachmentKey, bool) {
	if len(prefix) < attachmentKeyBytes || prefix[0] == 0 || kind(prefix[0]) >= kinds {
		return attachmentKey{}, false
	}
	return attachmentKey{kind(prefix[0]), keySeq(prefix[1:attachmentKeyBytes]), string(prefix[attachmentKeyBytes:])}, true
}

// attachmentReader returns nil for an absent attachment, and an error that wraps errRecord for a
// damaged one.
type attachmentReader func(attachmentKey) ([]byte, error)

func (m *memtable) attach(a attachment) {
	if m.attachments == nil {
		m.attachments = map[attachmentKey][]byte{}
	}
	before := len(m.attachments)
	m.attachments[a.attachmentKey] = a.value
	if a.kind == kindMetadata && len(m.attachments) > before {
		m.metadataKeys = append(m.metadataKeys, a.id)
	}
	m.heapBytes += int64(len(a.id)+len(a.value)) + attachmentHeap
}

// sortedAttachments returns the attachments to flush, without those of jobs that have ended.
func (m *memtable) sortedAttachments() []attachment {
	sorted := make([]attachment, 0, len(m.attachments))
	for key, value := range m.attachments {
		if r := m.rows.get(key.number); r == nil || !slices.Contains(jobKinds[:], key.kind) || key.kind.lastsFor(r) {
			sorted = append(sorted, attachment{key, value})
		}
	}
	slices.SortFunc(sorted, func(a, b attachment) int {
		switch { // cmp.Or would compare every field of every pair
		case a.kind != b.kind:
			return cmp.Compare(a.kind, b.kind)
		case a.number != b.number:
			return cmp.Compare(a.number, b.number)
		}
		return strings.Compare(a.id, b.id)
	})
	return sorted
}

// bufferedAttachment returns the newest value in the memtables, or false if they have none.
func (v *view) bufferedAttachment(key attachmentKey) ([]byte, bool) {
	for _, l := range v.memtables {
		if value, ok := l.attachments[key]; ok {
			return value, true
		}
	}
	return nil, false
}

// attachment is an attachmentReader.
func (v *view) attachment(key attachmentKey) ([]byte, error) {
	if value, ok := v.bufferedAttachment(key); ok {
		return value, nil
	}
	t, err := v.tree()
	if err != nil {
		return nil, err
	}
	return t.attachment(key)
}

// attachmentBucket returns nil if no attachment of the kind was ever written.
func (t *table) attachmentBucket(k kind) *bolt.Bucket {
	b := &t.attached[k]
	if !b.opened {
		b.Bucket, b.opened = t.meta.Tx().Bucket([]byte(attachmentBuckets[k])), true
		switch {
		case b.Bucket == nil, k == kindResultID:
		case k == kindMetadata:
			b.FillPercent = idFill
		default:
			b.FillPercent = appendFill
		}
	}
	return b.Bucket
}

// attachment is an attachmentReader.
func (t *table) attachment(key attachmentKey) ([]byte, error) {
	b := t.attachmentBucket(key.kind)
	if b == nil {
		return nil, nil
	}
	return t.getParts(b, key.prefix())
}

func (t *table) putAttachment(a attachment) {
	t.deleteAttachment(a.attachmentKey)
	t.addAttachment(a)
}

// addAttachment writes an attachment that the tree does not have.
func (t *table) addAttachment(a attachment) {
	if len(a.value) == 0 {
		return
	}
	if t.attachmentBucket(a.kind) == nil {
		if _, err := t.meta.Tx().CreateBucket([]byte(attachmentBuckets[a.kind])); err != nil {
			t.recordError(err)
			return
		}
		t.attached[a.kind].opened = false
	}
	t.putParts(t.attachmentBucket(a.kind), a.prefix(), a.value)
}

func (t *table) deleteAttachment(key attachmentKey) {
	if b := t.attachmentBucket(key.kind); b != nil {
		t.deleteParts(b, key.prefix(), 0)
	}
}

// nextAttachment returns the lowest number of a kind that is at least from, or 0.
func (t *table) nextAttachment(k kind, from int64) int64 {
	b := t.attachmentBucket(k)
	if b == nil {
		return 0
	}
	found, _ := b.Cursor().Seek(k.key(from).prefix())
	if key, _ := parseAttachmentKey(found); key.number >= from {
		return key.number
	}
	return 0
}
