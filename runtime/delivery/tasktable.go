package delivery

import (
	"cmp"
	"maps"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery/internal/backlog"
	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// taskTable merges what the bound workers declare about their tasks. It keeps the result while none is bound.
type taskTable struct {
	// announcements has each distinct table once, oldest first, because a pool's workers mostly agree.
	announcements []*announcement
	merged        *protocol.TaskTable // nil until a worker has announced a table, or one was loaded
	suspended     []string
	changed       bool // since the latest merge

	// These follow from the latest merge.
	perDiffers map[string]bool
	attempts   map[schedule.TypeHash]int
	outgoing   []outgoingPer
}

// announcement is a table, or nil, with the bindings that have it.
type announcement struct {
	table    *protocol.TaskTable
	options  map[string]protocol.Applied // of the tasks that have any
	bindings int
	draining []*binding
	// askedForJobs is kept for the nil table. Until then its apps are starting, and may yet announce one.
	askedForJobs bool
}

// outgoingPer is a task whose Per holds only because a draining worker still runs one of its jobs.
type outgoingPer struct {
	binding *binding
	task    schedule.TypeHash
}

func newAnnouncement(table *protocol.TaskTable) *announcement {
	a := &announcement{table: table, options: map[string]protocol.Applied{}}
	for _, task := range table.All() {
		if options := task.Options(); options != protocol.AppliedKnown {
			a.options[task.Name] = options
		}
	}
	return a
}

// takesJobs reports whether a worker with the table can be given a job.
func (a *announcement) takesJobs() bool { return a.bindings > len(a.draining) }

// mayTakeAnyType reports whether jobs that no table names may be handled.
func (a *announcement) mayTakeAnyType() bool {
	if a.table == nil {
		return a.askedForJobs
	}
	return a.table.Others
}

// noteDemand records that a binding has asked for more jobs, which its app does only when it is ready.
func (t *taskTable) noteDemand(b *binding) {
	if a := b.tasks; a != nil && a.table == nil && !a.askedForJobs {
		a.askedForJobs = true
		t.changed = true
	}
}

// announce replaces the table of a binding, and notes whether it drains. The table is nil for a worker
// that has announced none.
func (t *taskTable) announce(b *binding, table *protocol.TaskTable) {
	if b.tasks != nil && b.tasks.table.Equal(table) && slices.Contains(b.tasks.draining, b) == b.draining {
		return
	}
	i := slices.IndexFunc(t.announcements, func(a *announcement) bool { return a.table.Equal(table) })
	if i < 0 {
		i = len(t.announcements)
		t.announcements = append(t.announcements, newAnnouncement(table))
	}
	a := t.announcements[i]
	t.changed = t.changed || b.draining || !a.takesJobs()
	a.bindings++ // first, so that withdraw leaves the announcement in its place
	t.withdraw(b)
	b.tasks = a
	if b.draining {
		a.draining = append(a.draining, b)
	}
}

func (t *taskTable) withdraw(b *binding) {
	a := b.tasks
	if a == nil {
		return
	}
	b.tasks = nil
	a.bindings--
	a.draining = slices.DeleteFunc(a.draining, func(other *binding) bool { return other == b })
	t.changed = t.changed || !a.takesJobs()
	if a.bindings == 0 {
		t.announcements = slices.DeleteFunc(t.announcements, func(other *announcement) bool { return other == a })
	}
}

func (t *taskTable) suspend(names []string) {
	t.suspended = names
	t.changed = true
}

// outdated reports whether merge may give another result.
func (t *taskTable) outdated() bool {
	return t.changed || slices.ContainsFunc(t.outgoing, func(o outgoingPer) bool { return !o.binding.holdsJobOf(o.task) })
}

// merge computes the merged table again. A limited task that no worker names stays while it has jobs,
// because its workers may only be away.
func (t *taskTable) merge(hasJobs func(name string) bool, hung *hungHandlers) {
	t.changed = false
	t.outgoing = nil
	t.perDiffers = map[string]bool{}
	var announced, others bool
	for _, a := range t.announcements {
		announced = announced || a.table != nil
		others = others || a.mayTakeAnyType()
	}
	if !announced && (t.merged == nil || !others) {
		return
	}
	byName := t.mergeAnnounced(hung)
	for _, task := range t.merged.All() {
		// A worker without a table may have any task, or be about to announce its own.
		stays := !announced || hasJobs(task.Name)
		if _, named := byName[task.Name]; !named && stays {
			byName[task.Name] = mergedTask{Task: task}
		}
	}
	next := &protocol.TaskTable{Others: others}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		task := byName[name]
		valueUnknown := task.Per != "" && hung.lackValueOf(task.Task)
		if task.perDiffers || valueUnknown {
			t.perDiffers[name] = true
			task.Per = "" // only a limit on the whole task keeps every worker's lock
		}
		next.Tasks = append(next.Tasks, task.Task)
	}
	next = next.WithinLimit()
	if !next.Equal(t.merged) {
		t.setMerged(next)
	}
}

func (t *taskTable) setMerged(table *protocol.TaskTable) {
	t.merged = table
	t.attempts = map[schedule.TypeHash]int{}
	for _, task := range table.All() {
		if task.Attempts > 0 {
			t.attempts[backlog.HashType(task.Name)] = task.Attempts
		}
	}
}

// attemptsOf returns the attempts that a job's task declares, or 0.
func (t *taskTable) attemptsOf(j *job) int { return t.attempts[j.Type] }

// mergeAnnounced leaves out the numbers of a draining worker, unless no other worker has the task. Its
// running jobs still need their failure task, and their lock if the others would take a different one.
func (t *taskTable) mergeAnnounced(hung *hungHandlers) map[string]mergedTask {
	current := map[string]mergedTask{}
	for _, a := range t.announcements {
		if a.takesJobs() {
			for _, task := range a.table.All() {
				current[task.Name] = current[task.Name].with(task)
			}
		}
	}
	all := maps.Clone(current)
	for _, a := range t.announcements {
		if a.takesJobs() {
			continue
		}
		for _, task := range a.table.All() {
			successor, replaced := current[task.Name]
			if replaced {
				kept := protocol.Task{Name: task.Name, OnFailure: cmp.Or(successor.OnFailure, task.OnFailure), Parameters: successor.Parameters}
				if task.Concurrency > 0 && task.Per != successor.Per && t.stillRuns(a, task.Name, hung) {
					kept.Concurrency = task.Concurrency
					kept.Per = task.Per
				}
				task = kept
			}
			all[task.Name] = all[task.Name].with(task)
		}
	}
	return all
}

// stillRuns reports whether a draining worker of a runs a job of the task, and watches for its end.
func (t *taskTable) stillRuns(a *announcement, task string, hung *hungHandlers) bool {
	for _, b := range a.draining {
		if hash := backlog.HashType(task); b.holdsJobOf(hash) {
			t.outgoing = append(t.outgoing, outgoingPer{b, hash})
			return true
		}
		if hung.runOn(b.pod, task) {
			return true
		}
	}
	return false
}

func (b *binding) holdsJobOf(task schedule.TypeHash) bool {
	for seq := b.slots.First(); seq < b.slots.End(); seq++ {
		if j := b.slots.At(seq); j != nil && j.place == bound && j.Type == task {
			return true
		}
	}
	return false
}

// mergedTask is what several workers declare about one task.
type mergedTask struct {
	protocol.Task
	perDiffers bool
}

// with takes the stricter numbers, the newer failure task, and the parameters of both. No worker's option
// is dropped, because that worker would refuse the task's jobs.
func (m mergedTask) with(newer protocol.Task) mergedTask {
	if m.Concurrency == 0 {
		m.Per = newer.Per
	} else if newer.Concurrency > 0 && newer.Per != m.Per {
		m.perDiffers = true
	}
	if m.Name == "" {
		m.Parameters = newer.Parameters
	} else {
		m.Parameters = m.Parameters.Union(newer.Parameters)
	}
	m.Name = newer.Name
	m.OnFailure = cmp.Or(newer.OnFailure, m.OnFailure)
	m.Concurrency = stricter(m.Concurrency, newer.Concurrency)
	m.StartsPerSecond = stricter(m.StartsPerSecond, newer.StartsPerSecond)
	m.Attempts = stricter(m.Attempts, newer.Attempts)
	return m
}

// stricter returns the lower of two limits, of which 0 is none.
func stricter[T int | float64](a, b T) T {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// limitedOf returns the tasks of a table that have a limit, and then the other suspended ones.
func limitedOf(table *protocol.TaskTable, suspended []string) (limited []protocol.Task) {
	for _, task := range table.All() {
		if task.Limited() {
			limited = append(limited, task)
		}
	}
	for _, name := range suspended {
		if name != "" && !slices.ContainsFunc(limited, func(task protocol.Task) bool { return task.Name == name }) {
			limited = append(limited, protocol.Task{Name: name})
		}
	}
	return limited
}

// failureTasksOf returns queue.Batch.FailureTasks for a table.
func failureTasksOf(table *protocol.TaskTable) (byType map[string]string) {
	for _, task := range table.All() {
		if task.OnFailure == "" {
			continue
		}
		if byType == nil {
			byType = map[string]string{}
		}
		byType[task.Name] = task.OnFailure
	}
	return byType
}

// DeclaredTasks is Stats().DeclaredTasks. It returns the same pointer until the table changes.
func (c *Controller) DeclaredTasks() *protocol.TaskTable { return c.table.merged }
