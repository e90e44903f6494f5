package schedules

import (
	"context"
	"crypto/rand"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/occurrences"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
)

type schedule = runtimeconfig.Schedule

var (
	sweep   = schedule{Name: "sweep", EverySec: 20, Type: "sweep"}
	edited  = schedule{Name: "sweep", EverySec: 30}
	running = delivery.SetIntake{Open: true, Dispatch: true}
)

// flow is a real producer and worker on simulated time, whose queue has the shortest deduplication window.
type flow struct {
	*testing.T
	began  time.Time
	queue  *faultyQueue
	config delivery.ControllerConfig
	// step is called before and after each write of the runner. An error fails that write.
	step func() error

	producer *endpoint.Producer
	runner   *Runner
	spawn    func(func(context.Context))
	stop     func()

	takes, skew atomic.Int64 // in seconds
	rejects     atomic.Bool
}

func newFlow(t *testing.T) *flow {
	f := &flow{T: t, began: time.Now(), config: delivery.ControllerConfig{}.WithDefaults(), step: func() error { return nil }}
	f.config.BacklogJobs = 10
	q, err := memory.New(memory.Options{DeduplicationWindow: time.Second})
	f.must(err)
	f.queue = &faultyQueue{Queue: q}
	return f
}

func (f *flow) start(schedules ...schedule) {
	ctx, cancel := context.WithCancel(f.Context())
	var parts sync.WaitGroup
	f.spawn = func(run func(context.Context)) { parts.Go(func() { run(ctx) }) }
	f.stop = func() {
		cancel()
		parts.Wait()
	}
	f.Cleanup(f.stop)
	f.producer = endpoint.NewProducer(endpoint.ProducerOptions{
		Config: f.config, Queue: f.queue, Owner: "test", Intake: running, CompactEvery: 300 * time.Millisecond, OrphanAge: 1,
	})
	f.runner = New(steps{f.producer.Occurrences(), f.step}, func() time.Time { return time.Now().Add(time.Duration(f.skew.Load()) * time.Second) })
	f.configure(schedules...)
	f.spawn(func(ctx context.Context) { _ = f.producer.Run(ctx) })
	f.spawn(f.runner.Run)
}

func (f *flow) configure(schedules ...schedule) { f.runner.Configure(schedules) }

func (f *flow) addWorker() {
	handle := func(ctx context.Context, _ protocol.Delivery) endpoint.Result {
		if !backoff.Sleep(ctx, time.Duration(f.takes.Load())*time.Second+time.Millisecond) {
			return endpoint.Result{Outcome: protocol.Nacked}
		}
		if f.rejects.Load() {
			return endpoint.Result{Outcome: protocol.Rejected}
		}
		return endpoint.Result{Outcome: protocol.Confirmed}
	}
	worker := endpoint.NewWorker(endpoint.WorkerOptions{
		Config: delivery.DefaultConsumerConfig(), Incarnation: protocol.Incarnation{PodUID: "w", BootNonce: rand.Text()},
		Flows: []endpoint.Source{{Dial: f.producer.Direct(delivery.Worker{PodUID: "w", PodName: "w"}), Handler: endpoint.HandlerFunc(handle)}},
	})
	worker.SetAppReady(true)
	f.spawn(func(ctx context.Context) { _ = worker.Run(ctx) })
}

// until waits for a second of the test, and a little longer so that it does not race with a check.
func (f *flow) until(second int) {
	backoff.Sleep(f.Context(), time.Until(f.began.Add(time.Duration(second)*time.Second+100*time.Millisecond)))
}

func (f *flow) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// stored checks all jobs that the queue has stored, by the minute and second in their ids.
func (f *flow) stored(want string) {
	f.Helper()
	f.queue.mu.Lock()
	defer f.queue.mu.Unlock()
	short := strings.NewReplacer(occurrences.ID("sweep", ""), "", "2000-01-01T00:", "", "Z", "")
	got := regexp.MustCompile(`-[0-9a-f]{16}`).ReplaceAllString(short.Replace(strings.Join(f.queue.stored, " ")), "-edited")
	if diff := cmp.Diff(want, got); diff != "" {
		f.Errorf("stored jobs (-want +got):\n%s", diff)
	}
}

// shows checks the first schedule's last state, and a part of its problem.
func (f *flow) shows(state, problem string) {
	f.Helper()
	got := f.runner.Report().Schedules[0]
	if got.LastState != state || !strings.Contains(got.Problem, problem) || (problem == "") != (got.Problem == "") {
		f.Errorf("got %+v, want state %q and problem %q", got, state, problem)
	}
}

// leavesNothing removes the schedules, and checks that no job, orphan or record remains.
func (f *flow) leavesNothing() {
	f.Helper()
	f.configure()
	backoff.Sleep(f.Context(), 15*time.Second)
	orphans, err := f.producer.ListOrphans(f.Context(), 0, 10)
	f.must(err)
	records, err := f.queue.ListMetadata(f.Context(), keyPrefix, keyEnd, 10)
	f.must(err)
	jobs, err := f.producer.ListJobs(f.Context(), endpoint.JobQuery{State: queue.StatusStored})
	f.must(err)
	if len(orphans)+len(records)+len(jobs.Jobs) > 0 {
		f.Errorf("left: orphans %v, records %v, jobs %v", orphans, records, jobs.Jobs)
	}
}

// faultyQueue lists the jobs that it stores, and can refuse metadata.
type faultyQueue struct {
	*memory.Queue
	refusal atomic.Pointer[error]
	mu      sync.Mutex
	stored  []string
}

func (q *faultyQueue) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	result, err := q.Queue.Apply(ctx, epoch, batch)
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, s := range result.Stores {
		if s.Verdict == protocol.StoredNew {
			q.stored = append(q.stored, batch.Stores[i].Job.MessageID)
		}
	}
	return result, err
}

func (q *faultyQueue) WriteMetadata(ctx context.Context, epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error {
	if err := q.refusal.Load(); err != nil {
		return *err
	}
	return q.Queue.WriteMetadata(ctx, epoch, changes, callbacks)
}

// steps calls flow.step around each write.
type steps struct {
	occurrences.Producer
	step func() error
}

func (s steps) around(write func() error) error {
	for _, do := range []func() error{s.step, write, s.step} {
		if err := do(); err != nil {
			return err
		}
	}
	return nil
}

func (s steps) Store(ctx context.Context, job protocol.Job) error {
	return s.around(func() error { return s.Producer.Store(ctx, job) })
}

func (s steps) Acknowledge(ctx context.Context, epoch queue.Epoch, id string) error {
	return s.around(func() error { return s.Producer.Acknowledge(ctx, epoch, id) })
}

func (s steps) WriteMetadata(ctx context.Context, epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error {
	return s.around(func() error { return s.Producer.WriteMetadata(ctx, epoch, changes, callbacks) })
}
