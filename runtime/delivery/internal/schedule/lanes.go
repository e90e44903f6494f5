package schedule

import (
	"cmp"
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// A lane holds the jobs that one key has of one limited task, or of all other tasks. A key's own record
// is its first lane. Each further lane is another record with the key's hash, and obeys the limits and
// the failures of its owner. A strict key has one lane, which belongs to the task of its first job.

// laneInfo is the part of a key record that only flows with Guards have.
type laneInfo struct {
	owner keyID // 0 for a key's own record
	next  keyID // the key's next lane
	head  ID    // of a strict key: the one job that may hold its Guards.Value
	task  TaskID
}

// owner returns the key whose limits a lane obeys.
func (x *Index) owner(k *key) *key {
	if id := x.lanes.get(k.id).owner; id != 0 {
		return x.keys.at(id)
	}
	return k
}

// nextLane returns the next lane of the same key, or nil.
func (x *Index) nextLane(k *key) *key {
	if id := x.lanes.get(k.id).next; id != 0 {
		return x.keys.at(id)
	}
	return nil
}

func (x *Index) taskOf(k *key) TaskID { return x.lanes.get(k.id).task }

// waiting counts the waiting jobs in all lanes of a key.
func (x *Index) waiting(owner *key) (jobs int) {
	for lane := owner; lane != nil; lane = x.nextLane(lane) {
		jobs += lane.waiting()
	}
	return jobs
}

func (x *Index) unfinished(owner *key) int { return x.waiting(owner) + int(owner.occupied) }

// enterKey returns the record of a key, and adds it if necessary. Jobs without a key share no limit, so
// each task has a record of its own for them.
func (x *Index) enterKey(hash protocol.KeyHash, id TaskID) keyID {
	if hash != 0 || id == 0 {
		return x.keys.enter(hash)
	}
	t := x.task(id)
	if t.keyless == 0 {
		t.keyless = x.keys.addUnlisted(0)
		x.lanes.at(t.keyless).task = id
	}
	return t.keyless
}

// findLane returns the lane that a key has for a task, or nil.
func (x *Index) findLane(owner *key, id TaskID) *key {
	if x.strict(owner) {
		return owner
	}
	lane := owner
	for lane != nil && x.taskOf(lane) != id {
		lane = x.nextLane(lane)
	}
	return lane
}

// laneFor is findLane, but adds the lane if necessary. Call it during an edit of the key.
func (x *Index) laneFor(owner *key, id TaskID) *key {
	if lane := x.findLane(owner, id); lane != nil {
		return lane
	}
	if owner.waiting() == 0 {
		x.setTaskOf(owner, id)
		return owner
	}
	lane := x.keys.addUnlisted(owner.hash)
	first := x.lanes.at(owner.id)
	*x.lanes.at(lane) = laneInfo{owner: owner.id, next: first.next, task: id}
	first.next = lane
	return x.keys.at(lane)
}

// setTaskOf gives a lane to another task. Call it during an edit of the key.
func (x *Index) setTaskOf(k *key, id TaskID) {
	if x.taskOf(k) != id {
		x.leaveRings(k)
		x.lanes.at(k.id).task = id
	}
}

// dropLane forgets a record without jobs.
func (x *Index) dropLane(k *key) {
	x.leaveRings(k)
	if info := x.lanes.get(k.id); info.owner != 0 {
		before := x.lanes.at(info.owner)
		for before.next != k.id {
			before = x.lanes.at(before.next)
		}
		before.next = info.next
	}
	id := k.id
	x.keys.drop(k)
	x.lanes.remove(id, x.keys.len())
}

// followHead gives the lane of a strict key to the task of its first job, and lets only that job ask for
// its value. A later job that held a value could deadlock with the first job of another key.
func (x *Index) followHead(k *key) {
	if len(x.tasks) == 0 {
		return
	}
	head := x.nodes.first(byRank, k.lane)
	x.setTaskOf(k, x.guards.get(head).task)
	if x.guards.get(head).value == 0 || x.blockingDeadLetter(k) != 0 {
		head = 0
	}
	if before := x.lanes.get(k.id).head; before != head {
		x.lanes.at(k.id).head = head
		x.reconsider(before)
		x.reconsider(head)
	}
}

// leaveLane takes a waiting job out of its lane and its value's queue. It occupies its key until rejoinLane.
func (x *Index) leaveLane(id ID) (protocol.KeyHash, state) {
	n := x.nodes.at(id)
	k := x.beginEdit(n.key)
	hash, from := k.hash, min(n.state, due) // the locks decide again
	x.setState(k, id, unused)
	x.occupy(x.owner(k), 1)
	x.endEdit(k)
	return hash, from
}

func (x *Index) rejoinLane(id ID, hash protocol.KeyHash, to state) {
	task := x.guards.get(id).task
	owner := x.beginEdit(x.enterKey(hash, task))
	x.occupy(owner, -1)
	lane := x.laneFor(owner, task)
	x.nodes.at(id).key = lane.id
	x.setState(lane, id, to)
	x.endEdit(lane)
}

// reorder changes Limits.Strict, which decides the lanes of a key and the order in them.
func (x *Index) reorder(strict bool) {
	type moved struct {
		hash  protocol.KeyHash
		id    ID
		state state
	}
	var jobs []moved
	for id := ID(1); id <= x.nodes.last; id++ {
		if n := x.nodes.at(id); n.state.waiting() && x.keys.at(n.key).hash != 0 {
			hash, from := x.leaveLane(id)
			jobs = append(jobs, moved{hash, id, from})
		}
	}
	x.limits.Strict = strict
	x.recount()
	slices.SortFunc(jobs, func(a, b moved) int {
		return cmp.Compare(x.nodes.placeOf(x.nodes.at(a.id)), x.nodes.placeOf(x.nodes.at(b.id)))
	})
	for _, j := range jobs {
		x.rejoinLane(j.id, j.hash, j.state)
	}
}
