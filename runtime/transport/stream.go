package transport

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/protocol/wire"
	"github.com/workpulling/workpulling/runtime/traffic"
)

// CreditsKey is the metadata key with which a Produce stream asks for a different limit on its
// submissions that have no StoredAck yet. The producer may grant less.
const CreditsKey = "workpulling-credits"

// flowKey is the header in which a producer names its flow.
const flowKey = "workpulling-flow-bin"

// AnnounceFlow tells the peer of a server's stream which flow it has reached; see Peer.OnFlow.
func AnnounceFlow(stream grpc.ServerStream, flow string) {
	_ = grpc.SetHeader(stream.Context(), metadata.Pairs(flowKey, flow)) // a broken stream fails later
}

// flowReporter returns a function that calls OnFlow once. Call it after receiving a message, when
// reading the stream's header cannot block.
func (p Peer) flowReporter(stream grpc.ClientStream) func() {
	return sync.OnceFunc(func() {
		if header, err := stream.Header(); err == nil && p.OnFlow != nil {
			p.OnFlow(strings.Join(header.Get(flowKey), ""))
		}
	})
}

var errDialTimeout = errors.New("no connection within the dial timeout")

// openStream opens a stream on a new connection, within the dial timeout. It dials the Route's
// hint instead of Address if there is one. stop closes the stream and the connection.
func openStream[S any](ctx context.Context, p Peer, call func(context.Context, pb.WorkPullingClient) (S, error)) (stream S, stop func(), err error) {
	if hint := p.Route.takeHint(); hint != "" {
		p.Address = hint
	}
	conn, err := p.Connect()
	if err != nil {
		return stream, nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop = func() {
		cancel(context.Canceled)
		_ = conn.Close()
	}
	timer := time.AfterFunc(p.timeout(), func() { cancel(errDialTimeout) })
	stream, err = call(ctx, pb.NewWorkPullingClient(conn))
	if !timer.Stop() && err == nil {
		err = errDialTimeout
	}
	if err != nil {
		err = errors.Join(err, context.Cause(ctx)) // before stop sets a cause of its own
		stop()
		return stream, nil, fmt.Errorf("opening a stream to %s: %w", p.Address, err)
	}
	return stream, stop, nil
}

// WorkerStream is a worker's stream to a producer. Send and Recv may be used by one goroutine each.
type WorkerStream struct {
	stream     pb.WorkPulling_PullClient
	stop       func()
	route      *Route
	meter      *traffic.Meter
	reportFlow func()
}

// DialWorker opens a worker's stream, which ends when ctx does.
func (p Peer) DialWorker(ctx context.Context) (*WorkerStream, error) {
	stream, stop, err := openStream(ctx, p, func(ctx context.Context, c pb.WorkPullingClient) (pb.WorkPulling_PullClient, error) {
		return c.Pull(ctx)
	})
	if err != nil {
		return nil, err
	}
	return &WorkerStream{stream, stop, p.Route, traffic.Dialed(stream.Context()), p.flowReporter(stream)}, nil
}

// Send writes messages in order.
func (s *WorkerStream) Send(messages ...protocol.FromWorker) error {
	for _, message := range messages {
		frames := wire.EncodeFromWorker(message)
		for _, frame := range frames {
			s.meter.Queue(frame.SizeVT())
		}
		if err := wire.Send(s.stream.Send, frames); err != nil {
			return err
		}
	}
	return nil
}

// Recv waits for the next message. An error that wraps protocol.ErrInvalid leaves the stream usable.
// If a standby ended the stream, Recv stores the address that it named in the Route.
func (s *WorkerStream) Recv() (protocol.ToWorker, error) {
	frame, err := s.stream.Recv()
	if err != nil {
		s.route.setHint(ActiveOf(s.stream))
		return nil, err
	}
	s.reportFlow()
	defer wire.Recycle(frame)
	return wire.DecodeToWorker(frame)
}

// Close ends the stream and its connection.
func (s *WorkerStream) Close() { s.stop() }

// ProducerStream is a submitter's stream to a producer. Send and Recv may be used by one goroutine
// each.
type ProducerStream struct {
	stream         pb.WorkPulling_ProduceClient
	stop           func()
	acceptsBatches atomic.Bool // the producer has said that a frame may hold several messages
	reportFlow     func()
}

// DialProducer opens a submitter's stream, which ends when ctx does.
func (p Peer) DialProducer(ctx context.Context) (*ProducerStream, error) {
	stream, stop, err := openStream(ctx, p, func(ctx context.Context, c pb.WorkPullingClient) (pb.WorkPulling_ProduceClient, error) {
		return c.Produce(ctx)
	})
	if err != nil {
		return nil, err
	}
	return &ProducerStream{stream: stream, stop: stop, reportFlow: p.flowReporter(stream)}, nil
}

// Send writes messages in order, several per frame if the producer accepts that.
func (s *ProducerStream) Send(messages ...protocol.FromProducer) error {
	return wire.Send(s.stream.Send, wire.EncodeFromProducer(s.acceptsBatches.Load(), messages...))
}

// Recv waits for the next frame and returns its messages in order, which can be none. An error that wraps
// protocol.ErrInvalid leaves the stream usable.
func (s *ProducerStream) Recv() ([]protocol.ToProducer, error) {
	frame, err := s.stream.Recv()
	if err != nil {
		return nil, err
	}
	s.reportFlow()
	if wire.TakesBatches(frame) {
		s.acceptsBatches.Store(true)
	}
	defer wire.Recycle(frame)
	return wire.DecodeToProducer(frame)
}

// CloseSend ends the sending side. The producer ends the stream after reading what was sent.
func (s *ProducerStream) CloseSend() error { return s.stream.CloseSend() }

// Close ends the stream and its connection.
func (s *ProducerStream) Close() { s.stop() }
