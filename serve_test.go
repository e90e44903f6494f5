package workpulling

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.opentelemetry.io/otel/trace"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	"github.com/workpulling/workpulling/sidecar/handler"
	"github.com/workpulling/workpulling/sidecar/socket"
)

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func contains(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("%q lacks %q", got, want)
	}
}

func background(t *testing.T, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var running sync.WaitGroup
	running.Go(func() { _ = run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func newTestProducer(t *testing.T) *Producer {
	p, err := NewProducer(ProducerOptions{Flow: "shop", Queue: Memory(), Results: ResultOptions{Retention: time.Hour}, NeverPause: true, StopGrace: time.Millisecond})
	wantError(t, err, nil)
	background(t, p.Run)
	return p
}

// servedApp is Serve on the socket of the sidecar's streams.
type servedApp struct {
	*handler.Streams
	drain               *drainnotice.Tracker
	stopApp, stopSocket func()
}

func newServedApp(announce handler.Announce) *servedApp {
	app := &servedApp{drain: drainnotice.NewTracker(clock.RealClock{})}
	app.Streams = handler.NewStreams(handler.StreamsOptions{Drain: app.drain, Announce: announce})
	return app
}

func serveApp(t *testing.T, h Handler) *servedApp { return newServedApp(nil).serve(t, h) }

func (app *servedApp) serve(t *testing.T, h Handler) *servedApp {
	t.Setenv(runtimeconfig.EnvSocket, filepath.Join(testkit.SocketDir(t), "s%"))
	app.listen(t)
	app.stopApp = background(t, func(ctx context.Context) error { return Serve(ctx, h) })
	testkit.Eventually(t, "the app opens a stream", app.Ready)
	return app
}

func (app *servedApp) listen(t *testing.T) {
	server, err := socket.Serve(os.Getenv(runtimeconfig.EnvSocket), handler.MaxAppFrameBytes, app.Register)
	wantError(t, err, nil)
	app.stopSocket = background(t, func(ctx context.Context) error { return server.Run(ctx, 0) })
}

func (app *servedApp) deliver(ctx context.Context) <-chan endpoint.Result {
	result := make(chan endpoint.Result, 1)
	go func() { result <- app.For("shop").Handle(ctx, protocol.Delivery{}) }()
	return result
}

// workers run a handler in both ways, with a default timeout.
var workers = map[string]func(*testing.T, *Producer, Handler, time.Duration){
	"Worker": func(t *testing.T, p *Producer, h Handler, timeout time.Duration) {
		background(t, func(ctx context.Context) error {
			return RunWorker(ctx, h, WorkerOptions{Flows: []Flow{{Producer: p}}, HandlerTimeout: timeout})
		})
	},
	"Serve": func(t *testing.T, p *Producer, h Handler, timeout time.Duration) {
		config := delivery.DefaultConsumerConfig()
		config.HandlerTimeout = timeout
		var worker *endpoint.Worker
		app := newServedApp(func(table *protocol.TaskTable) { worker.AnnounceTasks(table) })
		worker = endpoint.NewWorker(endpoint.WorkerOptions{
			Config: config, Incarnation: protocol.Incarnation{PodUID: "w", BootNonce: "1"},
			Flows: []endpoint.Source{{Flow: "shop", Handler: app.For("shop"), Dial: p.endpoint.Direct(delivery.Worker{PodUID: "w", PodName: "w"})}},
		})
		app.serve(t, h)
		worker.SetAppReady(true)
		background(t, worker.Run)
	},
}

func TestTasksInServeAndInAWorker(t *testing.T) {
	for name, work := range workers {
		t.Run(name, func(t *testing.T) {
			resume := NewTask("resume", func(ctx context.Context, in string) (string, error) {
				if d := CurrentJob(ctx); d.LastAttempt {
					return fmt.Sprint(string(d.Checkpoint), d.Attempt), nil
				}
				tooLarge := SaveCheckpoint(ctx, make([]byte, 1<<20+1))
				equal(t, []bool{errors.Is(tooLarge, ErrInvalid), errors.Is(tooLarge, ErrRejected)}, []bool{true, true})
				equal(t, SaveCheckpoint(ctx, make([]byte, 1<<20)), nil)
				equal(t, errors.Join(SaveCheckpoint(ctx, nil), QueueCheckpoint(ctx, []byte("old")), SaveCheckpoint(ctx, []byte(in))), nil)
				return "", errors.New("not UTF-8: \xff")
			}, TaskOptions{Attempts: 2, InitialBackoff: time.Millisecond})
			causes := make(chan error) // holds the handler until Cancel has returned
			block := func(ctx context.Context, message string) (struct{}, error) {
				ReportProgress(ctx, 50, message)
				<-ctx.Done()
				causes <- context.Cause(ctx)
				return struct{}{}, nil
			}
			long := NewTask("long", block)
			limited := NewTask("limited", func(ctx context.Context, _ string) (struct{}, error) {
				return block(ctx, "not UTF-8: \xff")
			}, TaskOptions{Attempts: 1, Timeout: time.Millisecond})
			ctx := t.Context()
			p := newTestProducer(t)
			work(t, p, Tasks(resume, long, limited), time.Hour)

			resumed, err := resume.Submit(ctx, p, "step")
			wantError(t, err, nil)
			text, err := resumed.Result(ctx)
			wantError(t, err, nil)
			equal(t, text, "step2")

			handle, err := long.WithID("mine").Submit(ctx, p, "half", JobOptions{Key: "acme"})
			wantError(t, err, nil)
			testkit.Eventually(t, "the progress shows", func() bool {
				status, _ := p.Lookup(ctx, "mine")
				return status.Progress.Message == "half" && status.Options.Key == "acme"
			})
			_, err = p.Cancel(ctx, handle.ID, "")
			wantError(t, err, nil)
			wantError(t, <-causes, ErrCancelRequested)
			_, err = handle.Result(ctx)
			wantError(t, err, nil) // a success counts after a cancellation

			handle, err = limited.Submit(ctx, p, "step")
			wantError(t, err, nil)
			wantError(t, <-causes, context.DeadlineExceeded)
			_, err = handle.Result(ctx)
			contains(t, fmt.Sprint(err), "task's timeout")
		})
	}
}

func TestServeOutcomes(t *testing.T) {
	next := make(chan func() error, 1)
	app := serveApp(t, func(context.Context, Delivery) error { return (<-next)() })
	for _, c := range []struct {
		do    func() error
		want  endpoint.Result
		stack bool
	}{
		{func() error { panic("oops") }, endpoint.Result{Outcome: protocol.Nacked, Reason: "handler panicked: oops"}, true},
		{func() error { runtime.Goexit(); return nil }, endpoint.Result{Outcome: protocol.Nacked, Reason: "the handler ended its goroutine"}, true},
		{func() error { return Reject(nil) }, endpoint.Result{Outcome: protocol.Rejected, Reason: "rejected"}, false},
		{func() error { return RetryAfter(time.Minute, nil) }, endpoint.Result{Outcome: protocol.Delayed, Reason: "asked for later", RetryAfter: time.Minute}, false},
	} {
		next <- c.do
		got := <-app.deliver(t.Context())
		if c.stack {
			contains(t, strings.Split(string(got.Output.Body), "\n")[1], "serve_test.go:")
			got.Output = nil
		}
		equal(t, got, c.want)
	}
}

func TestServeDrainsReconnectsAndStops(t *testing.T) {
	started := make(chan context.Context)
	app := serveApp(t, func(ctx context.Context, _ Delivery) error {
		draining, _ := Draining(ctx)
		started <- ctx
		select {
		case <-draining:
		case <-ctx.Done():
		}
		return ctx.Err()
	})
	result := app.deliver(t.Context())
	ctx := <-started
	app.drain.Plan(new(time.Hour))
	app.drain.Begin()
	equal(t, (<-result).Outcome, protocol.Confirmed)
	_, deadline := Draining(ctx)
	equal(t, time.Until(deadline).Round(time.Minute), time.Hour)
	app.drain.Withdraw()

	result = app.deliver(t.Context())
	ctx = <-started
	app.stopSocket()
	equal(t, (<-result).Interrupted, true)
	wantError(t, SaveCheckpoint(ctx, nil), ErrFenced)

	app.listen(t)
	testkit.Eventually(t, "the app reconnects", app.Ready)
	result = app.deliver(t.Context())
	<-started
	app.stopApp()
	equal(t, (<-result).Outcome, protocol.Confirmed)
}

func TestServeSaysWhyItHasNoJobs(t *testing.T) {
	t.Setenv(runtimeconfig.EnvSocket, "")
	contains(t, fmt.Sprint(Serve(t.Context(), Tasks())), "stream: {}")

	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	wantError(t, err, nil)
	defer file.Close()
	defer log.SetOutput(log.Writer())
	log.SetOutput(file)
	serveApp(t, Tasks()).Refuse(errors.New("the pool uses HTTP"))
	testkit.Eventually(t, "the refusal is logged", func() bool { return strings.Contains(testkit.Tail(file.Name()), "the pool uses HTTP") })
}

func TestLargeResultsTravelInSeparateFrames(t *testing.T) {
	s := newAppStream(nil)
	large := &appv1.Outcome{Output: make([]byte, protocol.MaxResultBytes)}
	s.outcomes = []*appv1.Outcome{large, large, {}}
	for _, wantFull := range []bool{true, true, false} {
		frame, full := s.nextFrame()
		equal(t, len(frame.GetOutcomes()), 1)
		equal(t, full, wantFull)
	}
}

func TestTaskContinuesTheSubmittersTrace(t *testing.T) {
	task := NewTask("trace", func(ctx context.Context, _ struct{}) (string, error) {
		return trace.SpanContextFromContext(ctx).TraceID().String(), nil
	})
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}})
	p := newTestProducer(t)
	handle, err := task.Submit(trace.ContextWithSpanContext(t.Context(), span), p, struct{}{})
	wantError(t, err, nil)
	job, err := p.ReadJob(t.Context(), handle.ID)
	wantError(t, err, nil)
	equal(t, string(RunJob(t.Context(), Tasks(task), Delivery{Job: job}).Output.Body), span.TraceID().String())
}
