package schedule

import (
	"cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// ActiveKeys counts the keys that have a runnable job or are occupied.
func (x *Index) ActiveKeys() int { return x.sums.active }

// Yield gives up the turn that Next has found for a key, if deserves is true for another key with a
// runnable job of the turn's priority or a higher one. It returns false if a short search finds none.
// plain is as in Next.
//
// A key that is likely to fail again causes no yield, because its retries could take every turn for a
// day. It keeps its own turn when a key behind it causes one.
func (x *Index) Yield(hash protocol.KeyHash, plain bool, deserves func(protocol.KeyHash) bool) bool {
	own := x.turnClass()
	for higher := range own + 1 {
		c := own - higher
		for r := range x.openRings(c) {
			first := x.firstDeserving(c, r, own, plain, func(other protocol.KeyHash) bool { return other != hash && deserves(other) })
			if first == 0 {
				continue
			}
			if c == own {
				x.putFirst(c, r, first)
			} else {
				x.turns[own].carryOver(weights[own])
			}
			return true
		}
	}
	return false
}

// firstDeserving returns the first lane of a ring that deserves a turn, or 0 unless one causes a yield.
func (x *Index) firstDeserving(c class, r *ring, own class, plain bool, deserves func(protocol.KeyHash) bool) (first keyID) {
	for id, n := r.front, 0; n < min(r.keys, scanLimit); id, n = x.keys.at(id).rings[c].next, n+1 {
		k := x.keys.at(id)
		if !x.canStart(k, c, plain) {
			continue
		}
		if !deserves(k.hash) {
			if c == own {
				k.passed[c] = max(k.passed[c], 1)
			}
			continue
		}
		first = cmp.Or(first, id)
		if !x.likelyToFail(k, c) {
			return first
		}
	}
	return 0
}

// turnClass returns the class of the turn that Next has found. The job can be of a lower, starved class.
func (x *Index) turnClass() class {
	for c := range low {
		if x.turns[c].credit > 0 && x.nextRing(c) != nil {
			return c
		}
	}
	return low
}

// likelyToFail reports whether a key is failing, or has just failed and has only retries of a class to
// start. The key must be able to start a job of that class.
func (x *Index) likelyToFail(k *key, c class) bool {
	owner := x.owner(k)
	if owner.failures == 0 {
		return false
	}
	return owner.failing() || x.nodes.at(x.nextOf(k, c, true)).history != untried
}

// carryOver moves the turns that a class has left into the next round, up to a limit.
func (t *turns) carryOver(limit int) {
	t.carried = min(t.credit, limit)
	t.credit = 0
}

// canStart reports whether a key could use a turn of a class.
func (x *Index) canStart(k *key, c class, plain bool) bool {
	id, plainTurn := x.turnOf(k, c, plain, true)
	return id != 0 || plainTurn
}
