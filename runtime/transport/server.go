package transport

import (
	"crypto/tls"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"github.com/workpulling/workpulling/runtime/protocol/wire"
	"github.com/workpulling/workpulling/runtime/traffic"
)

// Keepalives detect half-open connections (B-170) on streams without the protocol's faster heartbeats.
const (
	serverKeepaliveTime = 5 * time.Second
	clientKeepaliveTime = 10 * time.Second // gRPC's minimum
	// keepaliveTimeout is also the socket's TCP_USER_TIMEOUT, after which the kernel resets a connection whose peer
	// takes no bytes. A transfer then starts again, so it must not be shorter than the default liveness deadline.
	keepaliveTimeout = 10 * time.Second
)

// windowBytes is the flow-control window of each stream and connection. It is fixed, because gRPC
// otherwise tunes it with a ping after every lone message, which costs more than the message. It
// allows 100 MB/s at a round trip of 10 ms, and limits a peer's unread data to 1 MiB plus one frame.
const windowBytes = 1 << 20

// MaxStreams is how many calls and streams a server takes on one connection. gRPC makes further ones wait.
const MaxStreams = 64

// NewServer returns a gRPC server with TLS and with limits on what one connection can consume.
func NewServer(config *tls.Config, options ...grpc.ServerOption) *grpc.Server {
	return grpc.NewServer(append([]grpc.ServerOption{
		grpc.Creds(traffic.Credentials(credentials.NewTLS(config))),
		grpc.ConnectionTimeout(10 * time.Second),
		grpc.ForceServerCodecV2(wire.Codec{}),
		grpc.MaxRecvMsgSize(wire.MaxMessageBytes),
		grpc.MaxSendMsgSize(wire.MaxMessageBytes),
		grpc.StaticStreamWindowSize(windowBytes),
		grpc.StaticConnWindowSize(windowBytes),
		grpc.ReadBufferSize(0), // TLS has a buffer of its own
		grpc.MaxHeaderListSize(64 << 10),
		grpc.MaxConcurrentStreams(MaxStreams),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: serverKeepaliveTime, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: clientKeepaliveTime / 2, PermitWithoutStream: true}),
	}, options...)...)
}
