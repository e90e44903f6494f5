package delivery

import (
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// mark notes that the binding has something to send at the end of this step.
func (s *bindingSet) mark(b *binding) {
	if !b.framed {
		b.framed = true
		s.framed = append(s.framed, b)
	}
}

// frame adds a delivery to what the binding is sent in this step.
func (s *bindingSet) frame(j *job, body protocol.Job) {
	if s.ownership.expired(s.now) || j.unsent {
		return // the worker asks again, or gets the job when its record is written
	}
	b := j.binding
	b.out = append(b.out, s.delivery(j, body))
	s.repeatCancels(b) // a worker ignores the cancellation of a delivery that it has missed
	s.mark(b)
}

func (s *bindingSet) delivery(j *job, body protocol.Job) protocol.Delivery {
	d := protocol.Delivery{
		WorkerSeq: j.workerSeq, StoreSeq: j.Seq, Attempt: j.attempt(), Redelivered: j.redelivered, Job: j.withCheckpoint(body),
		Ticket: s.ticket(j.binding, j), MaxResultBytes: s.resultLimit(), StartWithin: s.ownership.limitStart(s.startWithin(j)),
		LastAttempt: s.cfg.MaxAttempts > 0 && j.attempt() >= s.cfg.MaxAttempts, History: s.historySettings(), Limited: j.limited,
		Applied: j.applied, Locks: j.locks,
	}
	if j.Expires != 0 {
		d.Expires = time.Unix(0, j.Expires).UTC()
	}
	return d
}

// flush sends what each binding has gathered in this step: first the settlements that were taken
// over, then the deliveries, then the cancellations.
func (s *bindingSet) flush() {
	for _, b := range s.framed {
		if b.conn != nil {
			s.flushBinding(b)
		}
		b.framed = false
		b.settle = false
		b.cancelsDue = false
		b.above = b.above[:0]
		clear(b.out)
		b.out = b.out[:0]
	}
	s.framed = s.framed[:0]
}

func (s *bindingSet) flushBinding(b *binding) {
	conn := b.conn.conn
	if b.settle {
		s.toWorker(conn, protocol.SettledAck{BindingID: b.id, UpTo: b.watermark(), Above: b.takenAbove()})
	}
	bySeq := func(x, y protocol.Delivery) int { return int(min(1, max(-1, x.WorkerSeq-y.WorkerSeq))) }
	if !slices.IsSortedFunc(b.out, bySeq) {
		slices.SortFunc(b.out, bySeq)
	}
	for rest := b.out; len(rest) > 0; {
		n := s.frameLength(rest)
		s.toWorker(conn, protocol.SequencedMessage{BindingID: b.id, Deliveries: slices.Clone(rest[:n])})
		rest = rest[n:]
	}
	if b.cancelsDue {
		s.sendCancels(b)
	}
}

func (b *binding) takenAbove() []int64 {
	var above []int64
	for _, seq := range b.above {
		if seq > b.watermark() {
			above = append(above, seq)
		}
	}
	return above
}

const maxFrameDeliveries = 1024

// frameLength is how many of the deliveries fit into one frame, at least one.
func (s *bindingSet) frameLength(deliveries []protocol.Delivery) int {
	bytes := 0
	for i, d := range deliveries {
		bytes += len(d.Job.Payload) + len(d.Job.Checkpoint)
		if i > 0 && (bytes > s.cfg.MaxFrameBytes || i == maxFrameDeliveries) {
			return i
		}
	}
	return len(deliveries)
}

// tellTaken tells the worker, at the end of this step, that it may forget a sequence.
func (s *bindingSet) tellTaken(b *binding, seq int64) {
	b.settle = true
	b.above = append(b.above, seq)
	s.mark(b)
}

// ticket returns the proof with which the binding's worker can claim the job.
func (s *bindingSet) ticket(b *binding, j *job) protocol.Ticket {
	return s.tickets.of(b.pod.uid, j.Seq, s.jobs.lives.ofTry(j), j.attempt(), j.Body.MessageID)
}
