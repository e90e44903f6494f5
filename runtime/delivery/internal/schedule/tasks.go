package schedule

import (
	"math"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// TaskID numbers the limited tasks from 1. 0 is any other task.
type TaskID uint16

// Guards are what a job needs besides its key's turn.
type Guards struct {
	// Name is that of a unique job, or 0.
	Name protocol.KeyHash
	// Value, unless 0, is shared by the jobs that TaskLimit.PerValue counts together. It must include the task.
	Value protocol.KeyHash
	Task  TaskID
}

// TaskLimit says which jobs of a task may start. A number that is 0 is no limit.
type TaskLimit struct {
	// Concurrency bounds the running jobs, and PerValue those with one Guards.Value.
	Concurrency, PerValue int
	// Slots bounds the running and wanted jobs together.
	Slots int
	// Burst bounds the jobs that count as runnable. The others wait for the task's rate.
	Burst int
	// Stop is why no job may start, or else waits.Slot.
	Stop waits.Reason
}

// task is the state of a limited task. Its lanes take turns in rings of their own, so that skipping a
// full task costs nothing, however many keys it has.
type task struct {
	TaskLimit
	jobs, running int
	queued        int     // jobs that wait for their value
	sums          keySums // of its lanes, without regard to TaskLimit
	rings         [classes]ring
	// passed counts the task's starts since one of a class that has jobs. The task may be full whenever
	// that class has a turn.
	passed  [classes]uint8
	keyless keyID // see enterKey
}

// task returns the state of a task, and adds it if necessary.
func (x *Index) task(id TaskID) *task {
	for int(id) > len(x.tasks) {
		x.tasks = append(x.tasks, &task{})
	}
	return x.tasks[id-1]
}

// SetTask sets the limits of a task. It visits no job, unless PerValue rises.
func (x *Index) SetTask(id TaskID, limit TaskLimit) {
	t := x.task(id)
	if t.TaskLimit == limit {
		return
	}
	rises := limit.PerValue > t.PerValue
	x.editTask(t, func() { t.TaskLimit = limit })
	if rises && t.queued > 0 {
		for l := range x.values.all {
			x.admitNext(l)
			x.settle()
		}
	}
}

func (x *Index) editTask(t *task, change func()) {
	x.sums.add(t.admitted(), -1)
	change()
	x.sums.add(t.admitted(), 1)
}

// account adds the sums of a lane to the totals, or subtracts them.
func (x *Index) account(lane *key, sums keySums, sign int) {
	id := x.taskOf(lane)
	if id == 0 {
		x.sums.add(sums, sign)
		return
	}
	t := x.task(id)
	x.editTask(t, func() { t.sums.add(sums, sign) })
}

// room returns how many jobs the task may start now.
func (t *task) room() int {
	if t.Stop != waits.Slot {
		return 0
	}
	return min(t.freeConcurrency(), orUnlimited(t.Burst))
}

func (t *task) freeConcurrency() int { return max(0, orUnlimited(t.Concurrency)-t.running) }

func orUnlimited(limit int) int {
	if limit == 0 {
		return math.MaxInt32
	}
	return limit
}

// roomOf is task.room for any task.
func (x *Index) roomOf(id TaskID) int {
	if id == 0 {
		return math.MaxInt32
	}
	return x.task(id).room()
}

// admitted returns what the task's lanes contribute to the totals.
func (t *task) admitted() keySums {
	slots := min(orUnlimited(t.Concurrency), orUnlimited(t.Slots))
	if t.Stop == waits.TaskSuspended {
		slots = 0
	}
	s := t.sums
	s.runnable = min(s.runnable, t.room())
	s.active = min(s.active, s.runnable+t.running)
	free := max(0, slots-t.running)
	s.wanted = min(s.wanted, free)
	s.successors = min(s.successors, free-s.wanted)
	return s
}

// limitWait returns what the jobs beyond the task's room wait for.
func (t *task) limitWait() waits.Reason {
	switch {
	case t.Stop != waits.Slot:
		return t.Stop
	case t.room() < t.freeConcurrency() && t.Burst > 0:
		return waits.TaskRate
	}
	return waits.TaskConcurrency
}

// valueWait returns what the jobs in the queues of the task's values wait for.
func (t *task) valueWait() waits.Reason {
	if t.Stop == waits.TaskSuspended {
		return t.Stop
	}
	return waits.TaskValue
}

// beyondRoom counts the jobs that their keys would let start, and the task does not.
func (t *task) beyondRoom() int { return max(0, t.sums.runnable-t.room()) }

func (t *task) addWaits(n *waits.Counts) {
	n[t.limitWait()] += int64(t.beyondRoom())
	n[t.valueWait()] += int64(t.queued)
}

// TaskStats describes one limited task.
type TaskStats struct {
	// Jobs counts those in the Index, and Running the calls of Acquire that Release has not undone.
	Jobs, Running int
	// Runnable counts the jobs that wait only for their turn.
	Runnable int
}

// TaskStats returns the totals of a task in O(1).
func (x *Index) TaskStats(id TaskID) TaskStats {
	t := x.task(id)
	return TaskStats{Jobs: t.jobs, Running: t.running, Runnable: min(t.sums.runnable, t.room())}
}

// TaskWaits counts the due jobs that a task's own limits hold back.
func (x *Index) TaskWaits(id TaskID) (n waits.Counts) {
	x.task(id).addWaits(&n)
	return n
}

// NextOfTask returns one of the jobs that a task would start next, or 0.
func (x *Index) NextOfTask(id TaskID) ID {
	for c := range classes {
		if job := x.firstOfRing(c, &x.task(id).rings[c], false); job != 0 {
			return job
		}
	}
	return 0
}

// Acquire counts a running handler against the limits of its task, even beyond them. For a job that
// starts, call it before Remove, so that no other job takes its value in between.
func (x *Index) Acquire(g Guards) { x.countRunning(g, 1) }

// Release undoes Acquire.
func (x *Index) Release(g Guards) { x.countRunning(g, -1) }

func (x *Index) countRunning(g Guards, n int32) {
	if g.Task == 0 {
		return
	}
	t := x.task(g.Task)
	x.editTask(t, func() { t.running += int(n) })
	if g.Value != 0 {
		l := x.values.at(x.values.enter(g.Value))
		l.running += n
		x.admitNext(l)
		x.dropIfUnused(l)
		x.settle()
	}
}

// Classify gives a job another Guards.Task and Guards.Value, and reports whether it did. A job that
// Expire has set aside keeps its own.
func (x *Index) Classify(id ID, task TaskID, value protocol.KeyHash) bool {
	if !x.nodes.at(id).state.waiting() {
		return false
	}
	hash, from := x.leaveLane(id)
	x.nodes.detach(bySeq, x.seqTree(id), id)
	x.leaveTask(id)
	x.joinTask(id, task, value)
	x.nodes.insert(bySeq, x.seqTree(id), id)
	x.rejoinLane(id, hash, from)
	return true
}

func (x *Index) joinTask(id ID, task TaskID, value protocol.KeyHash) {
	if task == 0 {
		return
	}
	g := x.guards.at(id)
	g.task = task
	x.task(task).jobs++
	if value != 0 {
		g.value = x.values.enter(value)
		x.values.at(g.value).jobs++
	}
}

func (x *Index) leaveTask(id ID) {
	if x.guards.get(id).task == 0 {
		return
	}
	g := x.guards.at(id)
	x.task(g.task).jobs--
	if g.value != 0 {
		l := x.values.at(g.value)
		l.jobs--
		x.dropIfUnused(l)
	}
	g.task = 0
	g.value = 0
}

func (x *Index) guardsOf(id ID) Guards {
	g := x.guards.get(id)
	guards := Guards{Task: g.task}
	if g.name != 0 {
		guards.Name = x.names.at(g.name).hash
	}
	if g.value != 0 {
		guards.Value = x.values.at(g.value).hash
	}
	return guards
}
