package schedule

import "github.com/workpulling/workpulling/runtime/protocol"

// Role says how a job or a dead letter ranks among those of its name.
type Role uint8

const (
	// Call is an ordinary job. It supersedes the older dead letters of its name, and all its failure jobs.
	Call Role = iota
	// FailureJob supersedes nothing, although it may have been stored last.
	FailureJob
	// Legacy is a Call from before dead letters were superseded. One never supersedes the dead letter
	// of another, because an upgrade must remove no data.
	Legacy
)

func (r Role) flags() flags {
	return [...]flags{FailureJob: failureJob, Legacy: legacy}[r]
}

func (f flags) role() Role {
	switch {
	case f.has(failureJob):
		return FailureJob
	case f.has(legacy):
		return Legacy
	}
	return Call
}

// nameLock starts the jobs of one Guards.Name one at a time. The failure jobs are first. The others go in the
// order of their places, as in a strict key, so that the two cannot wait for each other.
type nameLock struct {
	chained[lockID]
	oldest, newest ID
	letters        ID    // a tree of the order byLock
	occupied       int32 // see OccupyName and OutdatedLetters
	abandoned      int32 // see AbandonName
}

// Newest returns the last job of a name, or 0 if none waits but failure jobs.
func (x *Index) Newest(name protocol.KeyHash) ID {
	l := x.names.find(name)
	if l == nil || !x.isWaitingCall(l.newest) {
		return 0
	}
	return l.newest
}

func (x *Index) isWaitingCall(id ID) bool {
	return id != 0 && x.nodes.at(id).state.waiting() && !x.isFailureJob(id)
}

func (x *Index) isFailureJob(id ID) bool { return id != 0 && x.nodes.at(id).flags.has(failureJob) }

// OccupyName keeps the jobs of a name, which may be 0, from starting until VacateName. Remove does that too.
func (x *Index) OccupyName(name protocol.KeyHash) { x.countName(name, 1, 0) }

// VacateName undoes one Remove or OccupyName.
func (x *Index) VacateName(name protocol.KeyHash) { x.countName(name, -1, 0) }

// AbandonName counts n more handlers of a name that run past their timeout; n may be negative. They
// hold up no failure job, because a handler that never ends would then never get one.
func (x *Index) AbandonName(name protocol.KeyHash, n int32) { x.countName(name, 0, n) }

func (x *Index) countName(name protocol.KeyHash, occupied, abandoned int32) {
	if name == 0 {
		return
	}
	l := x.names.at(x.names.enter(name))
	l.occupied += occupied
	l.abandoned += abandoned
	x.nameChanged(l)
	x.settle()
}

// nameChanged lets the first job of a name ask again, or forgets a name that has nothing left.
func (x *Index) nameChanged(l *nameLock) {
	x.reconsider(l.oldest)
	if l.occupied == 0 && l.abandoned == 0 && l.oldest == 0 && l.letters == 0 {
		x.names.drop(l)
	}
}

func (x *Index) waitsForName(id ID) bool {
	g := x.guards.get(id)
	if g.name == 0 {
		return false
	}
	l := x.names.at(g.name)
	waitsForAbandoned := l.abandoned > 0 && !x.isFailureJob(id)
	return g.older != 0 || l.occupied > 0 || waitsForAbandoned || x.Superseded(id)
}

func (x *Index) joinName(id ID, name protocol.KeyHash) {
	if name == 0 {
		return
	}
	g := x.guards.at(id)
	g.name = x.names.enter(name)
	l := x.names.at(g.name)
	precedes := func(other ID) bool { return other != 0 && x.precedesInName(id, other) }
	older, newer := l.newest, ID(0)
	if precedes(l.oldest) {
		older, newer = 0, l.oldest
	}
	for precedes(older) {
		older, newer = x.guards.get(older).older, older
	}
	x.linkName(l, older, id)
	x.linkName(l, id, newer)
	x.reconsider(newer)
	x.outdateFailureJobs(l)
	x.nodes.ascend(byLock, l.letters, start, func(letter ID) bool {
		x.outdateLetter(l, letter, id)
		return true
	})
}

func (x *Index) precedesInName(id, other ID) bool {
	if x.isFailureJob(id) != x.isFailureJob(other) {
		return x.isFailureJob(id)
	}
	return x.nodes.position(byLock, x.nodes.at(id)).before(x.nodes.position(byLock, x.nodes.at(other)))
}

// outdateFailureJobs marks the failure jobs of a name that has a call. The mark outlasts that call,
// because a worker may claim it during a Hold.
func (x *Index) outdateFailureJobs(l *nameLock) {
	if x.isFailureJob(l.newest) {
		return
	}
	for id := l.oldest; x.isFailureJob(id); id = x.guards.get(id).newer {
		if n := x.nodes.at(id); !n.flags.has(superseded) {
			n.flags |= superseded
			x.followed = append(x.followed, n.seq)
			x.reconsider(id)
		}
	}
}

// leaveName leaves the name occupied.
func (x *Index) leaveName(id ID) {
	g := x.guards.get(id)
	if g.name == 0 {
		return
	}
	l := x.names.at(g.name)
	l.occupied++
	x.linkName(l, g.older, g.newer)
	x.reconsider(l.oldest)
}

// linkName makes two jobs neighbours. 0 is an end of the list.
func (x *Index) linkName(l *nameLock, older, newer ID) {
	if older == 0 {
		l.oldest = newer
	} else {
		x.guards.at(older).newer = newer
	}
	if newer == 0 {
		l.newest = older
	} else {
		x.guards.at(newer).older = older
	}
	if older != 0 && newer != 0 {
		x.followed = append(x.followed, x.nodes.at(older).seq)
	}
}

// outdated reports whether a job would hold up a newer one of its name with a retry or a later start,
// or is a failure job that could undo its work.
func (x *Index) outdated(id ID) bool {
	n, newer := x.nodes.at(id), x.guards.get(id).newer
	if n.flags.has(failureJob) {
		return n.state.waiting() && n.flags.has(superseded)
	}
	if !n.state.waiting() || newer == 0 || !x.nodes.at(newer).state.waiting() {
		return false
	}
	tried := n.history != untried || n.flags.has(retrying)
	return tried || x.Scheduled(id) && n.notBefore > x.nodes.at(newer).notBefore
}

// supersede sets outdated jobs aside, as Expire does. It waits for Unhold, because they may be running.
func (x *Index) supersede(onSetAside func(ID)) {
	if x.holding() {
		return
	}
	for range min(advanceBatch, len(x.followed)) {
		id := x.Find(x.followed[0])
		x.followed = x.followed[1:]
		if id != 0 && x.outdated(id) {
			x.nodes.at(id).flags |= superseded
			x.setAside(id)
			onSetAside(id)
		}
	}
}

// Superseded reports whether Expire has set a job aside for a newer one of its name.
func (x *Index) Superseded(id ID) bool { return x.nodes.at(id).flags.has(superseded) }
