package jobs

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"github.com/workpulling/workpulling/runtime/transport"
)

// idleTimeout closes the connections of a client that its program never closes.
const idleTimeout = time.Minute

// connections carries calls on one connection. It opens another only while that is full, because calls
// that wait for a job would otherwise hold up all others. The zero value is ready to use.
type connections struct {
	mu     sync.Mutex
	open   []*connection // those that take new calls
	closed bool
}

type connection struct {
	*grpc.ClientConn
	address string
	calls   int
	idle    *time.Timer
}

// invoke makes one call. After an unavailable one, the next call dials again, and so finds the current producer.
func (cs *connections) invoke(ctx context.Context, peer transport.Peer, method string, request, response any) error {
	c, err := cs.acquire(peer)
	if err != nil {
		return err
	}
	err = c.Invoke(ctx, method, request, response)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c.calls--
	c.idle.Reset(idleTimeout)
	if status.Code(err) == codes.Unavailable || cs.closed || !slices.Contains(cs.open, c) {
		cs.retire(c)
	}
	return err
}

func (cs *connections) acquire(peer transport.Peer) (*connection, error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.open {
		if c.address == peer.Address && c.calls < transport.MaxStreams {
			c.calls++
			return c, nil
		}
	}
	conn, err := peer.Connect()
	if err != nil {
		return nil, err
	}
	c := &connection{ClientConn: conn, address: peer.Address, calls: 1}
	retire := func() {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		cs.retire(c)
	}
	c.idle = time.AfterFunc(idleTimeout, retire)
	go func() {
		c.awaitEnd()
		retire()
	}()
	cs.open = append(cs.open, c)
	return c, nil
}

// awaitEnd returns when c is closed, or has connected and then broken.
func (c *connection) awaitEnd() {
	for state := c.GetState(); state != connectivity.Shutdown; state = c.GetState() {
		c.WaitForStateChange(context.Background(), state)
		if state == connectivity.Ready {
			return
		}
	}
}

// retire gives c no more calls, and closes it unless it has some. The caller holds the mutex.
func (cs *connections) retire(c *connection) {
	cs.open = slices.DeleteFunc(cs.open, func(other *connection) bool { return other == c })
	if c.calls == 0 {
		c.idle.Stop()
		go c.Close() // it can wait for a dead peer
	}
}

// close closes each connection, also a later one, as soon as it has no call.
func (cs *connections) close() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.closed = true
	for len(cs.open) > 0 {
		cs.retire(cs.open[0])
	}
}
