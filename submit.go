package workpulling

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/go-logr/logr"
	"golang.org/x/sync/semaphore"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/tracing"
)

// Receipt says that a job is stored, or what became of an earlier submission under its ID.
type Receipt struct {
	ID string
	// Sequence is the place of the job in the queue, from 1.
	Sequence int64
	Verdict  Verdict
	receipt  *endpoint.Receipt // to be acknowledged, or nil
	resent   bool              // the verdict may be about the job that this call has stored
}

// Acknowledge says that the submitter has written down that the job is stored. It is needed once for each receipt with
// ManualAcknowledge, and does nothing without.
func (r Receipt) Acknowledge() {
	if r.receipt != nil {
		r.receipt.Acknowledge()
	}
}

// Verdict says what the queue made of a submission.
type Verdict string

const (
	Stored              Verdict = "stored"                // a first submission
	AlreadyStored       Verdict = "already stored"        // a repeat of a job that is not settled yet
	AlreadyConfirmed    Verdict = "already confirmed"     // a repeat of a job that a handler has confirmed; it does not run again
	AlreadyDeadLettered Verdict = "already dead-lettered" // a repeat of a dead letter, or of a dropped or cancelled job
)

var verdicts = map[protocol.StoreVerdict]Verdict{
	protocol.StoredNew: Stored, protocol.AlreadyStored: AlreadyStored,
	protocol.AlreadyConfirmed: AlreadyConfirmed, protocol.AlreadyDeadLettered: AlreadyDeadLettered,
}

// Pending is a submission under way.
type Pending struct {
	from *submitter
	// warned is shared by the submissions that give one warning together. It is nil for a single one.
	warned *atomic.Bool

	mu        sync.Mutex
	done      chan struct{} // made when somebody waits
	answered  bool
	abandoned bool // nobody will acknowledge it
	receipt   Receipt
	err       error
}

// Done is closed when the answer is there.
func (p *Pending) Done() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.done == nil {
		p.done = make(chan struct{})
		if p.answered {
			close(p.done)
		}
	}
	return p.done
}

// Wait returns the answer, as Submit does. It may be called again.
func (p *Pending) Wait(ctx context.Context) (Receipt, error) {
	ctx, release := p.from.life.bound(ctx)
	defer release()
	p.mu.Lock()
	answered := p.answered
	p.mu.Unlock()
	if !answered {
		select {
		case <-p.Done():
		case <-ctx.Done():
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.answered { // an answer beats the end of patience
		return Receipt{}, p.from.connection.explain(interrupted(ctx))
	}
	return p.receipt, p.err
}

// abandon says that nobody waits any more.
func (p *Pending) abandon() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.abandoned = true
	if p.answered {
		go p.receipt.Acknowledge()
	}
}

// Answered implements endpoint.Reply.
func (p *Pending) Answered(answer endpoint.Answer) (acknowledge bool) {
	p.from.slots.Release(1)
	p.mu.Lock()
	defer p.mu.Unlock()
	acknowledge = !p.from.manual || p.abandoned
	switch r := answer.Receipt; {
	case r == nil:
		p.err = p.from.connection.explain(translated(answer.Err))
	case r.Verdict == protocol.BodyMismatch:
		p.err, acknowledge = ErrConflict, true
	default:
		p.receipt = Receipt{ID: r.MessageID, Sequence: r.StoreSeq, Verdict: verdicts[r.Verdict]}
		if r.Verdict == protocol.AlreadyDeadLettered {
			p.receipt.resent = r.Resent
			p.warnNotRun()
		}
		if !acknowledge {
			p.receipt.receipt = r
		}
	}
	p.answered = true
	if p.done != nil {
		close(p.done)
	}
	return acknowledge
}

// warnNotRun reports a submission that returns no error, although its job will not run.
func (p *Pending) warnNotRun() {
	if p.warned != nil && p.warned.Swap(true) {
		return
	}
	const text = "workpulling: nothing was stored, because the job with this ID was cancelled or dead-lettered; to replace it, call Replace"
	warn(p.from.log, text, p.receipt.ID)
}

// warn logs a warning about a job, also in a program that has set no logger.
func warn(log logr.Logger, text, id string) {
	if log.IsZero() {
		slog.Warn(text, "id", id)
	} else {
		log.Info(text, "id", id)
	}
}

// submitter is what Producer and Client have in common.
type submitter struct {
	to interface {
		Post(entry endpoint.Submission)
		Push(entry endpoint.Submission)
		PushAll(entries []endpoint.Submission)
	}
	unique pb.UniqueJobsClient
	life   *lifecycle
	slots  *semaphore.Weighted
	manual bool
	tracer *tracing.Tracer // nil without tracing

	log         logr.Logger
	warnedAsync atomic.Bool
	// remote is set in a Client. No source reads an outbox for a Producer, which may stand in for InTx in a test.
	remote bool

	connection connection // stays empty in a Producer

	// With manual, maxReceipts is how many receipts can be unacknowledged, and batchTurn lets one
	// batch hand over at a time. Two that each held a part of the receipts would wait for each other.
	maxReceipts int
	batchTurn   *semaphore.Weighted
}

// Submit stores one job and returns when it is stored, under the same ID at most once. Its errors wrap ErrUnavailable, ErrSuspended,
// ErrConflict, ErrInvalid or ErrUnsupported, or are a *BackPressureError. When ctx ends first, that is ErrUnavailable too: the job may or may not be stored.
//
// The ID of a cancelled job or a dead letter stores nothing and logs a warning; use Replace for it. SubmitBatch warns once
// for each call, and SubmitAsync only the first time.
func (s *submitter) Submit(ctx context.Context, job Job) (Receipt, error) {
	ctx, release := s.life.bound(ctx)
	defer release()
	if job.Options.isUnique() {
		return s.submitUnique(ctx, job)
	}
	if err := s.acquire(ctx); err != nil {
		return Receipt{}, err
	}
	pending := &Pending{from: s}
	s.to.Push(s.submission(ctx, job, pending))
	receipt, err := pending.Wait(ctx)
	if err != nil {
		pending.abandon()
	}
	return receipt, err
}

// SubmitAsync hands a job over and returns at once, or as soon as fewer than MaxPending are without an answer; ctx bounds that wait alone. Jobs
// that one goroutine submits are stored in that order, as long as no connection breaks and no job waits for credit in vain.
func (s *submitter) SubmitAsync(ctx context.Context, job Job) (*Pending, error) {
	if job.Options.isUnique() {
		return nil, translated(errUniqueNeedsSubmit)
	}
	ctx, release := s.life.bound(ctx)
	defer release()
	if err := s.acquire(ctx); err != nil {
		return nil, err
	}
	pending := &Pending{from: s, warned: &s.warnedAsync}
	s.to.Post(s.submission(ctx, job, pending))
	return pending, nil
}

// acquire waits for one of MaxPending places.
func (s *submitter) acquire(ctx context.Context) error {
	if err := s.slots.Acquire(ctx, 1); err != nil {
		return s.connection.explain(interrupted(ctx))
	}
	return nil
}

// SubmitBatch stores jobs, each on its own merits, and returns the answers in their order.
// With ManualAcknowledge, the jobs beyond the limit of unacknowledged receipts get ErrBatchLimit.
func (s *submitter) SubmitBatch(ctx context.Context, jobs ...Job) []Result {
	ctx, release := s.life.bound(ctx)
	defer release()
	results := make([]Result, len(jobs))
	pending := make([]Pending, len(jobs))
	handed, err := s.handOver(ctx, jobs, pending)
	for i := handed; i < len(jobs); i++ {
		results[i].Err = err
	}
	for i := range handed {
		p := &pending[i]
		if results[i].Receipt, results[i].Err = p.Wait(ctx); results[i].Err != nil {
			p.abandon()
		}
	}
	return results
}

// handOver hands over as many jobs at a time as there are places, and returns how many went; err is that of the others.
func (s *submitter) handOver(ctx context.Context, jobs []Job, pending []Pending) (handed int, err error) {
	if s.manual {
		if s.batchTurn.Acquire(ctx, 1) != nil {
			return 0, s.connection.explain(interrupted(ctx))
		}
		defer s.batchTurn.Release(1)
		if len(jobs) > s.maxReceipts {
			jobs = jobs[:s.maxReceipts]
			err = batchLimitError(len(jobs))
		}
	}
	buffer := entryBuffers.Get().(*[]endpoint.Submission)
	defer entryBuffers.Put(buffer)
	entries := *buffer
	push := func() {
		s.to.PushAll(entries)
		clear(entries)
		entries, *buffer = entries[:0], entries[:0]
	}
	var warned atomic.Bool
	for i, job := range jobs {
		if !s.slots.TryAcquire(1) {
			push()
			if err := s.acquire(ctx); err != nil {
				return handed, err
			}
		}
		pending[i].from = s
		pending[i].warned = &warned
		if job.Options.isUnique() {
			pending[i].Answered(endpoint.Answer{Err: errUniqueNeedsSubmit})
		} else {
			entries = append(entries, s.submission(ctx, job, &pending[i]))
		}
		handed++
	}
	push()
	return handed, err
}

// entryBuffers holds empty slices for handOver. MaxPending bounds their size.
var entryBuffers = sync.Pool{New: func() any { return new([]endpoint.Submission) }}

// Result is the answer to one job of a batch: a Receipt, or an error as Submit returns it.
type Result struct {
	Receipt Receipt
	Err     error
}

// submission copies the job, because the endpoint keeps it after the call has returned.
func (s *submitter) submission(ctx context.Context, job Job, reply endpoint.Reply) endpoint.Submission {
	wire := protocol.Job{MessageID: job.ID, Headers: job.Options.addTo(job.Headers), Payload: bytes.Clone(job.Payload)}
	if s.tracer != nil {
		traced := tracedReply{next: reply}
		wire, traced.span = s.tracer.Submit(ctx, wire)
		reply = traced
	}
	return endpoint.Submission{Job: wire, Digest: endpoint.Digest(wire), Reply: reply}
}

// tracedReply ends the span of a submission before it passes the answer on.
type tracedReply struct {
	span tracing.Submission
	next endpoint.Reply
}

// Answered implements endpoint.Reply.
func (r tracedReply) Answered(answer endpoint.Answer) (acknowledge bool) {
	if answer.Receipt != nil {
		r.span.Stored(answer.Receipt.Stored)
	} else {
		r.span.Refused(refusalCode(answer.Err))
	}
	return r.next.Answered(answer)
}

// refusalCode classifies an error of the endpoint.
func refusalCode(err error) protocol.RefusalCode {
	refused, hasCode := errors.AsType[*endpoint.RefusedError](err)
	_, noCredit := errors.AsType[*endpoint.NoCreditError](err)
	_, full := errors.AsType[*endpoint.QueueFullError](err)
	switch {
	case hasCode:
		return refused.Code
	case noCredit:
		return protocol.RefusedNoCredit
	case full:
		return protocol.RefusedQueueFull
	case errors.Is(err, protocol.ErrInvalid):
		return protocol.RefusedInvalid
	case errors.Is(err, endpoint.ErrSuspended):
		return protocol.RefusedSuspended
	default:
		return protocol.RefusedUnavailable
	}
}
