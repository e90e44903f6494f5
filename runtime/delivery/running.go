package delivery

import (
	"hash/crc32"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// running is the set of handlers in progress, of all flows together. It outlives bindings and sessions.
type running struct {
	byID  map[string]*run
	byRun map[RunID]*run
	last  RunID
	spare []*run // that have ended, to be used again
	// orphans is how many of them are of an earlier process.
	orphans int
	// abandoned counts the orphans and the handlers past their timeout, overdue those past HangGrace.
	abandoned, overdue int
	// idleSince is when the last handler ended.
	idleSince Now
	// lastAtCrash is the newest run that had started when a crash of the app was last noticed.
	lastAtCrash RunID
}

// run is one invocation of the handler.
type run struct {
	id             RunID
	consumer       *Consumer
	producer       *producer // that the job is of
	messageID      string
	identity       identity
	basis          claimBasis // of the latest delivery of the job
	locks          *protocol.Locks
	entry          *entry // the delivery that its outcome settles; nil when that is gone
	abandoned      bool
	overdue        bool
	orphan         bool
	limit          time.Duration // the pool's timeout at its start, whatever it is changed to meanwhile
	timeout        *timer
	startedAt      Now
	graceUntil     Now // when an abandoned handler is hung at the latest
	maxResultBytes int
	cancelled      bool
	forced         bool // timeout is that of a forced cancellation
	extended       bool
	taskTimeout    bool             // the declared timeout has replaced the first deadline
	sharedCrash    bool             // see protocol.Settlement
	declared       *TaskLimits      // nil until the handler declares limits
	reports        *reports         // nil until the handler reports something
	outcome        *deferredOutcome // nil until the handler has ended
	recording      *recording       // nil unless the flow keeps logs or inputs
}

// identity tells two jobs apart that bear the same MessageID: one that was submitted anew after its id was forgotten, or to a
// volatile queue that lost the first. What a handler said of one says nothing of the other.
type identity struct {
	storeSeq int64
	size     int
	checksum uint32
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func identityOf(d *protocol.Delivery) identity {
	return identity{d.StoreSeq, len(d.Job.Payload), crc32.Checksum(d.Job.Payload, castagnoli)}
}

func (r *running) init() {
	r.byID = map[string]*run{}
	r.byRun = map[RunID]*run{}
}

// len counts the taken slots.
func (r *running) len() int { return len(r.byRun) }

// own counts the handlers that this process has begun.
func (r *running) own() int { return len(r.byRun) - r.orphans }

// startReport is how long a start may wait for a message to carry the news.
const startReport = 50 * time.Millisecond

// startNext starts the handler of the next delivery in worker-sequence order, if there is one and a slot for it. An abandoned
// handler keeps its slot. Between a registration and its answer nothing starts: the controller takes what was not claimed
// there for not started.
func (c *Consumer) startNext(now Now) bool {
	s := &c.sub
	for {
		e := s.at(s.next)
		if e == nil {
			return false
		}
		started := false
		if e.state == bufferedEntry {
			if c.running.len() >= c.cfg.Concurrency || !c.accepting() || c.inDoubt(now) || c.registration.unanswered {
				return false
			}
			if c.outputsFull() {
				return false
			}
			if started = !c.answerKnown(now, e) && !c.handBackIfExpired(now, e); started {
				c.start(now, e)
			}
		}
		s.next++
		if started {
			return true
		}
	}
}

func (c *Consumer) start(now Now, e *entry) {
	r := c.running.take()
	r.consumer = c
	r.producer = c.producer
	r.messageID = e.delivery.Job.MessageID
	r.identity = identityOf(&e.delivery)
	c.running.byID[r.messageID] = r
	c.running.byRun[r.id] = r
	c.runs++
	d := e.delivery
	r.startedAt = now
	r.maxResultBytes = d.MaxResultBytes
	r.locks = d.Locks
	c.attach(e, r)
	c.sub.started = max(c.sub.started, d.WorkerSeq)
	c.counts.started++
	c.group.usage.Starts++
	if c.cfg.HandlerTimeout > 0 {
		r.limit = c.cfg.HandlerTimeout
		c.timers.set(r.timeout, now+r.limit)
	}
	if !c.startedTimer.armed() {
		c.timers.set(c.startedTimer, now+startReport)
	}
	c.group.todo.start(StartHandler{Run: r.id, Flow: c.flow, Delivery: d, Log: r.record(&d)})
}

// take begins a run, in the memory of one that has ended if there is any.
func (r *running) take() *run {
	r.last++
	if n := len(r.spare); n > 0 {
		again := r.spare[n-1]
		r.spare = r.spare[:n-1]
		again.id = r.last
		return again
	}
	fresh := &run{id: r.last}
	fresh.timeout = newTimer(func(now Now) { fresh.consumer.abandon(now, fresh) })
	return fresh
}

// give takes a run back that has ended and that no delivery refers to.
func (r *running) give(ended *run) {
	*ended = run{timeout: ended.timeout}
	r.spare = append(r.spare, ended)
}

// attach makes the outcome of a run settle a delivery.
func (c *Consumer) attach(e *entry, r *run) {
	if e.state == bufferedEntry {
		c.sub.buffered--
	}
	e.state = runningEntry
	e.run = r
	e.identity = r.identity
	r.entry = e
	r.basis = claimBasisOf(&e.delivery)
	// The handler has the payload; the entry needs only what names it.
	e.delivery.Job.Headers = nil
	e.delivery.Job.Payload = nil
	e.delivery.Job.Checkpoint = nil
}

// abandon gives an attempt up that runs past its timeout, or whose cancellation is forced. Its slot
// stays taken until the handler answers.
func (c *Consumer) abandon(now Now, r *run) {
	if r.outcome != nil {
		c.releaseOutcome(now, r)
		return
	}
	if r.abandoned {
		c.checkGrace(now, r)
		return
	}
	c.flushCheckpoint(now, r)
	r.abandoned = true
	c.running.abandoned++
	reason := r.timeoutReason()
	c.endReports(now, r)
	c.beginGrace(now, r)
	c.emit(CancelHandler{Run: r.id, Forced: r.forced})
	if r.forced {
		reason = "the cancellation was forced"
		if c.cfg.RestartHung {
			c.timers.stop(r.timeout)
			c.markOverdue(r)
		}
	}
	said := protocol.Settlement{Outcome: protocol.Abandoned, Reason: reason, Duration: now - r.startedAt}
	r.addLimits(&said)
	r.addHistory(&said)
	if e := r.entry; e != nil {
		r.entry = nil
		c.detached++
		c.settleWith(now, e, said)
	} else {
		c.keepUnsuccessfulRun(r, said)
	}
}

func (c *Consumer) handlerDone(now Now, r *run, ev HandlerDone) {
	if r.outcome != nil {
		return // the app has restarted after its answer
	}
	c.group.usage.noteAnswer(&ev)
	if ev.Interrupted {
		// A handler that asks for a new worker has named itself as the cause.
		r.sharedCrash = !ev.AskedReplacement && !c.running.crashedAlone(r)
		c.running.noteCrash()
	}
	if !c.deferOutcome(now, r, &ev) {
		c.settleRun(now, r, ev, now)
	}
}

// settleRun ends a run with the answer that its handler gave at endedAt.
func (c *Consumer) settleRun(now Now, r *run, ev HandlerDone, endedAt Now) {
	c.finish(now, r)
	defer c.running.give(r)
	if r.abandoned {
		c.settleLate(now, r, &ev)
		return
	}
	outcome := ev.Outcome
	if outcome < protocol.Confirmed || outcome > protocol.Delayed {
		outcome = protocol.Nacked
	}
	said := protocol.Settlement{
		Outcome: outcome, Reason: ev.Reason, RetryAfter: clampRetryAfter(ev.RetryAfter),
		Duration: endedAt - r.startedAt, MaxAttempts: ev.MaxAttempts,
	}
	if !ev.ResultOmitted {
		said.Output = r.clipOutput(outcome, ev.Output)
	}
	if ev.AskedReplacement {
		said = settlementForNewWorker(said)
	} else if ev.Drained {
		said = drainedSettlement(said)
	}
	outcome = said.Outcome
	// An app may react to a cancellation by closing its connection, which is no crash.
	said.Interrupted = (said.Interrupted || ev.Interrupted) && outcome == protocol.Nacked && !r.cancelled
	said.OutOfMemory = ev.OutOfMemory
	r.addHistory(&said)
	if outcome == protocol.Nacked {
		r.addLimits(&said)
	}
	if e := r.entry; e != nil {
		c.settleWith(now, e, said)
		return
	}
	c.detached--
	if outcome != protocol.Confirmed {
		c.keepUnsuccessfulRun(r, said)
	} else {
		c.claimSuccess(now, r, ev.Reason, said.Output)
	}
}

// settleLate takes the answer to an abandoned attempt, which has been settled as a failure. Only the
// success of a handler that was never told to stop counts, because any other may be half-done.
func (c *Consumer) settleLate(now Now, r *run, ev *HandlerDone) {
	finished := ev.Outcome == protocol.Confirmed && ev.Uninterrupted && !r.cancelled
	if !finished {
		c.drop("late-answer")
		return
	}
	var output *protocol.Output
	if !ev.ResultOmitted {
		output = r.clipOutput(protocol.Confirmed, ev.Output)
	}
	c.claimSuccess(now, r, ev.Reason, output)
	if c.connected {
		// The claim must precede the report of the free slot, which lets the job's retry start elsewhere.
		c.timers.set(c.registration.timer, now)
	}
}

// claimSuccess remembers and claims the success of a run that no delivery waits for.
func (c *Consumer) claimSuccess(now Now, r *run, reason string, output *protocol.Output) {
	p := r.producer
	if !p.tracked { // it was forgotten meanwhile, and has this to be remembered for
		p = c.group.enter(now, c, p.key.queue)
		defer c.group.evict(now)
	}
	c.remember(p, r.messageID, rememberedJob{identity: r.identity, basis: r.basis, reason: reason, output: output})
	c.registration.unclaimed = true
	c.claimSoon(now)
}

// clipOutput returns what the settlement carries of a handler's answer. In a flow that keeps
// results, a success without an answer has an empty one.
func (r *run) clipOutput(outcome protocol.Outcome, out *protocol.Output) *protocol.Output {
	confirmed := outcome == protocol.Confirmed
	switch {
	case confirmed && r.maxResultBytes == 0, !confirmed && out == nil:
		return nil
	case out == nil:
		return &protocol.Output{}
	}
	clipped := out.Clip(outcome, r.maxResultBytes)
	return &clipped
}

// maxExtension bounds one extension of a handler's timeout.
const maxExtension = 24 * time.Hour

// extendTimeout moves the deadline of a handler. That of a cancelled job stays, so that a handler
// which ignores the cancellation ends.
func (c *Consumer) extendTimeout(now Now, r *run, by time.Duration) {
	if r.timeout.armed() && !r.abandoned && !r.cancelled {
		r.extended = true
		c.timers.set(r.timeout, max(r.timeout.at, now+min(by, maxExtension)))
	}
}

func clampRetryAfter(wait time.Duration) time.Duration {
	return max(0, min(wait, protocol.MaxRetryAfter))
}

func (c *Consumer) finish(now Now, r *run) {
	c.endReports(now, r)
	c.group.release(r)
	c.runs--
	if r.abandoned {
		c.detached--
	}
	if c.running.own() == 0 {
		c.running.idleSince = now
	}
}

// release frees the slot and the MessageID of a handler, and nothing times it any more.
func (g *ConsumerGroup) release(r *run) {
	g.running.abandoned -= oneIf(r.abandoned)
	g.running.overdue -= oneIf(r.overdue)
	delete(g.running.byRun, r.id)
	delete(g.running.byID, r.messageID)
	if r.timeout != nil {
		g.timers.stop(r.timeout)
	}
}
