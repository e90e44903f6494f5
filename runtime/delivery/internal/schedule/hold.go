package schedule

import "math"

// hold is the state of an Index between Hold and Unhold. It describes the few jobs that pass, so
// that neither call has to visit the many that are held.
type hold struct {
	upTo     int64           // the highest place of a held job; 0 without a hold
	expiring ID              // Index.expiring of the held jobs
	passing  map[keyID]int32 // counts the due jobs that pass
}

// Hold keeps the present jobs from starting and expiring until Unhold, because they may be running.
// Later jobs pass them, unless their key has a limit that a held job may be using.
func (x *Index) Hold() {
	if x.Empty() {
		return
	}
	x.hold = hold{expiring: x.expiring, passing: map[keyID]int32{}}
	x.expiring = 0
	for _, root := range x.seqTrees() {
		if last, _ := x.nodes.around(bySeq, root, position{value: math.MaxInt64}); last != 0 {
			x.hold.upTo = max(x.hold.upTo, x.nodes.at(last).seq)
		}
	}
	x.recount()
}

// Unhold ends a Hold, if there is one.
func (x *Index) Unhold() {
	if !x.holding() {
		return
	}
	for x.expiring != 0 {
		id := x.expiring
		x.nodes.detach(byExpires, &x.expiring, id)
		x.nodes.insert(byExpires, &x.hold.expiring, id)
	}
	x.expiring = x.hold.expiring
	x.hold = hold{}
	x.recount()
}

func (x *Index) holding() bool { return x.hold.upTo != 0 }

// held reports whether a job waits for Unhold. Postponed jobs all do, because their lane is not
// sorted by place.
func (x *Index) held(n *node) bool {
	return x.holding() && (x.nodes.placeOf(n) <= x.hold.upTo || n.history == postponed)
}

// passing returns how many jobs of a key may start during a hold.
func (x *Index) passing(k *key) int {
	n := int(x.hold.passing[k.id])
	limited := k.hash != 0 && (x.limits.Strict || x.limits.PerKey > 0)
	if limited && n < x.waiting(x.owner(k)) {
		return 0
	}
	return n
}

// countPassing notes that a job changes its state.
func (x *Index) countPassing(n *node, to state) {
	if !x.holding() || x.held(n) {
		return
	}
	if n.state == due {
		x.hold.passing[n.key]--
	}
	if to == due {
		x.hold.passing[n.key]++
	}
}

// expiringTree returns the tree in which a job waits for its expiry.
func (x *Index) expiringTree(n *node) *ID {
	if x.held(n) {
		return &x.hold.expiring
	}
	return &x.expiring
}

// rankStart returns where the jobs of a rank that are not held begin in a lane.
func (x *Index) rankStart(r uint8) position {
	switch {
	case !x.holding():
		return position{value: int64(r)}
	case history(r)%histories == postponed:
		return position{value: int64(r) + 1}
	}
	return position{value: int64(r), place: x.hold.upTo + 1}
}
