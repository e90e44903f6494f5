package worker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/handler"
	"github.com/workpulling/workpulling/sidecar/telemetry"
	"github.com/workpulling/workpulling/sidecar/worker/appprobe"
)

// errNotStream refuses the stream of an app whose pool is configured for HTTP.
var errNotStream = errors.New("this worker posts its jobs over HTTP: set spec.handler.stream in its WorkerPool to have them on a stream")

// app is the sidecar's client of the user's app. The current configuration decides whether a job goes
// over HTTP or over a stream that the app has opened. A running job keeps its transport.
type app struct {
	http         *handler.HTTP
	streams      *handler.Streams
	probes       *appprobe.Monitor
	host         string
	target       atomic.Pointer[handler.Target]
	statuses     atomic.Pointer[map[int]protocol.Outcome] // the pool's outcomes for HTTP statuses
	streaming    atomic.Bool
	listening    atomic.Bool  // the app's port answered at the last check
	down         atomic.Bool  // a supervised app has no process, so whatever listens on its port is another program
	holds        atomic.Int32 // the app gets no jobs while this is above 0
	onLateAnswer func()
	portCheck    chan struct{}
	durations    *telemetry.HandlerSeconds
}

// appCallbacks let the app's handlers read the current settings and report events to the sidecar.
type appCallbacks struct {
	changed, earlierEnded    func()
	onLateAnswer             func()
	concurrency              func() int
	timeout, disconnectAfter func() time.Duration
	drain                    *drainnotice.Tracker
	drainSignal              func() string
	announce                 handler.Announce
}

func newApp(lifetime context.Context, log logr.Logger, doc runtimeconfig.Worker, host string, durations *telemetry.HandlerSeconds, callbacks appCallbacks) *app {
	a := &app{host: host, portCheck: make(chan struct{}, 1), durations: durations, onLateAnswer: callbacks.onLateAnswer}
	a.http = handler.New(lifetime, "/namespaces/"+doc.Namespace, a.currentTarget, a.checkPortNow)
	a.http.DisconnectAfter, a.http.Log = callbacks.disconnectAfter, log
	a.http.OutcomeOfStatus = func(status int) protocol.Outcome { return (*a.statuses.Load())[status] }
	a.http.ServePool(func() (concurrency int, flows []string) {
		for _, flow := range doc.AllFlows() { // a worker's flows never change
			flows = append(flows, flow.Name)
		}
		return callbacks.concurrency(), flows
	})
	a.http.ServeTasks(callbacks.announce)
	a.streams = handler.NewStreams(handler.StreamsOptions{
		Log: log, Namespace: doc.Namespace, Pool: doc.Pool, DisconnectAfter: callbacks.disconnectAfter,
		Concurrency: callbacks.concurrency, Timeout: callbacks.timeout, Changed: callbacks.changed, EarlierEnded: callbacks.earlierEnded,
		Drain: callbacks.drain, DrainSignal: callbacks.drainSignal, Announce: callbacks.announce,
	})
	return a
}

// configure applies the document's handler settings. With HTTP it refuses new streams, and ends the
// open ones once their jobs are answered.
func (a *app) configure(doc runtimeconfig.Worker) {
	statuses := map[int]protocol.Outcome{}
	for _, status := range doc.RejectStatuses {
		statuses[int(status)] = protocol.Rejected
	}
	for _, status := range doc.DelayStatuses {
		statuses[int(status)] = protocol.Delayed
	}
	a.statuses.Store(&statuses)
	streaming := doc.Handler == runtimeconfig.HandlerStream
	a.streaming.Store(streaming)
	if streaming {
		a.target.Store(&handler.Target{}) // no port to check
		a.listening.Store(false)
		a.streams.Refuse(nil)
	} else {
		a.target.Store(&handler.Target{Host: a.host, Port: doc.HandlerPort, Path: doc.HandlerPath})
		a.streams.Refuse(errNotStream)
	}
	a.checkPortNow()
}

func (a *app) currentTarget() handler.Target { return *a.target.Load() }

// checkPortNow asks for an immediate check of the app's port. It does not block.
func (a *app) checkPortNow() {
	select {
	case a.portCheck <- struct{}{}:
	default: // a check is already pending
	}
}

// ready returns nil if the app can take jobs, and otherwise the reason.
func (a *app) ready() error {
	if a.holds.Load() > 0 {
		return errors.New("a restart of the app was requested for a hung handler")
	}
	if err := a.reachable(); err != nil {
		return err
	}
	return a.probes.Err()
}

// syncProbes starts the probes once the app is reachable. An app that has closed its last stream
// may come back as a new process, so it has to pass them again.
func (a *app) syncProbes() {
	if a.reachable() == nil {
		a.probes.Start()
	} else if a.streaming.Load() {
		a.probes.Reset()
	}
}

// reachable returns nil if the app runs, and listens on its port or has a stream open.
func (a *app) reachable() error {
	switch {
	case a.down.Load():
		return errors.New("the app is not running")
	case a.streaming.Load() && !a.streams.Ready():
		return errors.New("the app has no stream open")
	case !a.streaming.Load() && !a.listening.Load():
		return fmt.Errorf("the app does not listen on %s", a.currentTarget().Address())
	}
	return nil
}

// concurrency returns poolLimit, or the capacity of the app's streams if that is lower.
func (a *app) concurrency(poolLimit int) int {
	if capacity := a.streams.Capacity(); a.streaming.Load() && capacity > 0 {
		return min(poolLimit, capacity)
	}
	return poolLimit
}

// handlerFor returns the handler that passes the jobs of one flow to the app.
func (a *app) handlerFor(namespace, flow string) endpoint.Handler {
	return &appHandler{app: a, http: a.http.From("/namespaces/" + namespace + "/flows/" + flow), stream: a.streams.For(flow).(startingHandler)}
}

type startingHandler interface {
	endpoint.Handler
	endpoint.Starter
}

// appHandler gives jobs to the app in the way that is configured, and times the answers.
type appHandler struct {
	app    *app
	http   endpoint.Handler
	stream startingHandler
}

var _ startingHandler = (*appHandler)(nil)

// Handle implements endpoint.Handler.
func (h *appHandler) Handle(ctx context.Context, d protocol.Delivery) endpoint.Result {
	current := h.http
	if h.app.streaming.Load() {
		current = h.stream
	}
	began := uptime()
	result := current.Handle(ctx, d)
	h.app.observeAnswer(ctx, result.Outcome, began)
	if result.Interrupted {
		<-time.After(exitPause)
		h.app.checkPortNow()
	}
	return result
}

// Start implements endpoint.Starter for an app that takes its jobs from streams.
func (h *appHandler) Start(ctx context.Context, d *protocol.Delivery, finish func(endpoint.Result)) (ended func()) {
	if !h.app.streaming.Load() {
		return nil
	}
	began := uptime()
	return h.stream.Start(ctx, d, func(result endpoint.Result) {
		h.app.observeAnswer(ctx, result.Outcome, began)
		finish(result)
	})
}

// observeAnswer records an attempt's duration, and reports an answer that came after its ctx had
// ended. It must run before the worker learns the outcome and frees the slot.
func (a *app) observeAnswer(ctx context.Context, outcome protocol.Outcome, began time.Duration) {
	a.durations.Observe(outcome, (uptime() - began).Seconds())
	if ctx.Err() != nil {
		a.onLateAnswer()
	}
}

var processStart = time.Now() //nolint:forbidigo // a measurement, no decision

// uptime reads only the monotonic clock, which costs half of time.Now.
func uptime() time.Duration { return time.Since(processStart) } //nolint:forbidigo // a measurement, no decision
