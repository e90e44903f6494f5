package heap

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The streams of one connection interleave their messages, so pausing the connection completes none
// of them. When their incomplete messages no longer fit, all streams but one are ended instead.
const (
	// A message takes less than framingBytes and 1/framingShare of its size in HTTP/2 framing.
	framingBytes = 64
	framingShare = 1024
)

var errShared = status.Error(codes.Unavailable,
	"the streams of this connection send more at once than the sidecar has memory for: give each stream its own connection, or "+Remedy)

// sharing is the state of a connection's gated streams. The connection's mutex guards it.
type sharing struct {
	streams []*context.CancelCauseFunc // oldest first
	// buffered is what was read and not handled while there were several streams.
	buffered int
	// exclusive is set while the remaining stream has the connection to itself: until its message is
	// complete, or it has sent less than slowBytes in a period.
	exclusive    *time.Timer
	readInPeriod int
}

// attach adds a stream, or returns false.
func (c *meteredConn) attach(frames *Frames, cancel *context.CancelCauseFunc) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.frames == nil {
		c.frames = frames
	}
	if len(c.streams) > 0 && c.exclusive != nil {
		return false
	}
	c.streams = append(c.streams, cancel)
	return true
}

func (c *meteredConn) detach(cancel *context.CancelCauseFunc) {
	c.streams = slices.DeleteFunc(c.streams, func(other *context.CancelCauseFunc) bool { return other == cancel })
	if len(c.streams) < 2 {
		c.addBuffered(-c.buffered)
	}
}

// received notes a complete message, and returns its part of buffered.
func (c *meteredConn) received(message any) int {
	if len(c.streams) < 2 {
		c.endExclusive()
		return 0
	}
	size := 0
	if m, ok := message.(interface{ SizeVT() int }); ok {
		size = m.SizeVT()
	}
	return size + size/framingShare + framingBytes
}

func (c *meteredConn) addBuffered(bytes int) {
	if bytes = max(bytes, -c.buffered); bytes != 0 {
		c.buffered += bytes
		c.frames.buffered.Add(int64(bytes))
	}
}

// boundShared counts a read of a connection with several streams, and returns when that fits. It
// releases the mutex meanwhile.
func (c *meteredConn) boundShared(read int) {
	if !c.closed {
		c.addBuffered(read)
	}
	for c.buffered > freeBytes && c.frames.buffered.Load() > c.frames.maxBuffered {
		c.frames.throttle()
		if c.handling == 0 {
			c.keepNewestStream()
			return
		}
		c.waiting = true
		c.mu.Unlock()
		<-c.wake
		c.mu.Lock()
		c.waiting = false
	}
}

// keepNewestStream ends the other streams. They come back as the newest, so an idle stream does not
// keep them out permanently.
func (c *meteredConn) keepNewestStream() {
	last := len(c.streams) - 1
	for _, cancel := range c.streams[:last] {
		(*cancel)(errShared)
	}
	c.streams = slices.Delete(c.streams, 0, last)
	c.addBuffered(-c.buffered)
	c.endExclusive()
	c.exclusive, c.readInPeriod = time.AfterFunc(slowPeriod, c.checkExclusive), 0
}

func (c *meteredConn) checkExclusive() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.exclusive != nil && (c.waiting || c.readInPeriod >= slowBytes) {
		c.readInPeriod = 0
		c.exclusive.Reset(slowPeriod)
		return
	}
	c.endExclusive()
}

func (c *meteredConn) endExclusive() {
	if c.exclusive != nil {
		c.exclusive.Stop()
		c.exclusive = nil
	}
}
