package schedule

import "github.com/workpulling/workpulling/runtime/protocol"

// keyID names a key while it is in a keyTable. 0 is no key.
type keyID uint32

// key is the state of the jobs with one hash. The jobs without a key are the key with hash 0.
type key struct {
	hash     protocol.KeyHash
	id, next keyID // next is in the same bucket

	// Trees of the order byRank. lane has the due jobs, and for a strict key the scheduled ones too.
	lane, deadLetters ID
	rings             [rings]ringLinks

	later, soon, due int32 // jobs in those states
	occupied         int32
	// passed counts the key's turns since one of its waiting jobs of a class had one; see Index.starved.
	// A key without a limit counts only after it has given up a turn of that class.
	passed [classes]uint8
	health
}

// keyTable finds keys by their hash. Chaining through the keys costs 4 bytes for each, where a Go map
// costs up to 40.
type keyTable struct {
	slab[key, keyID]
	buckets []keyID // the length is a power of two
}

// link returns the link that leads to the key with a hash, or the end of its chain.
func (t *keyTable) link(hash protocol.KeyHash) *keyID {
	link := &t.buckets[int(hash&protocol.KeyHash(len(t.buckets)-1))]
	for *link != 0 && t.at(*link).hash != hash {
		link = &t.at(*link).next
	}
	return link
}

// lookUp returns the key with a hash, or nil if there is none or the hash is 0.
func (x *Index) lookUp(hash protocol.KeyHash) *key {
	if hash == 0 || len(x.keys.buckets) == 0 {
		return nil
	}
	if id := *x.keys.link(hash); id != 0 {
		return x.keys.at(id)
	}
	return nil
}

// enter returns the key with a hash, and adds it if necessary.
func (t *keyTable) enter(hash protocol.KeyHash) keyID {
	if t.len() >= len(t.buckets) {
		t.buckets = make([]keyID, max(16, 2*len(t.buckets)))
		for k := range t.all {
			bucket := &t.buckets[int(k.hash&protocol.KeyHash(len(t.buckets)-1))]
			k.next, *bucket = *bucket, k.id
		}
	}
	link := t.link(hash)
	if *link == 0 {
		id := t.add(key{hash: hash})
		*link, t.at(id).id = id, id
	}
	return *link
}

func (t *keyTable) drop(k *key) {
	*t.link(k.hash) = k.next
	t.remove(k.id)
}

// all yields every key. The caller may drop the key that it is given.
func (t *keyTable) all(yield func(*key) bool) {
	for id := keyID(1); id <= t.last; id++ {
		if k := t.at(id); k.id != 0 && !yield(k) {
			return
		}
	}
}
