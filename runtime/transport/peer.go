package transport

import (
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/workpulling/workpulling/runtime/protocol/wire"
	"github.com/workpulling/workpulling/runtime/traffic"
)

// DefaultDialTimeout limits one attempt, including name resolution and the TLS handshake, so that
// a dead address does not delay the next attempt.
const DefaultDialTimeout = 3 * time.Second

// Peer holds the address of a server and the settings for connecting to it.
type Peer struct {
	// Address is host:port. Every dial resolves the host, because a restarted pod has a new address.
	// Without TLS, it can be "unix:" and the path of a socket.
	Address string
	// TLS verifies the server, as ClientTLS does.
	TLS *tls.Config
	// TokenFile holds the bearer token. It is empty if the server asks for a certificate instead.
	TokenFile string
	// Token, if set, is used instead of TokenFile.
	Token TokenFunc
	// Timeout limits one attempt. Zero means DefaultDialTimeout.
	Timeout time.Duration
	// DialContext, if set, replaces the TCP dialer. Tests use it.
	DialContext func(ctx context.Context, address string) (net.Conn, error)
	// Route, if set, sends the next stream to the address that a standby named in its refusal.
	Route *Route
	// OnFlow, if set, receives the name of the producer's flow before the first message of each
	// stream, or "" if the producer does not announce it.
	OnFlow func(name string)
}

// Connect returns a connection that dials at its first call. After a failure, callers close it and
// connect again instead of relying on gRPC's retries.
func (p Peer) Connect() (*grpc.ClientConn, error) {
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(traffic.Credentials(credentials.NewTLS(p.TLS.Clone()))),
		grpc.WithDisableServiceConfig(),
		grpc.WithDefaultCallOptions(
			grpc.ForceCodecV2(wire.Codec{}), grpc.MaxCallRecvMsgSize(wire.MaxMessageBytes), grpc.MaxCallSendMsgSize(wire.MaxMessageBytes),
		),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: clientKeepaliveTime, Timeout: keepaliveTimeout}),
		grpc.WithConnectParams(grpc.ConnectParams{
			MinConnectTimeout: p.timeout(),
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
		}),
		grpc.WithStaticStreamWindowSize(windowBytes),
		grpc.WithStaticConnWindowSize(windowBytes),
		grpc.WithReadBufferSize(0),
		grpc.WithIdleTimeout(0),
		grpc.WithNoProxy(),
	}
	switch {
	case p.Token != nil:
		options = append(options, grpc.WithPerRPCCredentials(p.Token))
	case p.TokenFile != "":
		options = append(options, grpc.WithPerRPCCredentials(TokenFile(p.TokenFile)))
	}
	dial := p.DialContext
	if dial == nil {
		dial = dialAny
	}
	target := p.Address
	if path, ok := strings.CutPrefix(p.Address, "unix:"); ok && p.TLS == nil {
		target = "localhost" // gRPC would parse the path as a URL
		dial = func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", path)
		}
		// No TLS layer buffers the reads, and the kernel reports a dead peer without pings.
		options = append(options, grpc.WithTransportCredentials(traffic.Credentials(insecure.NewCredentials())),
			grpc.WithReadBufferSize(32<<10), grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: math.MaxInt64}))
	}
	options = append(options, grpc.WithContextDialer(dial))
	conn, err := grpc.NewClient("passthrough:///"+target, options...)
	if err != nil {
		return nil, fmt.Errorf("preparing the connection to %s: %w", p.Address, err)
	}
	return conn, nil
}

func (p Peer) timeout() time.Duration {
	if p.Timeout > 0 {
		return p.Timeout
	}
	return DefaultDialTimeout
}
