package endpoint

import (
	"context"
	"fmt"

	"github.com/workpulling/workpulling/runtime/occurrences"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Submission is one job on its way into the queue.
type Submission struct {
	Job    protocol.Job
	Digest queue.Digest // usually Digest(Job)
	// Submitter is the Owner of the authenticated caller, if there is one. A Client does not send it.
	Submitter string
	// Replaces, unless nil, is the job whose id this one takes over. A Client does not send it, because
	// the caller has to check the submitter's rights.
	Replaces *protocol.Replacement
	// Schedule, unless nil, takes the place of the options in the job's headers. A Client does not send it.
	Schedule *protocol.Schedule
	// Reply takes the answer of Post; SubmitBatch returns it instead.
	Reply Reply
}

// Reply takes the answer to one Submission.
type Reply interface {
	// Answered is called once, on the endpoint's event loop. It must not block or call the endpoint.
	// Returning true acknowledges the Receipt; otherwise the caller must acknowledge it later.
	Answered(answer Answer) (acknowledge bool)
}

// Answer is what became of one Submission: either a Receipt or an error (ErrUnavailable, ErrSuspended, *NoCreditError,
// *RefusedError, protocol.ErrInvalid, or the context's).
type Answer struct {
	Receipt *Receipt
	Err     error
}

// Receipt says that a job is stored, or what a repeat of its MessageID found.
type Receipt struct {
	protocol.Stored
	// Resent is set if the job was also sent in an earlier session, so that a repeat may have found itself.
	Resent     bool
	submitter  *submitter
	submission *submission
}

// Acknowledge records that the submitter has received the answer. The flow may then forget the id
// once the job is settled and the deduplication window has passed. Call it exactly once for every
// receipt, even if sending the answer failed.
func (r *Receipt) Acknowledge() {
	r.submitter.host.post(func() { r.submitter.acknowledge(r.submission) })
}

// AcknowledgeAll is Acknowledge for several receipts, which costs hardly more than for one.
func AcknowledgeAll(receipts []*Receipt) {
	for len(receipts) > 0 {
		same, submitter := 1, receipts[0].submitter
		for same < len(receipts) && receipts[same].submitter == submitter {
			same++
		}
		together := receipts[:same]
		submitter.host.post(func() {
			for _, r := range together {
				submitter.acknowledge(r.submission)
			}
		})
		receipts = receipts[same:]
	}
}

// Post submits a job without waiting for the answer, which goes to its Reply. Concurrent
// submissions are written in one batch. A submission is refused if it gets no credit within
// CreditWait; with credit, it waits for the queue.
func (p *Producer) Post(entry Submission) {
	if s := entry.valid(p.check); s != nil {
		p.submitter.enqueue([]*submission{s}, p.loop.post)
	}
}

// Push is Post for a caller that waits for the answer next. If the event loop is idle, the caller's
// goroutine runs it, which saves a goroutine switch. The caller must hold no lock that a Reply
// takes.
func (p *Producer) Push(entry Submission) {
	if s := entry.valid(p.check); s != nil {
		p.submitter.enqueue([]*submission{s}, p.loop.do)
	}
}

// PushAll is Push for several jobs. Their answers may arrive in any order.
func (p *Producer) PushAll(entries []Submission) {
	p.submitter.enqueue(allValid(entries, p.check), p.loop.do)
}

// valid wraps entry in a submission. If check fails, it sends Reply the error and returns nil.
func (entry *Submission) valid(check func(*submission) error) *submission {
	s := &submission{entry: *entry}
	if err := check(s); err != nil {
		entry.Reply.Answered(Answer{Err: err})
		return nil
	}
	return s
}

// check validates a submission and sets its schedule.
func (p *Producer) check(s *submission) (err error) {
	if err := s.entry.Job.Validate(0); err != nil {
		return err
	}
	scheduleOf := p.scheduleOf
	if s.entry.Replaces != nil && protocol.IsFailureJob(s.entry.Job.MessageID) { // the id exists, and the submitter may replace its job
		scheduleOf = p.parseOptions
	}
	if s.schedule, err = scheduleOf(s.entry.Job, s.entry.Submitter); err != nil {
		return err
	}
	if given := s.entry.Schedule; given != nil {
		s.schedule = new(*given)
	}
	if s.entry.Replaces == nil {
		return nil
	}
	s.schedule = withUniqueName(s.schedule, s.entry.Replaces.Unique)
	_, err = protocol.ParseSchedule(s.entry.Job.Headers, p.options.Clock.Now()) // not a repeat, so its options must be valid
	return err
}

var errReservedID = fmt.Errorf("%w: ids that start with %s or %s belong to the flow's schedules and failure tasks; choose another",
	protocol.ErrInvalid, occurrences.Prefix, protocol.FailureJobPrefix)

// scheduleOf checks a job's id, and parses its options. It must not run on the loop, because it may ask the queue.
func (p *Producer) scheduleOf(job protocol.Job, owner string) (*protocol.Schedule, error) {
	if occurrences.Reserved(job.MessageID) || protocol.IsFailureJob(job.MessageID) {
		return nil, errReservedID
	}
	return p.parseOptions(job, owner)
}

// parseOptions never refuses the repeat of a stored job, because a delay that ended before the job's
// expiry at first may end after it now.
func (p *Producer) parseOptions(job protocol.Job, owner string) (*protocol.Schedule, error) {
	if !protocol.HasOptions(job.Headers) {
		return nil, nil
	}
	now := p.options.Clock.Now()
	schedule, invalid := protocol.ParseSchedule(job.Headers, now)
	if invalid == nil {
		return withUniqueName(schedule, UniqueName(job, owner)), nil
	}
	if state, err := p.Lookup(context.Background(), job.MessageID); err == nil && Digest(job) == state.Digest {
		// If the queue forgets the id before the write, the job must not run without its options.
		return &protocol.Schedule{Expires: now.UTC()}, nil
	}
	return nil, invalid
}

func allValid(entries []Submission, check func(*submission) error) []*submission {
	pending := make([]*submission, 0, len(entries))
	for i := range entries {
		if s := entries[i].valid(check); s != nil {
			pending = append(pending, s)
		}
	}
	return pending
}

// Submit stores one job; see SubmitBatch.
func (p *Producer) Submit(ctx context.Context, job protocol.Job, digest queue.Digest) (*Receipt, error) {
	answer := p.SubmitBatch(ctx, []Submission{{Job: job, Digest: digest}})[0]
	return answer.Receipt, answer.Err
}

// SubmitBatch stores jobs and returns their answers in the order of entries. Each job succeeds or
// fails independently, and concurrent submissions are written in one batch. A submission is refused
// if it gets no credit within CreditWait. If ctx ends first, it fails with ErrUnavailable and may
// or may not be stored.
func (p *Producer) SubmitBatch(ctx context.Context, entries []Submission) []Answer {
	return p.submitChecked(ctx, entries, p.check)
}

func (p *Producer) submitChecked(ctx context.Context, entries []Submission, check func(*submission) error) []Answer {
	b := newBatch(len(entries))
	submissions := make([]submission, len(entries))
	pending := make([]*submission, 0, len(entries))
	for i := range entries {
		submissions[i] = submission{entry: entries[i]}
		b.answers[i].Err = check(&submissions[i])
		if b.answers[i].Err != nil {
			continue
		}
		submissions[i].entry.Reply = &b.replies[i]
		pending = append(pending, &submissions[i])
	}
	b.open = len(pending)
	if b.open == 0 {
		return b.answers
	}
	p.submitter.enqueue(pending, p.loop.do)
	select {
	case <-b.complete:
	case <-ctx.Done():
		p.abandon(b, pending, fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err()))
	}
	return b.answers
}

// abandon fails the unanswered submissions of a caller that has stopped waiting. Those without a
// token are withdrawn; the others are acknowledged automatically.
func (p *Producer) abandon(b *batch, pending []*submission, err error) {
	b.abandon(err)
	p.loop.post(func() {
		for _, s := range pending {
			p.submitter.withdraw(s)
		}
	})
}

// storing reports whether a submission with one of the ids may still be written, although its caller
// has stopped waiting. In a halted flow, only the next load shows what was written.
func (p *Producer) storing(ctx context.Context, ids []string) (storing bool, err error) {
	wanted := make(map[string]bool, len(ids))
	for _, id := range ids {
		wanted[id] = true
	}
	err = p.loop.call(ctx, func() { storing = p.failure != nil || p.submitter.mayStore(wanted) })
	return storing, err
}
