package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// cordon stops demand of all flows. Without force it does so only if nothing is in flight, in one step, so that no job can start in
// between.
func (g *ConsumerGroup) cordon(now Now, force bool) {
	if !force && g.unsettled() > 0 {
		return
	}
	if force && !g.draining {
		g.draining = true
		g.drained = false
		g.drainAt = now
	}
	if g.cordoned {
		return
	}
	g.cordoned = true
	for _, c := range g.flows {
		if c.bound() {
			c.send(protocol.Drain{BindingRef: c.registration.ref})
		}
		c.handBackNewest(now, c.sub.buffered)
	}
}

// uncordon takes demand up again. A fresh registration is what lifts the drain at the controllers.
func (g *ConsumerGroup) uncordon(now Now) {
	if !g.cordoned {
		return
	}
	g.cordoned = false
	g.draining = false
	g.drained = false
	g.terminating = false
	for _, c := range g.flows {
		c.registration.retryWait = c.cfg.ResendInterval
		c.register(now)
	}
}

// checkDrained reports the end of a drain, once. Handlers that await a restart do not hold it up.
func (g *ConsumerGroup) checkDrained() {
	hung := g.awaitingRestart()
	if g.draining && !g.drained && g.running.own() == hung && g.unsettled() == hung {
		g.drained = true
		g.todo.emit(Drained{})
	}
}

func (g *ConsumerGroup) setAppReady(now Now, ready bool) {
	g.appReady = ready
	if ready {
		return
	}
	for _, c := range g.flows {
		c.handBackNewest(now, c.sub.buffered)
	}
}

// handBackDelay is the shortest delay that an app can ask for. During a drain it means at once.
const handBackDelay = time.Second

// drainedSettlement rewrites the settlement of a try that a drain has ended. It is a delay, so that
// a controller of an earlier release counts no attempt either.
func drainedSettlement(m protocol.Settlement) protocol.Settlement {
	reason := "the worker's drain cut the job off"
	if m.Outcome == protocol.Delayed {
		reason = "the job was handed back during its worker's drain"
		m.AskedDelay = true
	}
	if m.Reason != "" {
		reason += ": " + m.Reason
	}
	if m.RetryAfter <= handBackDelay {
		m.RetryAfter = 0
	}
	m.Outcome = protocol.Delayed
	m.Drained = true
	m.Reason = protocol.ClipReason(reason)
	return m
}

// lastExtended returns the handler whose extended timeout ends last, or nil.
func (r *running) lastExtended() (last *run) {
	for _, run := range r.ordered() {
		if run.extended && !run.abandoned && (last == nil || run.timeout.at > last.timeout.at) {
			last = run
		}
	}
	return last
}
