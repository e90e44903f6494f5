package workpulling

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel/trace"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Flow is one stream of jobs to pull from.
type Flow struct {
	// Name is the flow's; it may be empty where Producer is set, or where there is one flow only.
	Name string
	// Address is host:port of the flow's producer, looked up for every connection.
	Address string
	// ServerName is the name in the producer's certificate, where it is another than the Identity says.
	ServerName string
	// Producer is that of the same process, in place of an address.
	Producer *Producer
}

// WorkerOptions configure a Worker. The zero value is good for a program that takes the place of the runtime in a worker's pod, where the
// operator has mounted what it needs.
//
// Such a program needs the sidecar's mounts and the variable POD_UID. It does not answer the operator's drain
// requests or probes, and does not track handlers across a restart, so prefer [Serve] in a pool.
type WorkerOptions struct {
	// Flows are what to pull from, with distinct names. Without any, they are those of the document that the operator mounts into the pod,
	// with its window, concurrency and handler timeout for what is zero here.
	Flows []Flow
	// Identity is needed for flows with an address.
	Identity Identity
	// Concurrency is the most handlers at a time, of all flows together (1).
	Concurrency int
	// Window is the most jobs that the worker holds of each flow, begun or not (50, or twice a
	// Concurrency above 50; at most 10,000). It also bounds the handlers of that flow.
	Window int
	// HandlerTimeout ends an attempt (5 min; below zero for never).
	HandlerTimeout time.Duration
	// DrainTimeout is how long handlers may go on when the context of Run has ended (20 s).
	// Their results must also reach the producer in that time. A job moves to another worker only after the producer's
	// Deadline if its handler still runs 5 s later, or if it was on its way over the network when the worker stopped.
	DrainTimeout time.Duration
	// Logger hears of connections and panics; the zero value is silent.
	Logger logr.Logger
	// Observe, where it is set, is called after each attempt: the place for metrics. At most
	// Concurrency calls run at a time, and Run waits for them. A slow one delays the job's result,
	// but counts against neither HandlerTimeout nor DrainTimeout. A panic in it is logged.
	Observe func(Attempt)
	// TracerProvider records each job's wait and attempts; nil for none. The handler's context then
	// holds the attempt's span.
	TracerProvider trace.TracerProvider
}

// Attempt is one call of a handler that has ended.
type Attempt struct {
	Flow, ID string
	// Number counts the tries of the job, from 1.
	Number int
	// Outcome is confirmed, nacked, rejected or delayed, or abandoned if the handler returned after
	// HandlerTimeout or DrainTimeout and did not confirm its job. It is fit for a label.
	Outcome string
	Took    time.Duration
}

// Worker pulls jobs and calls a handler for each.
type Worker struct {
	options     WorkerOptions
	handler     Handler
	tasks       *taskTable
	endpoint    *endpoint.Worker
	life        *lifecycle
	drain       *drainnotice.Tracker
	ended       atomic.Bool
	names       []*nameCheck
	connections []*connection
	observer    observer
	bootNonce   string
	local       []*Producer // those of this process
}

// RunWorker is NewWorker and Run in one.
func RunWorker(ctx context.Context, handler Handler, options WorkerOptions) error {
	worker, err := NewWorker(handler, options)
	if err != nil {
		return err
	}
	return worker.Run(ctx)
}

// NewWorker returns a worker that connects with Run. It fails where options contradict each other or name no identity.
func NewWorker(handler Handler, options WorkerOptions) (*Worker, error) {
	if handler == nil {
		return nil, errors.New("workpulling: a worker needs a handler")
	}
	if err := options.complete(runtimeconfig.Place{}); err != nil {
		return nil, err
	}
	w := &Worker{options: options, handler: handler, tasks: newTaskTable(handler), life: &lifecycle{}, bootNonce: endpoint.CryptoRandom{}.ID()}
	w.tasks.warn = options.Logger.Info
	sources, err := w.sources()
	if err != nil {
		return nil, err
	}
	config := options.config()
	w.observer = observer{
		hook: options.Observe, log: options.Logger, slots: make(chan struct{}, config.Concurrency), draining: make(chan struct{}),
	}
	if held := len(sources) * config.Window; held < options.Concurrency {
		options.Logger.Info("Window keeps the worker below its Concurrency; raise Window or add workers",
			"concurrency", options.Concurrency, "maxHandlers", held)
	}
	w.drain = drainnotice.NewTracker(clock.RealClock{})
	w.endpoint = endpoint.NewWorker(endpoint.WorkerOptions{
		Config:      config,
		Incarnation: protocol.Incarnation{PodUID: options.Identity.Name, BootNonce: w.bootNonce},
		Flows:       sources,
		Drain:       w.drain,
		Log:         options.Logger,

		TracerProvider: options.TracerProvider,
	})
	w.tasks.announceTo(w.endpoint.AnnounceTasks)
	w.endpoint.SetAppReady(true)
	return w, nil
}

// complete fills in what the pod says, and defaults.
func (o *WorkerOptions) complete(place runtimeconfig.Place) error {
	if len(o.Flows) == 0 {
		if err := o.fromPod(place); err != nil {
			return err
		}
	}
	remote := false
	for _, flow := range o.Flows {
		remote = remote || flow.Producer == nil
	}
	if remote {
		identity, err := o.Identity.orPod(place)
		if err != nil {
			return err
		}
		o.Identity = identity
	}
	if o.Identity.Name == "" {
		o.Identity.Name = madeUpName()
	}
	if err := protocol.CheckID("Identity.Name", o.Identity.Name); err != nil {
		return fmt.Errorf("workpulling: %w", err)
	}
	if o.DrainTimeout <= 0 {
		o.DrainTimeout = 20 * time.Second
	}
	if o.Logger.GetSink() == nil {
		o.Logger = logr.Discard()
	}
	return nil
}

// sources are the flows with a way to each.
func (w *Worker) sources() ([]endpoint.Source, error) {
	var sources []endpoint.Source
	names := map[string]bool{}
	for _, flow := range w.options.Flows {
		if flow.Name == "" && flow.Producer != nil {
			flow.Name = flow.Producer.options.Flow
		}
		if names[flow.Name] {
			return nil, fmt.Errorf("workpulling: the flow %q is there twice", flow.Name)
		}
		names[flow.Name] = true
		source := endpoint.Source{Flow: flow.Name, Handler: w.handlerOf(flow.Name, flow.Producer != nil)}
		check := &nameCheck{named: flow.Name, log: w.options.Logger}
		w.names = append(w.names, check)
		switch {
		case flow.Producer != nil:
			w.local = append(w.local, flow.Producer)
			check.reached(flow.Producer.options.Flow)
			name := w.options.Identity.Name
			source.Dial = flow.Producer.endpoint.Direct(delivery.Worker{PodUID: name, PodName: name})
		case flow.Address != "":
			peer, err := w.options.Identity.peer(flow)
			if err != nil {
				return nil, err
			}
			peer.OnFlow = check.reached
			source.Dial = endpoint.DialPeer(func() transport.Peer { return peer })
		default:
			return nil, fmt.Errorf("workpulling: the flow %q has neither an address nor a producer", flow.Name)
		}
		conn := &connection{flow: cmp.Or(flow.Name, flow.Address)}
		w.connections = append(w.connections, conn)
		source.Dial = watched(conn, source.Dial, func(s endpoint.Stream) endpoint.Stream { return workerStream{s, conn} })
		sources = append(sources, source)
	}
	return sources, nil
}

// Run pulls jobs until ctx ends. Then it asks for no more, gives back what has not begun, and lets running handlers finish for up to
// DrainTimeout; after that their contexts end too, it waits for them to return, and returns ErrNotDrained.
// Their jobs run again without using an attempt. A second Run returns an error.
func (w *Worker) Run(ctx context.Context) error {
	if err := w.life.start(); err != nil {
		return err
	}
	defer w.observer.calls.Wait()
	defer w.ended.Store(true)
	lifetime, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	w.endpoint.StartJobsUntil(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = w.endpoint.Run(lifetime) // it returns nil
	}()
	<-ctx.Done()
	w.drain.StopIn(w.options.DrainTimeout)
	w.endpoint.StartDrain()
	close(w.observer.draining)
	timer := time.NewTimer(w.options.DrainTimeout)
	defer timer.Stop()
	var err error
	select {
	case <-w.endpoint.Drained():
	case <-timer.C:
		status := w.endpoint.Status()
		err = fmt.Errorf("%w: %d running, %d unsettled", ErrNotDrained, status.Running, status.Unsettled)
		if status.Running > status.Hung {
			w.cutOff()
		}
	}
	stop()
	<-ended
	for _, p := range w.local {
		// Otherwise a job that was on its way here would wait for Deadline.
		if err == nil && p.life.started.Load() {
			p.endpoint.IncarnationOver(w.options.Identity.Name, w.bootNonce, "the worker has stopped")
		}
	}
	return err
}

// cutOffGrace is how long handlers can still save checkpoints after DrainTimeout. Together with the
// default of that, it fits a pod's default grace period.
const cutOffGrace = 5 * time.Second

// cutOff ends the handlers' contexts, and stays connected so that their jobs move at once.
func (w *Worker) cutOff() {
	w.endpoint.InterruptHandlers()
	select {
	case <-w.endpoint.Drained():
	case <-time.After(cutOffGrace):
	}
}

// WorkerStats is what a worker has on its hands and has done, of all flows together.
type WorkerStats struct {
	// Registered says that every flow's producer has taken the worker in and speaks to it.
	Registered bool
	// Running counts handlers in progress, Held the jobs that wait for a slot.
	Running, Held int
	// Started, Confirmed and Failed count attempts since the start.
	Started, Confirmed, Failed uint64
	// Refusal is why a producer does not take the worker in, for people; "" where none refuses.
	Refusal string
	// ConnectionError is why the last connection to a producer failed, for people; "" once it answers.
	ConnectionError string
	// WrongFlow says which producers serve another flow than Flow.Name; "" where none does. The worker
	// runs their jobs all the same.
	WrongFlow string
}

// Stats returns a snapshot.
func (w *Worker) Stats() WorkerStats {
	var s delivery.ConsumerStatus
	if w.life.started.Load() {
		s = w.endpoint.Status()
	}
	if w.ended.Load() {
		s.Registered, s.Running, s.Buffered = false, 0, 0
	}
	if s.LastRefusal != "" && slices.ContainsFunc(w.connections, func(c *connection) bool { return c.superseded.Load() }) {
		s.LastRefusal += fmt.Sprintf("; start this worker again with an Identity.Name other than %q", w.options.Identity.Name)
	}
	var wrong, failures []string
	for _, conn := range w.connections {
		if failure := conn.failure.Load(); failure != nil {
			failures = append(failures, conn.flow+": "+*failure)
		}
	}
	for _, check := range w.names {
		if mismatch := check.mismatch.Load(); mismatch != nil {
			wrong = append(wrong, *mismatch)
		}
	}
	return WorkerStats{
		Registered: s.Registered, Running: s.Running, Held: s.Buffered, WrongFlow: strings.Join(wrong, "; "),
		Started: s.Started, Confirmed: s.Confirmed, Failed: s.Nacked + s.Abandoned, Refusal: s.LastRefusal,
		ConnectionError: strings.Join(failures, "; "),
	}
}

// handlerOf is the handler for one flow's deliveries. Those of a producer in this process share
// their payload with it, so it is copied: a handler must not change what a later attempt receives.
func (w *Worker) handlerOf(flow string, inProcess bool) endpoint.Handler {
	return endpoint.HandlerFunc(func(ctx context.Context, d protocol.Delivery) endpoint.Result {
		outcome := protocol.Nacked // stands if the handler ends its goroutine
		if w.options.Observe != nil {
			began := time.Now() //nolint:forbidigo // a measurement, no decision
			defer func() {
				w.observer.observe(ctx, Attempt{
					Flow: flow, ID: d.Job.MessageID, Number: d.Attempt, Outcome: outcome.String(),
					Took: time.Since(began), //nolint:forbidigo // a measurement, no decision
				})
			}()
		}
		if inProcess {
			d.Job.Payload = bytes.Clone(d.Job.Payload)
		}
		result := w.handle(ctx, flow, d)
		late := ctx.Err() != nil && endpoint.AfterCancel(ctx).Err() != nil // past its timeout or the drain
		finished := result.Uninterrupted && !endpoint.AttemptOf(ctx).Cancelled()
		if late && !finished {
			result.Outcome = protocol.Abandoned
		}
		outcome = result.Outcome
		return result
	})
}

func (w *Worker) handle(ctx context.Context, flow string, d protocol.Delivery) (result endpoint.Result) {
	defer func() {
		if cause := recover(); cause != nil {
			err := fmt.Errorf("handler panicked: %v", cause)
			w.options.Logger.Error(err, "The attempt counts as failed", "flow", flow, "id", d.Job.MessageID, "stack", string(debug.Stack()))
			SetResult(ctx, textType, handlerStack())
			result = resultOf(err)
		}
	}()
	return runHandler(ctx, w.handler, deliveryOf(flow, d), producerView{tasks: w.tasks, limited: d.Limited, applied: d.Applied})
}
