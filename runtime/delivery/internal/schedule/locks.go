package schedule

// A due job enters its lane only while it holds its locks, and is otherwise in the state locked. It needs
// its Guards.Name first (names.go), and then a place of its Guards.Value.

// lockID names a lock in its table. 0 is no lock.
type lockID uint32

// guard is the part of a node that only jobs with Guards have.
type guard struct {
	name, value  lockID
	older, newer ID // the neighbours among the jobs of its name
	task         TaskID
	standing     standing
}

// standing is how a job stands with its locks.
type standing uint8

const (
	unrelated standing = iota
	queued             // it is among the waiters of its value
	admitted           // it has a place of its value
	foreseen           // it is soon due, and counts as wanted for its value
	unwanted           // it is soon due, but would wait for a lock
)

// valueLock lets TaskLimit.PerValue of its jobs be admitted or running.
type valueLock struct {
	chained[lockID]
	waiters                 ID // a tree of the order byLock
	jobs, admitted, running int32
	foreseen                bool
}

func (x *Index) places(id ID) int32 {
	return int32(max(1, x.task(x.guards.get(id).task).PerValue))
}

func (x *Index) dropIfUnused(l *valueLock) {
	if l.jobs == 0 && l.running == 0 {
		x.values.drop(l)
	}
}

// admitNext lets the first waiter of a value ask again, if there is a place.
func (x *Index) admitNext(l *valueLock) {
	if first := x.nodes.first(byLock, l.waiters); first != 0 && l.admitted+l.running < x.places(first) {
		x.reconsider(first)
	}
}

// leaveLocks undoes askLocks.
func (x *Index) leaveLocks(id ID) {
	if x.guards.get(id).standing == unrelated {
		return
	}
	g := x.guards.at(id)
	before := g.standing
	g.standing = unrelated
	if before == unwanted {
		return
	}
	l := x.values.at(g.value)
	switch before {
	case queued:
		x.nodes.detach(byLock, &l.waiters, id)
		x.task(g.task).queued--
	case admitted:
		l.admitted--
	default:
		l.foreseen = false
	}
	x.admitNext(l)
}

// askLocks returns the state that a job takes instead of another, as far as its locks decide that.
func (x *Index) askLocks(k *key, id ID, to state) state {
	if g := x.guards.get(id); g.name == 0 && g.value == 0 {
		return to
	}
	switch to {
	case soon:
		x.foresee(id)
	case due:
		if x.waitsForName(id) || !x.askValue(k, id) {
			return locked
		}
	default: // the job needs no lock yet, or no more
	}
	return to
}

// foresee lets one job of each free lock count as wanted before it is due.
func (x *Index) foresee(id ID) {
	g := x.guards.at(id)
	if x.waitsForName(id) {
		g.standing = unwanted
		return
	}
	if g.value == 0 {
		return
	}
	l := x.values.at(g.value)
	if l.foreseen || l.admitted+l.running >= x.places(id) {
		g.standing = unwanted
		return
	}
	l.foreseen = true
	g.standing = foreseen
}

// askValue admits or queues a due job, and reports whether it may enter its lane.
func (x *Index) askValue(k *key, id ID) bool {
	g := x.guards.at(id)
	behindHead := x.strict(k) && x.lanes.get(k.id).head != id
	if g.value == 0 || behindHead {
		return true
	}
	l := x.values.at(g.value)
	if l.admitted+l.running >= x.places(id) {
		g.standing = queued
		x.nodes.insert(byLock, &l.waiters, id)
		x.task(g.task).queued++
		return false
	}
	g.standing = admitted
	l.admitted++
	x.admitNext(l)
	return true
}

// lostPlace reports whether running jobs have taken the place of an admitted one. That happens after
// a claim, a timeout or a lower limit, and the job finds out in its turn.
func (x *Index) lostPlace(id ID) bool {
	g := x.guards.get(id)
	return g.standing == admitted && x.values.at(g.value).running >= x.places(id)
}

// reconsider makes a job, which may be 0, ask for its locks again in settle. Edits cannot be nested.
func (x *Index) reconsider(id ID) {
	if id != 0 {
		x.unsettled = append(x.unsettled, id)
	}
}

// settle carries out what an edit means for the jobs of other keys.
func (x *Index) settle() {
	if x.settling || len(x.unsettled) == 0 {
		return
	}
	x.settling = true
	for len(x.unsettled) > 0 {
		last := len(x.unsettled) - 1
		id := x.unsettled[last]
		x.unsettled = x.unsettled[:last]
		if id > x.nodes.last { // the last job has left
			continue
		}
		if s := x.nodes.at(id).state; s == due || s == locked {
			x.move(id, due)
		}
	}
	x.settling = false
}
