package schedule

import (
	"math"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// keyID names a key or a lane while it is in the Index. 0 is none.
type keyID uint32

// key is the state of the jobs with one hash, or of one of its lanes (lanes.go). The jobs without a key
// have the hash 0.
type key struct {
	chained[keyID]

	// Trees of the order byRank. lane has the due jobs, and for a strict key all that wait.
	lane, deadLetters ID
	rings             [rings]ringLinks

	later, soon, due int32 // jobs in those states; later also has those that wait for a lock, or would
	occupied         int32
	// passed counts the key's turns since one of its waiting jobs of a class had one; see Index.starved.
	// A key without a limit counts only after it has given up a turn of that class.
	passed [classes]uint8
	health
}

// lookUp returns the key with a hash, or nil if there is none or the hash is 0.
func (x *Index) lookUp(hash protocol.KeyHash) *key {
	if hash == 0 {
		return nil
	}
	return x.keys.find(hash)
}

// keySums are what keys contribute to Counts.
type keySums struct {
	runnable, wanted, successors, blocked int
	full, failing, failingOccupied        int
	hangingOccupied, active, held         int
	keyDead, keyFailing                   int // due jobs that wait for these reasons
}

func (s *keySums) add(t keySums, sign int) {
	s.runnable += sign * t.runnable
	s.wanted += sign * t.wanted
	s.successors += sign * t.successors
	s.blocked += sign * t.blocked
	s.full += sign * t.full
	s.failing += sign * t.failing
	s.failingOccupied += sign * t.failingOccupied
	s.hangingOccupied += sign * t.hangingOccupied
	s.active += sign * t.active
	s.held += sign * t.held
	s.keyDead += sign * t.keyDead
	s.keyFailing += sign * t.keyFailing
}

// Occupy counts a job against the limit of its key that did not leave this Index.
func (x *Index) Occupy(hash protocol.KeyHash) { x.occupyHash(hash, 1) }

// Vacate undoes one Remove or Occupy.
func (x *Index) Vacate(hash protocol.KeyHash) { x.occupyHash(hash, -1) }

func (x *Index) occupyHash(hash protocol.KeyHash, n int32) {
	if hash != 0 {
		k := x.beginEdit(x.keys.enter(hash))
		x.occupy(k, n)
		x.endEdit(k)
	}
}

func (x *Index) occupy(k *key, n int32) {
	if k.hash != 0 {
		k.occupied += n
		x.occupied += int(n)
	}
}

// beginEdit and endEdit must surround each change of a key or of its jobs.
func (x *Index) beginEdit(id keyID) *key {
	k := x.keys.at(id)
	for lane := x.owner(k); lane != nil; lane = x.nextLane(lane) {
		x.account(lane, x.sumsOf(lane), -1)
	}
	return k
}

func (x *Index) endEdit(k *key) {
	owner := x.owner(k)
	if k != owner && k.waiting() == 0 {
		x.dropLane(k)
	}
	x.addSums(owner)
	x.settle()
}

// addSums counts a key and its lanes, or forgets a key that has nothing left.
func (x *Index) addSums(owner *key) {
	finished := x.unfinished(owner) == 0
	if owner.failures > 0 && (finished || x.blockingDeadLetter(owner) != 0) {
		x.forgetFailures(owner)
	}
	if owner.hash != 0 && finished && owner.deadLetters == 0 && x.removals[owner.hash].jobs == 0 {
		x.dropLane(owner)
		return
	}
	if x.strict(owner) {
		x.followHead(owner)
	}
	for lane := owner; lane != nil; lane = x.nextLane(lane) {
		sums := x.sumsOf(lane)
		x.account(lane, sums, 1)
		if sums.runnable > 0 {
			x.joinRings(lane)
		}
	}
}

// Unfinished counts the jobs that a key has in the Index, and those that occupy it.
func (x *Index) Unfinished(hash protocol.KeyHash) int {
	if k := x.lookUp(hash); k != nil {
		return x.unfinished(k)
	}
	return 0
}

func (k *key) waiting() int { return int(k.later + k.soon + k.due) }

func (x *Index) strict(k *key) bool { return x.limits.Strict && k.hash != 0 }

func (x *Index) sumsOf(k *key) keySums {
	sums := x.startable(k)
	owner := x.owner(k)
	if k == owner && k.hash != 0 && x.limits.MaxJobs > 0 && x.unfinished(k) >= x.limits.MaxJobs {
		sums.full = 1
	}
	if k.failing() {
		sums.failing = 1
	}
	if owner.failing() {
		sums.failingOccupied = int(k.occupied)
		sums.runnable = min(sums.runnable, 1)
		sums.wanted = min(sums.wanted, 1)
		sums.successors = 0
		if k.hangs {
			sums.hangingOccupied = int(k.occupied)
		}
		if !owner.granted {
			sums.runnable = 0
		}
		sums.keyFailing = int(k.due) - sums.runnable
	}
	if x.holding() {
		sums.held = max(0, sums.runnable-x.passing(k))
		sums.runnable -= sums.held
	}
	sums.active = min(1, sums.runnable+int(k.occupied))
	return sums
}

// startable returns what a key's times and limits let it start, whatever its failures.
func (x *Index) startable(k *key) keySums {
	limit := math.MaxInt32
	runnable := int(k.due)
	wanted := int(k.due + k.soon)
	switch {
	case k.lane == 0 && wanted == 0:
		return keySums{}
	case x.strict(k):
		if x.blockingDeadLetter(k) != 0 {
			return keySums{blocked: 1, keyDead: int(k.due)}
		}
		limit = 1
		head := x.nodes.at(x.nodes.first(byRank, k.lane))
		if head.state != due {
			runnable = 0
		}
		if head.state == later || head.state == locked {
			wanted = 0
		}
	case k.hash != 0 && x.limits.PerKey > 0:
		limit = x.limits.PerKey + int(x.removals[k.hash].jobs)
	}
	room := max(0, limit-int(x.owner(k).occupied))
	return keySums{
		runnable: min(runnable, room), wanted: min(wanted, room),
		successors: min(wanted, limit) - min(wanted, room),
	}
}

// blockingDeadLetter returns the sequence of the dead letter that all jobs of k wait for, or 0.
func (x *Index) blockingDeadLetter(k *key) int64 {
	if k.deadLetters == 0 || k.lane == 0 || !x.strict(k) || x.limits.SkipDeadLetters {
		return 0
	}
	dead := x.nodes.at(x.nodes.first(byRank, k.deadLetters))
	head := x.nodes.at(x.nodes.first(byRank, k.lane))
	outOfOrder := head.wait == waits.Batch && x.nodes.placeOf(head) > Behind
	if outOfOrder || x.nodes.placeOf(dead) >= x.nodes.placeOf(head) {
		return 0
	}
	return dead.seq
}

func (x *Index) inLane(k *key, s state) bool { return s == due || s.waiting() && x.strict(k) }

// enterLane sorts a job into its key's lane: by sequence alone for a strict key, and otherwise first
// by rank.
func (x *Index) enterLane(k *key, id ID) {
	n := x.nodes.at(id)
	n.rank = 0
	if !x.strict(k) {
		n.rank = rank(classOf(n.priority), n.history)
	}
	x.nodes.insert(byRank, &k.lane, id)
}

// rank sorts the jobs of a key by class, and within a class by their history.
func rank(c class, h history) uint8 { return uint8(histories)*uint8(c) + uint8(h) }

// firstOfRank returns the first job of a rank in the lane of a key that is not strict, or 0.
func (x *Index) firstOfRank(k *key, r uint8) ID {
	if _, id := x.nodes.around(byRank, k.lane, x.rankStart(r)); id != 0 && x.nodes.at(id).rank == r {
		return id
	}
	return 0
}
