package workpulling

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/settings"
	"github.com/workpulling/workpulling/runtime/sharedsecret"
	"github.com/workpulling/workpulling/runtime/tracing"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Producer stores jobs and gives them to workers. Its submissions and other operations on jobs are those
// of Client, and it has every right.
type Producer struct {
	submitter
	jobClient
	life     *lifecycle
	options  ProducerOptions
	queue    queue.WorkQueue
	endpoint *endpoint.Producer
	listener net.Listener // nil without Listen
	server   *grpc.Server
	failed   chan delivery.Failed
}

// NewProducer opens the queue and the listener. Run does the rest, and closes both; call it also where ctx has ended by then.
func NewProducer(options ProducerOptions) (*Producer, error) {
	options.setDefaults()
	if options.Queue == nil {
		return nil, errors.New("workpulling: a producer needs a queue")
	}
	config := options.config()
	if err := options.validate(config); err != nil {
		return nil, err
	}
	if err := options.makeIdentity(); err != nil {
		return nil, err
	}
	p := &Producer{life: &lifecycle{startWait: options.CreditWait}, options: options, failed: make(chan delivery.Failed, 1)}
	ctx, cancel := context.WithTimeout(context.Background(), options.OpenTimeout)
	defer cancel()
	opened, err := options.Queue(ctx, options.Flow, config.DeduplicationWindow)
	if err != nil {
		return nil, fmt.Errorf("opening the queue of flow %q: %w", options.Flow, err)
	}
	if err := queue.CheckImplementation(opened); err != nil {
		return nil, errors.Join(fmt.Errorf("workpulling: %w", err), opened.Close())
	}
	p.queue = opened
	if err := p.listen(); err != nil {
		return nil, errors.Join(err, opened.Close())
	}
	var listeningSince time.Time
	if p.listener != nil {
		listeningSince = time.Now() //nolint:forbidigo // the endpoint runs on the real clock
	}
	_, shared := opened.(queue.Shared)
	p.endpoint = endpoint.NewProducer(endpoint.ProducerOptions{
		Config: config, Queue: opened, Owner: p.Address(), Shared: shared, Log: options.Logger,
		Intake:  delivery.SetIntake{Open: true, Dispatch: true},
		Credits: options.MaxPending, CreditWait: options.CreditWait, StopGrace: options.StopGrace,
		OnFailed:       func(f delivery.Failed) { p.failed <- f },
		Authenticator:  options.Authenticator,
		ListeningSince: listeningSince,
		TracerProvider: options.TracerProvider, Flow: options.Flow, Results: options.Results.bounds(),
	})
	server := p.jobServer(jobs.AsAdministrator(transport.Submitter{Subject: "the producer's program"}))
	server.InProcess = true
	loadTimeout := 2 * p.life.timeout() // once for the call of Run, and once for the load
	limits := jobs.RetryLimits{Unavailable: loadTimeout, Full: options.CreditWait}
	p.jobClient = jobClient{jobs: server.Client(limits), life: p.life, flow: options.Flow, allowWaitInJob: options.AllowWaitInJob, failed: new(failedBatches)}
	p.submitter = submitter{
		to: p.endpoint, unique: p.jobs, slots: semaphore.NewWeighted(int64(options.MaxPending)), manual: options.ManualAcknowledge,
		tracer: tracing.New(options.TracerProvider, options.Flow), life: p.life, log: options.Logger,
		maxReceipts: min(options.MaxPending, maxProducerReceipts), batchTurn: semaphore.NewWeighted(1),
	}
	return p, nil
}

func (p *Producer) jobServer(access jobs.Identify) *jobs.Server {
	return &jobs.Server{Producer: func() *endpoint.Producer { return p.endpoint }, Access: access, Log: p.options.Logger}
}

func (o *ProducerOptions) setDefaults() {
	o.Flow = cmp.Or(o.Flow, "jobs")
	o.OpenTimeout = settings.PositiveOr(o.OpenTimeout, 30*time.Second)
	o.MaxPending = settings.PositiveOr(o.MaxPending, endpoint.DefaultCredits)
	o.CreditWait = durationOr(o.CreditWait, 5*time.Second)
	if o.Logger.GetSink() == nil {
		o.Logger = logr.Discard()
	}
}

// makeIdentity sees to it that nothing listens without one.
func (o *ProducerOptions) makeIdentity() error {
	if o.Listen == "" || o.TLS != nil && o.Authenticator != nil {
		return nil
	}
	if o.SharedSecret == "" {
		return ErrNoIdentity
	}
	dir, err := sharedsecret.Make(o.SharedSecret, time.Now()) //nolint:forbidigo // dates a certificate
	if err != nil {
		return err
	}
	if o.TLS, err = dir.ServerTLS(); err != nil {
		return err
	}
	o.Authenticator, err = dir.Authenticator()
	return err
}

func (p *Producer) listen() error {
	if p.options.Listen == "" {
		return nil
	}
	listener, err := net.Listen("tcp", p.options.Listen)
	if err != nil {
		return fmt.Errorf("listening for workers: %w", err)
	}
	p.listener, p.server = listener, transport.NewServer(p.options.TLS)
	return nil
}

// Address is where the producer listens, "" where it does not.
func (p *Producer) Address() string {
	if p.listener == nil {
		return ""
	}
	return p.listener.Addr().String()
}

// closingTime is how long streams get to send what is queued.
const closingTime = 2 * time.Second

// Run works until ctx ends, and then stops in order: no new jobs, running handlers may confirm for StopGrace, what was written is durable, the
// queue is closed; it returns nil. It returns a *FailedError where the queue failed for good: another producer has taken it, or its
// data are damaged. A second Run returns an error.
func (p *Producer) Run(ctx context.Context) error {
	if err := p.life.start(); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	served, ended := make(chan error, 1), make(chan struct{})
	if p.server != nil {
		p.endpoint.Register(p.server)
		p.jobServer(jobs.ByToken(p.options.Authenticator)).Register(p.server)
		go func() {
			defer close(ended)
			served <- p.server.Serve(p.listener)
		}()
	}
	worked := make(chan struct{})
	go func() {
		defer close(worked)
		_ = p.endpoint.Run(ctx) // it returns nil
	}()
	var failure error
	select {
	case <-ctx.Done():
	case f := <-p.failed:
		failure = &FailedError{Stage: string(f.Stage), Cause: f.Cause}
	case err := <-served:
		failure = fmt.Errorf("serving workers: %w", err)
	}
	stop()
	p.jobs.Close()
	<-worked
	if p.server != nil {
		timer := time.AfterFunc(closingTime, p.server.Stop)
		p.server.GracefulStop()
		timer.Stop()
		<-ended
	}
	return errors.Join(failure, p.queue.Close())
}

// WaitConfirmed returns nil when a handler has confirmed the job and that is as durable as the queue, or a *DeadLetterError or ErrCancelled. ErrUnknown: it was
// settled so long ago that it is forgotten. ErrUnavailable: this producer ended first; the job is stored all the same.
func (p *Producer) WaitConfirmed(ctx context.Context, receipt Receipt) error {
	ctx, release := p.life.bound(ctx)
	defer release()
	settled, err := p.endpoint.Wait(ctx, queue.JobRef{MessageID: receipt.ID, StoreSeq: receipt.Sequence})
	if err != nil {
		return orNotStarted(ctx, translated(err))
	}
	if settled.Cancelled {
		return ErrCancelled
	}
	if settled.DeadLettered {
		return &DeadLetterError{Reason: settled.Reason}
	}
	return nil
}

// ProducerStats is what a producer has on its hands.
type ProducerStats struct {
	// Backlog counts stored jobs that no worker holds, those in a back-off included; InFlight those that a worker holds.
	Backlog, InFlight int
	// DeadLetters wait for a person.
	DeadLetters int64
	// Workers are taken in and alive.
	Workers int
	// Accepted, Confirmed and Redelivered count jobs since the start.
	Accepted, Confirmed, Redelivered uint64
	// QueueError is why the queue does not work now, for people; "" while it does.
	QueueError string
	// Stall is why stored jobs do not move, such as handlers that ignore their timeout; "" otherwise.
	Stall string
}

// Stats returns a snapshot; ErrUnavailable after Run has ended.
func (p *Producer) Stats(ctx context.Context) (ProducerStats, error) {
	ctx, release := p.life.bound(ctx)
	defer release()
	s, err := p.endpoint.Stats(ctx)
	if err != nil {
		return ProducerStats{}, orNotStarted(ctx, translated(err))
	}
	return ProducerStats{
		Backlog: s.BacklogJobs + s.DelayedJobs, InFlight: s.InFlight, DeadLetters: s.DeadLetters, Workers: len(s.Bindings),
		Accepted: s.Accepted, Confirmed: s.Confirmed, Redelivered: s.Redelivered, QueueError: s.QueueMessage, Stall: stallOf(s),
	}, nil
}

// stallOf includes what holds up only some keys, because the Go API has no other warnings.
func stallOf(s endpoint.ProducerStats) string {
	switch keys := s.TroubledKeys; {
	case s.Stall != "":
		return s.Stall
	case s.BlockedKeys > 0:
		return fmt.Sprintf("dead letters block the jobs of their keys, such as %q: redrive or drop those", keys.Blocked)
	case keys.HungWorker != "":
		return fmt.Sprintf("an abandoned handler on %s can hold up the jobs of key %q until it returns", keys.HungWorker, keys.Hung)
	}
	return ""
}
