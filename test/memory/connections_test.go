//go:build crash

package memory

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"

	"google.golang.org/grpc"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/protocol/wire"
	"github.com/workpulling/workpulling/runtime/transport"
)

// connect returns a gRPC connection that ends with the case.
func (r *run) connect(peer transport.Peer) *grpc.ClientConn {
	conn, err := peer.Connect()
	if err != nil {
		panic(err) // the address is invalid
	}
	context.AfterFunc(r.ctx, func() { conn.Close() })
	return conn
}

// produceShared is produce on a connection that all submitters share.
func produceShared(r *run, _ pod, first, count int) {
	r.produceOver(func(ctx context.Context) (endpoint.ProducerStream, error) {
		ctx, cancel := context.WithCancel(ctx)
		stream, err := pb.NewWorkPullingClient(r.shared()).Produce(ctx)
		if err != nil {
			cancel()
			return nil, err
		}
		return sharedStream{stream, cancel}, nil
	}, first, count)
}

// sharedStream is an endpoint.ProducerStream that does not own its connection.
type sharedStream struct {
	pb.WorkPulling_ProduceClient
	cancel context.CancelFunc
}

func (s sharedStream) Close() { s.cancel() }

func (s sharedStream) Send(messages ...protocol.FromProducer) error {
	return wire.Send(s.WorkPulling_ProduceClient.Send, wire.EncodeFromProducer(false, messages...))
}

func (s sharedStream) Recv() ([]protocol.ToProducer, error) {
	frame, err := s.WorkPulling_ProduceClient.Recv()
	if err != nil {
		return nil, err
	}
	return wire.DecodeToProducer(frame)
}

// readSlowly asks for more payloads than fit, and reads none. Once it has left, another caller must
// get one.
func readSlowly(r *run, flow pod) {
	conn, request := r.connect(r.peer(flow, r.token)()), &pb.GetPayloadRequest{MessageId: "0"}
	var readers sync.WaitGroup
	for range 2 * r.limit / r.payload {
		readers.Go(func() {
			call, err := conn.NewStream(r.ctx, &grpc.StreamDesc{}, pb.Jobs_GetPayload_FullMethodName)
			if err == nil && call.SendMsg(request) == nil {
				_, _ = call.Header() // of the response or of a refusal
			}
		})
	}
	readers.Wait()
	conn.Close()
	other := pb.NewJobsClient(r.connect(r.peer(flow, r.token)()))
	r.retry(func() bool {
		response, _ := other.GetPayload(r.ctx, request)
		return len(response.GetPayload()) == r.payload
	})
}

// stayIdle repeats a submission on each of many connections, from several loopback addresses, and
// leaves them open. Every other one speaks HTTP/2.
func stayIdle(r *run, flow pod) {
	const addresses, each = 4, 600
	header := http.Header{"Content-Type": {"text/plain"}, "Idempotency-Key": {fmt.Sprint(flow.Name, "-0")}}
	var callers sync.WaitGroup
	for address := range addresses {
		callers.Go(func() {
			dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+address))}}
			for n := range each {
				client := &http.Client{Transport: &http.Transport{
					TLSClientConfig: r.identity.ClientTLS(), DialContext: dialer.DialContext, ForceAttemptHTTP2: n%2 == 0,
				}}
				context.AfterFunc(r.ctx, client.CloseIdleConnections)
				r.retry(func() bool {
					status, _ := r.do(client, http.MethodPost, flow.url("/jobs"), header, bytes.NewReader(r.content))
					return status/100 == 2
				})
			}
		})
	}
	callers.Wait()
}

// stayIdleOverGRPC makes one call on each of many connections, from several loopback addresses, and
// leaves them open.
func stayIdleOverGRPC(r *run, flow pod) {
	const addresses, each = 4, 1000
	var callers sync.WaitGroup
	for address := range addresses {
		callers.Go(func() {
			dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+address))}}
			peer := r.peer(flow, r.token)()
			peer.DialContext = func(ctx context.Context, to string) (net.Conn, error) { return dialer.DialContext(ctx, "tcp", to) }
			for range each {
				client := pb.NewJobsClient(r.connect(peer))
				r.retry(func() bool {
					_, err := client.GetPayload(r.ctx, &pb.GetPayloadRequest{MessageId: "0"})
					return err == nil
				})
			}
		})
	}
	callers.Wait()
}
