package heap

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/tap"

	"github.com/workpulling/workpulling/internal/base/grpcconn"
)

// ForGRPC returns the listener and the options, Credentials among them, of a gRPC server. Only its
// connections without a call count against l, because a Pool counts the calls. A new connection has
// firstCall for its handshake and its first call before it is idle.
func (l *Listener) ForGRPC(inner credentials.TransportCredentials, firstCall time.Duration) (net.Listener, []grpc.ServerOption) {
	return grpcListener{l, firstCall}, []grpc.ServerOption{
		grpc.Creds(limitedCredentials{grpcconn.Credentials(inner, newMeteredConn), l}),
		// Unlike an interceptor, a tap sees the calls of every service. A stats handler would see each message.
		grpc.InTapHandle(func(ctx context.Context, _ *tap.Info) (context.Context, error) {
			c := connOf(ctx).limited
			c.addCalls(1)
			context.AfterFunc(ctx, func() { c.addCalls(-1) })
			return ctx, nil
		}),
	}
}

type grpcListener struct {
	*Listener
	firstCall time.Duration
}

// Accept implements net.Listener. It returns the bare connection, because gRPC sets TCP_USER_TIMEOUT
// only on a *net.TCPConn. limitedCredentials wraps it again.
func (l grpcListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := conn.(*limitedConn)
	c.idleSince.Store(int64(l.age() + l.firstCall))
	return c.Conn, nil
}

type limitedCredentials struct {
	credentials.TransportCredentials
	listener *Listener
}

// ServerHandshake implements credentials.TransportCredentials.
func (m limitedCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	m.listener.mu.Lock()
	c := m.listener.conns[raw]
	m.listener.mu.Unlock()
	if c == nil { // closed for another one
		return nil, nil, net.ErrClosed
	}
	conn, info, err := m.TransportCredentials.ServerHandshake(c)
	if err != nil {
		_ = c.Close() // gRPC closes only raw
		return nil, nil, err
	}
	conn.(*meteredConn).limited = c
	return conn, info, nil
}

// addCalls takes c out of the count while it has a call. Its return may exceed the bounds, which the
// next new connection restores.
func (c *limitedConn) addCalls(n int) {
	l := c.owner
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.calls += n; c.calls > 0 {
		l.remove(c)
	} else if !c.closed {
		c.idleSince.Store(int64(l.age()))
		l.add(c)
	}
}
