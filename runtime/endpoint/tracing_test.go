package endpoint_test

import (
	"context"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/tracing/tracingtest"
	"github.com/workpulling/workpulling/runtime/transport"
)

func tracedFlow(t *testing.T) (*flow, *tracingtest.Collector) {
	t.Helper()
	collector := tracingtest.NewCollector(t)
	f := newFlow(t, memoryQueue(t))
	f.options.TracerProvider, f.options.Flow = collector.Provider(t), "orders"
	f.options.Config.Deadline, f.options.CreditWait = time.Minute, time.Minute
	f.start(t)
	f.settled(t)
	return f, collector
}

// standby passes producer streams on to active.
type standby struct {
	pb.UnimplementedWorkPullingServer
	active transport.Peer
}

func (s standby) Produce(stream pb.WorkPulling_ProduceServer) error {
	return transport.RelayProduce(stream, s.active)
}

// throughStandby returns a peer that reaches the producer of f over a standby.
func throughStandby(t *testing.T, f *flow) transport.Peer {
	t.Helper()
	certificate, err := transport.NewCertificate(f.authority.Issue(t, serverName))
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, peer := transport.NewServer(transport.ServerTLS(certificate)), f.peer(t, "user:alice")
	pb.RegisterWorkPullingServer(server, standby{active: peer})
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	peer.Address = listener.Addr().String()
	return peer
}

func TestStreamMetadataIsTheParentOfJobsWithoutAContext(t *testing.T) {
	f, collector := tracedFlow(t)
	stream, err := throughStandby(t, f).DialProducer(metadata.AppendToOutgoingContext(t.Context(), "traceparent", tracingtest.Traceparent(1)))
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	messages, err := stream.Recv()
	if err != nil {
		t.Fatal(err)
	}
	session := messages[0].(protocol.RequestNext).Session
	own := jobNamed("own")
	own.Headers["traceparent"] = tracingtest.Traceparent(2)
	err = stream.Send(
		protocol.Produced{Session: session, Token: 1, Job: jobNamed("plain")},
		protocol.Produced{Session: session, Token: 2, Job: own},
		protocol.Produced{Session: session, Token: 1 << 40, Job: jobNamed("without credit")},
	)
	if err != nil {
		t.Fatal(err)
	}
	collector.Expect(t, "caller 1 > submit orders", "caller 2 > submit orders", "caller 1 > submit orders !no-credit")
}

func TestProducerRecordsTheAttemptOfALostWorker(t *testing.T) {
	f, collector := tracedFlow(t)
	newCrew().join(t, f, "w0", func(ctx context.Context, _ protocol.Delivery) endpoint.Result {
		<-ctx.Done()
		return endpoint.Result{Outcome: protocol.Nacked}
	})
	job := jobNamed("lost")
	job.Headers["traceparent"] = tracingtest.Traceparent(1)
	receipt, err := f.producer.Submit(t.Context(), job, endpoint.Digest(job))
	if err != nil {
		t.Fatal(err)
	}
	receipt.Acknowledge()
	eventually(t, "the job runs", func() bool {
		progress, err := f.producer.Progress(t.Context(), queue.JobRef{MessageID: "lost", StoreSeq: receipt.StoreSeq})
		return err == nil && progress.Running
	})
	f.producer.WorkerGone("w0", "its pod was deleted")
	collector.Expect(t, "caller 1 > nack orders #1 !worker-lost")
}
