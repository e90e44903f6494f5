package schedule

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// scanLimit bounds the jobs that a search for one job examines.
const scanLimit = 256

// Waits counts the jobs by what they wait for. It visits only the limited tasks.
func (x *Index) Waits() waits.Counts {
	n := x.scheduled
	n[waits.Slot] = int64(x.sums.runnable)
	n[waits.Recovery] = int64(x.sums.held)
	n[waits.KeyDead] = int64(x.sums.keyDead)
	n[waits.KeyFailing] = int64(x.sums.keyFailing)
	n[waits.KeyBusy] = int64(x.inState[due] - x.sums.runnable - x.sums.held - x.sums.keyDead - x.sums.keyFailing)
	n[waits.Expiry] = int64(x.inState[expired])
	n[waits.Unique] = int64(x.inState[locked])
	for _, t := range x.tasks {
		t.addWaits(&n)
		n[waits.KeyBusy] -= int64(t.beyondRoom())
		n[waits.Unique] -= int64(t.queued)
	}
	return n
}

// Wait returns what a job waits for, apart from Unhold. If a key has room for only some of its
// due jobs, the first in its lane count as runnable; beyond scanLimit of them, all do.
func (x *Index) Wait(id ID) waits.Reason { return x.wait(id, &laneRoom{}) }

// laneRoom has the last positions of a lane for which its key and its task have room.
type laneRoom struct {
	lane          *key
	byKey, byTask position
}

// wait is Wait, and reuses room if an earlier call has set it for the job's lane.
func (x *Index) wait(id ID, room *laneRoom) waits.Reason {
	n := x.nodes.at(id)
	k := x.keys.at(n.key)
	switch {
	case n.state == expired:
		return waits.Expiry
	case x.Scheduled(id):
		return n.wait
	case x.guards.get(id).standing == queued || x.lostPlace(id):
		return x.task(x.guards.get(id).task).valueWait()
	case n.state == locked:
		return waits.Unique
	case x.blockingDeadLetter(k) != 0:
		return waits.KeyDead
	}
	if room.lane != k {
		sums := x.sumsOf(k)
		*room = laneRoom{lane: k, byKey: x.lastOfFirst(k, sums.runnable+sums.held), byTask: x.lastOfFirst(k, x.roomOf(x.taskOf(k)))}
	}
	switch at := x.nodes.position(byRank, n); {
	case room.byKey.before(at) && x.owner(k).failing():
		return waits.KeyFailing
	case room.byKey.before(at):
		return waits.KeyBusy
	case room.byTask.before(at):
		return x.task(x.taskOf(k)).limitWait()
	}
	return waits.Slot
}

// lastOfFirst returns the position up to which a lane has room jobs. That is its end if room exceeds scanLimit.
func (x *Index) lastOfFirst(k *key, room int) position {
	if room >= int(k.due) && !x.strict(k) || room > scanLimit {
		return position{value: math.MaxInt64}
	}
	last := start
	if room > 0 {
		x.nodes.ascend(byRank, k.lane, start, func(id ID) bool {
			last = x.nodes.position(byRank, x.nodes.at(id))
			room--
			return room > 0
		})
	}
	return last
}

// Waiter returns Wait for many jobs, and is valid until the Index changes. It searches a lane once for
// consecutive jobs of that lane.
func (x *Index) Waiter() func(ID) waits.Reason {
	var room laneRoom
	return func(id ID) waits.Reason { return x.wait(id, &room) }
}

// Scheduled reports whether a job waits for its NotBefore.
func (x *Index) Scheduled(id ID) bool { return x.nodes.at(id).state < due }

// Parts returns the jobs with a sequence above seq, and their sequences. Each part is in ascending order.
func (x *Index) Parts(seq int64) (parts []iter.Seq2[ID, int64]) {
	for _, root := range x.seqTrees() {
		parts = append(parts, func(yield func(ID, int64) bool) {
			x.nodes.ascend(bySeq, root, position{seq: seq + 1}, func(id ID) bool { return yield(id, x.nodes.at(id).seq) })
		})
	}
	return parts
}

// After returns the first n jobs with a sequence above seq, in ascending order.
func (x *Index) After(seq int64, n int) []ID {
	var ids []ID
	for _, part := range x.Parts(seq) {
		end := len(ids) + n
		for id := range part {
			if ids = append(ids, id); len(ids) >= end {
				break
			}
		}
	}
	slices.SortFunc(ids, func(a, b ID) int { return cmp.Compare(x.nodes.at(a).seq, x.nodes.at(b).seq) })
	return ids[:min(n, len(ids))]
}

// FirstUntried returns the oldest runnable job that has not failed, or 0 if a short search finds none.
func (x *Index) FirstUntried() (first ID) {
	for _, root := range []ID{x.untimed, x.timed} {
		seen := 0
		x.nodes.ascend(bySeq, root, start, func(id ID) bool {
			if seen++; !x.untried(id) {
				return seen < scanLimit
			}
			if first == 0 || x.nodes.at(id).seq < x.nodes.at(first).seq {
				first = id
			}
			return false
		})
	}
	return first
}

// UntriedUpTo returns the newest runnable job at or before seq that has not failed, or 0 if a short
// search finds none.
func (x *Index) UntriedUpTo(seq int64) (last ID) {
	for _, root := range []ID{x.untimed, x.timed} {
		id, _ := x.nodes.around(bySeq, root, position{seq: seq + 1})
		for seen := 0; id != 0 && !x.untried(id) && seen < scanLimit; seen++ {
			id, _ = x.nodes.around(bySeq, root, x.nodes.position(bySeq, x.nodes.at(id)))
		}
		if id != 0 && x.untried(id) && (last == 0 || x.nodes.at(id).seq > x.nodes.at(last).seq) {
			last = id
		}
	}
	return last
}

// untried leaves out the ranked jobs, which are sampled only in their turn.
func (x *Index) untried(id ID) bool {
	return x.nodes.at(id).history == untried && !x.Ranked(id) && x.MayStart(id)
}

// Ranked reports whether a job has a key, a priority or a limited task.
func (x *Index) Ranked(id ID) bool {
	n := x.nodes.at(id)
	return classOf(n.priority) != normal || x.keys.at(n.key).hash != 0 || x.guards.get(id).task != 0
}

// MayStart reports whether a job is due and its key would let it start out of turn.
func (x *Index) MayStart(id ID) bool {
	n := x.nodes.at(id)
	k := x.keys.at(n.key)
	return x.sumsOf(k).runnable > 0 && x.MayPass(id)
}

// MayPass is MayStart without regard to the failures of the job's key.
func (x *Index) MayPass(id ID) bool {
	n := x.nodes.at(id)
	k := x.keys.at(n.key)
	ready := n.state == due && !x.held(n) && x.roomOf(x.taskOf(k)) > 0 && !x.lostPlace(id)
	if !ready {
		return false
	}
	keyHasRoom := x.startable(k).runnable > 0
	return keyHasRoom && (!x.strict(k) || x.nodes.first(byRank, k.lane) == id)
}

// KeyStats describes one key.
type KeyStats struct {
	Key protocol.KeyHash
	// Seq is that of one waiting job, or 0 if the key has none.
	Seq int64
	// DeadLetter is the sequence of the dead letter that blocks the key, or 0.
	DeadLetter        int64
	Waiting, Occupied int
	Failing           bool
}

// BusiestKeys returns at most limit keys that have jobs: first those that a dead letter blocks, then
// the failing ones, then those with the most jobs. It visits every key and every job.
func (x *Index) BusiestKeys(limit int) []KeyStats {
	if limit <= 0 {
		return nil
	}
	var top []KeyStats
	for k := range x.keys.all {
		s := KeyStats{Key: k.hash, DeadLetter: x.blockingDeadLetter(k), Waiting: x.waiting(k), Occupied: int(k.occupied), Failing: k.failing()}
		if k.hash == 0 || k.unlisted() || s.Waiting+s.Occupied == 0 || len(top) == limit && busier(s, top[limit-1]) > 0 {
			continue
		}
		at, _ := slices.BinarySearchFunc(top, s, busier)
		top = slices.Insert(top, at, s)[:min(len(top)+1, limit)]
	}
	unnamed := make(map[protocol.KeyHash]*KeyStats, len(top))
	for i := range top {
		if k := x.lookUp(top[i].Key); k.lane != 0 {
			top[i].Seq = x.nodes.at(k.lane).seq
		} else if top[i].Waiting > 0 {
			unnamed[k.hash] = &top[i]
		}
	}
	for id := ID(1); id <= x.nodes.last && len(unnamed) > 0; id++ {
		n := x.nodes.at(id)
		if !n.state.waiting() {
			continue
		}
		if s := unnamed[x.keys.at(n.key).hash]; s != nil {
			s.Seq = n.seq
			delete(unnamed, s.Key)
		}
	}
	return top
}

func busier(a, b KeyStats) int {
	return cmp.Or(
		cmp.Compare(min(b.DeadLetter, 1), min(a.DeadLetter, 1)),
		cmp.Compare(b.failingRank(), a.failingRank()),
		cmp.Compare(b.Waiting+b.Occupied, a.Waiting+a.Occupied),
		cmp.Compare(a.Key, b.Key))
}

func (s KeyStats) failingRank() int {
	if s.Failing {
		return 1
	}
	return 0
}
