package flowstats

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Limits for callers, who are not authenticated yet. The report of a flow with 10,000 workers fits.
const (
	maxReportBytes   = 4 << 20
	maxHeaderBytes   = 64 << 10
	windowBytes      = 64 << 10
	maxStreams       = 16 // per connection; a producer opens one
	handshakeTimeout = 10 * time.Second
)

// Server is the gRPC service FlowStatsCollector. It passes the reports of authenticated producers to
// Registry.
type Server struct {
	protocolv1.UnimplementedFlowStatsCollectorServer

	Address  string
	TLS      *tls.Config
	Identify func(ctx context.Context) (Producer, error)
	Registry *Registry
	Log      logr.Logger
	// Flows, if set, is where the watermark in a flow's status is read from.
	Flows client.Reader
	// Refused counts the refused callers by reason.
	Refused transport.Refusals
	// Beside, if set, registers more services on the same port. ctx ends before the connections close.
	Beside func(ctx context.Context, registrar grpc.ServiceRegistrar)

	mu      sync.Mutex
	streams map[string]int // the number of open streams, by pod UID
}

// Start listens until ctx ends.
func (s *Server) Start(ctx context.Context) error {
	listener, err := net.Listen("tcp", s.Address)
	if err != nil {
		return fmt.Errorf("listening for flow statistics: %w", err)
	}
	return s.Serve(ctx, listener)
}

// Serve serves listener until ctx ends.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	server := grpc.NewServer(
		grpc.Creds(credentials.NewTLS(s.TLS)),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.ReadBufferSize(0),                   // TLS already buffers, and gRPC's 32 KiB would be held for each producer
		grpc.StaticStreamWindowSize(windowBytes), // a dynamic window costs a ping for each report
		grpc.MaxRecvMsgSize(maxReportBytes),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 10 * time.Second, Timeout: 10 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
	)
	protocolv1.RegisterFlowStatsCollectorServer(server, s)
	if s.Beside != nil {
		s.Beside(ctx, server)
	}
	stop := context.AfterFunc(ctx, server.Stop)
	defer stop()
	if err := server.Serve(listener); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		return fmt.Errorf("serving flow statistics: %w", err)
	}
	return nil
}

// NeedLeaderElection returns true, because the reports are needed where the reconcilers run.
func (s *Server) NeedLeaderElection() bool { return true }

// Report authenticates a producer, then records and acknowledges its reports until the stream ends.
func (s *Server) Report(stream grpc.BidiStreamingServer[protocolv1.FlowStats, protocolv1.FlowStatsAck]) error {
	producer, err := s.Identify(stream.Context())
	if err != nil {
		return s.TurnAway(transport.AsRefusal(err))
	}
	flow := types.NamespacedName{Namespace: producer.Namespace, Name: producer.Flow}
	s.streamOpened(producer.PodUID)
	defer s.streamClosed(flow, producer.PodUID)
	var previous *protocolv1.FlowStats
	for {
		stats, err := stream.Recv()
		if err != nil {
			// However the stream ends, the producer connects again.
			return nil
		}
		if stats.Namespace != producer.Namespace || stats.Flow != producer.Flow || stats.PodUid != producer.PodUID {
			return s.TurnAway(&transport.Refusal{
				Code: protocol.RefusedIdentity, Label: transport.LabelPeerMismatch,
				Reason: fmt.Sprintf("pod %s reports for flow %s/%s, which it does not serve", producer.Pod, stats.Namespace, stats.Flow),
			})
		}
		ack := &protocolv1.FlowStatsAck{WorkerFailures: s.Registry.workerFailures(flow, stats.UnexplainedWorkers)}
		if previous == nil || previous.Session != stats.Session {
			// Read first: accepting the report may replace the watermark with a regressed one.
			if ack.Watermark, err = s.storedWatermark(stream.Context(), stats); err != nil {
				return err
			}
		}
		previous = stats
		s.Registry.Accept(flow, stats)
		if err := stream.Send(ack); err != nil {
			return fmt.Errorf("acknowledging a report: %w", err)
		}
	}
}

func (s *Server) streamOpened(podUID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.streams == nil {
		s.streams = map[string]int{}
	}
	s.streams[podUID]++
}

// streamClosed disconnects the pod if this was its last stream. A producer may open a new one before
// the server notices the end of the old one.
func (s *Server) streamClosed(flow types.NamespacedName, podUID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.streams[podUID]--
	if s.streams[podUID] == 0 {
		delete(s.streams, podUID)
		s.Registry.Disconnect(flow, podUID)
	}
}

// TurnAway counts a refusal, logs it at most once a minute for each reason, and returns the gRPC error
// for it.
func (s *Server) TurnAway(refusal *transport.Refusal) error {
	s.Refused.Note(s.Log, refusal, time.Now()) //nolint:forbidigo // it only limits the rate of a log
	return refusal.Status()
}
