package jobs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/redact"
)

const (
	// DefaultPage and MaxPage are the default and the largest number of items on a page.
	DefaultPage = 100
	MaxPage     = 1000
	// MaxScan is how many jobs one request examines.
	MaxScan = 10_000
	// concurrentDecisions lets the queue write several decisions in one commit.
	concurrentDecisions = 16
)

// DamagedAdvice is the text of the error about a damaged dead letter.
const DamagedAdvice = "Its payload cannot be read. Drop the dead letter and submit the job again under a new id."

// DeadLetterFilter selects dead letters. A zero field matches all of them.
type DeadLetterFilter struct {
	// Reason is a part of the reason, as the caller may read it. IDPrefix is the start of the id: a source, or a submitter.
	Reason, IDPrefix string
	// From and To bound when the job became a dead letter: From <= Since < To.
	From, To time.Time
	// Type is as in endpoint.JobQuery.
	Type string
}

func (f DeadLetterFilter) matchesBesidesReason(l jobjson.DeadLetter) bool {
	beforeEnd := f.To.IsZero() || l.Since.Before(f.To)
	inPeriod := !l.Since.Before(f.From) && beforeEnd
	return strings.HasPrefix(l.ID, f.IDPrefix) && inPeriod && cloudevents.Selects(f.Type, l.Type)
}

// matchesReason ignores the words of redact.Notice, or a drop by "payload" would take every hidden reason.
func (f DeadLetterFilter) matchesReason(l jobjson.DeadLetter) bool {
	if strings.Contains(f.Reason, redact.Notice) {
		return strings.Contains(l.Reason, f.Reason)
	}
	return strings.Contains(strings.TrimSuffix(l.Reason, redact.Notice), f.Reason)
}

// DeadLetters returns at most limit matching dead letters with a sequence above after, in ascending
// order. next is the after of the following page, or 0 at the end. They have their types if the
// filter has one.
func (s Service) DeadLetters(ctx context.Context, filter DeadLetterFilter, after int64, limit int) (letters []jobjson.DeadLetter, next int64, err error) {
	letters, next, err = s.FindDeadLetters(ctx, filter, after, limit)
	if filter.Reason == "" { // otherwise the selection has hidden the text
		_ = s.hideInDeadLetters(ctx, letters)
	}
	return letters, next, err
}

// FindDeadLetters is DeadLetters for a decision. Its reasons are not for the caller to read.
func (s Service) FindDeadLetters(ctx context.Context, filter DeadLetterFilter, after int64, limit int) (letters []jobjson.DeadLetter, next int64, err error) {
	if limit == 0 {
		return nil, 0, nil
	}
	size := MaxPage
	if filter == (DeadLetterFilter{}) {
		size = min(limit, MaxPage)
	}
	for seen := 0; seen < MaxScan; seen += size {
		page, err := s.readDeadLetters(ctx, after, size)
		if err != nil {
			return nil, 0, err
		}
		matching, err := s.selectDeadLetters(ctx, filter, slices.Clone(page))
		if err != nil {
			return nil, 0, err
		}
		letters = append(letters, matching...)
		if len(letters) >= limit {
			return letters[:limit], letters[limit-1].Sequence, nil
		}
		if len(page) < size {
			return letters, 0, nil
		}
		after = page[size-1].Sequence
	}
	return letters, after, nil
}

// selectDeadLetters compares only what the caller may read, so that a filter reveals no hidden text. It
// fails if a review does, because the selection could then be wrong.
func (s Service) selectDeadLetters(ctx context.Context, filter DeadLetterFilter, letters []jobjson.DeadLetter) ([]jobjson.DeadLetter, error) {
	if filter.Type != "" {
		if err := s.AddTypes(ctx, letters); err != nil {
			return nil, err
		}
	}
	letters = slices.DeleteFunc(letters, func(l jobjson.DeadLetter) bool { return !filter.matchesBesidesReason(l) })
	if filter.Reason == "" {
		return letters, nil
	}
	if err := s.hideInDeadLetters(ctx, letters); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(letters, func(l jobjson.DeadLetter) bool { return !filter.matchesReason(l) }), nil
}

func (s Service) readDeadLetters(ctx context.Context, after int64, limit int) ([]jobjson.DeadLetter, error) {
	stored, err := s.Producer.ListDeadLetters(ctx, after, limit)
	letters := make([]jobjson.DeadLetter, len(stored))
	for i, l := range stored {
		letters[i] = jobjson.DeadLetter{ID: l.MessageID, Sequence: l.StoreSeq, PayloadBytes: l.PayloadBytes, Attempts: l.Attempts, Reason: l.Reason, Since: l.Since}
	}
	return letters, err
}

// RefOf returns the job of a dead letter.
func RefOf(l jobjson.DeadLetter) queue.JobRef {
	return queue.JobRef{MessageID: l.ID, StoreSeq: l.Sequence}
}

// RefsOf returns the jobs of dead letters.
func RefsOf(letters []jobjson.DeadLetter) []queue.JobRef {
	refs := make([]queue.JobRef, len(letters))
	for i, letter := range letters {
		refs[i] = RefOf(letter)
	}
	return refs
}

// AddTypes gives dead letters their types.
func (s Service) AddTypes(ctx context.Context, letters []jobjson.DeadLetter) error {
	types, err := s.Producer.JobTypes(ctx, RefsOf(letters))
	for i := range types {
		letters[i].Type = types[i]
	}
	return err
}

// DescribeDeadLetter gives a dead letter of FindDeadLetter its type, and the reason that the caller may read.
func (s Service) DescribeDeadLetter(ctx context.Context, letter jobjson.DeadLetter) (jobjson.DeadLetter, error) {
	letters := []jobjson.DeadLetter{letter}
	_ = s.hideInDeadLetters(ctx, letters)
	err := s.AddTypes(ctx, letters)
	return letters[0], err
}

// FindDeadLetter returns the dead letter with a sequence. Its reason is not for the caller to read.
func (s Service) FindDeadLetter(ctx context.Context, seq int64) (jobjson.DeadLetter, error) {
	letters, err := s.readDeadLetters(ctx, seq-1, 1)
	if err != nil || len(letters) == 0 || letters[0].Sequence != seq {
		return jobjson.DeadLetter{}, cmp.Or(err, endpoint.ErrNotFound)
	}
	return letters[0], nil
}

// DeadLetterByID returns the dead letter with an id. A job in another state counts as unknown,
// because the caller may lack the right to look it up.
func (s Service) DeadLetterByID(ctx context.Context, id string) (queue.JobRef, error) {
	job, err := s.readState(ctx, id)
	if err == nil && job.Status != queue.StatusDeadLettered {
		err = endpoint.ErrNotFound
	}
	return job.JobRef, err
}

// DeadLetterPayload returns a dead letter as it was submitted, and logs who read it.
func (s Service) DeadLetterPayload(ctx context.Context, letter jobjson.DeadLetter) (protocol.Job, error) {
	job, err := s.Producer.ReadJob(ctx, letter.Sequence)
	switch {
	case errors.As(err, new(*queue.DamagedError)):
		return protocol.Job{}, &Error{Damaged, DamagedAdvice, RefOf(letter)}
	case err != nil:
		return protocol.Job{}, err
	case job.MessageID != letter.ID: // the queue was restored between the two reads
		return protocol.Job{}, endpoint.ErrNotFound
	}
	s.Log.Info("A person read the payload of a dead letter", "by", s.Caller.Subject, "messageID", letter.ID, "sequence", letter.Sequence)
	return job, nil
}

// Decision is what an administrator does with a dead letter or an orphan.
type Decision struct {
	name  string
	write func(producer *endpoint.Producer, ctx context.Context, ref queue.JobRef, audit string) error
}

// owedAdvice is the text of the error about a drop that would lose a failure job.
const owedAdvice = "the queue is full, so this dead letter stays until its failure job is stored; " +
	"let the workers run the failure jobs that are stored, or make room as the flow's status says, and repeat the drop"

func drop(producer *endpoint.Producer, ctx context.Context, ref queue.JobRef, audit string) error { //nolint:revive // the form of a method expression
	err := producer.Drop(ctx, ref, audit)
	if errors.Is(err, endpoint.ErrFailureJobOwed) {
		return &Error{FailureJobOwed, owedAdvice, ref}
	}
	return err
}

// The decisions.
var (
	Redrive      = Decision{queue.AuditRedrive, (*endpoint.Producer).Redrive}
	Drop         = Decision{queue.AuditDrop, drop}
	AcceptOrphan = Decision{queue.AuditAcceptOrphan, (*endpoint.Producer).AcceptOrphan}
)

// Decide applies a decision to one job, and records it in the log and the audit trail. It refuses to
// redrive a damaged job.
func (s Service) Decide(ctx context.Context, d Decision, ref queue.JobRef, reason string) error {
	if d.name == queue.AuditRedrive {
		if _, err := s.Producer.ReadJob(ctx, ref.StoreSeq); errors.As(err, new(*queue.DamagedError)) {
			return &Error{Damaged, DamagedAdvice, ref}
		}
	}
	err := d.write(s.Producer, ctx, ref, s.Caller.audit(reason))
	if err == nil {
		s.logDecision("A person decided about a job", reason, "deed", d.name, "messageID", ref.MessageID, "sequence", ref.StoreSeq)
	}
	return err
}

// DecideMany applies a decision to dead letters, several at a time. It starts no more after timeout or
// a failure, and Next then says where to continue. The counts are valid even with an error.
func (s Service) DecideMany(ctx context.Context, d Decision, letters []queue.JobRef, reason string, timeout time.Duration) (jobjson.BulkDecision, error) {
	starting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	group, starting := errgroup.WithContext(starting)
	group.SetLimit(concurrentDecisions)
	var done, gone atomic.Int64
	var next int64
	for i, letter := range letters {
		if i > 0 && starting.Err() != nil {
			next = letters[i-1].StoreSeq
			break
		}
		group.Go(func() error {
			switch err := d.write(s.Producer, ctx, letter, s.Caller.audit(reason)); {
			case err == nil:
				done.Add(1)
			case errors.Is(err, endpoint.ErrNotFound):
				gone.Add(1)
			default:
				return err
			}
			return nil
		})
	}
	err := group.Wait()
	s.logDecision("A person decided about many jobs", reason, "deed", d.name, "done", done.Load(), "gone", gone.Load())
	return jobjson.BulkDecision{Done: done.Load(), Gone: gone.Load(), Next: next}, err
}
