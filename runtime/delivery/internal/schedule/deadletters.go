package schedule

import (
	"cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// DeadLetter is what an Index keeps of a dead letter. It may block its key, and a newer job of its
// name supersedes it.
type DeadLetter struct {
	// Seq and Place are as in Job.
	Seq, Place int64
	Key, Name  protocol.KeyHash
	Role       Role
}

// Matters reports whether the dead letter can affect another job.
func (d DeadLetter) Matters() bool { return d.Key != 0 || d.Name != 0 }

// Supersession names a dead letter that must end, and the job that waits for that.
type Supersession struct{ Letter, By int64 }

// AddDeadLetter records a dead letter. It ignores one that is known, or does not matter.
func (x *Index) AddDeadLetter(d DeadLetter) {
	if !d.Matters() || x.HasDeadLetter(d.Seq) {
		return
	}
	id := x.nodes.addPlaced(node{seq: d.Seq, state: deadLetter, flags: d.Role.flags()}, d.Place)
	x.nodes.insert(bySeq, &x.deadLetters, id)
	if d.Key != 0 {
		k := x.beginEdit(x.keys.enter(d.Key))
		x.nodes.at(id).key = k.id
		x.nodes.insert(byRank, &k.deadLetters, id)
		x.endEdit(k)
	}
	if d.Name != 0 {
		name := x.names.enter(d.Name)
		x.guards.at(id).name = name
		l := x.names.at(name)
		x.nodes.insert(byLock, &l.letters, id)
		x.outdateLetter(l, id, x.supersederOf(l, d))
		x.settle()
	}
}

// HasDeadLetter reports whether AddDeadLetter has recorded a sequence.
func (x *Index) HasDeadLetter(seq int64) bool { return x.nodes.find(x.deadLetters, seq) != 0 }

// RemoveDeadLetter forgets a dead letter, if it is known.
func (x *Index) RemoveDeadLetter(seq int64) {
	id := x.nodes.find(x.deadLetters, seq)
	if id == 0 {
		return
	}
	n := x.nodes.at(id)
	x.nodes.detach(bySeq, &x.deadLetters, id)
	if n.key != 0 {
		k := x.beginEdit(n.key)
		x.nodes.detach(byRank, &k.deadLetters, id)
		x.endEdit(k)
	}
	if name := x.guards.get(id).name; name != 0 {
		l := x.names.at(name)
		x.nodes.detach(byLock, &l.letters, id)
		if n.flags.has(superseded) {
			l.occupied--
		}
		x.nameChanged(l)
	}
	x.nodes.removePlaced(id)
	x.guards.remove(id, x.nodes.len())
	x.settle()
}

// Outdates reports whether a waiting job would supersede a job that became this dead letter.
func (x *Index) Outdates(d DeadLetter) bool {
	l := x.names.find(d.Name)
	if d.Name == 0 || l == nil {
		return false
	}
	return x.supersederOf(l, d) != 0
}

// supersederOf returns a job of a name that supersedes a dead letter, or 0. It need not be the last in the
// name's order, because an edit keeps its place.
func (x *Index) supersederOf(l *nameLock, d DeadLetter) ID {
	id := l.newest
	for id != 0 && !x.supersedesLetter(id, d) {
		id = x.guards.get(id).older
	}
	return id
}

// OutdatedLetters returns the dead letters that have been superseded since its previous call. No job
// of their names starts until RemoveDeadLetter, because a redrive would let them write last.
func (x *Index) OutdatedLetters() []Supersession {
	letters := x.outdatedLetters
	x.outdatedLetters = nil
	return letters
}

// outdateLetter supersedes a dead letter of a name if a job, which may be 0, is newer.
func (x *Index) outdateLetter(l *nameLock, letter, job ID) {
	n := x.nodes.at(letter)
	d := DeadLetter{Seq: n.seq, Place: x.nodes.placeOf(n), Role: n.flags.role()}
	if n.flags.has(superseded) || !x.supersedesLetter(job, d) {
		return
	}
	n.flags |= superseded
	l.occupied++
	x.outdatedLetters = append(x.outdatedLetters, Supersession{Letter: n.seq, By: x.nodes.at(job).seq})
	x.reconsider(l.oldest)
}

// supersedesLetter compares both orders: a merge is a later call at an earlier place, and an edit
// keeps its place before the calls that wait.
func (x *Index) supersedesLetter(job ID, d DeadLetter) bool {
	if job == 0 {
		return false
	}
	n := x.nodes.at(job)
	switch role := n.flags.role(); {
	case role == FailureJob, n.state == expired:
		return false
	case d.Role == FailureJob:
		return true
	case d.Role == Legacy && role == Legacy:
		return false
	}
	return n.seq > d.Seq || x.nodes.placeOf(n) > cmp.Or(d.Place, d.Seq)
}
