package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/container"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// credit hands out tokens to producer endpoints in turns and counts those that are unused. How many
// the flow can afford is the caller's decision.
type credit struct {
	*env

	waiting container.Deque[*endpoint] // could use more tokens
	granted []*endpoint                // got some in this step
	open    int                        // tokens granted and not used
	idle    int                        // of the open ones; see setIdle
}

// endpointCredit is the part of an endpoint that credit owns.
type endpointCredit struct {
	upTo     uint64 // tokens 1…upTo are granted
	answered uint64 // how many of them carried a job
	idle     int    // open tokens that do not count; see setIdle
	queued   bool   // in credit.waiting
	granted  bool   // in credit.granted

	grantTimer *timer
	grantWait  time.Duration
}

func (e *endpointCredit) unanswered() int { return int(e.upTo - e.answered) }

// wanted reports whether any endpoint could use more tokens.
func (c *credit) wanted() bool { return c.waiting.Len() > 0 }

// request queues an endpoint for credit if it could use more.
func (c *credit) request(e *endpoint) {
	if e.attached && !e.queued && e.idle == 0 && e.room() > 0 {
		e.queued = true
		c.waiting.Push(e)
	}
}

// grant gives out tokens until limit of them are open. Idle ones do not count against limit, but
// do count against hardLimit.
func (c *credit) grant(now Now, limit int, hardLimit int64) {
	allowed := int(min(int64(limit-c.open+c.idle), hardLimit-int64(c.open)))
	for allowed > 0 && c.waiting.Len() > 0 {
		share := max(1, allowed/c.waiting.Len())
		for range c.waiting.Len() {
			e := c.waiting.Pop()
			e.queued = false
			n := 0
			if e.attached && e.idle == 0 {
				n = min(share, e.room(), allowed)
			}
			if n > 0 {
				allowed -= n
				c.grantTo(now, e, n)
			}
			c.request(e)
		}
	}
	c.announceGrants()
}

func (c *credit) announceGrants() {
	for _, e := range c.granted {
		e.granted = false
		c.announce(e)
	}
	c.granted = c.granted[:0]
}

// use notes that a token of the endpoint carried a job.
func (c *credit) use(now Now, e *endpoint) {
	c.setIdle(e, 0)
	e.answered++
	c.open--
	c.request(e)
	if e.unanswered() == 0 {
		c.timers.stop(e.grantTimer)
	} else {
		c.armRepeat(now, e, c.cfg.RetryInterval)
	}
}

// revoke ends all tokens of the endpoint.
func (c *credit) revoke(e *endpoint) {
	c.open -= e.unanswered()
	c.setIdle(e, 0)
	e.upTo, e.answered = 0, 0
	c.timers.stop(e.grantTimer)
}

// repeat announces an unused grant again, less often each time: it may have been lost, but more
// likely the endpoint has no work (G-031, B-110).
func (c *credit) repeat(now Now, e *endpoint) {
	if e.unanswered() == 0 || c.phase != PhaseRunning {
		return
	}
	c.announce(e)
	c.setIdle(e, e.unanswered())
	c.armRepeat(now, e, slower(e.grantWait))
}

func (c *credit) grantTo(now Now, e *endpoint, n int) {
	e.upTo += uint64(n)
	c.open += n
	c.armRepeat(now, e, c.cfg.RetryInterval)
	if !e.granted {
		e.granted = true
		c.granted = append(c.granted, e)
	}
}

func (c *credit) announce(e *endpoint) {
	c.toProducer(e.conn, protocol.RequestNext{Session: c.session, UpTo: e.upTo, Capabilities: c.capabilities()})
}

func (c *credit) armRepeat(now Now, e *endpoint, wait time.Duration) {
	e.grantWait = wait
	c.timers.set(e.grantTimer, now+wait)
}

// setIdle sets how many open tokens of the endpoint do not count, because it has no jobs for them.
// Otherwise it could keep the flow's last credit from an endpoint that has jobs. The tokens stay
// valid: if they are used after all, the backlog exceeds its bound by that much. Until then the
// endpoint gets no more.
func (c *credit) setIdle(e *endpoint, tokens int) {
	c.idle += tokens - e.idle
	e.idle = tokens
}
