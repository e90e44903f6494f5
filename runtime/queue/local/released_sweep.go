package local

import (
	"bytes"

	bolt "go.etcd.io/bbolt"
)

// The first release ends jobs without removing their attachments. Every commit of this build records
// its number under keySwept, so a commit without it shows that there may be such attachments.

// sweptKinds are the attachments that can exist in a file that the first release opens.
var sweptKinds = [...]kind{kindDetails, kindHistory}

// sweepChunk is how many attachments one transaction changes.
const sweepChunk = 512

func sweptRecord(tx *bolt.Tx) []byte { return seal(keySwept, seqKey(int64(tx.ID()))) }

func (t *table) markSwept() { t.put(t.meta, keySwept, sweptRecord(t.meta.Tx())) }

// sweep removes the attachments of ended jobs. No read depends on it, so on a full volume it is left
// to the next Open.
func (q *Queue) sweep() error {
	if err := q.db.View(func(tx *bolt.Tx) error {
		q.swept = bytes.Equal(tx.Bucket(bucketMeta).Get(keySwept), sweptRecord(tx))
		return nil
	}); err != nil || q.swept {
		return err
	}
	for _, k := range sweptKinds {
		for from := int64(1); from > 0; {
			var stale []attachment
			err := q.db.View(func(tx *bolt.Tx) error {
				t, err := openTable(tx)
				if err == nil {
					stale, from = t.staleAttachments(k, from)
				}
				return err
			})
			if err == nil && len(stale) > 0 {
				_, err = q.transact(func(t *table) error { return t.writeAttachments(stale) })
			}
			if outOfSpace(err) {
				return nil
			} else if err != nil {
				return err
			}
		}
	}
	q.swept = true
	return nil
}

// staleAttachments returns the next changes from a number on, and where to continue, or 0.
func (t *table) staleAttachments(k kind, from int64) (stale []attachment, next int64) {
	ended := func(seq int64) bool {
		e, ok, err := t.entry(seqKey(seq))
		return err == nil && !k.lastsFor(&row{Entry: e, deleted: !ok})
	}
	var pages pageBudget
	for next = t.nextAttachment(k, from); next > 0 && len(stale) < sweepChunk; next = t.nextAttachment(k, next+1) {
		if k == kindHistory && ended(next) {
			stale = append(stale, attachment{attachmentKey: k.key(next)})
		} else if k == kindDetails {
			value, err := t.attachment(k.key(next))
			slots := decodeSlots(value)
			for i := range slots {
				if slots[i].details != nil && ended((next-1)*blockJobs+int64(i)) {
					slots[i] = detailsSlot{}
				}
			}
			if rest := encodeSlots(slots); err != nil || !bytes.Equal(rest, value) {
				stale = append(stale, attachment{k.key(next), rest})
			}
		}
		pages.spend(t.meta.Tx(), 0)
	}
	return stale, next
}
