package producer

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/jobs"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

// services implements the gRPC services of a member, whether it leads or stands by. One instance
// serves workers, submitters and other members over TLS. Another serves the app container on a Unix
// socket.
type services struct {
	protocolv1.UnimplementedWorkPullingServer
	protocolv1.UnimplementedProducerMemberServer
	protocolv1.UnimplementedSourcesServer
	member *member
	memory memoryBounds
	// peer returns the connection settings for another member. On the socket they include this pod's
	// token.
	peer func(address string) transport.Peer
	// caller is whom the callers on the socket act as. It is nil over TLS, where callers present
	// tokens.
	caller *transport.Submitter
	// access identifies the callers of the service Jobs.
	access jobs.Identify
}

func (s *services) register(server *grpc.Server) {
	s.registerForApp(server)
	protocolv1.RegisterProducerMemberServer(server, s)
	protocolv1.RegisterSourcesServer(server, s)
}

// registerForApp registers the services that the app container's socket offers.
func (s *services) registerForApp(server grpc.ServiceRegistrar) {
	protocolv1.RegisterWorkPullingServer(server, s)
	operations := &jobs.Server{
		Producer: s.member.producer, Active: func() transport.Peer { return s.peer(s.active()) },
		Access: s.access, Log: s.member.log.WithName("jobs"), Bound: s.memory.boundCall, AdmitWait: s.memory.admitWaitingCall,
	}
	operations.Register(server)
}

// serviceOf returns p's gRPC service, without authentication on the socket.
func (s *services) serviceOf(p *endpoint.Producer) protocolv1.WorkPullingServer {
	if s.caller != nil {
		return p.LocalService(*s.caller)
	}
	return p.Service()
}

// Pull serves a worker, or tells it where the active producer is.
func (s *services) Pull(stream protocolv1.WorkPulling_PullServer) error {
	if p := s.member.producer(); p != nil {
		return serveWithin(s.memory.workers, stream, s.serviceOf(p).Pull)
	}
	return transport.RefuseAsStandby(stream, s.active())
}

// Produce serves a producer endpoint, or passes its stream on.
func (s *services) Produce(stream protocolv1.WorkPulling_ProduceServer) error {
	return serveWithin(s.memory.submitters, stream, func(stream protocolv1.WorkPulling_ProduceServer) error {
		if p := s.member.producer(); p != nil {
			return s.serviceOf(p).Produce(stream)
		}
		return transport.RelayProduce(stream, s.peer(s.active()))
	})
}

func (s *services) active() string {
	if v := s.member.view.Load(); v.alive {
		return v.owner.Streams
	}
	return ""
}

// Look answers another member's probe with this process's identity, its term (Turn), and how long
// its queue has been unavailable.
func (s *services) Look(context.Context, *protocolv1.LookRequest) (*protocolv1.MemberStatus, error) {
	m := s.member
	status := &protocolv1.MemberStatus{PodUid: m.self.PodUID, BootNonce: m.self.BootNonce}
	if term := m.term.Load(); term != nil && !term.fencedOut.Load() {
		status.Turn, status.TroubledMilliseconds = term.self.Turn, m.unavailableFor(term).Milliseconds()
	}
	return status, nil
}

// probeMember requests a member's status. It uses a new connection each time, to tell a dead process
// from a slow one.
func probeMember(ctx context.Context, peer transport.Peer) fencing.Answer {
	var refused atomic.Bool
	peer.DialContext = func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		refused.Store(errors.Is(err, syscall.ECONNREFUSED))
		return conn, err
	}
	conn, err := peer.Connect()
	if err != nil {
		return fencing.Answer{}
	}
	defer conn.Close()
	reply, err := protocolv1.NewProducerMemberClient(conn).Look(ctx, &protocolv1.LookRequest{})
	if err != nil {
		return fencing.Answer{Refused: refused.Load()}
	}
	return fencing.Answer{
		Heard: true, PodUID: reply.GetPodUid(), BootNonce: reply.GetBootNonce(), Turn: reply.GetTurn(),
		Troubled: time.Duration(reply.GetTroubledMilliseconds()) * time.Millisecond,
	}
}
