package promises

import (
	"context"
	"fmt"
	"slices"
	"testing/synctest"
	"time"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

const handlerTimeout = 40 * time.Second

// The tasks of every worker.
const (
	taskBook   = "book"   // runs one job at a time for each value of an argument
	taskCharge = "charge" // has a failure task
	taskMerge  = "merge"  // is the final step of fan-outs
	taskOnce   = "once"   // has one attempt, and a failure task
	taskPlain  = "plain"
	taskUndo   = "undo" // is the failure task
)

// The arguments that taskBook can lock.
const (
	perAccount = "account"
	perRegion  = "region"
)

func tasksWith(per string) *protocol.TaskTable {
	return &protocol.TaskTable{Tasks: []protocol.Task{
		{Name: taskBook, Concurrency: 1, Per: per},
		{Name: taskCharge, OnFailure: taskUndo},
		{Name: taskMerge},
		{Name: taskOnce, OnFailure: taskUndo, Attempts: 1},
		{Name: taskPlain},
		{Name: taskUndo},
	}}
}

// worker is one pod, with three slots.
type worker struct {
	*endpoint.Worker
	world    *world
	uid, per string
	draining bool
	// gone is closed at the tick killed.
	gone   chan struct{}
	killed tick
	stop   func()
}

// run is one start of a handler.
type run struct {
	*call
	jobID            string
	isFailureJob     bool
	worker           *worker
	began, ended     tick
	beganAt, endedAt time.Time
	outcome          protocol.Outcome
	// end makes the handler return.
	end chan endpoint.Result
}

func (r *run) String() string { return describe(r.number, r.isFailureJob) }

func (r *run) succeeded() bool { return !r.isFailureJob && r.outcome == protocol.Confirmed }

func (w *world) startWorker(per string) {
	k := &worker{world: w, uid: fmt.Sprint("worker-", len(w.workers)), per: per, gone: make(chan struct{})}
	w.workers = append(w.workers, k)
	config := delivery.DefaultConsumerConfig()
	config.Concurrency, config.HandlerTimeout = 3, handlerTimeout
	k.Worker = endpoint.NewWorker(endpoint.WorkerOptions{
		Config: config, Incarnation: protocol.Incarnation{PodUID: k.uid, BootNonce: k.uid}, Random: noJitter{},
		Flows: []endpoint.Source{{Handler: endpoint.HandlerFunc(k.handle), Dial: k.dial}},
	})
	k.AnnounceTasks(tasksWith(per))
	k.SetAppReady(true)
	k.stop = background(func(ctx context.Context) { _ = k.Run(ctx) })
	synctest.Wait()
}

func (k *worker) dial(ctx context.Context) (endpoint.Stream, error) {
	stream, err := k.world.producer.Load().Direct(delivery.Worker{PodUID: k.uid})(ctx)
	if err != nil {
		return nil, err
	}
	return mortalStream{stream, k.gone}, nil
}

// mortalStream sends nothing once its worker is gone.
type mortalStream struct {
	endpoint.Stream
	gone <-chan struct{}
}

func (s mortalStream) Send(messages ...protocol.FromWorker) error {
	if isClosed(s.gone) {
		return endpoint.ErrUnavailable
	}
	return s.Stream.Send(messages...)
}

// kill ends the pod and its handlers, and tells the producer as the operator would.
func (k *worker) kill() {
	k.killed = k.world.note("  %s is gone", k.uid)
	close(k.gone)
	k.stop()
	synctest.Wait()
	k.world.producer.Load().WorkerGone(k.uid, "it was killed")
}

func (k *worker) drain() {
	k.draining = true
	k.StartDrain()
	k.world.producer.Load().WorkerTerminating(k.uid)
	synctest.Wait()
}

func (w *world) liveWorkers() []*worker {
	return where(w.workers, func(k *worker) bool { return k.killed == 0 })
}

func (w *world) removeDrainedWorkers() {
	for _, k := range w.liveWorkers() {
		if k.draining && isClosed(k.Drained()) {
			k.kill()
			synctest.Wait()
		}
	}
}

// handle ignores the end of its context, as a handler in a thread does.
func (k *worker) handle(ctx context.Context, d protocol.Delivery) endpoint.Result {
	w := k.world
	r := &run{
		jobID: d.Job.MessageID, isFailureJob: cloudevents.TypeOf(d.Job.Headers) == taskUndo,
		worker: k, beganAt: time.Now(), end: make(chan endpoint.Result, 1),
	}
	w.mu.Lock()
	r.call = w.calls[numberOf(d.Job)]
	r.began = w.noteLocked("  %s starts %s, attempt %d", k.uid, r, d.Attempt)
	w.runs = append(w.runs, r)
	w.mu.Unlock()
	if r.task == taskOnce && !r.isFailureJob {
		endpoint.AttemptOf(ctx).DeclareLimits(delivery.TaskLimits{MaxAttempts: 1})
	}

	result := success(1)
	if !w.ending.Load() {
		select {
		case result = <-r.end:
		case <-k.gone:
			result = endpoint.Result{Outcome: protocol.Abandoned}
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	r.outcome, r.endedAt = result.Outcome, time.Now()
	r.ended = w.noteLocked("  %s ends %s: %v", k.uid, r, result.Outcome)
	return result
}

// running returns the handlers that have not returned, in an order that a replay keeps.
func (w *world) running() []*run {
	w.mu.Lock()
	defer w.mu.Unlock()
	running := where(w.runs, func(r *run) bool { return r.ended == 0 })
	slices.SortStableFunc(running, func(a, b *run) int { return a.number - b.number })
	return running
}

func success(bytes int) endpoint.Result {
	output := &protocol.Output{ContentType: "text/plain", Body: make([]byte, bytes), Size: int64(bytes)}
	return endpoint.Result{Outcome: protocol.Confirmed, Uninterrupted: true, Output: output}
}

func isClosed(signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	default:
		return false
	}
}
