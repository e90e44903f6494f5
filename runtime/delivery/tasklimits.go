package delivery

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// taskLimiter tells the backlog which limited tasks may start a job. The backlog counts their running jobs.
type taskLimiter struct {
	*env
	jobs    *jobTable
	barrier *recoveryBarrier

	// byID has the task of each schedule.TaskID minus one, or nil once it has lost its limits.
	byID      []*limitedTask
	byName    map[string]*limitedTask
	rateTimer *timer
}

// limitedTask is a task that has a limit or is suspended. Another Per makes it another task, so that
// each job with an outdated value shows that by its id.
type limitedTask struct {
	protocol.Task
	id        schedule.TaskID
	suspended bool
	// nameHash and perHash are those of protocol.Locks.
	nameHash, perHash protocol.KeyHash
	perDiffers        bool // see LimitedTask
	// unclassified is set while some of the task's jobs may lack their Guards; see classifier.
	unclassified bool

	pace    startPace
	meanRun time.Duration
	slots   int // that its rate can keep busy
	// prefetched are the jobs under a rate that went to a worker without a free slot, and have not started.
	prefetched []prefetchedJob
	// idleAt is the latest time at which the task could start no job.
	idleAt Now
}

type prefetchedJob struct {
	job        *job
	paceBefore startPace
}

// task returns the task with an id, or nil.
func (l *taskLimiter) task(id schedule.TaskID) *limitedTask {
	if id == 0 {
		return nil
	}
	return l.byID[id-1]
}

// numbering returns the task of each id minus one. The task of a free id has no name.
func (l *taskLimiter) numbering() []protocol.Task {
	tasks := make([]protocol.Task, len(l.byID))
	for i, t := range l.byID {
		if t != nil {
			tasks[i] = t.Task
		}
	}
	return tasks
}

// beginSession takes over the ids that a load has added. Its rows have their tasks, but no values.
func (l *taskLimiter) beginSession(numbering []protocol.Task) {
	for _, task := range numbering[len(l.byID):] {
		l.byID = append(l.byID, nil)
		l.enter(task, schedule.TaskID(len(l.byID)))
	}
	for _, t := range l.byName {
		t.unclassified = t.unclassified || t.Per != ""
	}
}

func (l *taskLimiter) enter(task protocol.Task, id schedule.TaskID) *limitedTask {
	t := &limitedTask{Task: task, id: id, slots: 1, idleAt: l.now}
	t.nameHash = protocol.HashKey(task.Name)
	t.perHash = protocol.HashKey(task.Per)
	l.byID[id-1] = t
	l.byName[task.Name] = t
	return t
}

// update applies a table, and reports whether jobs now belong to other ids.
func (l *taskLimiter) update(table *taskTable) (renumbered bool) {
	before := l.byName
	l.byName = map[string]*limitedTask{}
	for _, task := range limitedOf(table.merged, table.suspended) {
		t := before[task.Name]
		if t == nil || t.Per != task.Per {
			t = l.enter(task, l.freeID())
			t.unclassified = true
			renumbered = true
		}
		t.Task = task
		t.suspended = slices.Contains(table.suspended, task.Name)
		t.perDiffers = table.perDiffers[task.Name]
		l.byName[task.Name] = t
	}
	for i, t := range l.byID {
		if t != nil && l.byName[t.Name] != t {
			l.byID[i] = nil
			l.jobs.backlog.Keys().SetTask(t.id, schedule.TaskLimit{})
			renumbered = true
		}
	}
	return renumbered
}

func (l *taskLimiter) freeID() schedule.TaskID {
	for i, t := range l.byID {
		if id := schedule.TaskID(i + 1); t == nil && !l.inUse(id) {
			return id
		}
	}
	l.byID = append(l.byID, nil)
	return schedule.TaskID(len(l.byID))
}

func (l *taskLimiter) inUse(id schedule.TaskID) bool {
	stats := l.jobs.backlog.Keys().TaskStats(id)
	return stats.Jobs+stats.Running > 0
}

func (l *taskLimiter) hasJobs(name string) bool {
	t := l.byName[name]
	return t != nil && (t.unclassified || l.inUse(t.id))
}

// refresh must precede each dispatch pass.
func (l *taskLimiter) refresh(now Now) {
	for _, t := range l.byID {
		if t != nil {
			t.forgetStarted(now)
			l.apply(now, t)
		}
	}
}

func (l *taskLimiter) apply(now Now, t *limitedTask) {
	limit := schedule.TaskLimit{Concurrency: t.Concurrency, Stop: l.stop(now, t)}
	if t.Per != "" {
		limit.Concurrency = 0
		limit.PerValue = t.Concurrency
	}
	if t.StartsPerSecond > 0 {
		limit.Slots = t.slots
		limit.Burst = t.maxPrefetched()
	} else if t.unclassified && t.Per != "" { // all its jobs could have one value
		limit.Slots = t.Concurrency
	}
	l.jobs.backlog.Keys().SetTask(t.id, limit)
}

// stop returns why a task may start no job, or else waits.Slot.
func (l *taskLimiter) stop(now Now, t *limitedTask) waits.Reason {
	mayRunUnseen := t.Concurrency > 0 && len(l.barrier.awaited) > 0
	switch {
	case t.suspended:
		return waits.TaskSuspended
	case t.unclassified || mayRunUnseen:
		return waits.Recovery
	case t.StartsPerSecond > 0 && (now < t.pace.next(t.StartsPerSecond) || len(t.prefetched) >= t.maxPrefetched()):
		return waits.TaskRate
	}
	return waits.Slot
}

// maxPrefetched bounds the jobs that could all start together.
func (t *limitedTask) maxPrefetched() int {
	return int(math.Ceil(min(t.StartsPerSecond*standbyShare, math.MaxInt32)))
}

// forgetStarted drops the prefetched jobs that have started or come back. Under a low rate, the pause
// before the next job then counts from that start, and a job that never started costs none.
func (t *limitedTask) forgetStarted(now Now) {
	t.prefetched = slices.DeleteFunc(t.prefetched, func(p prefetchedJob) bool {
		j := p.job
		if j.place == bound && j.workerSeq > j.binding.started {
			return false
		}
		switch {
		case t.maxPrefetched() > 1: // a single start matters little
		case j.Queued() && !j.mayHaveRun:
			t.pace = p.paceBefore
		default:
			t.pace.last = now
		}
		return true
	})
}

// countStart notes that a job is about to be assigned to b.
func (l *taskLimiter) countStart(now Now, b *binding, j *job) {
	t := l.task(j.Guards.Task)
	if t == nil || t.StartsPerSecond == 0 {
		return
	}
	if b.queueLength() >= 0 {
		t.prefetched = append(t.prefetched, prefetchedJob{job: j, paceBefore: t.pace})
	}
	t.pace.count(now, t.StartsPerSecond)
	l.apply(now, t)
}

// attemptEnded learns how long the jobs of a task run.
func (l *taskLimiter) attemptEnded(now Now, j *job) {
	if t := l.task(j.Guards.Task); t != nil {
		t.meanRun = movingMean(t.meanRun, now-j.sentAt)
	}
}

// endStep wakes the Controller when the first rate admits a waiting job.
func (l *taskLimiter) endStep(now Now) {
	wake := never
	for _, t := range l.byID {
		if t == nil {
			continue
		}
		stats := l.jobs.backlog.Keys().TaskStats(t.id)
		if stats.Runnable == 0 {
			t.idleAt = now
		}
		if next := t.pace.next(t.StartsPerSecond); stats.Jobs > 0 && next > now {
			wake = min(wake, next)
		}
	}
	if wake == never {
		l.timers.stop(l.rateTimer)
	} else {
		l.timers.set(l.rateTimer, wake)
	}
}

// estimateSlots bounds the slots that each task with a rate asks autoscalers for.
func (l *taskLimiter) estimateSlots(r *roster) {
	for _, t := range l.byID {
		if t != nil && t.StartsPerSecond > 0 && l.inUse(t.id) {
			run := r.runEstimate(l.now, t.meanRun, func(j *job) bool { return j.Guards.Task == t.id })
			t.slots = max(1, slotsForRate(t.StartsPerSecond, run))
			l.apply(l.now, t)
		}
	}
}

// stats returns Stats.LimitedTasks.
func (l *taskLimiter) stats() (tasks []LimitedTask) {
	index := l.jobs.backlog.Keys()
	for _, t := range l.byName {
		counts := index.TaskStats(t.id)
		s := LimitedTask{Task: t.Task, Suspended: t.suspended, PerDiffers: t.perDiffers, Running: counts.Running, Waits: index.TaskWaits(t.id)}
		if id := index.NextOfTask(t.id); counts.Runnable > 0 && id != 0 {
			next := index.Job(id)
			s.NextStoreSeq = next.Seq
			s.StartableFor = min(l.now-t.idleAt, l.wall(l.now).Sub(time.Unix(0, next.NotBefore)))
		}
		tasks = append(tasks, s)
	}
	slices.SortFunc(tasks, func(a, b LimitedTask) int { return strings.Compare(a.Name, b.Name) })
	return tasks
}

func movingMean(mean, sample time.Duration) time.Duration {
	return max(1, (7*cmp.Or(mean, sample)+sample)/8)
}
