package schedule

import "github.com/workpulling/workpulling/runtime/protocol"

// removal is the state of a key while some of its jobs end without a start.
type removal struct {
	jobs int32
	// expired counts the jobs that Expire has set aside; see countExpired.
	expired int32
	// missed marks the classes whose turn came while the key could start nothing.
	missed [classes]bool
}

// BeginRemoval says that the next Remove of a key's job is to end or replace it. Until EndRemoval that
// job does not count against Limits.PerKey, and the key keeps its turn. A strict key still waits,
// because that job or its replacement may be its first.
func (x *Index) BeginRemoval(hash protocol.KeyHash) {
	if hash == 0 {
		return
	}
	k := x.beginEdit(x.keys.enter(hash))
	r := x.removals[hash]
	r.jobs++
	x.setRemoval(hash, r)
	x.endEdit(k)
}

// EndRemoval undoes BeginRemoval. Call it after Vacate, and after adding the job that takes the place.
func (x *Index) EndRemoval(hash protocol.KeyHash) {
	r, ok := x.removals[hash]
	if !ok {
		return
	}
	k := x.beginEdit(x.keys.enter(hash))
	r.jobs--
	x.setRemoval(hash, r)
	x.endEdit(k)
}

// countExpired lets a key keep its turn while its expired jobs wait for Remove. It skips a key that has
// no other job, so that a million such keys can expire together without taking more memory.
func (x *Index) countExpired(k *key, n int32) {
	hasTurns := k.hash != 0 && x.waiting(k) > 0
	if n > 0 && !hasTurns {
		return
	}
	r := x.removals[k.hash]
	r.expired = max(0, r.expired+n)
	x.setRemoval(k.hash, r)
}

func (x *Index) setRemoval(hash protocol.KeyHash, r removal) {
	if r.jobs == 0 && r.expired == 0 {
		delete(x.removals, hash)
		return
	}
	if x.removals == nil {
		x.removals = map[protocol.KeyHash]removal{}
	}
	x.removals[hash] = r
}

// setMissed records whether a key with a removal under way has missed its turn in a class, and
// returns the previous value.
func (x *Index) setMissed(c class, k *key, missed bool) (before bool) {
	r, ok := x.removals[k.hash]
	if !ok {
		return false
	}
	before, r.missed[c] = r.missed[c], missed
	x.removals[k.hash] = r
	return before
}
