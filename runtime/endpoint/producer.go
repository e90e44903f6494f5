package endpoint

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel/trace"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/settings"
	"github.com/workpulling/workpulling/runtime/store"
	"github.com/workpulling/workpulling/runtime/tracing"
	"github.com/workpulling/workpulling/runtime/transport"
)

// ProducerOptions configure a Producer. Config, Queue and Owner are required; the other zero values mean the defaults stated.
type ProducerOptions struct {
	Config delivery.ControllerConfig
	Queue  queue.WorkQueue
	// Owner identifies this process. It is stored with the epoch, for diagnosis and so that standbys
	// can forward requests.
	Owner string
	Log   logr.Logger
	// OperationTimeout bounds each operation of the queue (10 s); a load may take ten times that for
	// each thousand of its rows.
	OperationTimeout time.Duration
	// Intake is the initial state of SetIntake. The zero value neither accepts nor dispatches jobs.
	Intake delivery.SetIntake
	// SuspendedTasks is the initial state of SuspendTasks.
	SuspendedTasks []string
	// Credits limits the unanswered submissions of this process (4,096), and StreamCredits those of
	// one gRPC producer stream (64).
	Credits, StreamCredits int
	// CreditWait is how long a submission waits for credit before it is refused (250 ms).
	CreditWait time.Duration
	// CompactEvery is how often expired tombstones are removed (5 s).
	CompactEvery time.Duration
	// StopGrace is how long Run goes on after its context ended, at most, to let short jobs in flight finish and to make
	// settlements durable (5 s). What is not settled by then runs again.
	StopGrace time.Duration
	// OrphanAge is the age at which a stored but unacknowledged job counts as an orphan (1 h).
	OrphanAge time.Duration
	// OrphansEvery is how often orphans are counted (5 min).
	OrphansEvery time.Duration
	// Halted is an unresolved terminal failure of an earlier process. If it is set, the queue is not
	// loaded until Recover is called.
	Halted *delivery.Failed
	// Watermark is the last one of an earlier Producer of this flow. The first load is checked
	// against it; see delivery.WatermarkSeen.
	Watermark string
	// HandOver means that another process takes over the jobs in flight. When its context ends, Run
	// then waits only for pending writes.
	HandOver bool
	// Shared means that other processes can load Queue, which must then implement queue.Shared. Jobs
	// start only while it has confirmed within the liveness deadline that this process owns it.
	Shared bool
	// ListeningSince is when this process got its address, if workers look that up in DNS. A load soon
	// afterwards waits longer for them, because caches may still have the previous producer's address.
	ListeningSince time.Time
	// OnFailed is called once for each terminal failure, on a goroutine of its own.
	OnFailed func(delivery.Failed)
	// OnJobFailed receives failed attempts in place of the log, at a bounded rate. suppressed counts
	// those that were left out since the last call. It must not block.
	OnJobFailed func(failure delivery.Failure, suppressed int)
	// OnWaiting is called each time that jobs begin to wait for a worker where none did. It must not block.
	OnWaiting func()
	// OnCallbacks is called after each load, and after each write that may have added callbacks. It must
	// not block.
	OnCallbacks func()
	// Results bound the stored results. The zero value keeps none, and removes those that are stored.
	Results queue.ResultBounds
	// Authenticator authenticates the callers of the gRPC service; see Register.
	Authenticator transport.Authenticator
	Random        delivery.Random
	Clock         clock.Clock
	// TracerProvider records dead letters, lost attempts and the submissions of producer streams, under
	// the name Flow; nil for none. Callers in this process record their own submissions.
	TracerProvider trace.TracerProvider
	Flow           string
}

// DefaultCredits is the default of ProducerOptions.Credits.
const DefaultCredits = 4096

func (o *ProducerOptions) setDefaults() {
	setDefault(&o.Credits, DefaultCredits)
	setDefault(&o.StreamCredits, 64)
	setDefault(&o.CreditWait, 250*time.Millisecond)
	setDefault(&o.CompactEvery, 5*time.Second)
	setDefault(&o.StopGrace, 5*time.Second)
	setDefault(&o.OrphanAge, time.Hour)
	setDefault(&o.OrphansEvery, 5*time.Minute)
	if o.Random == nil {
		o.Random = CryptoRandom{}
	}
	if o.Clock == nil {
		o.Clock = clock.RealClock{}
	}
}

func setDefault[T int | time.Duration](value *T, otherwise T) {
	if *value <= 0 {
		*value = otherwise
	}
}

// Producer hosts one Controller, its queue, the submissions of this process and the streams of its peers.
type Producer struct {
	controllerState
	queue         *flowQueue
	options       ProducerOptions
	log           logr.Logger
	executor      *queueExecutor
	penalties     *transport.Penalties
	refused       transport.Refusals
	lastConn      atomic.Uint64
	streamTimeout atomic.Int64 // time.Duration, see SetStreamTimeout
	history       atomic.Pointer[history.Settings]

	compactor   compactor
	orphans     orphanTracker
	room        roomWatcher
	results     resultKeeper
	queries     jobQueries
	requests    jobRequests
	deadLetters deadLetters
	unique      nameLocks
	ownerRead   *sharedRead[queue.Owner]
	table       tableKeeper
	failureJobs failureJobs

	tracer         *tracing.Tracer      // nil without tracing
	unreadFailures chan tracing.Failure // see traceFailures

	// Owned by the loop.
	config     delivery.ControllerConfig
	intake     delivery.SetIntake
	suspended  delivery.SuspendTasks
	events     []delivery.Event // raised during a step, processed after it
	stepping   bool
	submitted  localMessages
	waiting    bool // jobs were waiting for a worker at the last flush
	stopping   bool
	stopBy     time.Time
	failures   map[delivery.Stage]uint64
	failureLog failureLog
	// incarnation counts the Controllers, so that results for a replaced one can be ignored.
	incarnation   uint64
	began         time.Time
	lost          int64 // jobs that a volatile queue forgot at earlier restarts
	format        uint64
	submitter     *submitter
	workers       map[delivery.ConnID]*transport.Outbox[protocol.ToWorker]
	podStreams    podStreams
	producers     map[delivery.ConnID]attachedProducer
	waiters       waiters
	ages          ages
	wall          wallClock
	submitterConn delivery.ConnID
	unwritten     *delivery.ApplyBatch // to be applied at the next flush

	lastWatermark string // set when Run ends
}

// NewProducer returns a producer that does nothing until Run.
func NewProducer(options ProducerOptions) *Producer {
	options.setDefaults()
	p := &Producer{
		options:    options,
		log:        options.Log,
		loop:       newLoop(options.Clock),
		queue:      &flowQueue{Adapter: store.From(options.Queue)},
		executor:   newQueueExecutor(),
		penalties:  transport.NewPenalties(options.Clock.Now),
		config:     options.Config,
		intake:     options.Intake,
		suspended:  delivery.SuspendTasks{Names: options.SuspendedTasks},
		workers:    map[delivery.ConnID]*transport.Outbox[protocol.ToWorker]{},
		podStreams: podStreams{},
		producers:  map[delivery.ConnID]attachedProducer{},
		waiters:    waiters{},
		failures:   map[delivery.Stage]uint64{},
		failureLog: newFailureLog(options.Log, options.OnJobFailed),
		tracer:     tracing.New(options.TracerProvider, options.Flow),
	}
	p.submitter = newSubmitter(localHost{p})
	p.buildParts()
	p.SetOperationTimeout(options.OperationTimeout)
	return p
}

// Run loads the queue and works until ctx ends. Then it takes and dispatches nothing more, gives jobs in flight and their
// settlements StopGrace, ends the streams and returns nil. It does not close the queue.
func (p *Producer) Run(ctx context.Context) error {
	defer p.executor.end()
	p.executor.running.Go(func() { p.queue.batches.Run(p.executor.base) })
	tasks, stop := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer stop()
	background.Go(func() { p.compactor.run(tasks) })
	background.Go(func() { p.orphans.run(tasks) })
	background.Go(func() { p.room.run(tasks) })
	background.Go(func() { p.results.run(tasks) })
	background.Go(func() { p.table.run(tasks) })
	background.Go(func() { p.queue.damage.run(tasks) })
	background.Go(func() { p.failureJobs.run(tasks) })
	if p.tracer != nil {
		defer p.recordFailures()()
	}
	p.loop.begin(p)
	p.startController() // ahead of the streams and calls that came before Run
	p.loop.run(ctx, p.stopped)
	p.end()
	return nil
}

// stopped decides whether the loop may end after its context did.
func (p *Producer) stopped() bool {
	now := p.options.Clock.Now()
	if !p.stopping {
		p.submitter.takeInbox() // those that were posted just before the stop
		p.flush()
		p.stopping = true
		p.stopBy = now.Add(p.options.StopGrace)
		p.submitter.refuseWaiting(ErrUnavailable)
		p.step(delivery.SetIntake{}) // stop dispatching: a job that starts now might run twice
	}
	if !p.live() || !now.Before(p.stopBy) {
		return true
	}
	stats := p.controller.Stats()
	return p.executor.idle() && (stats.InFlight == 0 || p.options.HandOver) && stats.DirtyConfirms == 0 && p.submitter.holdsNoTokens()
}

// forClient corrects the refusal of a Controller whose intake is closed only because of the stop.
func (p *Producer) forClient(message protocol.ToProducer) protocol.ToProducer {
	if m, ok := message.(protocol.Refused); ok && m.Code == protocol.RefusedSuspended && p.stopping && p.intake.Open {
		m.Code, m.Reason = protocol.RefusedUnavailable, "the producer is stopping"
		return m
	}
	return message
}

func (p *Producer) end() {
	p.lastWatermark = p.snapshot().Watermark
	for _, out := range p.workers {
		out.Close()
	}
	for _, out := range p.producers {
		out.Close()
	}
	refuse(p.submitter.inbox.close(), ErrUnavailable)
	p.submitter.refuseAll(ErrUnavailable)
	p.waiters.refuseAll(ErrUnavailable)
}

// Reconfigure replaces the tunables without dropping bindings (B-264).
func (p *Producer) Reconfigure(config delivery.ControllerConfig) {
	p.loop.post(func() {
		p.config = config
		p.history.Store(&config.History)
		p.queue.window.configure(config)
		p.step(delivery.Reconfigure{Config: config})
	})
}

// History returns what the flow is configured to keep with each attempt.
func (p *Producer) History() history.Settings { return *p.history.Load() }

// SetIntake sets whether new jobs are taken and whether stored jobs are dispatched.
func (p *Producer) SetIntake(intake delivery.SetIntake) {
	p.loop.post(func() {
		p.intake = intake
		p.step(intake)
		if !intake.Open {
			p.submitter.refuseWaiting(ErrSuspended)
		}
	})
}

// SuspendTasks replaces the names of the tasks whose jobs are stored but do not start.
func (p *Producer) SuspendTasks(names []string) {
	p.loop.post(func() {
		p.suspended = delivery.SuspendTasks{Names: names}
		p.step(p.suspended)
	})
}

// SetOperationTimeout changes ProducerOptions.OperationTimeout for the operations that begin from now on; 0 means the default.
func (p *Producer) SetOperationTimeout(d time.Duration) {
	setDefault(&d, settings.DefaultOperationTimeout)
	p.queue.SetTimeout(d)
}

// SetStreamTimeout closes producer streams that are silent for longer than d, which frees their
// credit. The default of 0 disables it. It applies from each stream's next message.
func (p *Producer) SetStreamTimeout(d time.Duration) { p.streamTimeout.Store(int64(d)) }

// WorkerGone reports proof that a pod has terminated, such as the deletion of its object.
func (p *Producer) WorkerGone(podUID, reason string) {
	p.loop.post(func() { p.step(delivery.WorkerGone{PodUID: podUID, Reason: reason}) })
}

// WorkerTerminating reports that the deletion of a pod has begun. The pod gets no further job.
func (p *Producer) WorkerTerminating(podUID string) {
	p.loop.post(func() { p.step(delivery.WorkerTerminating{PodUID: podUID}) })
}

// IncarnationOver reports proof that one process of a pod has ended, such as another process
// holding its Lease.
func (p *Producer) IncarnationOver(podUID, bootNonce, reason string) {
	p.loop.post(func() { p.step(delivery.WorkerGone{PodUID: podUID, BootNonce: bootNonce, Reason: reason}) })
}

// QueueAnswers reports that the queue is reachable after an outage, so pending retries run at once.
func (p *Producer) QueueAnswers() {
	p.loop.post(func() { p.step(delivery.QueueAnswers{}) })
}

func (p *Producer) pauseThreshold() time.Duration {
	return pauseThreshold(p.config.Heartbeat, p.config.Deadline)
}

func (p *Producer) deadline() (delivery.Now, bool) {
	if !p.live() {
		return p.submitter.nextDeadline()
	}
	at, ok := p.controller.NextDeadline()
	if expires, waits := p.submitter.nextDeadline(); waits && (!ok || expires < at) {
		return expires, true
	}
	return at, ok
}

func (p *Producer) tick() {
	p.submitter.expire()
	p.step(delivery.Tick{})
}

// flush does the work that is cheaper for many events at once: the submitter's messages become one
// step, and on an immediate queue the writes of the last steps become one batch.
func (p *Producer) flush() {
	p.checkClock()
	for p.unwritten != nil || !p.submitted.empty() {
		if !p.submitted.empty() {
			p.flushSubmitter()
		}
		if p.unwritten != nil {
			p.applyNow()
		}
	}
	p.noteWaiting()
}

// noteWaiting calls OnWaiting when jobs begin to wait for a worker. A job that is dispatched at
// once does not count.
func (p *Producer) noteWaiting() {
	waited := p.waiting
	p.waiting = p.controller.WantsWorker()
	if p.waiting && !waited && p.options.OnWaiting != nil {
		p.options.OnWaiting()
	}
}

func (p *Producer) paused(gap time.Duration) {
	p.log.Info("this process was paused", "seconds", gap.Seconds())
	p.step(delivery.Paused{For: gap})
}

// step feeds one event, and the events that its own actions lead to, in order.
func (p *Producer) step(event delivery.Event) {
	if p.stepping {
		p.events = append(p.events, event)
		return
	}
	p.controller.Take(p.loop.last, event)
	p.act()
}

// streamMessage is a message of a producer stream, with what was computed for it outside the loop.
type streamMessage struct {
	message  protocol.FromProducer
	schedule *protocol.Schedule
	digest   queue.Digest
}

// stepFrame is step for the messages of a frame.
func (p *Producer) stepFrame(conn delivery.ConnID, owner string, messages []streamMessage) {
	for _, checked := range messages {
		switch m := checked.message.(type) {
		case protocol.Produced:
			m.Schedule, m.Submitter = checked.schedule, owner
			p.controller.TakeProduced(p.loop.last, conn, &m, checked.digest)
		case protocol.StoredAck:
			p.controller.TakeStoredAck(conn, &m)
		}
	}
	p.act()
}

// act executes the Controller's pending actions, and processes the events that they raise.
func (p *Producer) act() {
	p.stepping = true
	for done := 0; ; done++ { // the actions append to the events
		p.executeAll(p.controller.Act(p.loop.last))
		_, full := p.controller.Fullness()
		p.room.recent.observe(p.loop.last, full)
		if done == len(p.events) {
			break
		}
		p.controller.Take(p.loop.last, p.events[done])
	}
	p.table.observe(p.controller.DeclaredTasks())
	clear(p.events)
	p.events = p.events[:0]
	p.stepping = false
}

func (p *Producer) executeAll(todo *delivery.Todo) {
	if len(todo.Attempts) > 0 {
		p.queue.tasks.record(todo.Attempts, &p.ages)
	}
	for _, f := range todo.Failures {
		p.failureLog.add(p.options.Clock.Now(), f)
	}
	if p.tracer != nil {
		p.traceFailures(todo)
	}
	stored, settled := todo.Stored, todo.Settled
	for _, action := range todo.Actions {
		switch action.(type) {
		case delivery.TellStored:
			p.sendStored(&stored[0])
			stored = stored[1:]
		case delivery.TellSettled:
			p.waiters.settle(settled[0])
			settled = settled[1:]
		default:
			p.execute(action)
		}
	}
}

func (p *Producer) sendStored(to *delivery.StoredTo) {
	if to.Conn == p.submitterConn {
		p.queue.occurrences.add(queue.JobRef{MessageID: to.Stored.MessageID, StoreSeq: to.Stored.StoreSeq}, to.Stored.Verdict == protocol.StoredNew)
		p.submitter.stored(&to.Stored)
	} else if out, ok := p.producers[to.Conn]; ok {
		out.Offer(to.Stored)
	}
}

func (p *Producer) execute(action delivery.Action) {
	switch a := action.(type) {
	case delivery.LoadQueue:
		p.load(a)
	case delivery.ApplyBatch:
		p.apply(a)
	case delivery.ReadJobs:
		p.read(a)
	case delivery.ConfirmOwnership:
		p.confirmOwnership(a)
	case delivery.ToWorker:
		if out, ok := p.workers[a.Conn]; ok {
			out.Offer(a.Message)
		}
	case delivery.CloseWorker:
		if out, ok := p.workers[a.Conn]; ok {
			out.Close()
			delete(p.workers, a.Conn)
		}
	case delivery.ToProducer:
		if a.Conn == p.submitterConn {
			p.submitter.receive(a.Message)
		} else if out, ok := p.producers[a.Conn]; ok {
			out.Offer(p.forClient(a.Message))
		}
	case delivery.ResolveClaims:
		p.resolve(a)
	case delivery.SupersedeLetter:
		p.deadLetters.startSupersession(a)
	case delivery.Failed:
		p.failed(a)
	}
}

func (p *Producer) nextConn() delivery.ConnID { return delivery.ConnID(p.lastConn.Add(1)) }
