package heap

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/workpulling/workpulling/internal/base/grpcconn"
)

// gRPC buffers a whole message before a handler learns its size, so many streams could each hold the
// largest one. A connection therefore needs a slot to read on once it has read freeBytes since its
// handler asked for a message, and a large slot after mediumBytes. Its peer waits in TCP meanwhile.
const (
	freeBytes   = 64 << 10
	mediumBytes = 2 << 20
	largeBytes  = 18 << 20
	// A connection that reads less than slowBytes in slowPeriod loses its slots, so that a peer which
	// has stalled holds up no other.
	slowBytes  = 256 << 10
	slowPeriod = time.Second
)

// slotFrom is how much a connection may read with no slot, and with a medium one.
var slotFrom = [...]int{freeBytes, mediumBytes}

// Frames bounds the large messages that the streams of one gRPC method receive at the same time.
type Frames struct {
	// BeforeNext, if set, is called before a stream gives up its slots, and may wait for room.
	BeforeNext func(context.Context)

	slots    [len(slotFrom)]chan struct{}
	throttle func()
	// buffered is the sum of sharing.buffered over all connections, and maxBuffered its bound.
	buffered    atomic.Int64
	maxBuffered int64
}

// Frames returns slots for about that many bytes, and for one message of any size. Waits are counted
// under name.
func (b *Budget) Frames(name string, bytes int64) *Frames {
	f := &Frames{throttle: func() { b.Throttle(name) }, maxBuffered: max(bytes, largeBytes)}
	f.slots[0] = make(chan struct{}, max(2, bytes/2/mediumBytes))
	f.slots[1] = make(chan struct{}, max(1, bytes/2/largeBytes))
	return f
}

// Credentials makes the connections of a server subject to Frames.
func Credentials(inner credentials.TransportCredentials) grpc.ServerOption {
	return grpc.Creds(grpcconn.Credentials(inner, newMeteredConn))
}

func newMeteredConn(conn net.Conn) net.Conn {
	lifetime, end := context.WithCancel(context.Background())
	return &meteredConn{Conn: conn, lifetime: lifetime, end: end, wake: make(chan struct{}, 1)}
}

// Serve passes a stream to handle, with its connection bound by frames. handle must return when the
// stream's context ends. Nothing is bound if frames is nil or the server has other Credentials.
func Serve[In, Out any](frames *Frames, stream grpc.BidiStreamingServer[In, Out], handle func(grpc.BidiStreamingServer[In, Out]) error) error {
	conn := connOf(stream.Context())
	if conn == nil || frames == nil {
		return handle(stream)
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	g := &gatedStream[In, Out]{BidiStreamingServer: stream, ctx: ctx, conn: conn, frames: frames}
	if !conn.attach(frames, &cancel) {
		return errShared
	}
	defer g.end(&cancel)
	err := handle(g)
	if errors.Is(context.Cause(ctx), errShared) {
		return errShared
	}
	return err
}

type gatedStream[In, Out any] struct {
	grpc.BidiStreamingServer[In, Out]
	ctx    context.Context //nolint:containedctx // that of the stream
	conn   *meteredConn
	frames *Frames
	// Guarded by the connection's mutex.
	handling, ended bool
	size            int // of the message being handled, if the connection is shared
}

// Context implements grpc.BidiStreamingServer.
func (g *gatedStream[In, Out]) Context() context.Context { return g.ctx }

// Recv implements grpc.BidiStreamingServer. The previous message counts as handled from now on.
func (g *gatedStream[In, Out]) Recv() (*In, error) {
	c := g.conn
	c.mu.Lock()
	if g.frames.BeforeNext != nil && c.unhandled > freeBytes {
		c.mu.Unlock()
		g.frames.BeforeNext(g.ctx)
		c.mu.Lock()
	}
	g.setHandling(false)
	c.mu.Unlock()
	message, err := g.BidiStreamingServer.Recv()
	c.mu.Lock()
	defer c.mu.Unlock()
	if g.setHandling(err == nil && !g.ended); g.handling {
		g.size = c.received(message)
	}
	return message, err
}

func (g *gatedStream[In, Out]) end(cancel *context.CancelCauseFunc) {
	g.conn.mu.Lock()
	defer g.conn.mu.Unlock()
	g.ended = true
	g.setHandling(false)
	g.conn.detach(cancel)
}

// setHandling releases the connection's slots once none of its streams holds a message.
func (g *gatedStream[In, Out]) setHandling(handling bool) {
	c := g.conn
	switch {
	case handling:
		c.handling++
	case g.handling:
		c.handling--
		c.addBuffered(-g.size)
	}
	if g.handling = handling; c.handling == 0 {
		c.release()
	}
}

// meteredConn counts what was read and not handled yet.
type meteredConn struct {
	net.Conn
	lifetime context.Context //nolint:containedctx // ends with Close
	end      context.CancelFunc
	wake     chan struct{} // tells a waiting Read to look again
	limited  *limitedConn  // nil without Listener.ForGRPC

	mu        sync.Mutex
	frames    *Frames // nil until the first gated stream
	unhandled int     // bytes
	held      int     // slots
	handling  int     // streams that hold a message
	waiting   bool    // Read waits for a slot or for the handlers
	closed    bool
	slow      *time.Timer
	checked   int // unhandled at the last check for slowness
	sharing
}

// connOf returns the connection of a call, or nil if its server has other Credentials.
func connOf(ctx context.Context) *meteredConn { return grpcconn.Of[*meteredConn](ctx) }

// LocalAddr implements net.Conn.
func (c *meteredConn) LocalAddr() net.Addr {
	return grpcconn.Addr{Addr: c.Conn.LocalAddr(), Wrapper: c}
}

// Read implements net.Conn. Only one goroutine may call it.
func (c *meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	// The wait follows the read, so that a connection whose peer is silent needs no slot.
	for c.needsSlot() {
		c.awaitSlot()
	}
	c.unhandled += n
	c.readInPeriod += n
	if len(c.streams) > 1 {
		c.boundShared(n)
	}
	return n, err
}

func (c *meteredConn) needsSlot() bool {
	return c.frames != nil && !c.closed && c.held < len(slotFrom) && c.unhandled > slotFrom[c.held]
}

// awaitSlot takes the next slot, or returns when the need may have passed. It releases the mutex
// meanwhile.
func (c *meteredConn) awaitSlot() {
	held := c.held
	slots := c.frames.slots[held]
	select {
	case slots <- struct{}{}:
	default:
		c.frames.throttle()
		c.waiting = true
		c.mu.Unlock()
		taken := false
		select {
		case slots <- struct{}{}:
			taken = true
		case <-c.wake:
		}
		c.mu.Lock()
		if c.waiting = false; !taken {
			return
		}
	}
	if c.held != held || !c.needsSlot() {
		<-slots
		return
	}
	if c.held++; c.slow == nil {
		c.slow = time.AfterFunc(slowPeriod, c.checkSlow)
	}
	c.slow.Reset(slowPeriod)
	c.checked = c.unhandled
}

func (c *meteredConn) checkSlow() {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.held == 0:
	case c.waiting || c.handling > 0 || c.unhandled-c.checked >= slowBytes:
		c.checked = c.unhandled
		c.slow.Reset(slowPeriod)
	default:
		c.addBuffered(-c.buffered)
		c.release()
	}
}

// release gives up the slots and starts counting again.
func (c *meteredConn) release() {
	for ; c.held > 0; c.held-- {
		<-c.frames.slots[c.held-1]
	}
	if c.unhandled = 0; c.waiting {
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
}

// Close implements net.Conn.
func (c *meteredConn) Close() error {
	c.mu.Lock()
	c.closed = true
	c.addBuffered(-c.buffered)
	c.release()
	c.mu.Unlock()
	c.end()
	return c.Conn.Close()
}
