package simulation

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// tasksEvery is the share of the seeds with job features and faults whose jobs have tasks and unique names.
const tasksEvery = 3

var taskNames = []string{"book", "locate", "mail"}

// drawRevisions returns the tables that workers announce. One is nil, as for a worker without an SDK.
func drawRevisions(rng *rand.Rand) []*protocol.TaskTable {
	draw := func() *protocol.TaskTable {
		table := &protocol.TaskTable{}
		for _, name := range taskNames[:1+rng.IntN(len(taskNames))] {
			task := protocol.Task{
				Name: name, Concurrency: pick(rng, 0, 1, 1, 2), StartsPerSecond: pick(rng, 0, 0, 0, 5, 40.0), OnFailure: pick(rng, "", "undo"),
			}
			task.Attempts = pick(rng, 0, 0, 1, 2)
			if task.Concurrency > 0 {
				task.Per = pick(rng, "", "a", "b")
			}
			table.Tasks = append(table.Tasks, task)
		}
		return table
	}
	usual := draw()
	return []*protocol.TaskTable{usual, usual, usual, usual, draw(), nil}
}

func (w *world) hasTasks() bool { return w.features != nil && w.features.revisions != nil }

// addTask gives a submission a task with two arguments, and perhaps a unique name.
func (w *flow) addTask(sub *submission, set func(header, value string)) {
	set(cloudevents.TypeHeader, pick(w.rng, taskNames...))
	sub.job.Payload = fmt.Appendf(nil, `{"a":%d,"b":%d}`, w.rng.IntN(3), w.rng.IntN(2))
	if w.chance(0.3) {
		set(protocol.HeaderUnique, fmt.Sprint(protocol.UniqueNamePrefix, w.rng.IntN(3)))
	}
}

// withUniqueName completes a schedule as the producer's host does.
func withUniqueName(schedule *protocol.Schedule, job protocol.Job) *protocol.Schedule {
	option := protocol.UniqueOf(job.Headers)
	if option == "" {
		return schedule
	}
	if schedule == nil {
		schedule = &protocol.Schedule{}
	}
	name := fnv.New64a()
	_, _ = name.Write([]byte(cloudevents.TypeOf(job.Headers) + option))
	schedule.Unique = protocol.KeyHash(name.Sum64())
	return schedule
}

// announceTasks lets an app announce its tasks, at its start and now and then afterwards.
func (s *sidecar) announceTasks() {
	if table := pick(s.w.rng, s.w.features.revisions...); table != nil {
		s.take(delivery.AnnounceTasks{Tasks: table})
	}
	if !s.w.healing && s.w.chance(0.3) {
		s.w.plan(s.w.upTo(s.w.profile.Storm), func() { s.receive(s.announceTasks) })
	}
}

// steerTasks stores the table of tasks as the host does, and suspends tasks for a while.
func (w *flow) steerTasks() {
	if w.healing {
		return
	}
	w.plan(w.someTime(w.features.requestEvery), w.steerTasks)
	p := w.active()
	if !p.serves() {
		return
	}
	w.storedTasks = p.view.stats().DeclaredTasks
	if w.chance(0.3) {
		p.take(delivery.SuspendTasks{Names: []string{pick(w.rng, taskNames...)}})
		w.plan(w.upTo(3*time.Second), func() { p.receive(func() { p.take(delivery.SuspendTasks{}) }) })
	}
}

func (f *life) task() string { return cloudevents.TypeOf(f.job.Headers) }

// superseded reports whether a newer job of f's unique name has been stored.
func (l *ledger) superseded(f *life) bool {
	for _, other := range l.bySeq {
		isNewer := f.precedes(other) || f.ref.StoreSeq < other.ref.StoreSeq
		if f.sharesName(other) && isNewer {
			return true
		}
	}
	return false
}

// letterSuperseded books the cancellation of a dead letter.
func (l *ledger) letterSuperseded(f *life) {
	if !l.superseded(f) {
		l.w.violate("unique", "the dead letter %v is cancelled, and its name has no newer job", f.ref)
	}
	l.w.meet(metSupersededLetter)
	l.dropped(f)
	l.outcomes = append(l.outcomes, outcome{f.ref, queue.StatusCancelled})
}

func (f *life) sharesName(other *life) bool {
	return f.schedule.Unique != 0 && other.schedule.Unique == f.schedule.Unique
}

func (f *life) precedes(other *life) bool {
	return f.place() < other.place() || f.place() == other.place() && f.ref.StoreSeq < other.ref.StoreSeq
}

// checkFailureRequests demands one request for each new dead letter that has a failure task, and returns the other callbacks.
func (l *ledger) checkFailureRequests(b queue.Batch, outcomes []outcome, callbacks []queue.Callback) []queue.Callback {
	var want, got []queue.JobRef
	for _, o := range outcomes {
		if o.status == queue.StatusDeadLettered && b.FailureTasks[l.bySeq[o.ref.StoreSeq].task()] != "" {
			want = append(want, o.ref)
		}
	}
	callbacks = slices.DeleteFunc(callbacks, func(c queue.Callback) bool {
		if c.Status == queue.StatusFailureJob {
			l.w.meet(metFailureJob)
			got = append(got, c.JobRef)
		}
		return c.Status == queue.StatusFailureJob
	})
	if len(got) != len(want) || slices.ContainsFunc(want, func(ref queue.JobRef) bool { return !slices.Contains(got, ref) }) {
		l.w.violate("failure", "the dead letters %v have failure jobs, want %v", got, want)
	}
	return callbacks
}

// taskView is the part of a controllerView that checks the limits of tasks and unique names.
type taskView struct {
	*controllerView

	table     *protocol.TaskTable
	suspended []string
	// declared has each task of the table, with what was dispatched under its present per and rate.
	declared map[string]*declaredTask
}

type declaredTask struct {
	protocol.Task
	limited []*deliveryView
	paced   []pacedStart
}

type pacedStart struct {
	*deliveryView
	at delivery.Now
}

// observe follows the controller's table after a step.
func (v *taskView) observe() {
	table := v.stats().DeclaredTasks
	if table == v.table {
		return
	}
	before := v.declared
	v.table, v.declared = table, map[string]*declaredTask{}
	for _, task := range table.All() {
		t := before[task.Name]
		if t == nil || t.Per != task.Per || t.Limited() != task.Limited() {
			t = &declaredTask{}
		}
		if t.StartsPerSecond != task.StartsPerSecond {
			t.paced = nil
		}
		t.Task = task
		v.declared[task.Name] = t
	}
}

// checkFailureTasks checks that a batch with dead letters names the failure tasks of the table.
func (v *taskView) checkFailureTasks(b queue.Batch) {
	for name, t := range v.declared {
		if len(b.DeadLetters) > 0 && b.FailureTasks[name] != t.OnFailure {
			v.w.violate("failure", "%s writes dead letters with the failure tasks %v, but %s declares %q", v.p.name, b.FailureTasks, name, t.OnFailure)
		}
	}
}

// checkDispatch checks a new delivery of the controller that owns the queue.
func (v *taskView) checkDispatch(f *life, d protocol.Delivery, view *deliveryView) {
	if slices.Contains(v.suspended, f.task()) {
		v.w.violate("task", "%s dispatches %v, whose task is suspended", v.p.name, f.ref)
	}
	v.checkName(f)
	t := v.declared[f.task()]
	v.checkOnce(f, t, view)
	if want := t != nil && t.NeedsProducer(); d.Limited != want {
		v.w.violate("task", "%s dispatches %v as limited: %t", v.p.name, f.ref, d.Limited)
	}
	if t == nil {
		return
	}
	v.checkConcurrency(f, t)
	t.limited = append(t.limited, view)
	t.paced = slices.DeleteFunc(t.paced, func(s pacedStart) bool { return s.outcome == protocol.HandedBack })
	t.paced = append(t.paced, pacedStart{view, v.clock()})
	starts := make([]time.Duration, len(t.paced))
	for i, s := range t.paced {
		starts[i] = s.at
	}
	if exceedsRate(starts, t.StartsPerSecond, rateSlack) {
		v.w.violate("rate", "%s dispatches more than %v jobs of %s a second", v.p.name, t.StartsPerSecond, t.Name)
	}
}

// checkConcurrency leaves out the abandoned handlers that were not dispatched under the limit, because the
// controller no longer has their jobs.
func (v *taskView) checkConcurrency(f *life, t *declaredTask) {
	value := func(f *life) string {
		if t.Per == "" {
			return ""
		}
		return protocol.PerValue(f.job.Payload, t.Per)
	}
	running := 1
	for _, other := range v.features.mayRunBeside(f, func(d *deliveryView) bool { return slices.Contains(t.limited, d) }) {
		if other.task() == t.Name && value(other) == value(f) {
			running++
		}
	}
	if t.Concurrency > 0 && running > t.Concurrency {
		v.w.violate("task", "%s dispatches %v as job %d under %+v", v.p.name, f.ref, running, t.Task)
	} else if running > 1 && running == t.Concurrency {
		v.w.meet(metTaskLimitReached)
	}
}

func (v *taskView) checkName(f *life) {
	if i := slices.IndexFunc(v.features.mayRunBeside(f, nil), f.sharesName); i >= 0 {
		v.w.violate("unique", "%s dispatches %v beside another job of its name", v.p.name, f.ref)
	}
	if older := v.w.ledger.olderLetter(f); older != nil {
		v.w.violate("unique", "%s dispatches %v, although a redrive of %v could write after it", v.p.name, f.ref, older.ref)
	}
	for _, other := range v.w.ledger.open {
		if f.sharesName(other) && other.precedes(f) && other.holder == v.controllerView && !other.untold {
			v.w.violate("unique", "%s dispatches %v before %v of the same name has ended", v.p.name, f.ref, other.ref)
		}
	}
}

// olderLetter returns the oldest dead letter that f supersedes, or nil.
func (l *ledger) olderLetter(f *life) *life {
	if f.schedule.Unique == 0 {
		return nil
	}
	for seq := range f.ref.StoreSeq {
		if other := l.bySeq[seq]; other != nil && other.dead && f.sharesName(other) {
			return other
		}
	}
	return nil
}
