package workpulling

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// taskTable collects the tasks of one worker's handler, and announces them to its producers.
type taskTable struct {
	mu       sync.Mutex
	table    *protocol.TaskTable // nil until a task is known
	announce func(*protocol.TaskTable)
	warn     func(message string, keysAndValues ...any)
	warned   sync.Once
}

// newTaskTable knows all tasks of a handler that Tasks has returned. A wrapper hides them until it
// passes a job on, and must not be called with a made-up one.
func newTaskTable(handler Handler) *taskTable {
	t := &taskTable{announce: func(*protocol.TaskTable) {}, warn: slog.Warn}
	// All method values of one method have the same code pointer.
	if reflect.ValueOf(handler).Pointer() == reflect.ValueOf(new(taskSet).handle).Pointer() {
		_ = callHandler(context.Background(), handler, Delivery{}, producerView{tasks: t}) // it adds its tasks, and rejects the job
		t.table.Others = false
	}
	return t
}

// announceTo gives the table to announce: now, if there is one, and after each change.
func (t *taskTable) announceTo(announce func(*protocol.TaskTable)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.announce = announce
	if t.table != nil {
		announce(t.table)
	}
}

// add announces the tasks that the table lacks. The handler may hide still others.
func (t *taskTable) add(tasks []protocol.Task) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	known := t.table.All()
	next := &protocol.TaskTable{Tasks: slices.Clip(known), Others: true}
	for _, task := range tasks {
		i := slices.IndexFunc(known, func(other protocol.Task) bool { return other.Name == task.Name })
		if i < 0 {
			next.Tasks = append(next.Tasks, task)
		} else if known[i].WithoutParameters() != task.WithoutParameters() {
			return fmt.Errorf("this worker has two tasks named %q with different limits; rename one", task.Name)
		}
	}
	if t.table != nil && len(next.Tasks) == len(known) {
		return nil
	}
	next = next.WithinLimit()
	if err := next.Validate(); err != nil {
		return err
	}
	t.table = next
	t.announce(next)
	return nil
}

// awaitLimits delays a job that the producer has sent without applying its task's declaration.
func (t *taskTable) awaitLimits(task string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.announce(t.table)
	return RetryAfter(time.Second, fmt.Errorf("the producer does not apply the Concurrency, Rate, OnFailure or Attempts of task %q yet", task))
}

// warnOfRepeats reports that a task with one attempt runs without the producer's record of its starts.
func (t *taskTable) warnOfRepeats(task string) {
	t.warned.Do(func() {
		t.warn("workpulling: a task with one attempt can start again after a crash, because its producer or sidecar is older than 0.9, "+
			"or its queue keeps only plain jobs; upgrade them, or use one of Workpulling's queues", "task", task)
	})
}

// producerView is what a job's producer knows of the worker's tasks. It is zero in RunJob.
type producerView struct {
	tasks *taskTable
	// These are as in protocol.Delivery.
	limited bool
	applied protocol.Applied
}

// applies reports whether a job of the task may run.
func (v producerView) applies(task protocol.Task) bool {
	if v.applied == 0 {
		return v.limited || !task.NeedsProducer()
	}
	return task.Options()&^v.applied == 0
}
