package heap

import (
	"context"
	"net"
)

type httpConnKey struct{}

// WithConn is the ConnContext of an http.Server that serves a Listener.
func WithConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, httpConnKey{}, limitedOf(conn))
}

// AdmitWait lets an HTTP request occupy its connection, unless that would give waits more than
// percent of the connections of its Listener or its address. Without a Listener it admits all.
func AdmitWait(ctx context.Context, percent int) (release func(), ok bool) {
	c, ok := ctx.Value(httpConnKey{}).(*limitedConn)
	if !ok {
		return func() {}, true
	}
	l := c.owner
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.waits == 0 { // further streams of HTTP/2 take no connection
		overShare := c.host != "" && l.waitingFrom[c.host] >= l.most*percent/100
		if overShare || l.waiting >= 2*l.most*percent/100 {
			return nil, false
		}
		l.waiting++
		l.waitingFrom[c.host]++
	}
	c.waits++
	return c.endWait, true
}

func (c *limitedConn) endWait() {
	l := c.owner
	l.mu.Lock()
	defer l.mu.Unlock()
	c.waits--
	if c.waits > 0 {
		return
	}
	l.waiting--
	l.waitingFrom[c.host]--
	if l.waitingFrom[c.host] == 0 {
		delete(l.waitingFrom, c.host)
	}
}
