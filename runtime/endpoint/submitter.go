package endpoint

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// submitterHost connects a submitter to a Controller: directly in a Producer, or over a stream in a
// Client. Only post may be called from outside the loop.
type submitterHost interface {
	// produce and acknowledge send messages to the Controller.
	produce(message protocol.Produced, digest queue.Digest)
	acknowledge(message protocol.StoredAck)
	// refusal returns why no submission is taken now, or nil.
	refusal() error
	// creditError returns the error for a submission that got no credit in time.
	creditError() error
	// answerError returns the ErrUnavailable of a submission that got no answer in time.
	answerError() error
	// creditWait bounds the wait for credit, and answerWait the wait for the queue's answer.
	creditWait() delivery.Now
	answerWait() delivery.Now
	now() delivery.Now
	post(f func()) bool
	// expedite may get a token for a replacement or a failure job that waits for credit.
	expedite(s *submission)
}

// submitter is a producer endpoint: it gives each submission a granted token, and keeps it until its
// caller has acknowledged the answer. It belongs to the loop, except for enqueue.
type submitter struct {
	inbox     mailbox[*submission]
	takeInbox func() // a field, so that posting it does not allocate

	host      submitterHost
	session   string
	used      uint64 // the highest token used in this session
	upTo      uint64
	free      []uint64      // granted tokens whose job was refused: they stay open
	waiting   []*submission // without a token, oldest first
	withdrawn int           // how many in waiting are withdrawn
	open      map[uint64]*submission
	// capabilities are those that the producer announced on this stream.
	capabilities protocol.Capabilities
	unanswered   []*submission // oldest first; answered ones leave when they reach the front
}

// submission is one job between its caller and the controller.
type submission struct {
	entry Submission
	// A Producer sets schedule, the job's parsed options. A Client sets needs, the capabilities that
	// those options require.
	schedule *protocol.Schedule
	needs    protocol.Capabilities
	token    uint64
	answered bool // the caller has its answer
	// acknowledged is true once the caller has acknowledged the answer or stopped waiting.
	acknowledged   bool
	withdrawn      bool // given up while waiting
	resent         bool // it was sent in an earlier session
	lastTry        bool // a Client has sent it after its caller had an answer
	creditDeadline delivery.Now
	answerDeadline delivery.Now
	sentAt         delivery.Now // set by a Client, on the clock of its loop
	storedIn       string       // the session that reported it stored; empty before
	receipt        Receipt      // owned by the caller once answered
}

func newSubmitter(host submitterHost) *submitter {
	sb := &submitter{host: host, open: map[uint64]*submission{}}
	sb.takeInbox = func() { sb.submit(sb.inbox.take()) }
	return sb
}

// enqueue passes submissions to the loop from any goroutine. wake is the loop's post or do.
func (sb *submitter) enqueue(pending []*submission, wake func(func()) bool) {
	first, open := sb.inbox.put(pending...)
	if !open {
		refuse(pending, ErrUnavailable)
		return
	}
	if first && len(pending) > 0 {
		wake(sb.takeInbox) // if the loop has ended, Run refuses them
	}
}

// submit queues submissions, and sends as many as there is credit for.
func (sb *submitter) submit(submissions []*submission) {
	if err := sb.host.refusal(); err != nil {
		submissions = slices.DeleteFunc(submissions, func(s *submission) bool {
			admitted := errors.Is(err, ErrSuspended) && s.isFailureJob()
			if !admitted {
				s.reply(Answer{Err: err})
			}
			return !admitted
		})
	}
	expires := sb.host.now() + sb.host.creditWait()
	overdue := expires + sb.host.answerWait()
	for _, s := range submissions {
		s.creditDeadline, s.answerDeadline = expires, overdue
	}
	sb.waiting = append(sb.waiting, submissions...)
	sb.unanswered = append(sb.unanswered, submissions...)
	sb.advance()
	for _, s := range submissions {
		if s.token == 0 && !s.answered && (s.entry.Replaces != nil || s.isFailureJob()) {
			sb.host.expedite(s)
		}
	}
}

func (s *submission) isFailureJob() bool { return protocol.IsFailureJob(s.entry.Job.MessageID) }

// putFirst gives the next token to a waiting submission.
func (sb *submitter) putFirst(s *submission) {
	copy(sb.waiting[1:], sb.waiting[:slices.Index(sb.waiting, s)])
	sb.waiting[0] = s
}

func refuse(submissions []*submission, err error) {
	for _, s := range submissions {
		s.reply(Answer{Err: err})
	}
}

// undecided answers a submission whose outcome is not known yet. The submission continues without
// its caller, so that the queue gets its acknowledgement in the end.
func (s *submission) undecided(err error) {
	s.reply(Answer{Err: err})
	s.acknowledged = true
}

func (s *submission) reply(a Answer) {
	if !s.answered {
		s.answered = true
		s.acknowledged = s.entry.Reply.Answered(a) || s.acknowledged
	}
}

// nextDeadline returns the earliest deadline of the pending submissions.
func (sb *submitter) nextDeadline() (at delivery.Now, waits bool) {
	sb.forgetAnswered()
	if len(sb.unanswered) > 0 {
		at, waits = sb.unanswered[0].answerDeadline, true
	}
	for _, s := range sb.waiting {
		if s.token == 0 && !s.withdrawn {
			return min(s.creditDeadline, at), true // at is set: s is also in unanswered
		}
	}
	return at, waits
}

// forgetAnswered drops the answered submissions from the front of unanswered.
func (sb *submitter) forgetAnswered() {
	for len(sb.unanswered) > 0 && sb.unanswered[0].answered {
		sb.unanswered[0] = nil
		sb.unanswered = sb.unanswered[1:]
	}
}

// expire answers the submissions whose deadline has passed. One that was sent in an earlier session
// has no deadline for credit, only for its answer.
func (sb *submitter) expire() {
	now := sb.host.now()
	for sb.forgetAnswered(); len(sb.unanswered) > 0 && sb.unanswered[0].answerDeadline <= now; sb.forgetAnswered() {
		sb.unanswered[0].undecided(sb.host.answerError())
	}
	for _, s := range sb.waiting {
		if s.token != 0 || s.withdrawn {
			continue
		}
		if s.creditDeadline > now {
			return
		}
		sb.giveUp(s, sb.host.creditError())
	}
	sb.dropWithdrawn()
}

// advance gives tokens to the waiting submissions.
func (sb *submitter) advance() {
	for len(sb.waiting) > 0 {
		s := sb.waiting[0]
		if s.withdrawn {
			sb.waiting = sb.waiting[1:]
			sb.withdrawn--
			continue
		}
		token, ok := sb.token()
		if !ok {
			return
		}
		sb.waiting[0] = nil
		sb.waiting = sb.waiting[1:]
		if !sb.capabilities.Has(s.needs) {
			sb.free = append(sb.free, token)
			s.reply(Answer{Err: s.unsupported()})
			continue
		}
		s.token = token
		sb.open[token] = s
		sb.host.produce(protocol.Produced{
			Session: sb.session, Token: s.token, Job: s.entry.Job, Schedule: s.schedule, Submitter: s.entry.Submitter,
			Replaces: s.entry.Replaces,
		}, s.entry.Digest)
	}
}

// unsupported is the error of a submission whose options the producer would ignore.
func (s *submission) unsupported() error {
	err := &RefusedError{
		Code: protocol.RefusedUnsupported,
		Reason: "the job has options, but the producer or its queue lacks the capability " + s.needs.String() +
			"; upgrade the producer or leave the options out",
	}
	if s.token != 0 { // an earlier producer may have stored it
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return err
}

// token takes a granted token that is not in use.
func (sb *submitter) token() (uint64, bool) {
	if n := len(sb.free); n > 0 {
		token := sb.free[n-1]
		sb.free = sb.free[:n-1]
		return token, true
	}
	if sb.used >= sb.upTo {
		return 0, false
	}
	sb.used++
	return sb.used, true
}

// receive takes one message of the controller.
func (sb *submitter) receive(message protocol.ToProducer) {
	switch m := message.(type) {
	case protocol.RequestNext:
		if m.Session != sb.session {
			sb.startSession(m.Session)
		}
		sb.upTo = max(sb.upTo, m.UpTo)
		sb.capabilities |= m.Capabilities // only the first grant of a stream is sure to carry them
		sb.advance()
	case protocol.Stored:
		sb.stored(&m)
	case protocol.Refused:
		if m.Session == sb.session {
			sb.refused(m)
		}
	}
}

// startSession switches to a new session and queues the unacknowledged submissions again, oldest
// first. The queue deduplicates by MessageID, so nothing is stored twice.
func (sb *submitter) startSession(session string) {
	again := make([]*submission, 0, len(sb.open)+len(sb.waiting))
	for _, s := range sb.open {
		s.resent = true
		again = append(again, s)
	}
	slices.SortFunc(again, func(a, b *submission) int { return cmp.Compare(a.token, b.token) })
	clear(sb.open)
	sb.waiting = append(again, sb.waiting...)
	sb.session, sb.used, sb.upTo, sb.free = session, 0, 0, nil
	if session == "" {
		sb.capabilities = 0
	}
}

// oldestSent returns when the oldest job that the controller has not answered in this session was sent.
func (sb *submitter) oldestSent() (at delivery.Now, found bool) {
	for _, s := range sb.open {
		if s.storedIn != sb.session && (!found || s.sentAt < at) {
			at, found = s.sentAt, true
		}
	}
	return at, found
}

// dropExpired is called when a stream has ended. A submission whose caller has been told ErrUnavailable gets
// one more stream, so that a job that was stored does not become an orphan. It gets no further one, because
// a job that the network cannot carry would hold up all later ones.
func (sb *submitter) dropExpired() {
	maps.DeleteFunc(sb.open, func(_ uint64, s *submission) bool { return s.lastTry && s.storedIn == "" })
}

// stored answers the submission that the controller reports as stored.
func (sb *submitter) stored(m *protocol.Stored) {
	if m.Session != sb.session {
		return
	}
	s, ok := sb.open[m.Token]
	if !ok {
		// The Controller repeated Stored before the acknowledgement reached it.
		sb.host.acknowledge(protocol.StoredAck{Session: m.Session, Token: m.Token, MessageID: m.MessageID})
		return
	}
	s.storedIn = m.Session
	if !s.answered {
		s.receipt = Receipt{Stored: *m, Resent: s.resent, submitter: sb, submission: s}
		s.reply(Answer{Receipt: &s.receipt})
	}
	if s.acknowledged {
		sb.finish(s)
	}
}

// acknowledge notes that the caller has delivered its answer.
func (sb *submitter) acknowledge(s *submission) {
	s.acknowledged = true
	if sb.open[s.token] == s && s.storedIn == sb.session {
		sb.finish(s)
	}
}

func (sb *submitter) finish(s *submission) {
	delete(sb.open, s.token)
	sb.host.acknowledge(protocol.StoredAck{Session: sb.session, Token: s.token, MessageID: s.entry.Job.MessageID})
}

func (sb *submitter) refused(m protocol.Refused) {
	s, ok := sb.open[m.Token]
	if !ok {
		return
	}
	if m.Code == protocol.RefusedUndecided { // its session is over, and the next one submits it again
		s.undecided(ErrUnavailable)
		return
	}
	delete(sb.open, m.Token)
	switch m.Code {
	case protocol.RefusedQueueFull:
		if m.Key != "" {
			sb.refuseKey(s, &NoCreditError{RetryAfter: m.RetryAfter, Key: m.Key})
			return
		}
		s.reply(Answer{Err: &QueueFullError{Reason: m.Reason, RetryAfter: m.RetryAfter}})
		sb.advance() // its token is used up
		return
	case protocol.RefusedNoCredit, protocol.RefusedStaleSession, protocol.RefusedTokenReused:
		// Not this job's fault: it waits for another token. A stale session renews all tokens.
		sb.waiting = append([]*submission{s}, sb.waiting...)
		return
	case protocol.RefusedSuspended:
		s.reply(Answer{Err: ErrSuspended})
	case protocol.RefusedUnavailable:
		s.reply(Answer{Err: ErrUnavailable})
	default:
		s.reply(Answer{Err: &RefusedError{Code: m.Code, Reason: m.Reason}})
	}
	sb.free = append(sb.free, m.Token)
	sb.advance()
}

// refuseKey refuses a submission whose key is full, and the waiting ones of that key, which would
// otherwise overtake it. It sends no further job, because the next message may refuse another key; the
// grant that replaces the used token does that.
func (sb *submitter) refuseKey(refused *submission, full *NoCreditError) {
	refused.reply(Answer{Err: full})
	for _, s := range sb.waiting {
		if s.token == 0 && !s.withdrawn && protocol.KeyOf(s.entry.Job.Headers) == full.Key {
			sb.giveUp(s, full)
		}
	}
	sb.dropWithdrawn()
}

// withdraw takes back a submission that is still without a token. It stays in waiting, without its
// payload, until credit arrives or most of the waiting submissions are withdrawn.
func (sb *submitter) withdraw(s *submission) {
	if s.answered || s.token != 0 {
		return
	}
	sb.giveUp(s, sb.host.creditError())
	sb.dropWithdrawn()
}

func (sb *submitter) giveUp(s *submission, err error) {
	s.withdrawn = true
	s.entry = Submission{Reply: s.entry.Reply}
	sb.withdrawn++
	s.reply(Answer{Err: err})
}

func (sb *submitter) dropWithdrawn() {
	if 2*sb.withdrawn > len(sb.waiting) {
		sb.waiting = slices.DeleteFunc(sb.waiting, func(s *submission) bool { return s.withdrawn })
		sb.withdrawn = 0
	}
}

// refuseWaiting answers every submission that has no token yet.
func (sb *submitter) refuseWaiting(err error) {
	kept := sb.waiting[:0]
	for _, s := range sb.waiting {
		if s.token != 0 {
			kept = append(kept, s) // submitted before, in an earlier session: its outcome is not known
			continue
		}
		s.reply(Answer{Err: err})
	}
	clear(sb.waiting[len(kept):])
	sb.waiting, sb.withdrawn = kept, 0
}

// refuseAll answers every submission and forgets it.
func (sb *submitter) refuseAll(err error) {
	refuse(sb.waiting, err)
	for _, s := range sb.open {
		s.reply(Answer{Err: err})
	}
	clear(sb.open)
	sb.waiting, sb.withdrawn, sb.unanswered = nil, 0, nil
	sb.session, sb.used, sb.upTo, sb.free = "", 0, 0, nil
}

// mayStore reports whether a submission with one of the ids has no verdict yet.
func (sb *submitter) mayStore(ids map[string]bool) bool {
	undecided := func(s *submission) bool { return !s.withdrawn && s.storedIn == "" && ids[s.entry.Job.MessageID] }
	for _, s := range sb.open {
		if undecided(s) {
			return true
		}
	}
	return slices.ContainsFunc(sb.waiting, undecided)
}

// idle reports whether there is no submission at all.
func (sb *submitter) idle() bool { return len(sb.open)+len(sb.waiting) == 0 }

// holdsNoTokens reports whether no submission holds a token.
func (sb *submitter) holdsNoTokens() bool { return len(sb.open) == 0 }
