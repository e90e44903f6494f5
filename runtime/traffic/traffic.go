// Package traffic measures the bytes on a gRPC connection. gRPC shows a message only when all of it
// has arrived, and heartbeats wait behind it, so a large message on a slow network would look like silence.
package traffic

import (
	"context"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/base/grpcconn"
)

const (
	// Period is the time that one Sample covers.
	Period = 500 * time.Millisecond
	// NoiseBytes is more than the heartbeats, pings and window updates of one Period.
	NoiseBytes = 2 << 10
	// unsentBytes is more than a busy connection has unsent between two writes.
	unsentBytes = 64 << 10
)

// Sample describes one Period of a connection.
type Sample struct {
	// Received says that more than noise has arrived, and Sent that the peer has taken some of the Unsent messages.
	Received, Sent bool
	// Unsent says that messages waited to be written at both ends of the Period.
	Unsent bool
	// Unread says that this process does not read, so it cannot know whether the peer is silent.
	Unread bool
}

// Meter counts the bytes of one connection. A nil Meter reports nothing.
type Meter struct {
	net.Conn

	mu            sync.Mutex
	read, written int // since the last sample
	unsent        int
	totalRead     int64
	hadUnsent     bool // at the last sample
	reading       bool
}

// Credentials gives each connection of a client or server a Meter.
func Credentials(inner credentials.TransportCredentials) credentials.TransportCredentials {
	return grpcconn.Credentials(inner, func(conn net.Conn) net.Conn { return &Meter{Conn: conn} })
}

// Of returns the Meter of a stream's context, or nil if its connection has other Credentials.
func Of(ctx context.Context) *Meter { return grpcconn.Of[*Meter](ctx) }

type dialKey struct{}

// OnDial returns a context in which Dialed calls found. Like httptrace, it reaches through a user's own dial function.
func OnDial(ctx context.Context, found func(*Meter)) context.Context {
	return context.WithValue(ctx, dialKey{}, found)
}

// Dialed is Of for the context of a stream that was just opened.
func Dialed(ctx context.Context) *Meter {
	m := Of(ctx)
	if found, ok := ctx.Value(dialKey{}).(func(*Meter)); ok {
		found(m)
	}
	return m
}

// LocalAddr implements net.Conn.
func (m *Meter) LocalAddr() net.Addr { return grpcconn.Addr{Addr: m.Conn.LocalAddr(), Wrapper: m} }

// Read implements net.Conn.
func (m *Meter) Read(p []byte) (int, error) {
	m.mu.Lock()
	m.reading = true
	m.mu.Unlock()
	n, err := m.Conn.Read(p)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.read, m.totalRead, m.reading = m.read+n, m.totalRead+int64(n), false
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

// BytesRead returns how many bytes have arrived so far.
func (m *Meter) BytesRead() int64 {
	if m == nil {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.totalRead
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
	unsent := m.unsent > unsentBytes
	s := Sample{Received: m.read > NoiseBytes, Unsent: unsent && m.hadUnsent, Unread: !m.reading}
	s.Sent = s.Unsent && m.written > NoiseBytes // otherwise a local buffer may have taken the bytes
	m.read, m.written, m.hadUnsent = 0, 0, unsent
	return s
}
