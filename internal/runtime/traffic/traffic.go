// Package traffic measures the bytes on a gRPC connection. gRPC shows a message only when all of it
// has arrived, and heartbeats wait behind it, so a large message on a slow network would look like silence.
package traffic

import (
	"context"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"k8s.io/utils/clock"
)

const (
	// Period is the time that one Sample covers.
	Period = 500 * time.Millisecond
	// noiseBytes is more than the heartbeats, pings and window updates of one Period.
	noiseBytes = 2 << 10
	// backlogBytes is more than a busy connection has unsent between two writes.
	backlogBytes = 64 << 10
)

// Sample describes one Period of a connection.
type Sample struct {
	// Received says that more than noise has arrived, and Sent that the peer has taken some of a Backlog.
	Received, Sent bool
	// Backlog says that messages waited to be written at both ends of the Period.
	Backlog bool
	// Unread says that this process does not read, so it cannot know whether the peer is silent.
	Unread bool
}

// Meter counts the bytes of one connection. A nil Meter reports nothing.
type Meter struct {
	net.Conn

	mu            sync.Mutex
	read, written int // since the last sample
	unsent        int
	hadBacklog    bool // at the last sample
	reading       bool
}

// Credentials gives each connection of a client or server a Meter.
func Credentials(inner credentials.TransportCredentials) credentials.TransportCredentials {
	return metered{inner}
}

type metered struct {
	credentials.TransportCredentials
}

// ClientHandshake implements credentials.TransportCredentials.
func (m metered) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return withMeter(m.TransportCredentials.ClientHandshake(ctx, authority, raw))
}

// ServerHandshake implements credentials.TransportCredentials.
func (m metered) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return withMeter(m.TransportCredentials.ServerHandshake(raw))
}

// Clone implements credentials.TransportCredentials.
func (m metered) Clone() credentials.TransportCredentials {
	return metered{m.TransportCredentials.Clone()}
}

func withMeter(conn net.Conn, info credentials.AuthInfo, err error) (net.Conn, credentials.AuthInfo, error) {
	if err != nil {
		return nil, nil, err
	}
	return &Meter{Conn: conn}, info, nil
}

// meterAddr leads from a stream to its connection.
type meterAddr struct {
	net.Addr
	meter *Meter
}

// Of returns the Meter of a stream's context, or nil if its connection has other Credentials.
func Of(ctx context.Context) *Meter {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	address := p.LocalAddr
	if outer, ok := address.(interface{ Unwrap() net.Addr }); ok {
		address = outer.Unwrap()
	}
	own, _ := address.(meterAddr)
	return own.meter
}

// LocalAddr implements net.Conn.
func (m *Meter) LocalAddr() net.Addr { return meterAddr{m.Conn.LocalAddr(), m} }

// Read implements net.Conn.
func (m *Meter) Read(p []byte) (int, error) {
	m.mu.Lock()
	m.reading = true
	m.mu.Unlock()
	n, err := m.Conn.Read(p)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.read, m.reading = m.read+n, false
	return n, err
}

// Write implements net.Conn.
func (m *Meter) Write(p []byte) (int, error) {
	n, err := m.Conn.Write(p)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.written, m.unsent = m.written+n, max(0, m.unsent-n)
	return n, err
}

// Queue counts a message that is about to be given to gRPC.
func (m *Meter) Queue(bytes int) {
	if m != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.unsent += bytes
	}
}

// Watch calls report after each Period until ctx ends. A Meter has one watcher.
func (m *Meter) Watch(ctx context.Context, c clock.Clock, report func(Sample)) {
	if m == nil {
		return
	}
	timer := c.NewTimer(Period)
	defer timer.Stop()
	for {
		select {
		case <-timer.C():
			report(m.sample())
			timer.Reset(Period)
		case <-ctx.Done():
			return
		}
	}
}

func (m *Meter) sample() Sample {
	m.mu.Lock()
	defer m.mu.Unlock()
	backlog := m.unsent > backlogBytes
	s := Sample{Received: m.read > noiseBytes, Backlog: backlog && m.hadBacklog, Unread: !m.reading}
	s.Sent = s.Backlog && m.written > noiseBytes // without a backlog, a local buffer may have taken the bytes
	m.read, m.written, m.hadBacklog = 0, 0, backlog
	return s
}
