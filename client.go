package workpulling

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/metadata"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/tracing"
	"github.com/workpulling/workpulling/runtime/transport"
)

// ClientOptions configure a Client. The zero values mean the defaults stated.
type ClientOptions struct {
	// Identity is the submitter's. Its Name is not used.
	Identity Identity
	// MaxPending is how many asynchronous submissions may be without an answer (1,024). The producer gives each client credit for 64 at a
	// time by default; the others wait here.
	MaxPending int
	// CreditWait is how long a call waits for a connection and for credit before it is refused (30 s).
	// If the queue does not respond, ErrUnavailable comes at most about a minute after CreditWait.
	CreditWait time.Duration
	// ManualAcknowledge makes every Receipt wait for Acknowledge, see ProducerOptions. At most 256
	// can be unacknowledged.
	ManualAcknowledge bool
	// StopGrace is how long Run goes on, at most, when its context has ended, to submit the jobs it has taken (5 s).
	// On a slow network, closing the connection takes up to 7 s more.
	StopGrace time.Duration
	// OnConfirmed, if set, is called for the flow's confirmed jobs, whoever submitted them, and may miss some. A flow in
	// Kubernetes needs deliveryConfirmation. Calls come one at a time, and may use the client. A panic is logged.
	// It misses confirmations while the client is disconnected, or if it is 4,096 behind and blocks for a second. To be
	// certain, use Lookup, or submit the job again and check for AlreadyConfirmed.
	OnConfirmed func(id string, sequence int64)
	// AllowWaitInJob lets the flow's own tasks wait for results. The pool stops once all its slots do so.
	AllowWaitInJob bool
	// Logger receives connection events and Submit's warning. The zero value discards the events, and warns through log/slog.
	Logger logr.Logger
	// TracerProvider records submissions; nil for none. See ProducerOptions.
	TracerProvider trace.TracerProvider
}

// Client submits jobs to a producer in another process. If a connection breaks, it sends the unanswered jobs
// again under the same IDs. All other operations, such as Lookup, share a second connection and need no Run. They too
// wait for CreditWait while the flow is unavailable. One that changes a stored job, such as Redrive, Cancel or Replace, is
// then sent only once, so after ErrUnavailable it may have taken effect.
//
// On a slow network, a client sends jobs in order, and waits while the producer reports that their bytes arrive.
// Answers that take more than a second also extend its timeouts, even if the queue is the cause. A slow network from
// the producer to the client can cause a *BackPressureError although the flow has room.
//
// A connection ends if a router or proxy delays its bytes for about 10 s. The time of a broken upload counts towards
// the timeouts of every waiting job. A job that no connection can carry fails with ErrUnavailable after 90 s, or when
// the connection that is open then breaks. The client tries it on one more connection, so it may still be stored, and
// continues with later jobs.
type Client struct {
	submitter
	jobClient
	life          *lifecycle
	endpoint      *endpoint.Client
	confirmations *confirmations // nil without OnConfirmed
	background    *backgroundRun // nil unless Connect has made the client
}

// backgroundRun is the Run that Connect starts. Client holds a pointer to it, and so stays comparable.
type backgroundRun struct {
	stop    context.CancelFunc
	running sync.WaitGroup
}

// Dial returns a client for the producer at an address. The client connects, and keeps reconnecting, during
// Run, so an unreachable address is no error here. [Connect] finds the address and calls Run for you.
func Dial(flow Flow, options ClientOptions) (*Client, error) {
	if flow.Address == "" {
		return nil, errors.New("workpulling: a client needs the address of a producer")
	}
	identity, err := options.Identity.orPod(runtimeconfig.Place{})
	if err != nil {
		return nil, err
	}
	peer, err := identity.peer(flow)
	if err != nil {
		return nil, err
	}
	return newClient(flow.Name, peer, options), nil
}

func newClient(flow string, peer transport.Peer, options ClientOptions) *Client {
	if options.MaxPending <= 0 {
		options.MaxPending = 1024
	}
	options.CreditWait = durationOr(options.CreditWait, 30*time.Second)
	if options.Logger.GetSink() == nil {
		options.Logger = logr.Discard()
	}
	peer.OnFlow = (&nameCheck{named: flow, log: options.Logger}).reached
	c := &Client{life: &lifecycle{startWait: options.CreditWait}}
	var onConfirmed func(protocol.DeliveryConfirmed)
	if options.OnConfirmed != nil {
		c.confirmations = newConfirmations(options.OnConfirmed, options.Logger)
		onConfirmed = c.confirmations.add
	}
	dial := endpoint.DialProducerPeer(func() transport.Peer { return peer })
	c.endpoint = endpoint.NewClient(endpoint.ClientOptions{
		Dial:       watched(&c.connection, dial, func(s endpoint.ProducerStream) endpoint.ProducerStream { return clientStream{s, &c.connection} }),
		Log:        options.Logger.WithValues("flow", flow),
		CreditWait: options.CreditWait, StopGrace: options.StopGrace,
		OnConfirmed: onConfirmed,
	})
	limits := jobs.RetryLimits{Unavailable: options.CreditWait, Full: options.CreditWait}
	c.jobClient = jobClient{jobs: jobs.Dial(peer, limits), flow: flow, allowWaitInJob: options.AllowWaitInJob, failed: new(failedBatches)}
	c.submitter = submitter{
		to: c.endpoint, unique: c.jobs, slots: semaphore.NewWeighted(int64(options.MaxPending)), manual: options.ManualAcknowledge,
		tracer: tracing.New(options.TracerProvider, flow), life: c.life, log: options.Logger,
		maxReceipts: maxClientReceipts, batchTurn: semaphore.NewWeighted(1), remote: true,
	}
	return c
}

// Close stops a client from [Connect] and waits for it, so that the producer receives its last
// acknowledgements before the program exits. Of a client from Dial, it closes only the connection of
// the operations that need no Run. The error is always nil.
func (c *Client) Close() error {
	if c.background != nil {
		c.background.stop()
		c.background.running.Wait()
	}
	c.jobs.Close()
	return nil
}

// Run connects and works until ctx ends. Then it takes no more jobs, submits those it has taken for up to StopGrace, and answers
// ErrUnavailable to the rest. It returns nil, and a second Run an error.
func (c *Client) Run(ctx context.Context) error {
	if err := c.life.start(); err != nil {
		return err
	}
	defer c.jobs.Close()
	if c.confirmations != nil {
		stop := c.confirmations.start()
		defer stop()
	}
	if c.manual {
		ctx = metadata.AppendToOutgoingContext(ctx, transport.CreditsKey, strconv.Itoa(c.maxReceipts))
	}
	return c.endpoint.Run(ctx)
}
