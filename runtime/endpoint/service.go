package endpoint

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/protocol/wire"
	"github.com/workpulling/workpulling/runtime/traffic"
	"github.com/workpulling/workpulling/runtime/transport"
)

// identityTimeout bounds the check of one peer (G-085).
const identityTimeout = 5 * time.Second

// Register serves WorkPulling on a gRPC server. ProducerOptions.Authenticator is required then.
func (p *Producer) Register(server grpc.ServiceRegistrar) {
	pb.RegisterWorkPullingServer(server, p.Service())
}

// Service returns the service that Register registers, for a server that switches between
// Producers.
func (p *Producer) Service() pb.WorkPullingServer { return service{producer: p} }

// LocalService is Service without authentication, for a listener that only trusted callers can
// reach. They all act as caller. It serves producer streams and refuses workers.
func (p *Producer) LocalService(caller transport.Submitter) pb.WorkPullingServer {
	return service{producer: p, caller: &caller}
}

// service implements the gRPC service of a Producer.
type service struct {
	pb.UnimplementedWorkPullingServer
	producer *Producer
	caller   *transport.Submitter // whom every caller acts as; nil where callers present a token
}

// Pull serves one worker's stream until either side ends it.
func (s service) Pull(stream pb.WorkPulling_PullServer) error {
	p := s.producer
	if s.caller != nil {
		return status.Error(codes.PermissionDenied, "workers bind over TLS, with the token of their pod")
	}
	worker, err := s.worker(stream.Context())
	if err != nil {
		return s.refuseWorker(stream, transport.AsRefusal(err))
	}
	transport.AnnounceFlow(stream, p.options.Flow)
	conn, out := p.nextConn(), transport.NewOutbox[protocol.ToWorker]()
	writer := workerWriter{stream: stream}
	out.Unhurried = writer.canDelay
	if !p.loop.post(func() { p.attachWorker(conn, worker, out) }) {
		return status.Error(codes.Unavailable, "the producer is stopping")
	}
	defer p.loop.post(func() { p.detachWorker(conn, worker.PodUID) })
	go traffic.Of(stream.Context()).Watch(stream.Context(), p.options.Clock, func(sample traffic.Sample) {
		if sample.Received || sample.Unread {
			p.loop.post(func() { p.workerSending(conn) })
		}
	})
	return serve(stream.Context(), out, writer.send, func() error { return s.receiveWorker(stream, conn, worker) })
}

// worker authenticates the peer.
func (s service) worker(ctx context.Context) (delivery.Worker, error) {
	token, err := transport.BearerOf(ctx)
	if err != nil {
		return delivery.Worker{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	worker, err := s.producer.options.Authenticator.AuthenticateWorker(ctx, token)
	if err != nil {
		return delivery.Worker{}, err
	}
	if refusal := s.producer.penalties.Check(worker.PodUID); refusal != nil {
		return delivery.Worker{}, refusal
	}
	return worker, nil
}

// refuseWorker waits for the registration, because the refusal must echo its nonce. It then sends
// the refusal and ends the stream.
func (s service) refuseWorker(stream pb.WorkPulling_PullServer, refusal *transport.Refusal) error {
	p := s.producer
	p.NoteRefusal(refusal)
	first := make(chan *pb.WorkerFrame, 1)
	go func() {
		if frame, err := stream.Recv(); err == nil {
			first <- frame
		}
		close(first)
	}()
	select {
	case frame := <-first:
		if message, err := wire.DecodeFromWorker(frame); err == nil {
			if register, ok := message.(protocol.RegisterConsumer); ok {
				writer := workerWriter{stream: stream}
				_ = writer.send(protocol.RegistrationRefused{
					Nonce: register.Nonce, Code: refusal.Code, Reason: refusal.Reason, RetryAfter: refusal.RetryAfter,
				})
			}
		}
	case <-p.options.Clock.After(identityTimeout):
	case <-p.loop.done:
	}
	return refusal.Status()
}

// NoteRefusal counts a refusal, and logs it at most once a minute for each label. Other packages,
// such as the HTTP intake, report their refusals here too.
func (p *Producer) NoteRefusal(refusal *transport.Refusal) {
	p.refused.Note(p.log, refusal, p.options.Clock.Now())
}

// receiveWorker hands the worker's messages to the loop.
func (s service) receiveWorker(stream pb.WorkPulling_PullServer, conn delivery.ConnID, worker delivery.Worker) error {
	p := s.producer
	budget := p.penalties.Budget(worker.PodUID)
	for {
		frame, err := stream.Recv()
		if err != nil {
			return err
		}
		message, err := wire.DecodeFromWorker(frame)
		wire.Recycle(frame)
		if err != nil {
			if refusal := budget.Spend(); refusal != nil {
				p.NoteRefusal(refusal)
				p.log.Info("a worker sends malformed frames and has to wait", "pod", worker.PodName, "podUID", worker.PodUID, "cause", err.Error())
				return refusal.Status()
			}
			continue
		}
		if register, ok := message.(protocol.RegisterConsumer); ok {
			if refusal, hangUp := s.admit(stream.Context(), worker, register.Incarnation); refusal != nil {
				p.NoteRefusal(refusal)
				p.loop.post(func() { p.refuseRegistration(conn, register.Nonce, refusal, hangUp) })
				continue
			}
		}
		if !p.loop.do(func() { p.fromWorker(conn, message) }) {
			return status.Error(codes.Unavailable, "the producer is stopping")
		}
	}
}

// admit checks that a process of the authenticated pod may register. hangUp is true if the
// registration names another pod, in which case the stream must be closed.
func (s service) admit(ctx context.Context, worker delivery.Worker, who protocol.Incarnation) (refusal *transport.Refusal, hangUp bool) {
	if who.PodUID != worker.PodUID {
		return &transport.Refusal{
			Code: protocol.RefusedIdentity, Label: transport.LabelPeerMismatch, RetryAfter: 10 * time.Second,
			Reason: "the registration names another pod than the token",
		}, true
	}
	incarnations, ok := s.producer.options.Authenticator.(transport.IncarnationAuthenticator)
	if !ok {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	if err := incarnations.AuthenticateIncarnation(ctx, worker, who.BootNonce); err != nil {
		return transport.AsRefusal(err), false
	}
	return nil, false
}

// refuseRegistration refuses one registration. An existing binding on the stream stays, because a
// refusal is no evidence that its worker is gone.
func (p *Producer) refuseRegistration(conn delivery.ConnID, nonce string, refusal *transport.Refusal, hangUp bool) {
	out, ok := p.workers[conn]
	if !ok {
		return
	}
	p.log.V(1).Info("refused a registration", "label", refusal.Label, "reason", refusal.Reason)
	out.Offer(protocol.RegistrationRefused{Nonce: nonce, Code: refusal.Code, Reason: refusal.Reason, RetryAfter: refusal.RetryAfter})
	if hangUp {
		out.Close()
	}
}

// serve runs the two directions of a stream and returns when either has ended. Returning ends the other.
func serve[M any](ctx context.Context, out *transport.Outbox[M], send func(...M) error, receive func() error) error {
	ended := make(chan error, 2)
	go func() { ended <- out.Run(ctx, send) }()
	go func() { ended <- receive() }()
	select {
	case err := <-ended:
		out.Abort(context.Canceled)
		return err
	case <-out.Aborted():
		return status.Error(codes.ResourceExhausted, out.Err().Error())
	}
}

func (p *Producer) attachWorker(conn delivery.ConnID, worker delivery.Worker, out *transport.Outbox[protocol.ToWorker]) {
	if p.stopping {
		out.Close()
		return
	}
	p.workers[conn] = out
	p.podStreams.add(worker.PodUID, podStream{conn, out})
	if p.failure == nil {
		p.step(delivery.WorkerConnected{Conn: conn, Worker: worker})
	}
}

func (p *Producer) detachWorker(conn delivery.ConnID, podUID string) {
	p.podStreams.remove(podUID, conn)
	delete(p.workers, conn)
	p.step(delivery.WorkerDisconnected{Conn: conn})
}

func (p *Producer) workerSending(conn delivery.ConnID) {
	if _, ok := p.workers[conn]; ok && p.failure == nil {
		p.step(delivery.WorkerSending{Conn: conn, Since: p.loop.last - traffic.Period})
	}
}

// fromWorker passes a worker's message to the Controller. If the flow has failed, it refuses
// registrations itself.
func (p *Producer) fromWorker(conn delivery.ConnID, message protocol.FromWorker) {
	out, ok := p.workers[conn]
	if !ok {
		return
	}
	if p.failure == nil {
		p.step(delivery.WorkerMessage{Conn: conn, Message: message})
		return
	}
	if register, ok := message.(protocol.RegisterConsumer); ok {
		out.Offer(protocol.RegistrationRefused{
			Nonce: register.Nonce, Code: protocol.RefusedUnavailable, RetryAfter: 2 * time.Second,
			Reason: "reliable delivery of this flow failed at stage " + string(p.failure.Stage),
		})
	}
}

// Produce serves one producer endpoint's stream.
func (s service) Produce(stream pb.WorkPulling_ProduceServer) error {
	p := s.producer
	submitter, err := s.submitter(stream.Context())
	if err != nil {
		refusal := transport.AsRefusal(err)
		p.NoteRefusal(refusal)
		return refusal.Status()
	}
	transport.AnnounceFlow(stream, p.options.Flow)
	stream = withUploadNotices(stream, p.options.Clock)
	conn, out, credits := p.nextConn(), transport.NewOutbox[protocol.ToProducer](), p.streamCredits(stream.Context())
	if !p.loop.post(func() { p.attachProducer(conn, out, credits) }) {
		return status.Error(codes.Unavailable, "the producer is stopping")
	}
	defer p.loop.post(func() {
		delete(p.producers, conn)
		p.step(delivery.ProducerDetached{Conn: conn})
	})
	spans := newStreamSpans(stream.Context(), p.tracer)
	defer spans.close()
	var batches atomic.Bool // the client has sent a batch, so it can also receive them
	return serve(stream.Context(), out,
		func(messages ...protocol.ToProducer) error {
			spans.answer(messages)
			return wire.Send(stream.Send, wire.EncodeToProducer(batches.Load(), messages...))
		},
		func() error {
			budget := p.penalties.Budget(submitter.Subject)
			pressure := backpressure{producer: p}
			silence := &silenceTimer{meter: traffic.Of(stream.Context()), expire: func() { out.Abort(errSilent) }}
			for {
				silence.start(time.Duration(p.streamTimeout.Load()))
				frame, err := stream.Recv()
				silence.stop()
				if err != nil {
					return err
				}
				if frame.GetBatch() != nil {
					batches.Store(true)
				}
				if err := p.fromProducer(conn, submitter, out, frame, budget, spans); err != nil {
					return err
				}
				if err := pressure.wait(stream.Context(), frame); err != nil {
					return err
				}
				wire.Recycle(frame)
			}
		})
}

// submitter identifies the caller, and refuses one that has to cool down.
func (s service) submitter(ctx context.Context) (transport.Submitter, error) {
	submitter, err := s.identify(ctx)
	if err != nil {
		return transport.Submitter{}, err
	}
	if refusal := s.producer.penalties.Check(submitter.Subject); refusal != nil {
		return transport.Submitter{}, refusal
	}
	return submitter, nil
}

func (s service) identify(ctx context.Context) (transport.Submitter, error) {
	if s.caller != nil {
		return *s.caller, nil
	}
	token, err := transport.BearerOf(ctx)
	if err != nil {
		return transport.Submitter{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	return s.producer.options.Authenticator.AuthenticateSubmitter(ctx, token, transport.VerbCreate)
}

// maxCreditsFactor is how many times StreamCredits a stream may ask for.
const maxCreditsFactor = 4

// streamCredits returns the bound on a stream's open submissions. A source needs more than other
// submitters, because each stays open until its broker has confirmed an acknowledgement.
func (p *Producer) streamCredits(ctx context.Context) int {
	if values := metadata.ValueFromIncomingContext(ctx, transport.CreditsKey); len(values) == 1 {
		if asked, err := strconv.Atoi(values[0]); err == nil && asked > 0 {
			return min(asked, maxCreditsFactor*p.options.StreamCredits)
		}
	}
	return p.options.StreamCredits
}

// attachedProducer is a producer endpoint's stream. It keeps its credits across a recovery.
type attachedProducer struct {
	*transport.Outbox[protocol.ToProducer]
	credits int
}

func (p *Producer) attachProducer(conn delivery.ConnID, out *transport.Outbox[protocol.ToProducer], credits int) {
	if p.stopping || !p.live() {
		out.Close()
		return
	}
	p.producers[conn] = attachedProducer{out, credits}
	p.step(delivery.ProducerAttached{Conn: conn, MaxCredits: credits, Notify: true})
}

// fromProducer passes the messages of a frame to the loop. Invalid submissions are refused
// individually. A returned error ends the stream.
func (p *Producer) fromProducer(
	conn delivery.ConnID, by transport.Submitter, out *transport.Outbox[protocol.ToProducer], frame *pb.ProducerFrame,
	budget *transport.Budget, spans *streamSpans,
) error {
	messages, malformed := wire.DecodeFromProducer(frame)
	for _, m := range malformed {
		if refusal := budget.Spend(); refusal != nil {
			p.NoteRefusal(refusal)
			return refusal.Status()
		}
		if m.Submission != nil {
			out.Offer(invalidRefusal(m))
		}
	}
	if len(messages) == 0 {
		return nil
	}
	spans.start(messages)
	owner := by.Owner()
	checked := make([]streamMessage, 0, len(messages))
	for _, message := range messages {
		c := streamMessage{message: message}
		if m, ok := message.(protocol.Produced); ok {
			var err error
			if c.schedule, err = p.scheduleOf(m.Job, owner); err == nil {
				err = AdmitChosenID(by, m.Job)
			}
			if err != nil {
				out.Offer(invalidRefusal(wire.Malformed{Submission: new(m), Err: err}))
				continue
			}
			c.digest = Digest(m.Job)
		}
		checked = append(checked, c)
	}
	if !p.loop.do(func() { p.stepFrame(conn, owner, checked) }) {
		return status.Error(codes.Unavailable, "the producer is stopping")
	}
	return nil
}

// AdmitChosenID checks a job's id. The app proves a hashed id with its key, which is removed from the job.
func AdmitChosenID(by transport.Submitter, job protocol.Job) error {
	err := by.CheckChosenID(job.MessageID)
	if err != nil && by.App && jobid.OfApp(job.Headers[jobid.KeyHeader]) == job.MessageID {
		delete(job.Headers, jobid.KeyHeader)
		return nil
	}
	return err
}
