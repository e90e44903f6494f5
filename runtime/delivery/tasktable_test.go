package delivery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// taskJob returns a job of a task whose members account and region have the same JSON value.
func taskJob(id, task, value string) protocol.Job {
	payload := fmt.Appendf(nil, `{"account":%s,"region":%[1]s,"note":"payload of %s"}`, value, id)
	return protocol.Job{MessageID: id, Payload: payload, Headers: map[string]string{"ce-type": task}}
}

// taskWorker starts a worker with four slots and a timeout of a minute, which announces tasks.
func (w *world) taskWorker(name string, tasks ...protocol.Task) *testWorker {
	return w.incarnation(name, name+"-boot-1", func(c *ConsumerConfig) {
		c.Concurrency = 4
		c.HandlerTimeout = time.Minute
		c.RestartHung = false
	}, AnnounceTasks{Tasks: &protocol.TaskTable{Tasks: tasks}})
}

func (tw *testWorker) beginDrain() {
	tw.step(Cordon{Force: true})
	tw.w.run()
}

// limitOf returns the concurrency and the per of the flow's only limited task, and whether the workers' per differ.
func (w *world) limitOf() []any {
	task := w.ctl.Stats().LimitedTasks[0]
	return []any{task.Concurrency, task.Per, task.PerDiffers}
}

var perAccount = protocol.Task{Name: "book", Concurrency: 1, Per: "account"}

func TestEqualValuesShareALockHoweverTheyAreWritten(t *testing.T) {
	w := newWorld(t, nil)
	w.taskWorker("a", perAccount)
	w.producer(10).submit(taskJob("1", "book", `7`), taskJob("2", "book", `"7"`), taskJob("3", "book", `"A-b"`), taskJob("4", "book", `"ab"`))
	w.same("running", w.runningJobs(), []string{"1", "3"})
}

func TestTheWholeTaskIsLimitedWhileItsWorkersDifferInPer(t *testing.T) {
	for name, old := range map[string]protocol.Task{
		"no per":      {Name: "book", Concurrency: 1},
		"another per": {Name: "book", Concurrency: 1, Per: "region"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			a := w.taskWorker("old", old)
			p := w.producer(10)
			p.submit(taskJob("1", "book", "1"))
			w.taskWorker("new", protocol.Task{Name: "book", Concurrency: 2, Per: "account"})
			p.submit(taskJob("2", "book", "2"), taskJob("3", "book", "3"))
			w.same("beside the old worker", []any{w.runningJobs(), w.limitOf()}, []any{[]string{"1"}, []any{1, "", true}})
			a.beginDrain()
			w.same("while it drains", []any{w.runningJobs(), w.limitOf()}, []any{[]string{"1"}, []any{1, "", true}})
			a.answer("1", HandlerDone{Outcome: protocol.Confirmed})
			w.same("after its job", []any{w.runningJobs(), w.limitOf()}, []any{[]string{"2", "3"}, []any{2, "account", false}})
		})
	}
}

func TestTheNumbersOfADrainingWorkerNoLongerApply(t *testing.T) {
	w := newWorld(t, nil)
	old := w.taskWorker("old",
		protocol.Task{Name: "book", Concurrency: 1, OnFailure: "undo"}, protocol.Task{Name: "locate", StartsPerSecond: 1.0 / 60, Attempts: 1},
		protocol.Task{Name: "render", Concurrency: 1})
	p := w.producer(20)
	p.submit(taskJob("book0", "book", "0"), taskJob("render", "render", "0"))
	w.taskWorker("new", protocol.Task{Name: "book", Concurrency: 3}, protocol.Task{Name: "locate", StartsPerSecond: 10})
	before := w.ctl.DeclaredTasks()
	p.submit(taskJob("book1", "book", "0"), taskJob("book2", "book", "0"), taskJob("book3", "book", "0"))
	w.same("before the drain", w.runningJobs(), []string{"book0", "render"})
	old.beginDrain()
	w.same("its job still counts", w.runningJobs(), []string{"book0", "book1", "book2", "render"})
	w.same("the table", w.ctl.DeclaredTasks().Tasks, []protocol.Task{
		{Name: "book", Concurrency: 3, OnFailure: "undo"}, {Name: "locate", StartsPerSecond: 10}, {Name: "render", Concurrency: 1},
	})
	old.step(Uncordon{})
	w.run()
	w.same("the table when it takes jobs again", w.ctl.DeclaredTasks(), before)
}

func TestADeliveryNamesTheOptionsOfItsWorkersOwnTable(t *testing.T) {
	w := newWorld(t, nil)
	w.taskWorker("gone", protocol.Task{Name: "book", Concurrency: 1, Attempts: 1}).kill()
	silent := w.worker("silent", nil)
	w.producer(10).submit(taskJob("1", "book", "1"))
	silent.step(AnnounceTasks{Tasks: w.ctl.DeclaredTasks()})
	silent.answer("1", HandlerDone{Outcome: protocol.Delayed, RetryAfter: time.Second})
	w.advance(2 * time.Second)
	w.same("applied", []string{silent.starts[0].Applied.String(), silent.starts[1].Applied.String()}, []string{"none", "concurrency,attempts"})
}

func TestMergedParametersTakeWhatAnyWorkerTakes(t *testing.T) {
	type parameters = protocol.Parameters
	current := &parameters{Required: []string{"to", "body"}}
	for name, c := range map[string]struct{ old, want *parameters }{
		"equal":              {current, current},
		"renamed":            {&parameters{Required: []string{"email", "body"}}, &parameters{Required: []string{"body"}, Optional: []string{"email", "to"}}},
		"open":               {&parameters{Others: true, AnyCase: true}, &parameters{Optional: []string{"to", "body"}, Others: true, AnyCase: true}},
		"unknown":            {nil, nil},
		"too large together": {&parameters{Optional: []string{strings.Repeat("x", protocol.MaxTaskTableBytes-60)}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			old := w.taskWorker("old", protocol.Task{Name: "send", Parameters: c.old})
			w.producer(10).submit(taskJob("1", "send", "1"))
			w.taskWorker("new", protocol.Task{Name: "send", Parameters: current})
			w.same("beside the old worker", w.ctl.DeclaredTasks().Tasks[0].Parameters, c.want)
			old.beginDrain()
			w.same("while it drains", w.ctl.DeclaredTasks().Tasks[0].Parameters, current)
		})
	}
}

func TestAStartingWorkerLeavesTheTableAsItIs(t *testing.T) {
	w := newWorld(t, nil)
	send := protocol.Task{Name: "send", Parameters: &protocol.Parameters{Required: []string{"to"}}}
	w.taskWorker("gone", send).kill()
	w.advance(time.Minute)

	starting := &testWorker{w: w, name: "new", inc: protocol.Incarnation{PodUID: "new", BootNonce: "1"}, running: map[string]StartHandler{}}
	starting.cons = NewConsumer(DefaultConsumerConfig(), starting.inc, w.rnd)
	w.workers = append(w.workers, starting)
	starting.connect()
	w.same("while its app starts", w.ctl.DeclaredTasks(), &protocol.TaskTable{Tasks: []protocol.Task{send}})

	starting.step(AppReady{true})
	w.run()
	w.same("once it is ready without a table", w.ctl.DeclaredTasks(), &protocol.TaskTable{Tasks: []protocol.Task{send}, Others: true})
}
