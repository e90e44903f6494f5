package workpulling

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

// clientBed is a Client whose address leads to whichever producer the test chooses.
type clientBed struct {
	*Client
	secret  string
	address atomic.Pointer[string] // nil while the flow is down
	dials   atomic.Int64
	// refused receives a value for each dial that finds the flow down, if there is room.
	refused chan struct{}
}

func newClientBed(t *testing.T) *clientBed {
	b := &clientBed{secret: t.TempDir() + "/secret", refused: make(chan struct{}, 1)}
	peer, err := SharedSecret(b.secret, "shop").peer(Flow{Address: "127.0.0.1:1"})
	wantError(t, err, nil)
	peer.DialContext = func(ctx context.Context, _ string) (net.Conn, error) {
		if address := b.address.Load(); address != nil {
			b.dials.Add(1)
			return new(net.Dialer).DialContext(ctx, "tcp", *address)
		}
		select {
		case b.refused <- struct{}{}:
		default:
		}
		return nil, errors.New("the flow is down")
	}
	b.Client = newClient("shop", peer, ClientOptions{})
	t.Cleanup(func() { _ = b.Close() })
	return b
}

func (b *clientBed) start(t *testing.T) (p *Producer, stop func()) {
	p, err := NewProducer(ProducerOptions{
		Flow: "shop", Queue: Memory(), Results: ResultOptions{Retention: time.Hour}, NeverPause: true,
		Listen: "127.0.0.1:0", SharedSecret: b.secret, StopGrace: time.Millisecond,
	})
	wantError(t, err, nil)
	stop = background(t, p.Run)
	_, err = p.Capabilities(t.Context())
	wantError(t, err, nil)
	b.address.Store(new(p.Address()))
	return p, stop
}

// serve puts a server in front of the client, with the certificate of p.
func (b *clientBed) serve(t *testing.T, p *Producer, jobServer *jobs.Server) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	wantError(t, err, nil)
	server := transport.NewServer(p.options.TLS)
	jobServer.Register(server)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	b.address.Store(new(listener.Addr().String()))
}

var indexTask = NewTask[int, int]("index", nil)

// clientCalls have one call of each kind, and its answer in a flow without jobs.
var clientCalls = map[string]struct {
	call func(ctx context.Context, c *Client) error
	want error
}{
	"a unique job": {call: func(ctx context.Context, c *Client) error {
		return errorIn(indexTask.Submit(ctx, c, 1, JobOptions{Unique: true}))
	}},
	"a batch":   {call: func(ctx context.Context, c *Client) error { return errorIn(indexTask.Batch(ctx, c, []int{1})) }},
	"a look-up": {func(ctx context.Context, c *Client) error { return errorIn(c.LookupBatch(ctx, "a")) }, ErrUnknownBatch},
	"a result":  {func(ctx context.Context, c *Client) error { return errorIn(c.WaitResult(ctx, "a")) }, ErrUnknown},
	"a redrive": {func(ctx context.Context, c *Client) error { return c.Redrive(ctx, "a", "") }, ErrUnknown},
}

func errorIn[T any](_ T, err error) error { return err }

func TestCallsShareAConnection(t *testing.T) {
	for _, route := range []string{"direct", "through a standby"} {
		t.Run(route, func(t *testing.T) {
			b := newClientBed(t)
			p, _ := b.start(t)
			want := int64(1)
			if route != "direct" {
				active, err := SharedSecret(b.secret, "shop").peer(Flow{Address: p.Address()})
				wantError(t, err, nil)
				active.Token = nil
				active.DialContext = func(ctx context.Context, address string) (net.Conn, error) {
					b.dials.Add(1)
					return new(net.Dialer).DialContext(ctx, "tcp", address)
				}
				b.serve(t, p, &jobs.Server{Producer: func() *endpoint.Producer { return nil }, Active: func() transport.Peer { return active }})
				want++
			}
			var calls sync.WaitGroup
			for name, c := range clientCalls {
				calls.Go(func() {
					for range 10 {
						if err := c.call(t.Context(), b.Client); !errors.Is(err, c.want) {
							t.Errorf("%s: got %v, want %v", name, err, c.want)
						}
					}
				})
			}
			calls.Wait()
			equal(t, b.dials.Load(), want)
		})
	}
}

func TestCallsFollowATakeover(t *testing.T) {
	for name, c := range clientCalls {
		t.Run(name, func(t *testing.T) {
			b := newClientBed(t)
			_, stop := b.start(t)
			wantError(t, c.call(t.Context(), b.Client), c.want)
			b.address.Store(nil)
			stop()
			answer := make(chan error)
			go func() { answer <- c.call(t.Context(), b.Client) }()
			<-b.refused
			b.start(t)
			wantError(t, <-answer, c.want)
		})
	}
}

func TestCallsGiveUpOnAFlowThatIsDown(t *testing.T) {
	for name, c := range clientCalls {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				b := newClientBed(t)
				b.life.started.Store(true) // Submit would report that Run is missing
				wantFailureAfter := func(ctx context.Context, want time.Duration) {
					began := time.Now()
					err := c.call(ctx, b.Client)
					wantError(t, err, ErrUnavailable)
					contains(t, err.Error(), "the flow is down")
					equal(t, errors.Is(err, context.DeadlineExceeded), ctx.Err() != nil)
					equal(t, time.Since(began), want)
				}
				wantFailureAfter(t.Context(), 30*time.Second)
				brief, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				wantFailureAfter(brief, time.Second)
				wantError(t, b.Close(), nil)
				wantFailureAfter(t.Context(), 0)
			})
		})
	}
}

func TestResultRetriesForTwoMinutes(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		began := time.Now()
		_, err := Handle[int]{Client: newClientBed(t)}.Result(t.Context())
		wantError(t, err, ErrUnavailable)
		equal(t, time.Since(began), 2*time.Minute)
	})
}

func TestALostAnswerRepeatsOnlyWhatIsSafe(t *testing.T) {
	b := newClientBed(t)
	p, _ := b.start(t)
	var lost sync.Map
	lossy := p.jobServer(jobs.ByToken(p.options.Authenticator))
	lossy.Bound = func(ctx context.Context, call func() (any, error)) (any, error) {
		response, err := call()
		method, _ := grpc.Method(ctx)
		if _, again := lost.LoadOrStore(method, true); !again {
			return nil, status.Error(codes.Unavailable, "the answer was lost")
		}
		return response, err
	}
	b.serve(t, p, lossy)
	fanOut := newFanOutBed(p)
	fanOut.work(t)

	batch, err := fanOut.square.Batch(t.Context(), b, []int{-1})
	wantError(t, err, nil)
	equal(t, batch.Total, 1)
	members, _, err := b.ListJobs(t.Context(), JobFilter{Batch: batch.ID})
	wantError(t, err, nil)
	_, err = b.WaitResult(t.Context(), members[0].ID)
	equal(t, errors.As(err, new(*DeadLetterError)), true)

	wantError(t, b.Drop(t.Context(), members[0].ID, ""), ErrUnavailable)
	dropped, err := b.Lookup(t.Context(), members[0].ID)
	wantError(t, err, nil)
	equal(t, dropped.State, StateDropped)
}

func TestWaitsDoNotHoldUpOtherCalls(t *testing.T) {
	const waits = 2 * transport.MaxStreams
	b := newClientBed(t)
	p, _ := b.start(t)
	var arrived, ended sync.WaitGroup
	arrived.Add(waits)
	counting := p.jobServer(jobs.ByToken(p.options.Authenticator))
	counting.Bound = func(ctx context.Context, call func() (any, error)) (any, error) {
		if method, _ := grpc.Method(ctx); method == pb.Jobs_GetResult_FullMethodName {
			arrived.Done()
		}
		return call()
	}
	b.serve(t, p, counting)
	job, err := indexTask.Submit(t.Context(), b, 1, JobOptions{Unique: true})
	wantError(t, err, nil)
	for range waits {
		ended.Go(func() {
			if _, err := job.Result(t.Context()); !errors.Is(err, ErrCancelled) {
				t.Errorf("a wait ended with %v", err)
			}
		})
	}
	arrived.Wait()
	wantError(t, errorIn(b.Cancel(t.Context(), job.ID, "")), nil)
	ended.Wait()
	equal(t, b.dials.Load(), 3)
}
