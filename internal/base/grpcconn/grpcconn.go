// Package grpcconn wraps gRPC's connections above TLS, and finds the wrapper of a call's connection.
// gRPC shows a call only the connection's addresses, so the local address carries the wrapper.
package grpcconn

import (
	"context"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// Credentials passes each connection of a client or server through wrap, after its handshake.
// The LocalAddr method of what wrap returns must return an Addr.
func Credentials(inner credentials.TransportCredentials, wrap func(net.Conn) net.Conn) credentials.TransportCredentials {
	return wrapping{inner, wrap}
}

type wrapping struct {
	credentials.TransportCredentials
	wrap func(net.Conn) net.Conn
}

// ClientHandshake implements credentials.TransportCredentials.
func (w wrapping) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return w.finish(w.TransportCredentials.ClientHandshake(ctx, authority, raw))
}

// ServerHandshake implements credentials.TransportCredentials.
func (w wrapping) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return w.finish(w.TransportCredentials.ServerHandshake(raw))
}

// Clone implements credentials.TransportCredentials.
func (w wrapping) Clone() credentials.TransportCredentials {
	return wrapping{w.TransportCredentials.Clone(), w.wrap}
}

func (w wrapping) finish(conn net.Conn, info credentials.AuthInfo, err error) (net.Conn, credentials.AuthInfo, error) {
	if err != nil {
		return nil, nil, err
	}
	return w.wrap(conn), info, nil
}

// Addr is the local address of the connection inside Wrapper.
type Addr struct {
	net.Addr
	Wrapper net.Conn
}

// Of returns the wrapper of type C around the connection of a call, or nil if there is none.
func Of[C net.Conn](ctx context.Context) (none C) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return none
	}
	for address, ok := p.LocalAddr.(Addr); ok; address, ok = address.Addr.(Addr) {
		if wrapper, ok := address.Wrapper.(C); ok {
			return wrapper
		}
	}
	return none
}
