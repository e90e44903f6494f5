package backlog

import (
	"cmp"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Acquire counts a job against the limits of its task, unless it is counted. Call it before Take.
func (b *Backlog[J]) Acquire(j J) {
	if e := j.entry(); e.Guards.Task != 0 && e.state&acquired == 0 {
		e.state |= acquired
		b.index.Acquire(e.Guards)
	}
}

// Relinquish undoes Acquire.
func (b *Backlog[J]) Relinquish(j J) {
	if e := j.entry(); e.state.clear(acquired) {
		b.index.Release(e.Guards)
	}
}

// OccupyLimits counts a handler without a job against all limits of the job that it ran, until VacateLimits.
func (b *Backlog[J]) OccupyLimits(key protocol.KeyHash, g schedule.Guards) {
	b.index.Occupy(key)
	b.index.AbandonName(g.Name, 1)
	b.index.Acquire(g)
}

// VacateLimits undoes OccupyLimits.
func (b *Backlog[J]) VacateLimits(key protocol.KeyHash, g schedule.Guards) {
	b.index.Vacate(key)
	b.index.AbandonName(g.Name, -1)
	b.index.Release(g)
}

// Classify sets the task and the value of a job that is not Acquired, and moves a Queued one to its lane.
// It leaves out a job outside the index whose payload is being read, and one that is about to end.
func (b *Backlog[J]) Classify(j J, task schedule.TaskID, value protocol.KeyHash) {
	e := j.entry()
	guards := schedule.Guards{Name: e.Guards.Name, Task: task, Value: value}
	switch {
	case e.Guards == guards: // nothing changes
	case !e.Queued():
		e.Guards = guards
	case e.Indexed():
		if b.index.Classify(e.id, task, value) {
			e.Guards = guards
		}
	case e.Packed():
		b.remove(e)
		e.Guards = guards
		packed := e.indexJob("")
		packed.IDHash = e.idHash
		b.index.Add(packed, b.wall(b.now))
	case !e.Fetching():
		delayed := e.Delayed()
		b.remove(e)
		e.Guards = guards
		e.timed = delayed
		b.enterIndex(b.enter(j))
	}
}

// Peek returns a job that is indexed or packed. The latter is a temporary copy.
func (b *Backlog[J]) Peek(seq int64) J {
	if id := b.index.Find(seq); id != 0 {
		return b.peekIndexed(id).job
	}
	return b.peekPacked(seq).owner()
}

// After describes the first n jobs above a sequence that Peek finds, in ascending order. Call it without
// a Hold, or the held jobs without options are left out.
func (b *Backlog[J]) After(seq int64, n int) []Meta {
	var jobs []Meta
	for m := range b.fresh.packed.after(seq) {
		if jobs = append(jobs, m); len(jobs) == n {
			break
		}
	}
	for _, id := range b.index.After(seq, n) {
		jobs = append(jobs, metaOfIndexed(b.index.Job(id)))
	}
	slices.SortFunc(jobs, func(a, b Meta) int { return cmp.Compare(a.Seq, b.Seq) })
	return jobs[:min(n, len(jobs))]
}

// Newest returns the last waiting job of a unique name, as Peek does.
func (b *Backlog[J]) Newest(name protocol.KeyHash) (j J) {
	if id := b.index.Newest(name); id != 0 {
		j = b.peekIndexed(id).job
	}
	return j
}

// Superseded reports whether a job that Expired has returned is to end for a newer one of its name.
func (b *Backlog[J]) Superseded(j J) bool { return b.index.Superseded(j.entry().id) }
