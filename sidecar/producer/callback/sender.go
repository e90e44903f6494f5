package callback

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// loadPoll is the pause between checks of whether the queue is loaded.
const loadPoll = 100 * time.Millisecond

// Flow is where outcomes come from; *endpoint.Producer is one.
type Flow interface {
	// Capabilities fails until the queue is loaded.
	Capabilities(ctx context.Context) (protocol.Capabilities, error)
	ListCallbacks(ctx context.Context, after int64, limit int) ([]queue.Callback, int64, error)
	RemoveCallbacks(ctx context.Context, numbers []int64) error
	Results(ctx context.Context, messageIDs []string, maxBytes int64) ([]queue.StoredResult, error)
}

// Options configure a Sender.
type Options struct {
	Namespace, Flow, QueueID string
	// SecretFile holds the signing secret, if the Receiver has one. It may change at any time.
	SecretFile string
	// Token is sent as a bearer token unless it is empty.
	Token string
	// Intakes replaces Token and Transport for a URL that names a flow.
	Intakes Intakes
	Log     logr.Logger
	// Transport defaults to a copy of http.DefaultTransport.
	Transport http.RoundTripper
}

// Receiver says where outcomes go.
type Receiver struct {
	URL string
	// Secret names the signing secret in messages. Requests are signed unless it is empty.
	Secret string
}

// Status describes the outcomes that are not delivered yet.
type Status struct {
	// Pending is at least 1 while outcomes may exist that were not counted yet, so that a flow is not
	// deleted with them.
	Pending int64
	// Failure says why callbacks fail, or is empty.
	Failure string
	// Remedy is empty if the receiver or its URL needs repair.
	Remedy string
}

// Sender delivers outcomes.
type Sender struct {
	options Options
	clock   clock.PassiveClock
	woken   chan struct{}

	mu      sync.Mutex
	to      Receiver
	status  Status
	wakes   uint64 // calls of Wake
	counted uint64 // wakes when status.Pending was read
}

// New returns a Sender without a URL.
func New(options Options) *Sender {
	if options.Transport == nil {
		transport := http.DefaultTransport.(*http.Transport).Clone()
		transport.MaxIdleConnsPerHost = 2 * maxRequests
		options.Transport = transport
	}
	return &Sender{options: options, clock: clock.RealClock{}, woken: make(chan struct{}, 1)}
}

// SetReceiver changes the receiver. Without a URL, pending outcomes stay in the queue.
func (s *Sender) SetReceiver(to Receiver) {
	s.mu.Lock()
	changed := to != s.to
	if changed {
		s.to, s.status = to, Status{}
		s.wakes++
	}
	s.mu.Unlock()
	if changed {
		signal(s.woken)
	}
}

// Wake tells the Sender of new outcomes. It does not block.
func (s *Sender) Wake() {
	s.mu.Lock()
	s.wakes++
	s.mu.Unlock()
	signal(s.woken)
}

// Status returns the zero value while there is no URL.
func (s *Sender) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.to.URL == "" {
		return Status{}
	}
	status := s.status
	if s.counted != s.wakes {
		status.Pending = max(status.Pending, 1)
	}
	return status
}

// Run delivers the outcomes of flow until ctx ends.
func (s *Sender) Run(ctx context.Context, flow Flow) {
	// A queue that is still loading is no failure of the callback.
	for ctx.Err() == nil {
		if _, err := flow.Capabilities(ctx); err == nil {
			break
		}
		wait(ctx, nil, loadPoll)
	}
	for ctx.Err() == nil {
		if to, _ := s.state(); to.URL != "" {
			runSession(ctx, s, flow, to)
		} else {
			wait(ctx, s.woken, time.Hour)
		}
	}
}

func (s *Sender) state() (to Receiver, wakes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.to, s.wakes
}

// publish sets the status, unless the receiver has changed since.
func (s *Sender) publish(to Receiver, status Status, counted uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case to != s.to:
		return
	case status.Failure != "" && s.status.Failure == "":
		s.options.Log.Error(errors.New(status.Failure), "callbacks fail; the outcomes stay in the queue and are retried")
	case status.Failure == "" && s.status.Failure != "":
		s.options.Log.Info("callbacks are delivered again")
	}
	s.status, s.counted = status, counted
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func wait(ctx context.Context, woken <-chan struct{}, limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-woken:
	case <-timer.C:
	}
}
