package endpoint

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel/trace"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/tracing"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Handler processes deliveries. Handle is called on its own goroutine, at most Concurrency at a time, never twice at once for
// one MessageID. ctx ends when the attempt is abandoned (with the cause ErrAbandoned), when the job
// is cancelled (ErrCancelRequested), or when the worker stops; a panic is a nack. See also AttemptOf.
type Handler interface {
	Handle(ctx context.Context, d protocol.Delivery) Result
}

// HandlerFunc makes a function a Handler.
type HandlerFunc func(ctx context.Context, d protocol.Delivery) Result

// Handle calls f.
func (f HandlerFunc) Handle(ctx context.Context, d protocol.Delivery) Result { return f(ctx, d) }

// Result is how a handler ended: protocol.Confirmed, Nacked, Rejected, Delayed, or HandedBack when the app could not be
// reached at all. Anything else counts as Nacked.
type Result struct {
	Outcome protocol.Outcome
	// Reason is a short human-readable text. It must not contain a payload.
	Reason string
	// RetryAfter is the delay that the handler requests with Delayed.
	RetryAfter time.Duration
	// Interrupted qualifies Nacked: the app gave no complete answer and may have crashed.
	Interrupted bool
	// OutOfMemory says that the job failed for lack of memory, and the app survived.
	OutOfMemory bool
	// AskedReplacement makes the worker start no further job; see delivery.ConsumerStatus.Replace.
	// Any outcome but Confirmed or Rejected then uses an attempt.
	AskedReplacement bool
	// MaxAttempts qualifies Nacked: the handler's own limit for this job, or 0. It can only lower the flow's.
	MaxAttempts int32
	// ResultOmitted qualifies Confirmed: the handler could not give its result, and Reason says why.
	ResultOmitted bool
	// Uninterrupted qualifies Confirmed: the handler was never told to stop, so its success counts even
	// after its timeout.
	Uninterrupted bool
	// Output is the handler's answer, or nil. The worker applies the limits of protocol.Output.
	Output *protocol.Output
}

// Stream is a worker's connection to a producer, such as *transport.WorkerStream. Recv and Send are used by one goroutine each;
// Close unblocks both.
type Stream interface {
	// Send writes messages in order and does not retain them.
	Send(...protocol.FromWorker) error
	Recv() (protocol.ToWorker, error)
	Close()
}

// Source is one flow that a worker pulls from. All fields are required, except that Flow may be
// empty if the worker has only one.
type Source struct {
	Flow string
	// Dial opens one stream to the flow's producer, which ends with ctx. It must fail within seconds
	// if the producer is unreachable.
	Dial func(ctx context.Context) (Stream, error)
	// Handler takes the flow's deliveries. Whatever the flow, Concurrency bounds all handlers of the worker together, and no two run
	// at once for one MessageID.
	Handler Handler
}

// WorkerOptions configure a Worker. Config, Incarnation and Flows are required.
type WorkerOptions struct {
	Config      delivery.ConsumerConfig
	Incarnation protocol.Incarnation
	// Flows must have at least one entry, and distinct names.
	Flows []Source
	Log   logr.Logger
	// Random and Clock default to the system's.
	Random delivery.Random
	Clock  clock.Clock
	// Running records the running handlers (Forgetful by default). Left lists the runs that an
	// earlier process of this pod left in it.
	Running RunningSet
	Left    []LeftRun
	// StoreUsage, which may be nil, is called like the methods of Running whenever the usage changes.
	// Usage is what an earlier process of this pod stored last.
	StoreUsage func(delivery.Usage) error
	Usage      delivery.Usage
	// Drain holds what the worker's host knows about a drain; it may be nil. StartDrain applies it.
	Drain *drainnotice.Tracker
	// ReconnectMin and ReconnectMax bound the jittered wait between attempts to connect (100 ms, 1 s).
	ReconnectMin, ReconnectMax time.Duration
	// TracerProvider records each job's wait and attempts; nil for none. A handler then receives the
	// attempt's span in its context and in the job's headers.
	TracerProvider trace.TracerProvider
}

// DialPeer returns a Source.Dial. It calls peer for every attempt, to pick up a changed address. If
// a standby redirects it, the next attempt goes to the active producer.
func DialPeer(peer func() transport.Peer) func(context.Context) (Stream, error) {
	route := new(transport.Route)
	return func(ctx context.Context) (Stream, error) {
		to := peer()
		to.Route = route
		stream, err := to.DialWorker(ctx)
		if err != nil {
			return nil, err
		}
		return stream, nil
	}
}

// Worker hosts one ConsumerGroup, with a connection for each of its flows.
type Worker struct {
	options WorkerOptions
	log     logr.Logger
	loop    *loop
	conns   atomic.Uint64 // the ConnID given last

	// Owned by the loop.
	group       *delivery.ConsumerGroup
	links       map[string]*link // by flow
	runs        map[delivery.RunID]*attempt
	checkpoints map[delivery.RunID][]checkpointCaller
	pauseLimit  time.Duration            // the shortest pause threshold of all flows
	appReady    bool                     // as set by SetAppReady
	queued      []delivery.ConsumerEvent // raised during a step, processed after it
	idle        []*runner
	runCtx      context.Context
	startCtx    context.Context // see StartJobsUntil
	storedUsage delivery.Usage
	handlers    sync.WaitGroup
	results     mailbox[*runner] // finished runners; safe for concurrent use
	take        func()           // takeResults
	unstored    resultWaiters
	timeoutLog  logLimiter // of lines about a task's timeout that is above the pool's

	mu         sync.Mutex
	drained    chan struct{}
	unwritable error                   // the running set cannot be written; set by the loop alone
	status     delivery.ConsumerStatus // returned by Status after Run has ended
}

// NewWorker returns a worker that does nothing until Run. AppReady starts false: call SetAppReady.
func NewWorker(options WorkerOptions) *Worker {
	if options.Random == nil {
		options.Random = CryptoRandom{}
	}
	if options.Clock == nil {
		options.Clock = clock.RealClock{}
	}
	if options.Drain == nil {
		options.Drain = drainnotice.NewTracker(options.Clock)
	}
	if options.Running == nil {
		options.Running = Forgetful
	}
	setDefault(&options.ReconnectMin, 100*time.Millisecond)
	setDefault(&options.ReconnectMax, time.Second)
	w := &Worker{
		options:     options,
		log:         options.Log,
		loop:        newLoop(options.Clock),
		links:       map[string]*link{},
		runs:        map[delivery.RunID]*attempt{},
		checkpoints: map[delivery.RunID][]checkpointCaller{},
		runCtx:      context.Background(),
		startCtx:    context.Background(),
		storedUsage: options.Usage,
		drained:     make(chan struct{}),
	}
	var flows []string
	for _, source := range options.Flows {
		flows = append(flows, source.Flow)
		if tracer := tracing.New(options.TracerProvider, source.Flow); tracer != nil {
			source.Handler = tracedHandler{tracer, source.Handler}
		}
		w.links[source.Flow] = &link{worker: w, source: source, pauseLimit: 2 * time.Second}
	}
	w.take, w.pauseLimit = w.takeResults, w.minPauseLimit()
	w.group = delivery.NewConsumerGroup(options.Config, options.Incarnation, options.Random, flows...)
	w.group.RestoreUsage(options.Usage)
	w.holdLeftoverRuns()
	return w
}

// StartJobsUntil makes the worker start no job once ctx has ended. StartDrain alone cannot promise
// that, because a slot may become free before its caller is scheduled. Call it before Run.
func (w *Worker) StartJobsUntil(ctx context.Context) { w.startCtx = ctx }

// Run connects, and works until ctx ends; then it cancels the handlers that still run and waits for them. It returns nil.
func (w *Worker) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var background sync.WaitGroup
	w.runCtx = ctx
	for _, l := range w.links {
		background.Go(func() { l.connect(ctx) })
	}
	w.loop.begin(w)
	w.loop.run(ctx, func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.status = w.group.Status(w.loop.now()) // before Status can find the loop ended
		return true
	})
	cancel()
	background.Wait()
	w.stopRunners()
	w.handlers.Wait()
	return nil
}

// Status returns a snapshot.
func (w *Worker) Status() delivery.ConsumerStatus {
	var status delivery.ConsumerStatus
	if err := w.loop.call(context.Background(), func() { status = w.group.Status(w.loop.last) }); err != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.status
	}
	return status
}

// Now is the time that ConsumerStatus.IdleSince is measured in.
func (w *Worker) Now() delivery.Now { return w.loop.now() }

// CordonIfIdle stops demand if, and only if, nothing is in flight; it is atomic with respect to job starts.
func (w *Worker) CordonIfIdle(ctx context.Context) (bool, delivery.ConsumerStatus) {
	var status delivery.ConsumerStatus
	err := w.loop.call(ctx, func() {
		w.step(delivery.Cordon{})
		status = w.group.Status(w.loop.last)
	})
	return err == nil && status.Cordoned, status
}

// StartDrain stops demand, hands unstarted jobs back and lets running ones finish. Drained signals
// the end. A drained worker stays drained, because the preStop hook repeats the operator's drain.
func (w *Worker) StartDrain() {
	w.loop.post(func() {
		if !w.group.Status(w.loop.last).Drained {
			w.newDrain()
		}
		w.step(delivery.Cordon{Force: true, Terminating: w.options.Drain.Terminating()})
		w.options.Drain.Begin()
	})
}

// Uncordon takes demand up again after CordonIfIdle or StartDrain, unless the worker is terminating.
func (w *Worker) Uncordon() {
	w.loop.post(func() {
		if w.options.Drain.Withdraw() {
			w.newDrain()
			w.step(delivery.Uncordon{})
		}
	})
}

// Drained returns a channel that is closed when the current or next drain has ended: no handler
// runs, and the producers have acknowledged every settlement.
func (w *Worker) Drained() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.drained
}

// newDrain replaces the channel of a drain that has ended.
func (w *Worker) newDrain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	select {
	case <-w.drained:
		w.drained = make(chan struct{})
	default:
	}
}

// SetAppReady says whether the app answers.
func (w *Worker) SetAppReady(ready bool) {
	w.loop.post(func() {
		w.appReady = ready
		w.step(delivery.AppReady{Ready: ready && w.unwritable == nil})
	})
}

// AnnounceTasks tells the producers of all flows the app's tasks, and disturbs no running job. The
// table must be valid. It is sent before the demand that a later SetAppReady causes.
func (w *Worker) AnnounceTasks(tasks *protocol.TaskTable) {
	w.loop.post(func() { w.step(delivery.AnnounceTasks{Tasks: tasks}) })
}

// Reconfigure replaces the tunables.
func (w *Worker) Reconfigure(config delivery.ConsumerConfig) {
	w.loop.post(func() { w.step(delivery.ReconfigureConsumer{Config: config}) })
}

func (w *Worker) deadline() (delivery.Now, bool) { return w.group.NextDeadline() }
func (w *Worker) tick()                          { w.step(delivery.ConsumerTick{}) }
func (w *Worker) flush()                         { w.wakeResultWaiters() }

// pauseThreshold returns the shortest threshold of all flows. A longer pause may have cost one of
// them its binding.
func (w *Worker) pauseThreshold() time.Duration { return w.pauseLimit }

func (w *Worker) minPauseLimit() time.Duration {
	var shortest time.Duration
	for _, l := range w.links {
		if shortest == 0 || l.pauseLimit < shortest {
			shortest = l.pauseLimit
		}
	}
	return shortest
}

func (w *Worker) paused(gap time.Duration) {
	w.log.Info("this process was paused", "seconds", gap.Seconds())
	w.step(delivery.ConsumerPaused{For: gap})
}

// step gives the machine an event, and those that its actions raise.
func (w *Worker) step(event delivery.ConsumerEvent) {
	w.group.Take(w.loop.last, event)
	w.act()
}

// act executes the group's pending actions, and processes the events that they raise.
func (w *Worker) act() {
	if !w.group.Draining() && (w.startCtx.Err() != nil || w.runCtx.Err() != nil) {
		w.group.Take(w.loop.last, delivery.Cordon{Force: true})
	}
	w.execute(w.group.Act(w.loop.last))
	for len(w.queued) > 0 {
		event := w.queued[0]
		w.queued = w.queued[1:]
		w.group.Take(w.loop.last, event)
		w.execute(w.group.Act(w.loop.last))
	}
}

// post queues an event for after the current step.
func (w *Worker) post(event delivery.ConsumerEvent) { w.queued = append(w.queued, event) }

func (w *Worker) execute(todo *delivery.ConsumerTodo) {
	starts := todo.Starts
	_ = w.storeUsage() // recordRun tries again, and handles a failure
	for _, action := range todo.Actions {
		switch a := action.(type) {
		case delivery.StartNext:
			start := &starts[0]
			starts = starts[1:]
			if w.recordRun(start) {
				w.invoke(start)
			}
		case delivery.ToController:
			if l := w.link(a.Conn); l != nil {
				l.out.Offer(a.Message)
			}
		case delivery.Reconnect:
			if l := w.link(a.Conn); l != nil {
				l.close()
			}
		case delivery.ProducersEvicted:
			w.log.Info("forgot producers for want of room: jobs of theirs that had finished may run once more",
				"forgotten", a.Evicted, "remembered", a.Tracked)
		case delivery.DeliveryRefused:
			w.links[a.Flow].refused(a)
		case delivery.HandlerHung:
			w.log.Error(ErrAbandoned, "a handler hangs: it holds its slot until it answers or the app restarts",
				"flow", a.Flow, "messageID", a.MessageID)
		case delivery.OrphanEnded:
			w.options.Running.End(a.MessageID)
		case delivery.CancelHandler:
			if attempt, ok := w.runs[a.Run]; ok {
				attempt.abandon(a.Forced)
				attempt.notify()
			}
		case delivery.NotifyCancelled:
			if attempt, ok := w.runs[a.Run]; ok {
				attempt.cancel()
				attempt.notify()
			}
		case delivery.CheckpointAnswered:
			w.answerCheckpoints(a.Run, a.Code)
		case delivery.CheckpointPending:
			w.answerCheckpoints(a.Run, checkpointPending)
		case delivery.CheckpointDropped:
			w.log.Error(checkpointError(a.Code), "gave up a pending checkpoint: the job's next attempt may receive an older one",
				"flow", a.Flow, "messageID", a.MessageID)
		case delivery.Drained:
			w.mu.Lock()
			select {
			case <-w.drained:
			default:
				close(w.drained)
			}
			w.mu.Unlock()
		}
	}
}

// link returns the open link whose stream conn is, or nil.
func (w *Worker) link(conn delivery.ConnID) *link {
	for _, l := range w.links {
		if l.out != nil && l.conn == conn {
			return l
		}
	}
	return nil
}

// handled records a handler's result. It ignores a failure after Run has ended: the worker may have
// aborted the call while the app still runs the job, which the pod's next process must know.
func (w *Worker) handled(r *runner) {
	start, result := &r.start, &r.result
	delete(w.runs, start.Run)
	if w.runCtx.Err() != nil && result.Outcome != protocol.Confirmed && !result.AskedReplacement {
		return
	}
	if result.AskedReplacement {
		w.log.Info("a handler asked for a new worker, so this one starts no further job",
			"flow", start.Flow, "messageID", start.Delivery.Job.MessageID)
	}
	w.options.Running.End(start.Delivery.Job.MessageID)
	w.group.Take(w.loop.last, delivery.HandlerDone{
		Run: start.Run, Outcome: result.Outcome, Reason: result.Reason, RetryAfter: result.RetryAfter, Interrupted: result.Interrupted,
		Output: result.Output, Drained: w.endedByDrain(result), OutOfMemory: result.OutOfMemory, AskedReplacement: result.AskedReplacement,
		MaxAttempts: result.MaxAttempts, ResultOmitted: result.ResultOmitted, Uninterrupted: result.Uninterrupted,
	})
}

func (w *Worker) handle(ctx context.Context, handler Handler, d *protocol.Delivery) (result Result) {
	defer func() {
		if cause := recover(); cause != nil {
			err := fmt.Errorf("handler panicked: %v", cause)
			w.log.Error(err, "the attempt counts as failed", "messageID", d.Job.MessageID)
			result = Result{Outcome: protocol.Nacked, Reason: protocol.ClipReason(err.Error())}
		}
		result.Outcome = outcomeOf(result)
	}()
	return handler.Handle(ctx, *d)
}

// outcomeOf returns Nacked for an outcome that a handler may not give.
func outcomeOf(result Result) protocol.Outcome {
	if result.Outcome < protocol.Confirmed || result.Outcome > protocol.Delayed || result.Outcome == protocol.Abandoned {
		return protocol.Nacked
	}
	return result.Outcome
}
