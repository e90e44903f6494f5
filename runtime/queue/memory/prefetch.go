package memory

import (
	"hash/maphash"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
)

// prefetch brings the index slots of a batch's new jobs, and the records of its confirmed ones, into
// the processor's cache. In these short loops the cache misses overlap; the planner would wait for
// one after the other.
func (t *table) prefetch(batch *queue.Batch) {
	sum := 0
	var hashes [64]uint32
	for stores := range slices.Chunk(batch.Stores, len(hashes)) {
		for i := range stores {
			hashes[i] = t.hash(maphash.String(t.seed, stores[i].Job.MessageID))
		}
		for _, hash := range hashes[:len(stores)] {
			if s := t.ids.shard(hash); len(s.slots) > 0 {
				sum += int(s.slots[s.home(hash)].at)
			}
		}
	}
	for _, ref := range batch.Confirms {
		p, i := t.pages.find(ref.StoreSeq)
		if r := p.record(i); r != nil { // one field of each cache line
			sum += int(r.StoreSeq) + r.Attempts + int(r.Since.Unix()) + len(r.payload)
		}
	}
	t.prefetched = sum
}
