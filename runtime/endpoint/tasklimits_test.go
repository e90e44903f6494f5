package endpoint_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/waits"
)

// limitedFlow is a flow whose workers announce tasks. It needs a synctest bubble.
type limitedFlow struct {
	*flow
	t     *testing.T
	queue *failureQueue

	mu   sync.Mutex
	runs []taskRun
}

type taskRun struct {
	protocol.Job
	at time.Time
}

// failureQueue can hold back or fail the steps that follow a dead letter.
type failureQueue struct {
	*memory.Queue
	cannotList, cannotRemove, full atomic.Bool
}

func (q *failureQueue) Apply(ctx context.Context, epoch queue.Epoch, b queue.Batch) (queue.Result, error) {
	if q.full.Load() && len(b.Stores) > 0 {
		return queue.Result{}, queue.ErrFull
	}
	return q.Queue.Apply(ctx, epoch, b)
}

func (q *failureQueue) ListCallbacks(ctx context.Context, after int64, limit int) ([]queue.Callback, int64, error) {
	if q.cannotList.Load() {
		return nil, 0, errors.New("no answer")
	}
	return q.Queue.ListCallbacks(ctx, after, limit)
}

func (q *failureQueue) RemoveCallbacks(ctx context.Context, epoch queue.Epoch, numbers []int64) error {
	if q.cannotRemove.Load() {
		return errors.New("no answer")
	}
	return q.Queue.RemoveCallbacks(ctx, epoch, numbers)
}

func newLimitedFlow(t *testing.T, tune func(*delivery.ControllerConfig)) *limitedFlow {
	t.Helper()
	back, err := memory.New(memory.Options{DeduplicationWindow: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	f := &limitedFlow{t: t, queue: &failureQueue{Queue: back}}
	f.flow = newPipedFlow(t, f.queue)
	f.options.Config.Heartbeat, f.options.Config.Deadline = 5*time.Second, 20*time.Second
	tune(&f.options.Config)
	f.restart()
	return f
}

func (f *limitedFlow) restart() {
	if f.stop != nil {
		f.stop()
	}
	f.start(f.t)
	synctest.Wait()
}

// work starts a worker with four slots. A job runs for the duration in its header "takes", and those of "load" are rejected.
// One with the header "late" ignores its timeout.
func (f *limitedFlow) work(uid string, tasks ...protocol.Task) (leave func()) {
	config := delivery.DefaultConsumerConfig()
	config.Concurrency = 4
	worker := endpoint.NewWorker(endpoint.WorkerOptions{
		Config: config, Incarnation: protocol.Incarnation{PodUID: uid, BootNonce: uid},
		Flows: []endpoint.Source{{Dial: f.producer.Direct(delivery.Worker{PodUID: uid}), Handler: endpoint.HandlerFunc(f.handle)}},
	})
	worker.AnnounceTasks(&protocol.TaskTable{Tasks: tasks})
	worker.SetAppReady(true)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = worker.Run(ctx) })
	leave = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		f.producer.WorkerGone(uid, "the test has stopped it")
		synctest.Wait()
	})
	f.t.Cleanup(leave)
	synctest.Wait()
	return leave
}

func (f *limitedFlow) handle(ctx context.Context, d protocol.Delivery) endpoint.Result {
	f.mu.Lock()
	f.runs = append(f.runs, taskRun{d.Job, time.Now()})
	f.mu.Unlock()
	takes, _ := time.ParseDuration(d.Job.Headers["takes"])
	if late := d.Job.Headers["late"]; late != "" {
		<-time.After(takes)
		return endpoint.Result{Outcome: protocol.Confirmed, Uninterrupted: late == "success"}
	}
	select {
	case <-time.After(takes):
	case <-ctx.Done():
	}
	if d.Job.Headers["ce-type"] == "load" {
		return endpoint.Result{Outcome: protocol.Rejected, Reason: "bad\nrow"}
	}
	return endpoint.Result{Outcome: protocol.Confirmed}
}

func (f *limitedFlow) ran(task string) (runs []taskRun) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, run := range f.runs {
		if run.Headers["ce-type"] == task {
			runs = append(runs, run)
		}
	}
	return runs
}

func taskJob(id, task, payload string, headers ...string) endpoint.Submission {
	job := protocol.Job{MessageID: id, Payload: []byte(payload), Headers: map[string]string{"ce-type": task}}
	for i := 0; i < len(headers); i += 2 {
		job.Headers[headers[i]] = headers[i+1]
	}
	return endpoint.Submission{Job: job, Digest: endpoint.Digest(job), Submitter: "ana"}
}

func (f *limitedFlow) store(jobs ...endpoint.Submission) {
	f.t.Helper()
	for _, job := range jobs {
		answer := f.producer.SubmitBatch(f.t.Context(), []endpoint.Submission{job})[0]
		if answer.Err != nil {
			f.t.Fatalf("storing %s: %v", job.Job.MessageID, answer.Err)
		}
		answer.Receipt.Acknowledge()
	}
	synctest.Wait()
}

func (f *limitedFlow) want(what string, got, want any) {
	f.t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		f.t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func TestALimitAppliesToTheBacklogAndOutlastsARestart(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := newLimitedFlow(t, func(c *delivery.ControllerConfig) { c.MemoryBytes = 4 << 10 }) // most jobs are packed
		const jobs = 2500
		for n := range jobs {
			f.store(taskJob(fmt.Sprint(n), "book", fmt.Sprintf(`{"account":%d}`, n%2), "takes", "1h"))
		}
		f.store(taskJob("other", "mail", "{}"))
		leave := f.work("first", protocol.Task{Name: "book", Concurrency: 1, Per: "account"}, protocol.Task{Name: "mail"})
		<-time.After(time.Second)
		stats := f.stats(t)
		f.want("runs of book and mail, wanted slots, jobs that wait for their value",
			[]int{len(f.ran("book")), len(f.ran("mail")), stats.WantedSlots, int(stats.Waits[waits.TaskValue])}, []int{2, 1, 2, jobs - 2})
		first, second := f.ran("book")[0].MessageID, f.ran("book")[1].MessageID
		f.want("the first jobs", []string{min(first, second), max(first, second)}, []string{"0", "1"})

		<-time.After(10 * time.Minute)
		f.want("the oldest wait and the stall", []any{f.stats(t).OldestBacklogAge, f.stats(t).Stall}, []any{time.Duration(0), ""})

		leave()
		f.restart()
		<-time.After(10 * time.Minute)
		stats = f.stats(t)
		f.want("wanted slots without a worker", stats.WantedSlots, 2)
		f.want("that the wait for a worker shows", stats.OldestBacklogAge > 9*time.Minute, true)
	})
}

func TestALimitedTaskWaitsForTheWorkersOfAnEarlierProducer(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := newLimitedFlow(t, func(*delivery.ControllerConfig) {})
		alone := protocol.Task{Name: "alone", Concurrency: 1}
		f.work("cut off", alone)
		f.store(taskJob("running", "alone", "{}", "takes", "1h"))
		f.restart()
		f.work("new", alone)
		f.store(taskJob("next", "alone", "{}"), taskJob("other", "mail", "{}"))
		<-time.After(5 * time.Second)
		f.want("runs of the limited task and of the other", []int{len(f.ran("alone")), len(f.ran("mail"))}, []int{1, 1})
	})
}

func TestARateSpacesStartsAndBoundsTheWantedSlots(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := newLimitedFlow(t, func(*delivery.ControllerConfig) {})
		f.work("first", protocol.Task{Name: "locate", StartsPerSecond: 4})
		f.work("second", protocol.Task{Name: "locate", StartsPerSecond: 2})
		for n := range 100 {
			f.store(taskJob(fmt.Sprint(n), "locate", "{}", "takes", "1400ms"))
		}
		<-time.After(20 * time.Second)
		runs := f.ran("locate")
		for i := 1; i < len(runs); i++ {
			f.want("a pause", runs[i].at.Sub(runs[i-1].at), 500*time.Millisecond)
		}
		f.want("wanted slots", f.stats(t).WantedSlots, 3)
	})
}

func TestASuspendedTaskKeepsItsJobs(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := newLimitedFlow(t, func(*delivery.ControllerConfig) {})
		f.store(taskJob("before", "mail", "{}"))
		f.producer.SuspendTasks([]string{"mail"})
		f.store(taskJob("after", "mail", "{}"), taskJob("other", "other", "{}"))
		f.work("worker")
		<-time.After(time.Minute)
		stats := f.stats(t)
		f.want("runs, wanted slots, suspended jobs",
			[]int{len(f.ran("mail")), len(f.ran("other")), stats.WantedSlots, int(stats.Waits[waits.TaskSuspended])}, []int{0, 1, 0, 2})
		f.producer.SuspendTasks(nil)
		<-time.After(time.Second)
		f.want("runs afterwards", len(f.ran("mail")), 2)
	})
}

var loadTask = protocol.Task{Name: "load", OnFailure: "undo"}

func TestAFailureJobPassesEveryBound(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := newLimitedFlow(t, func(c *delivery.ControllerConfig) { c.StrictKeys, c.BacklogJobs, c.KeyMaxJobs = true, 2, 2 })
		f.producer.SetIntake(delivery.SetIntake{Open: true})
		f.store(taskJob("bad", "load", `{"row":7}`, protocol.HeaderKey, "k", protocol.HeaderPriority, "low"), taskJob("next", "other", "{}", protocol.HeaderKey, "k"))
		f.producer.SetIntake(delivery.SetIntake{Dispatch: true})
		f.work("worker", loadTask)
		<-time.After(time.Second)
		runs := f.ran("undo")
		f.want("runs of the failure task and of the blocked job", []int{len(runs), len(f.ran("other"))}, []int{1, 0})
		f.want("the failure job", runs[0].Job, protocol.Job{MessageID: "||failure|1.1", Payload: []byte(`{"row":7}`), Headers: map[string]string{
			"ce-type": "undo", protocol.HeaderKey: "k", protocol.HeaderFailed: "bad", protocol.HeaderFailureReason: "bad row",
		}})
		callbacks, pending, err := f.producer.ListCallbacks(t.Context(), 0, 10)
		f.want("what is left", []any{len(callbacks), pending, err, f.stats(t).FailureJobsMayFollow}, []any{0, int64(0), nil, false})
	})
}

func TestAFailureJobWaitsForAHandlerPastItsTimeout(t *testing.T) {
	timeout := delivery.DefaultConsumerConfig().HandlerTimeout
	for name, c := range map[string]struct {
		late    string
		overrun time.Duration
		// undone lists when the failure task starts, in whole seconds after the timeout.
		undone []time.Duration
	}{
		"succeeds":   {"success", 20 * time.Second, nil},
		"is stopped": {"stopped", 20 * time.Second, []time.Duration{20 * time.Second}},
		"hangs":      {"stopped", 90 * time.Second, []time.Duration{time.Minute}},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				f := newLimitedFlow(t, func(c *delivery.ControllerConfig) { c.MaxAttempts = 1 })
				f.work("worker", loadTask)
				timesOut := time.Now().Add(timeout)
				f.store(taskJob("slow", "load", "{}", "late", c.late, "takes", (timeout + c.overrun).String()))
				<-time.After(timeout + time.Second)
				f.store(taskJob("bad", "load", "{}"))
				<-time.After(2 * time.Minute)
				undone := map[string][]time.Duration{"slow": nil}
				for _, run := range f.ran("undo") {
					id := run.Headers[protocol.HeaderFailed]
					undone[id] = append(undone[id], run.at.Sub(timesOut).Truncate(time.Second))
				}
				f.want("the failure jobs' starts", undone, map[string][]time.Duration{"slow": c.undone, "bad": {time.Second}})
				f.want("further ones may follow", f.stats(t).FailureJobsMayFollow, false)
			})
		})
	}
}

func TestJobsThatExpireWithoutAWorkerGetFailureJobs(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		const jobs = 600
		f := newLimitedFlow(t, func(c *delivery.ControllerConfig) { c.BacklogJobs = jobs + 1 })
		f.work("worker", loadTask)()
		f.restart()
		for n := range jobs {
			f.store(taskJob(fmt.Sprint(n), "load", "{}", protocol.HeaderExpires, "1m"))
		}
		<-time.After(2 * time.Minute)
		details, err := f.producer.Inspect(t.Context(), "||failure|1.1")
		f.want("waiting jobs, and the owner of one", []any{f.stats(t).BacklogJobs, details.Submitter, err}, []any{jobs, "ana", nil})
	})
}

func TestAFailureJobIsStoredOnceAcrossARestart(t *testing.T) {
	for name, fault := range map[string]func(*failureQueue) *atomic.Bool{
		"before it is stored": func(q *failureQueue) *atomic.Bool { return &q.cannotList },
		"after it has run":    func(q *failureQueue) *atomic.Bool { return &q.cannotRemove },
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				f := newLimitedFlow(t, func(*delivery.ControllerConfig) {})
				fault(f.queue).Store(true)
				leave := f.work("first", loadTask)
				f.store(taskJob("bad", "load", "{}"))
				<-time.After(time.Second)
				err := f.producer.Drop(t.Context(), queue.JobRef{MessageID: "bad", StoreSeq: 1}, "")
				f.want("a drop fails, and the flow is not idle", []bool{errors.Is(err, endpoint.ErrUnavailable), f.stats(t).FailureJobsMayFollow}, []bool{true, true})
				callbacks, _, _ := f.producer.ListCallbacks(t.Context(), 0, 1)
				f.want("callbacks for a receiver", len(callbacks), 0)
				leave()
				f.stop()

				<-time.After(time.Hour) // the failure job's id is past its window
				f.restart()
				<-time.After(time.Minute)
				fault(f.queue).Store(false)
				f.work("second", loadTask)
				<-time.After(time.Minute)
				f.want("runs of the failure task", len(f.ran("undo")), 1)

				f.want("a redrive", f.producer.Redrive(t.Context(), queue.JobRef{MessageID: "bad", StoreSeq: 1}, ""), nil)
				<-time.After(time.Second)
				f.want("runs after the second dead letter", len(f.ran("undo")), 2)
			})
		})
	}
}

func TestSubmittersCannotUseTheIDsOfFailureJobs(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := newLimitedFlow(t, func(*delivery.ControllerConfig) {})
		answer := f.producer.SubmitBatch(t.Context(), []endpoint.Submission{taskJob("||failure|1", "undo", "{}")})[0]
		f.want("the refusal", errors.Is(answer.Err, protocol.ErrInvalid), true)
	})
}
