package delivery

import (
	"maps"
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// taskTable merges what the bound workers declare about their tasks. It keeps the result while none is bound.
type taskTable struct {
	// announcements has each distinct table once, oldest first, because a pool's workers mostly agree.
	announcements []*announcement
	merged        *protocol.TaskTable // nil until a worker has announced a table, or one was loaded
	suspended     []string
	changed       bool // since the latest merge
}

// announcement is a table, or nil, with the number of bindings that have it.
type announcement struct {
	table    *protocol.TaskTable
	bindings int
}

// announce replaces the table of a binding. It is nil for a worker that has announced none.
func (t *taskTable) announce(b *binding, table *protocol.TaskTable) {
	if b.tasks != nil && b.tasks.table.Equal(table) {
		return
	}
	t.withdraw(b)
	i := slices.IndexFunc(t.announcements, func(a *announcement) bool { return a.table.Equal(table) })
	if i < 0 {
		i = len(t.announcements)
		t.announcements = append(t.announcements, &announcement{table: table})
		t.changed = true
	}
	b.tasks = t.announcements[i]
	b.tasks.bindings++
}

func (t *taskTable) withdraw(b *binding) {
	a := b.tasks
	if a == nil {
		return
	}
	b.tasks = nil
	a.bindings--
	if a.bindings == 0 {
		t.announcements = slices.DeleteFunc(t.announcements, func(other *announcement) bool { return other == a })
		t.changed = true
	}
}

func (t *taskTable) suspend(names []string) {
	t.suspended = names
	t.changed = true
}

// merge computes the merged table again. A limited task that no worker names stays while it has jobs,
// because its workers may only be away.
func (t *taskTable) merge(hasJobs func(name string) bool) {
	t.changed = false
	byName := map[string]protocol.Task{}
	var announced, others bool
	for _, a := range t.announcements {
		others = others || a.table == nil || a.table.Others
		if a.table == nil {
			continue
		}
		announced = true
		for _, task := range a.table.Tasks {
			byName[task.Name] = mergeTask(byName[task.Name], task)
		}
	}
	if !announced && (t.merged == nil || !others) {
		return
	}
	for _, task := range t.merged.All() {
		// A worker without a table may have any task, or be about to announce its own.
		stays := !announced || hasJobs(task.Name)
		if _, named := byName[task.Name]; !named && stays {
			byName[task.Name] = task
		}
	}
	next := &protocol.TaskTable{Others: others}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		next.Tasks = append(next.Tasks, byName[name])
	}
	if !next.Equal(t.merged) {
		t.merged = next
	}
}

// mergeTask takes the stricter numbers, and the newer of the rest. No worker's declaration is dropped, because
// that worker would refuse the task's jobs.
func mergeTask(older, newer protocol.Task) protocol.Task {
	if newer.Concurrency == 0 {
		newer.Per = older.Per
	}
	if newer.OnFailure == "" {
		newer.OnFailure = older.OnFailure
	}
	newer.Concurrency = stricter(older.Concurrency, newer.Concurrency)
	newer.StartsPerSecond = stricter(older.StartsPerSecond, newer.StartsPerSecond)
	return newer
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
