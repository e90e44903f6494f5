package schedule

import "github.com/workpulling/workpulling/runtime/protocol"

// nameLock starts the jobs of one Guards.Name one at a time. They go in the order of their places, as
// in a strict key, so that the two cannot wait for each other.
type nameLock struct {
	chained[lockID]
	oldest, newest ID
	occupied       int32 // see OccupyName
}

// Newest returns the last job of a name, or 0 if none waits.
func (x *Index) Newest(name protocol.KeyHash) ID {
	if l := x.names.find(name); l != nil && l.newest != 0 && x.nodes.at(l.newest).state.waiting() {
		return l.newest
	}
	return 0
}

// OccupyName keeps the jobs of a name, which may be 0, from starting until VacateName. Remove does that too.
func (x *Index) OccupyName(name protocol.KeyHash) { x.occupyName(name, 1) }

// VacateName undoes one Remove or OccupyName.
func (x *Index) VacateName(name protocol.KeyHash) { x.occupyName(name, -1) }

func (x *Index) occupyName(name protocol.KeyHash, n int32) {
	if name == 0 {
		return
	}
	l := x.names.at(x.names.enter(name))
	l.occupied += n
	x.reconsider(l.oldest)
	if l.occupied == 0 && l.oldest == 0 {
		x.names.drop(l)
	}
	x.settle()
}

func (x *Index) waitsForName(id ID) bool {
	g := x.guards.get(id)
	return g.name != 0 && (g.older != 0 || x.names.at(g.name).occupied > 0)
}

func (x *Index) joinName(id ID, name protocol.KeyHash) {
	if name == 0 {
		return
	}
	g := x.guards.at(id)
	g.name = x.names.enter(name)
	l := x.names.at(g.name)
	precedes := func(other ID) bool {
		return other != 0 && x.nodes.position(byLock, x.nodes.at(id)).before(x.nodes.position(byLock, x.nodes.at(other)))
	}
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

// outdated reports whether a job would hold up a newer one of its name with a retry or a later start.
func (x *Index) outdated(id ID) bool {
	n, newer := x.nodes.at(id), x.guards.get(id).newer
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
