package endpoint

import (
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// localHost is a Producer as the host of its own submitter. Messages need no stream: they gather
// until the loop has run its queued closures.
type localHost struct{ *Producer }

// localMessages are the submitter's messages that the Controller has not taken yet.
type localMessages struct {
	produced     []producedJob
	acknowledged []protocol.StoredAck
}

type producedJob struct {
	message protocol.Produced
	digest  queue.Digest
}

func (s *localMessages) empty() bool { return len(s.produced)+len(s.acknowledged) == 0 }

func (s *localMessages) clear() {
	clear(s.produced)
	clear(s.acknowledged)
	s.produced, s.acknowledged = s.produced[:0], s.acknowledged[:0]
}

// flushSubmitter passes the local submitter's buffered acknowledgements and jobs to the Controller
// in one step.
func (p *Producer) flushSubmitter() {
	for i := range p.submitted.acknowledged {
		p.controller.TakeStoredAck(p.submitterConn, &p.submitted.acknowledged[i])
	}
	for i := range p.submitted.produced {
		job := &p.submitted.produced[i]
		p.controller.TakeProduced(p.loop.last, p.submitterConn, &job.message, job.digest)
	}
	p.submitted.clear()
	p.act()
}

// attachSubmitter attaches the submitter to a new Controller.
func (p *Producer) attachSubmitter() {
	p.submitterConn = p.nextConn()
	p.step(delivery.ProducerAttached{Conn: p.submitterConn, MaxCredits: p.options.Credits})
}

func (h localHost) produce(message protocol.Produced, digest queue.Digest) {
	h.submitted.produced = append(h.submitted.produced, producedJob{message, digest})
}

func (h localHost) acknowledge(message protocol.StoredAck) {
	h.submitted.acknowledged = append(h.submitted.acknowledged, message)
}

// expedite lets a failure job, or a replacement that unblocks a key, pass a full backlog. The Controller takes
// the jobs before and after the grant at once, so that it grants no second token for the same dead letter.
func (h localHost) expedite(s *submission) {
	if !h.live() {
		return
	}
	if !h.submitted.empty() {
		h.flushSubmitter()
	}
	waits := s.token == 0 && !s.answered
	if waits && h.controller.GrantToUnblock(h.loop.last, h.submitterConn, s.entry.Job, s.entry.Replaces) {
		h.submitter.putFirst(s)
		h.act()
		h.flushSubmitter()
	}
}

func (h localHost) refusal() error {
	switch {
	case h.failure != nil:
		return ErrHalted
	case h.stopping:
		return ErrUnavailable
	case !h.intake.Open:
		return ErrSuspended
	}
	return nil
}

func (h localHost) creditError() error {
	if h.controller.Phase() != delivery.PhaseRunning {
		return ErrUnavailable
	}
	return &NoCreditError{RetryAfter: time.Second}
}

func (localHost) answerError() error { return ErrUnavailable }

func (h localHost) creditWait() delivery.Now { return h.options.CreditWait }

// answerWait is the time that all attempts of a write may take.
func (h localHost) answerWait() delivery.Now {
	return time.Duration(max(1, h.config.QueueAttempts)) * (h.queue.Timeout() + h.config.QueueBackoff)
}

func (h localHost) now() delivery.Now  { return h.loop.last }
func (h localHost) post(f func()) bool { return h.loop.post(f) }
