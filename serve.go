package workpulling

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	"github.com/workpulling/workpulling/runtime/protocol/wire"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Serve runs the jobs of a WorkerPool that has `handler: {stream: {}}`. Call it once in each pod. It
// reconnects when the sidecar restarts, and logs to the default logger of log/slog.
//
// When ctx ends or the process receives SIGTERM or SIGINT, Serve takes no more jobs, tells the running
// handlers through [Draining], waits for them and returns nil. The signal ends nothing else, so exit then.
func Serve(ctx context.Context, handler Handler) error {
	socket := os.Getenv(runtimeconfig.EnvSocket)
	if socket == "" {
		return errors.New("workpulling: no sidecar offers jobs, because " + runtimeconfig.EnvSocket + " is not set; " +
			"run this program in a pool with `handler: {stream: {}}`, on a cluster or with `workpulling run`")
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, os.Interrupt)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process
	tasks := newTaskTable(handler)
	var logged string
	for ctx.Err() == nil {
		s := newAppStream(handler)
		s.tasks = tasks
		tasks.announceTo(s.announce)
		err := s.run(ctx, socket)
		isNew := s.welcomed || err.Error() != logged
		if backoff.Sleep(ctx, 250*time.Millisecond) && isNew {
			logged = err.Error()
			slog.Warn("workpulling: no stream to the sidecar; connecting again once no handler runs", "cause", err)
		}
		s.goroutines.Wait() // the next hello says that no earlier job runs
	}
	return nil
}

// appStream is one stream of the app API, with the attempts that it has delivered.
type appStream struct {
	handler    Handler
	tasks      *taskTable // nil in RunJob
	drain      *drainnotice.Tracker
	wake       chan struct{}    // there is something to send
	idle       chan *appAttempt // to the goroutines that have finished a job
	goroutines sync.WaitGroup
	welcomed   bool

	mu       sync.Mutex
	attempts map[uint64]*appAttempt
	reports  map[uint64]*appv1.Report // unsent; those of one attempt are merged
	outcomes []*appv1.Outcome         // unsent
	table    *protocol.TaskTable      // unsent
	leaving  bool
}

func newAppStream(handler Handler) *appStream {
	return &appStream{
		handler: handler, drain: drainnotice.NewTracker(clock.RealClock{}), wake: make(chan struct{}, 1), idle: make(chan *appAttempt),
		attempts: map[uint64]*appAttempt{}, reports: map[uint64]*appv1.Report{},
	}
}

// run receives until the stream ends, and returns why it did. That also ends the handlers' contexts.
func (s *appStream) run(ctx context.Context, socket string) error {
	conn, err := transport.Peer{Address: "unix:" + socket}.Connect()
	if err != nil {
		return err
	}
	defer conn.Close()
	defer close(s.idle)
	lifetime, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(ErrFenced)
	stream, err := appv1.NewWorkerClient(conn).Work(lifetime)
	if err != nil {
		return err
	}
	s.goroutines.Go(func() { s.send(stream) })
	defer context.AfterFunc(ctx, func() {
		s.update(func() { s.leaving = true })
		s.drain.Begin()
	})()
	for {
		frame, err := stream.Recv()
		if err != nil {
			return err
		}
		s.receive(lifetime, frame)
	}
}

func (s *appStream) receive(ctx context.Context, frame *appv1.SidecarFrame) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.welcomed = true
	if notice := frame.GetDrain(); notice.GetDraining() {
		var left *time.Duration
		if notice.DeadlineMilliseconds != nil {
			left = new(time.Duration(notice.GetDeadlineMilliseconds()) * time.Millisecond)
		}
		s.drain.Plan(left)
		s.drain.Begin()
	} else if notice != nil && !s.leaving {
		s.drain.Withdraw()
	}
	for _, d := range frame.GetDeliveries() {
		a := newAppAttempt(ctx, s, d)
		s.attempts[d.GetId()] = a
		select {
		case s.idle <- a: // a new goroutine would have to grow its stack
		default:
			s.goroutines.Go(func() {
				for ; a != nil; a = <-s.idle {
					a.run(appDelivery(a.delivery))
				}
			})
		}
	}
	for _, c := range frame.GetCancellations() {
		if a := s.attempts[c.GetDeliveryId()]; a != nil && c.GetReason() == appv1.CancelReason_CANCEL_REASON_REQUESTED {
			a.cancel(ErrCancelRequested)
		} else if a != nil {
			a.cancel(endpoint.ErrAbandoned)
		}
	}
	for _, reply := range frame.GetCheckpointReplies() {
		if a := s.attempts[reply.GetDeliveryId()]; a != nil && len(a.saving) > 0 {
			caller := <-a.saving
			caller <- reply
		}
	}
}

// update makes a change under the lock, and wakes the sender.
func (s *appStream) update(change func()) {
	s.mu.Lock()
	change()
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// announce queues a table of tasks, which no later outcome overtakes.
func (s *appStream) announce(table *protocol.TaskTable) { s.update(func() { s.table = table }) }

// send writes frames until the stream ends. Recv reports the cause of that.
func (s *appStream) send(stream appv1.Worker_WorkClient) {
	hello := &appv1.Hello{Version: 1, App: "go", Capabilities: append(protocol.CanCancel.Names(), drainnotice.Capability)}
	frame, full := s.nextFrame()
	frame.Hello = hello
	frame.EarlierEnded = true
	for {
		if frame.SizeVT() > 0 {
			if err := stream.Send(frame); err != nil {
				return
			}
		}
		if !full {
			select {
			case <-s.wake:
				runtime.Gosched() // lets the handlers that are about to finish share the frame
			case <-stream.Context().Done():
				return
			}
		}
		frame, full = s.nextFrame()
	}
}

// nextFrame takes as many unsent reports and outcomes as a frame holds. No outcome overtakes a report.
func (s *appStream) nextFrame() (frame *appv1.AppFrame, full bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	frame = &appv1.AppFrame{Leaving: s.leaving, Tasks: string(s.table.JSON())}
	s.table = nil
	room := wire.MaxFrameBytes
	for id, report := range s.reports {
		if room > 0 {
			room -= report.SizeVT()
			frame.Reports = append(frame.Reports, report)
			delete(s.reports, id)
		}
	}
	n := 0
	for ; n < len(s.outcomes) && room > 0; n++ {
		room -= s.outcomes[n].SizeVT()
	}
	frame.Outcomes = slices.Clone(s.outcomes[:n])
	s.outcomes = slices.Delete(s.outcomes, 0, n)
	return frame, room <= 0
}
