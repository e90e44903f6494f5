package delivery

import (
	"github.com/workpulling/workpulling/runtime/delivery/internal/container"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// subflow is the Consumer's view of its binding: an entry for each worker sequence above the watermark of what the controller
// has taken over.
type subflow struct {
	entries  container.Deque[*entry] // nil where nothing arrived yet
	above    int                     // taken over, above the watermark
	occupied int                     // arrived and not taken over
	settled  int                     // of held, those with an outcome
	buffered int
	expected int64 // everything below it arrived
	next     int64 // everything below it was started or settled
	started  int64 // the highest sequence whose handler was started
	demand   int64 // RequestUpTo
	// outputBytes is the size of the outputs, logs and inputs in settlements that are not taken over.
	outputBytes int

	spare container.FreeList[entry]
}

// maxOutputBytes is the outputBytes at which a flow's jobs stop starting. The running handlers can
// each add one result to it.
const maxOutputBytes = 32 << 20

type entryState uint8

const (
	bufferedEntry entryState = iota + 1
	runningEntry
	settledEntry // and not taken over
	takenEntry
)

// entry is one delivery from its arrival until the controller has taken its settlement over.
type entry struct {
	state      entryState
	delivery   protocol.Delivery // until it is settled
	identity   identity          // once a handler has had the job
	basis      claimBasis        // once settled
	run        *run              // while running
	settlement protocol.Settlement
	startBy    Now // while buffered; 0 for no limit
	sentAt     Now
	sent       bool
}

// ran reports whether a handler has had the job.
func (e *entry) ran() bool { return e.identity.storeSeq != 0 }

// takenMark stands for every sequence that is taken over above the watermark: nothing else of them is kept (I-12).
var takenMark = &entry{state: takenEntry}

func (s *subflow) reset(first int64) {
	*s = subflow{expected: first, next: first, demand: first - 1}
	s.entries.Reset(first)
}

func (s *subflow) watermark() int64 { return s.entries.First() - 1 }

func (s *subflow) at(seq int64) *entry {
	if !s.entries.Has(seq) {
		return nil
	}
	return s.entries.At(seq)
}

func (s *subflow) put(seq int64, e *entry) {
	s.set(seq, e)
	s.occupied++
	s.buffered++
}

func (s *subflow) set(seq int64, e *entry) {
	for s.entries.End() <= seq {
		s.entries.Push(nil)
	}
	s.entries.Set(seq, e)
	for s.at(s.expected) != nil {
		s.expected++
	}
}

// gap reports whether something arrived above a sequence that did not.
func (s *subflow) gap() bool { return s.entries.End() > s.expected }

// deliver takes in the deliveries of a frame one by one (G-065), and checks each before it changes any
// state. An invalid one is refused to the controller, and one that is not admitted is dropped.
func (c *Consumer) deliver(now Now, m protocol.SequencedMessage) {
	turnedAway := false
	for i := range m.Deliveries {
		d := &m.Deliveries[i]
		if err := d.Validate(); err != nil {
			c.refuse(now, d.WorkerSeq, err)
			continue
		}
		if !c.admit(now, d.WorkerSeq) {
			continue
		}
		e := c.sub.spare.Get()
		e.state = bufferedEntry
		e.delivery = *d
		c.sub.put(d.WorkerSeq, e)
		c.unreportedBytes += len(d.Job.Payload) + len(d.Job.Checkpoint)
		if d.StartWithin > 0 {
			c.limitStart(now, e)
		}
		c.active(now)
		if !c.answerKnown(now, e) && !c.accepting() {
			c.settle(now, e, protocol.HandedBack, "the worker takes no jobs", 0)
			turnedAway = true
		}
	}
	if turnedAway && c.group.cordoned {
		c.send(protocol.Drain{BindingRef: c.registration.ref})
	}
	if c.sub.gap() && (!c.gapAsked || now-c.gapAskedAt >= c.cfg.ResendInterval) {
		c.gapAsked, c.gapAskedAt = true, now
		c.ask(now, true)
	}
}

func (c *Consumer) admit(now Now, seq int64) bool {
	switch {
	case seq > c.sub.demand:
		c.drop("beyond-demand")
	case seq <= c.sub.watermark():
		c.counts.duplicates++
	case c.sub.at(seq) != nil:
		c.counts.duplicates++
		if e := c.sub.at(seq); e.state == settledEntry && e.sent && now > e.sentAt {
			c.outbox.add(now, c, e) // the settlement was lost: repeat the recorded outcome
		}
	case c.full(seq):
		c.drop("buffer-full")
	default:
		return true
	}
	return false
}

// full reports whether there is no room for a sequence. The next to start is taken always: the others wait for it.
func (c *Consumer) full(seq int64) bool {
	s := &c.sub
	window := c.registration.window
	return s.occupied-min(s.settled, settlingLimit(window)) >= window && seq != s.next
}

// refuse answers for a delivery that is not admissible, so that those behind it need not wait for it. It is never run and never
// confirmed. One whose sequence cannot be settled is only counted.
func (c *Consumer) refuse(now Now, seq int64, cause error) {
	c.drop("inadmissible")
	c.emit(DeliveryRefused{Flow: c.flow, WorkerSeq: seq, Cause: cause})
	if seq <= c.sub.watermark() || seq > c.sub.demand || c.sub.at(seq) != nil || c.full(seq) {
		return
	}
	e := &entry{state: bufferedEntry, delivery: protocol.Delivery{WorkerSeq: seq}}
	c.sub.put(seq, e)
	c.settle(now, e, protocol.Inadmissible, "refused by the worker: "+cause.Error(), 0)
}

// answerKnown settles or attaches a delivery of a job that this worker has run or runs: it never starts a second handler for
// one MessageID (I-9).
func (c *Consumer) answerKnown(now Now, e *entry) bool {
	id := e.delivery.Job.MessageID
	if done, ok := c.recall(&e.delivery); ok {
		e.identity = identityOf(&e.delivery)
		c.settleWith(now, e, done.settlement())
		return true
	}
	r := c.running.byID[id]
	switch {
	case r == nil:
		return false
	case r.consumer != c || r.entry != nil || r.abandoned || r.identity != identityOf(&e.delivery):
		c.settle(now, e, protocol.Delayed, "an earlier attempt still runs here", maxBackoff/3)
	default:
		c.detached--
		c.attach(e, r)
		c.repeatReports(now, r)
	}
	return true
}

// takenOver lets go of settlements that the controller answers for from now on.
func (c *Consumer) takenOver(now Now, m protocol.SettledAck) {
	s := &c.sub
	for seq := s.entries.First(); seq <= min(m.UpTo, s.demand); seq++ {
		c.take(now, seq)
	}
	for _, seq := range m.Above {
		c.take(now, seq)
	}
	for s.entries.Len() > 0 && s.entries.Front() != nil && s.entries.Front().state == takenEntry {
		s.entries.Pop()
		s.above--
	}
	s.expected = max(s.expected, s.entries.First())
	s.next = max(s.next, s.entries.First())
}

// take lets go of one sequence. One that this worker does not have it settled before it lost the binding and found it again: it
// need not wait for that one.
func (c *Consumer) take(now Now, seq int64) {
	s := &c.sub
	if seq < s.entries.First() || seq > s.demand {
		return
	}
	e := s.at(seq)
	switch {
	case e == nil:
		s.set(seq, takenMark)
	case e.state == settledEntry:
		s.occupied--
		s.settled--
		s.outputBytes -= e.settlement.History.Bytes()
		if out := e.settlement.Output; out != nil {
			s.outputBytes -= len(out.Body)
		}
	case e.state == bufferedEntry:
		s.occupied--
		s.buffered--
	default:
		return
	}
	if e != nil {
		e.state = takenEntry
		s.entries.Set(seq, takenMark)
		if e.sent { // otherwise the outbox may still refer to it
			s.spare.Put(e)
		}
	}
	s.above++
	c.active(now)
}

// handBackNewest gives unstarted jobs back, newest first, so that the oldest stay where they wait already.
func (c *Consumer) handBackNewest(now Now, count int) {
	for seq := c.sub.entries.End() - 1; seq >= c.sub.next && count > 0; seq-- {
		if e := c.sub.at(seq); e != nil && e.state == bufferedEntry {
			c.settle(now, e, protocol.HandedBack, "not started", 0)
			count--
		}
	}
}

// settle ends a delivery; the record stays until the controller has taken it over.
func (c *Consumer) settle(now Now, e *entry, outcome protocol.Outcome, reason string, retryAfter Now) {
	c.settleWith(now, e, protocol.Settlement{Outcome: outcome, Reason: reason, RetryAfter: retryAfter})
}

// settleWith is settle with everything that a handler can say. It fills in the delivery's names.
func (c *Consumer) settleWith(now Now, e *entry, s protocol.Settlement) {
	d := &e.delivery
	if e.state == bufferedEntry {
		c.sub.buffered--
	}
	s.WorkerSeq = d.WorkerSeq
	s.MessageID = d.Job.MessageID
	s.Attempt = d.Attempt
	s.Reason = protocol.ClipReason(s.Reason)
	e.settlement = s
	c.sub.settled++
	c.sub.outputBytes += s.History.Bytes()
	if s.Output != nil {
		c.sub.outputBytes += len(s.Output.Body)
	}
	e.basis = claimBasisOf(d)
	e.state = settledEntry
	e.run = nil
	e.delivery = protocol.Delivery{}
	switch s.Outcome {
	case protocol.Confirmed:
		c.counts.confirmed++
	case protocol.Nacked, protocol.Rejected:
		c.counts.nacked++
	case protocol.HandedBack:
		c.counts.handedBack++
	case protocol.Abandoned:
		c.counts.abandoned++
	case protocol.Delayed, protocol.Inadmissible: // these outcomes have no counter
	}
	c.active(now)
	c.outbox.add(now, c, e)
}
