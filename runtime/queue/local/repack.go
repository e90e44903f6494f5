package local

import "bytes"

const (
	// repackBelow is the room at which repack starts, before results and callbacks are refused.
	repackBelow = reserveLast * 3 / 2
	// repackUrgent leaves enough room for its own transactions.
	repackUrgent = reserveLast / 2
	// repackFill makes bbolt merge every page that has lost a key with its neighbour: it merges below
	// half of FillPercent, and splits at no more than a whole page.
	repackFill = 1 << 10
)

// repacker is what repack remembers between calls.
type repacker struct {
	bucket int // where it continues
	key    []byte
	// pause is how many bytes must be flushed before the next pass: the tree's size after the last.
	pause int64
	// urgent is the room at which the pause is ignored. It halves with each pass within a memtable.
	urgent int64
}

// repackedBuckets are those that jobs leave or enter in any order.
var repackedBuckets = [][]byte{
	bucketJobs, bucketRows, bucketTombs, bucketDead, bucketIDs,
	[]byte(attachmentBuckets[kindDetails]), []byte(attachmentBuckets[kindMetadata]), []byte(attachmentBuckets[kindCallback]),
}

// repack makes room on a full volume by moving records together. Jobs that end out of order leave
// their pages partly used, while their tombstones need new ones.
func (q *Queue) repack() {
	r := &q.repacker
	if room := q.space.room(); room >= repackBelow || r.pause > 0 && room >= r.urgent {
		return
	}
	if _, err := q.space.grow(reserveBytes); err == nil {
		return
	}
	for ended := 0; q.space.room() < reserveBytes; {
		var next []byte
		// A reader can hold a part of the room for a moment, so after an error the next batch tries again.
		if _, err := q.transact(func(t *table) error {
			next = t.repack(repackedBuckets[r.bucket], r.key, q.space.room()/4, q.space.page)
			return t.failure
		}); err != nil {
			return
		}
		if ended > len(repackedBuckets) {
			r.pause, r.urgent = q.space.used(), min(repackUrgent, q.space.room()/2)
			return
		}
		r.key = next
		if next == nil {
			r.bucket = (r.bucket + 1) % len(repackedBuckets)
			ended++
		}
	}
}

// repack writes about limit bytes of a bucket's records again, from a key on. It returns the next key,
// or nil at the end of the bucket.
func (t *table) repack(name, from []byte, limit, pageBytes int64) []byte {
	b := t.meta.Tx().Bucket(name)
	if b == nil {
		return nil
	}
	b.FillPercent = repackFill
	var records [][2][]byte
	cursor := b.Cursor()
	key, value := cursor.Seek(from)
	for limit = max(limit, pageBytes); key != nil && limit > 0; key, value = cursor.Next() {
		records = append(records, [2][]byte{key, value})
		limit -= int64(elementBytes + len(key) + len(value))
	}
	for _, record := range records {
		t.delete(b, record[0])
		t.put(b, record[0], record[1])
	}
	return bytes.Clone(key)
}
