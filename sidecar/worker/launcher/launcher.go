package launcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	"github.com/workpulling/workpulling/sidecar/worker/proctree"
)

// reconnectAfter is the pause between two streams.
const reconnectAfter = 250 * time.Millisecond

// Options configure Run.
type Options struct {
	// Socket is the sidecar's. The launcher keeps its own files in the same directory.
	Socket string
	// Argv is the program and its arguments.
	Argv []string
	// Environ is the environment that commands inherit.
	Environ []string
	// Log receives the launcher's messages and the standard error of the commands.
	Log io.Writer
	// Track, if set, is told of each new command, and its result is called when the job has ended.
	// Outside a container it lets the caller kill what a killed launcher leaves.
	Track func(*proctree.Tree) (untrack func())
}

type launcher struct {
	Options
	log     *log.Logger
	helpers *helperServer
	// shutdown is closed when the launcher is told to stop.
	shutdown <-chan struct{}
}

// Run takes jobs until ctx ends, and then sends SIGTERM to their commands and waits for them. It
// fails at once if the program is missing, so that a wrong image stops a rollout and costs no job
// an attempt.
func Run(ctx context.Context, options Options) error {
	if len(options.Argv) == 0 {
		return errors.New("no program is named")
	}
	if err := checkProgram(options.Argv[0]); err != nil {
		return fmt.Errorf("%s; check spec.handler.command.argv and the image", startFailure(options.Argv[0], err))
	}
	helpers, err := serveHelpers(options.Socket)
	if err != nil {
		return err
	}
	defer helpers.close()
	l := &launcher{Options: options, log: log.New(options.Log, "", 0), helpers: helpers, shutdown: ctx.Done()}
	var reported string
	for ctx.Err() == nil {
		welcomed, err := l.runStream(ctx)
		if !backoff.Sleep(ctx, reconnectAfter) {
			break // a sidecar that stops just before the launcher is not worth a message
		}
		if err != nil && (welcomed || err.Error() != reported) {
			reported = err.Error()
			l.log.Printf("launcher: %s; connecting again", reported)
		}
	}
	return nil
}

// session is one stream to the sidecar, and the attempts that it delivered.
type session struct {
	sending sync.Mutex
	stream  appv1.Worker_WorkClient
	leaving sync.Once

	mu       sync.Mutex
	attempts map[uint64]*attempt
	notice   *appv1.DrainNotice // the latest, or nil
}

// send drops the error of a broken stream, because Recv reports it with its cause.
func (s *session) send(frame *appv1.AppFrame) {
	s.sending.Lock()
	defer s.sending.Unlock()
	_ = s.stream.Send(frame)
}

// sayLeaving returns when the sidecar has been told that the launcher is stopping.
func (s *session) sayLeaving() {
	s.leaving.Do(func() { s.send(&appv1.AppFrame{Leaving: true}) })
}

func (s *session) find(id uint64) *attempt {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.attempts[id]
}

func (s *session) notify(notice *appv1.DrainNotice) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.notice = notice
	for _, a := range s.attempts {
		a.drain.notify(notice)
	}
}

// runStream works on one stream until it ends. The sidecar has then given up its deliveries, so
// their commands are stopped before runStream returns.
func (l *launcher) runStream(ctx context.Context) (welcomed bool, err error) {
	// The dialer takes the path as it is; a unix: target would be parsed as a URL.
	conn, err := grpc.NewClient("passthrough:///localhost", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", l.Socket)
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	if err != nil {
		return false, fmt.Errorf("preparing a connection to the sidecar: %w", err)
	}
	defer conn.Close()
	var running sync.WaitGroup
	defer running.Wait()
	lifetime, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(errSidecarLost)
	stream, err := appv1.NewWorkerClient(conn).Work(lifetime)
	if err != nil {
		return false, fmt.Errorf("opening a stream to the sidecar: %w", err)
	}
	s := &session{stream: stream, attempts: map[uint64]*attempt{}}
	// Without CanCancel, the sidecar would discard a success that follows a cancellation.
	hello := &appv1.Hello{Version: 1, App: "launcher", Capabilities: append(protocol.CanCancel.Names(), drainnotice.Capability)}
	s.send(&appv1.AppFrame{Hello: hello, EarlierEnded: true})
	defer context.AfterFunc(ctx, s.sayLeaving)()
	for {
		frame, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return welcomed, nil
		}
		if err != nil {
			return welcomed, fmt.Errorf("the stream to the sidecar ended: %w", err)
		}
		welcomed = true
		if notice := frame.GetDrain(); notice != nil {
			s.notify(notice)
		}
		for _, delivery := range frame.GetDeliveries() {
			l.start(lifetime, s, delivery, &running)
		}
		for _, cancellation := range frame.GetCancellations() {
			if a := s.find(cancellation.GetDeliveryId()); a != nil {
				a.stop(stopCause(cancellation.GetReason()))
			}
		}
		for _, reply := range frame.GetCheckpointReplies() {
			if a := s.find(reply.GetDeliveryId()); a != nil {
				a.checkpointAnswered(reply)
			}
		}
	}
}

// start runs a delivery in a goroutine of its own, and answers it.
func (l *launcher) start(lifetime context.Context, s *session, delivery *appv1.Delivery, running *sync.WaitGroup) {
	ctx, stop := context.WithCancelCause(lifetime)
	a := newAttempt(delivery, s.send, stop)
	s.mu.Lock()
	s.attempts[delivery.GetId()] = a
	if s.notice != nil {
		a.drain.notify(s.notice)
	}
	s.mu.Unlock()
	running.Go(func() {
		defer stop(nil)
		variables, revoke := l.helpers.admit(a)
		outcome := l.execute(ctx, a, delivery, environment(l.Environ, delivery, variables))
		revoke()
		outcome.ReplaceWorker = a.replaceWorker.Load()
		close(a.ended)
		s.mu.Lock()
		delete(s.attempts, delivery.GetId())
		s.mu.Unlock()
		if isClosed(l.shutdown) {
			s.sayLeaving() // first, or the sidecar would give the freed slot another job
		}
		s.send(&appv1.AppFrame{Outcomes: []*appv1.Outcome{outcome}})
	})
}

// Main is Run for the entrypoint of a container, until SIGTERM. It returns the exit code.
func Main(socket string, argv []string) int {
	if code, wasInit := runAsInit(); wasInit {
		return code
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if err := Run(ctx, Options{Socket: socket, Argv: argv, Environ: os.Environ(), Log: os.Stderr}); err != nil {
		fmt.Fprintln(os.Stderr, "launcher:", err)
		return 1
	}
	return 0
}
