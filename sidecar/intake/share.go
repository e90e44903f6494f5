package intake

import (
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// maxShare is how many of maxConnections one address may have: half, so that nobody shuts the door for all others by holding connections open,
// and a proxy that many are behind has room.
const maxShare = maxConnections / 2

// minIdle is how long a connection must be idle before it is closed for another. Its last response
// may still be in a buffer at first.
const minIdle = 250 * time.Millisecond

// shares is a listener with most connections for each address, and twice that in all. A connection
// beyond either bound replaces the one that has been idle longest. If none is idle, it is ended if
// its address has its share already, and otherwise waits.
type shares struct {
	net.Listener
	most   int
	onFull func()
	began  time.Time
	freed  chan struct{} // holds a token after a connection has closed
	closed chan struct{}
	close  func()

	mu    sync.Mutex
	open  map[string]int // by address without port; "" for a Unix socket, which has no share
	conns map[*shareConn]struct{}
}

func shared(listener net.Listener, most int) *shares {
	closed := make(chan struct{})
	return &shares{
		Listener: listener, most: most, onFull: func() {}, began: time.Now(), //nolint:forbidigo // as the deadlines of connections
		freed: make(chan struct{}, 1), closed: closed, close: sync.OnceFunc(func() { close(closed) }),
		open: map[string]int{}, conns: map[*shareConn]struct{}{},
	}
}

func (s *shares) age() time.Duration { return time.Since(s.began) } //nolint:forbidigo // see began

// Accept implements net.Listener.
func (s *shares) Accept() (net.Conn, error) {
	for {
		conn, err := s.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &shareConn{Conn: conn, owner: s}
		if address, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
			c.host = address.IP.String()
		}
		if s.admit(c) {
			return c, nil
		}
		_ = conn.Close() // what it wanted is not known
	}
}

// Close implements net.Listener.
func (s *shares) Close() error {
	s.close()
	return s.Listener.Close()
}

func (s *shares) admit(c *shareConn) bool {
	for {
		taken, overShare, idle := s.take(c)
		if taken {
			return true
		}
		s.onFull()
		if idle != nil {
			_ = idle.Close() // its server goroutine sees that
			continue
		}
		if overShare {
			return false
		}
		select {
		case <-s.freed:
		case <-time.After(minIdle):
		case <-s.closed:
			return false
		}
	}
}

// take counts c in if there is room. Otherwise idle is the connection to close for it, or nil.
func (s *shares) take(c *shareConn) (taken, overShare bool, idle *shareConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	overShare = c.host != "" && s.open[c.host] >= s.most
	if !overShare && len(s.conns) < 2*s.most {
		s.open[c.host]++
		s.conns[c] = struct{}{}
		return true, false, nil
	}
	oldest := int64(s.age() - minIdle)
	for other := range s.conns {
		if since := other.idleSince.Load(); since != 0 && since <= oldest && (!overShare || other.host == c.host) {
			idle, oldest = other, since
		}
	}
	return false, overShare, idle
}

func (s *shares) giveBack(c *shareConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.conns[c]; !ok {
		return
	}
	delete(s.conns, c)
	if s.open[c.host]--; s.open[c.host] == 0 {
		delete(s.open, c.host)
	}
	select {
	case s.freed <- struct{}{}:
	default:
	}
}

type shareConn struct {
	net.Conn
	owner     *shares
	host      string
	idleSince atomic.Int64 // in nanoseconds after owner.began; 0 unless it waits for a request
}

// Close implements net.Conn.
func (c *shareConn) Close() error {
	defer c.owner.giveBack(c)
	return c.Conn.Close()
}

// noteIdle is http.Server.ConnState.
func noteIdle(conn net.Conn, state http.ConnState) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	c, since := conn.(*shareConn), time.Duration(0)
	if state == http.StateIdle {
		since = max(1, c.owner.age())
	}
	c.idleSince.Store(int64(since))
}
