package heap

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// connectionBytes is about what an idle connection of HTTP or gRPC takes, with its garbage.
const connectionBytes = 64 << 10

// minIdle is how long a connection must be idle before it is closed for another. Its last response
// may still be in a buffer at first.
const minIdle = 250 * time.Millisecond

// Listener admits a number of connections for each address, and twice that in all, so that one
// address cannot keep out the others. A connection beyond either bound replaces the one that has been
// idle longest. If none is idle, it is ended if its address has its share already, and otherwise waits.
type Listener struct {
	net.Listener
	most   int
	onFull func()
	began  time.Time
	freed  chan struct{} // holds a token after a connection has closed
	closed chan struct{}
	close  func()

	mu    sync.Mutex
	open  map[string]int            // by address without port; "" for a Unix socket, which has no share
	conns map[net.Conn]*limitedConn // by the connection that they wrap
	// waiting counts the connections with a wait, and waitingFrom does so by address.
	waiting     int
	waitingFrom map[string]int
}

// NewListener returns a listener with at most most connections for each address.
func NewListener(listener net.Listener, most int) *Listener {
	closed := make(chan struct{})
	return &Listener{
		Listener: listener, most: most, onFull: func() {}, began: time.Now(), //nolint:forbidigo // as the deadlines of connections
		freed: make(chan struct{}, 1), closed: closed, close: sync.OnceFunc(func() { close(closed) }),
		open: map[string]int{}, conns: map[net.Conn]*limitedConn{}, waitingFrom: map[string]int{},
	}
}

// Bound lowers the number of connections to what takes about that many bytes. onFull is called each
// time that the lower number keeps a connection out or ends one. Call it before Accept.
func (l *Listener) Bound(bytes int64, onFull func()) {
	if share := bytes / connectionBytes / 2; share < int64(l.most) {
		l.most, l.onFull = int(max(1, share)), onFull
	}
}

func (l *Listener) age() time.Duration { return time.Since(l.began) } //nolint:forbidigo // see began

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &limitedConn{Conn: conn, owner: l}
		if address, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
			c.host = address.IP.String()
		}
		if l.admit(c) {
			return c, nil
		}
		_ = conn.Close() // what it wanted is not known
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.close()
	return l.Listener.Close()
}

func (l *Listener) admit(c *limitedConn) bool {
	for {
		taken, overShare, idle := l.take(c)
		if taken {
			return true
		}
		l.onFull()
		if idle != nil {
			_ = idle.Close() // its server goroutine sees that
			continue
		}
		if overShare {
			return false
		}
		select {
		case <-l.freed:
		case <-time.After(minIdle):
		case <-l.closed:
			return false
		}
	}
}

// take counts c in if there is room. Otherwise idle is the connection to close for it, or nil.
func (l *Listener) take(c *limitedConn) (taken, overShare bool, idle *limitedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	overShare = c.host != "" && l.open[c.host] >= l.most
	if !overShare && len(l.conns) < 2*l.most {
		l.add(c)
		return true, false, nil
	}
	oldest := int64(l.age() - minIdle)
	for _, other := range l.conns {
		if since := other.idleSince.Load(); since != 0 && since <= oldest && (!overShare || other.host == c.host) {
			idle, oldest = other, since
		}
	}
	return false, overShare, idle
}

// add counts c. The caller holds the mutex, as for remove.
func (l *Listener) add(c *limitedConn) {
	l.open[c.host]++
	l.conns[c.Conn] = c
}

func (l *Listener) remove(c *limitedConn) {
	if l.conns[c.Conn] == nil {
		return
	}
	delete(l.conns, c.Conn)
	if l.open[c.host]--; l.open[c.host] == 0 {
		delete(l.open, c.host)
	}
	select {
	case l.freed <- struct{}{}:
	default:
	}
}

type limitedConn struct {
	net.Conn
	owner     *Listener
	host      string
	idleSince atomic.Int64 // in nanoseconds after owner.began; 0 unless it waits for a request
	// inHeaders is set while an http.Server waits for the headers of a request.
	inHeaders atomic.Bool
	// Guarded by the owner's mutex.
	calls  int // of gRPC
	waits  int // of HTTP
	closed bool
}

// Read implements net.Conn. It closes a connection whose headers are late, so that the client retries.
// net/http would parse the part of a line that has arrived, and answer 400.
func (c *limitedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) && c.inHeaders.Load() {
		_ = c.Close() // the timeout is the error to report
	}
	return n, err
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	err := c.Conn.Close()
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	c.closed = true
	c.owner.remove(c)
	return err
}

// limitedOf unwraps a connection of an http.Server.
func limitedOf(conn net.Conn) *limitedConn {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	return conn.(*limitedConn)
}

// NoteIdle is the ConnState of an http.Server that serves a Listener.
func NoteIdle(conn net.Conn, state http.ConnState) {
	c, since := limitedOf(conn), time.Duration(0)
	if state == http.StateIdle {
		since = max(1, c.owner.age())
	}
	c.idleSince.Store(int64(since))
	c.inHeaders.Store(state == http.StateNew || state == http.StateIdle)
}
