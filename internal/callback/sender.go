package callback

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sync/errgroup"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	pageSize    = 64
	concurrency = 8
	// The pause after a failure doubles from minPause to maxPause.
	minPause = time.Second
	maxPause = 30 * time.Second
	// loadPoll is the pause between checks of whether the queue is loaded.
	loadPoll = 100 * time.Millisecond
)

// Flow is where outcomes come from; *endpoint.Producer is one.
type Flow interface {
	// Capabilities fails until the queue is loaded.
	Capabilities(ctx context.Context) (protocol.Capabilities, error)
	ListCallbacks(ctx context.Context, after int64, limit int) ([]queue.Callback, int64, error)
	RemoveCallbacks(ctx context.Context, numbers []int64) error
	Result(ctx context.Context, messageID string) (queue.StoredResult, error)
}

// Options configure a Sender.
type Options struct {
	Namespace, Flow string
	// Token is sent as a bearer token unless it is empty.
	Token string
	Log   logr.Logger
	// Transport defaults to a copy of http.DefaultTransport.
	Transport http.RoundTripper
}

// Status describes the outcomes that are not delivered yet.
type Status struct {
	// Pending is at least 1 while outcomes may exist that were not counted yet, so that a flow is not
	// deleted with them.
	Pending int64
	// Failure says why callbacks fail, or is empty.
	Failure string
}

// Sender delivers outcomes. One loop tries each new outcome once, and another retries the rest.
type Sender struct {
	options Options
	client  *http.Client
	// added and failed wake the two loops.
	added, failed chan struct{}

	mu      sync.Mutex
	url     string
	tried   int64 // the highest number that had its first try
	status  Status
	wakes   uint64 // calls of Wake
	counted uint64 // wakes when status.Pending was read
}

// New returns a Sender without a URL.
func New(options Options) *Sender {
	if options.Transport == nil {
		transport := http.DefaultTransport.(*http.Transport).Clone()
		transport.MaxIdleConnsPerHost = 2 * concurrency
		options.Transport = transport
	}
	return &Sender{
		options: options, added: make(chan struct{}, 1), failed: make(chan struct{}, 1),
		client: &http.Client{
			Transport: options.Transport, Timeout: requestTimeout,
			// A redirect would turn the POST into a GET, whose 200 would count as a delivery.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// SetURL changes the receiver. Without one, pending outcomes stay in the queue.
func (s *Sender) SetURL(url string) {
	s.mu.Lock()
	changed := url != s.url
	if changed {
		s.url, s.tried, s.status = url, 0, Status{}
	}
	s.mu.Unlock()
	if changed {
		s.Wake()
	}
}

// Wake tells the Sender of new outcomes. It does not block.
func (s *Sender) Wake() {
	s.mu.Lock()
	s.wakes++
	s.mu.Unlock()
	signal(s.added)
}

// Status returns the zero value while there is no URL.
func (s *Sender) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.url == "" {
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
	defer s.client.CloseIdleConnections()
	// A queue that is still loading is no failure of the callback.
	for pause := time.Duration(0); sleep(ctx, pause); pause = loadPoll {
		if _, err := flow.Capabilities(ctx); err == nil {
			break
		}
	}
	var loops sync.WaitGroup
	loops.Go(func() { s.sendNew(ctx, flow) })
	loops.Go(func() { s.retryFailed(ctx, flow) })
	loops.Wait()
}

// sendNew gives each outcome its first try. It slows down only while the receiver is unavailable.
func (s *Sender) sendNew(ctx context.Context, flow Flow) {
	for pause := time.Duration(0); sleep(ctx, pause); {
		url, tried := s.position()
		page := s.sendPage(ctx, flow, url, tried, func(int64) bool { return true })
		s.advance(url, page.last)
		if page.failure != nil {
			signal(s.failed)
		}
		switch {
		case page.delivered == 0 && errors.Is(page.failure, errUnavailable):
			pause = longer(pause)
		case page.last == 0:
			pause = 0
			wait(ctx, s.added, maxPause)
		default:
			pause = 0
		}
	}
}

// retryFailed cycles through the outcomes whose first try failed. It pauses after each page without
// a success, and after each cycle.
func (s *Sender) retryFailed(ctx context.Context, flow Flow) {
	var after int64
	for pause := minPause; sleep(ctx, pause); {
		url, tried := s.position()
		page := s.sendPage(ctx, flow, url, after, func(number int64) bool { return number <= tried })
		switch {
		case page.delivered > 0:
			pause = 0
		case page.failure != nil:
			pause = longer(pause)
		case after == 0:
			// The time limit also finds outcomes whose numbers a restored queue has issued again.
			s.noteRecovery(url, tried)
			pause = minPause
			wait(ctx, s.failed, maxPause)
		}
		after = 0
		if page.full {
			after = page.last
		}
	}
}

// pageResult is what became of one page of outcomes.
type pageResult struct {
	last      int64 // the highest number that was tried, or 0
	full      bool
	delivered int
	failure   error // the last one
}

// sendPage posts the selected outcomes of the page that follows after, and removes the delivered ones.
func (s *Sender) sendPage(ctx context.Context, flow Flow, url string, after int64, selected func(int64) bool) (page pageResult) {
	if url == "" {
		return page
	}
	defer func() {
		if page.failure != nil && ctx.Err() == nil {
			s.noteFailure(url, page.failure)
		}
	}()
	callbacks, err := s.list(ctx, flow, after)
	if err != nil {
		return pageResult{failure: queueError(err)}
	}
	var posts errgroup.Group
	posts.SetLimit(concurrency)
	errs := make([]error, 0, len(callbacks))
	for _, callback := range callbacks {
		if !selected(callback.Number) {
			break
		}
		// Results are read one at a time, because each may have several MiB.
		body, err := encode(ctx, flow, s.options, callback)
		errs = append(errs, err)
		if result := &errs[len(errs)-1]; err == nil {
			posts.Go(func() error {
				*result = s.post(ctx, url, callback, body)
				return nil
			})
		}
	}
	_ = posts.Wait() // errs has the errors

	var delivered []int64
	for i, err := range errs {
		page.last = callbacks[i].Number
		if err == nil {
			delivered = append(delivered, page.last)
		} else {
			page.failure = err
		}
	}
	page.full = len(errs) == pageSize
	if len(delivered) == 0 {
		return page
	}
	if err := flow.RemoveCallbacks(ctx, delivered); err != nil {
		page.failure = queueError(err)
		return page
	}
	page.delivered = len(delivered)
	return page
}

// list reads a page and notes how many outcomes are pending.
func (s *Sender) list(ctx context.Context, flow Flow, after int64) ([]queue.Callback, error) {
	s.mu.Lock()
	wakes := s.wakes
	s.mu.Unlock()
	callbacks, pending, err := flow.ListCallbacks(ctx, after, pageSize)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && wakes >= s.counted {
		s.status.Pending, s.counted = pending, wakes
	}
	return callbacks, err
}

func (s *Sender) position() (url string, tried int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.url, s.tried
}

// advance notes first tries, unless the URL has changed since.
func (s *Sender) advance(url string, tried int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if url == s.url {
		s.tried = max(s.tried, tried)
	}
}

func (s *Sender) noteFailure(url string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if url != s.url {
		return
	}
	if s.status.Failure == "" {
		s.options.Log.Error(err, "callbacks fail; the outcomes stay in the queue and are retried")
	}
	s.status.Failure = err.Error()
}

// noteRecovery clears the failure once no outcome up to tried is left. A first try that has failed
// since wakes the retry loop, which notes that failure again.
func (s *Sender) noteRecovery(url string, tried int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if url == s.url && s.status.Failure != "" && (tried > 0 || s.status.Pending == 0) {
		s.options.Log.Info("callbacks are delivered again")
		s.status.Failure = ""
	}
}

func queueError(err error) error {
	return fmt.Errorf("the queue is %w: %w", errUnavailable, err)
}

func longer(pause time.Duration) time.Duration { return min(max(2*pause, minPause), maxPause) }

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// sleep reports whether ctx is still running after d.
func sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		wait(ctx, nil, d)
	}
	return ctx.Err() == nil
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
