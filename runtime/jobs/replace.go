package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// CanReplace is the name of the capability to replace jobs.
const CanReplace = "replace"

// canReplaceByID is that of replacing a job that is named by its full id and sequence.
const canReplaceByID = "replace-by-id"

// concurrentPlans is how many jobs of one request are looked up at a time.
const concurrentPlans = 8

// ReplacementPlan says how to submit a job that may replace another. The zero value is an ordinary
// submission.
type ReplacementPlan struct {
	// Replaces goes with the submission. The producer ignores it if a worker holds the job by then.
	Replaces *protocol.Replacement
	// Answer, unless nil, comes from a record that outlasts the job, and nothing is submitted.
	Answer *protocol.Stored
	// ContentUnchecked is set with Answer if the job's digest is gone, so that any content is a repeat.
	ContentUnchecked bool

	// made is false for a job that was refused before it had a plan.
	made bool
	// found is the sequence of the job that had the id, or 0.
	found int64
	// replaced is the job of Replaces, if it may have failure jobs.
	replaced *queue.JobInfo
	// owner, unless nil, is the submitter that the new job keeps, because its unique name covers that.
	owner *string
	// unique, unless empty, is the protocol.HeaderUnique that the new job inherits. No digest covers it.
	unique string
}

// outdated reports whether an answer means that the id's job has changed since the plan was made, or
// is changing. The submission then needs a new plan, so that the last of several replacements wins.
func (p ReplacementPlan) outdated(stored protocol.Stored, err error) bool {
	switch {
	case !p.made || p.Answer != nil || stored.Verdict == protocol.StoredNew:
		return false
	case stored.StoreSeq == 0:
		_, full := errors.AsType[*endpoint.QueueFullError](err) // no plan helps with that
		return p.Replaces != nil && errors.Is(err, endpoint.ErrUnavailable) && !full
	}
	return stored.StoreSeq != p.found || stored.Verdict == protocol.AlreadyDeadLettered
}

// notReplaced explains a protocol.BodyMismatch of the planned submission. It also returns the state
// of the job that stays.
func (p ReplacementPlan) notReplaced() (reason, state string) {
	if p.Answer != nil {
		return "the job of this id has succeeded with other content or options, so it was not replaced; use a new id", queue.StatusConfirmed
	}
	return "a worker holds the job of this id, so it was not replaced; cancel it first, or use a new id", queue.StatusStored
}

// plan gives each entry its plan, or the reason why it may not replace another.
func (s Service) plan(ctx context.Context, r Request, entries []*Entry) {
	concurrently(len(entries), func(n int) {
		if e := entries[n]; e.Err == nil {
			e.Plan, e.Err = s.PlanReplacement(ctx, e.Job, r.OnlySequence)
			if isAbsent := e.Plan.found == 0 && e.Plan.Answer == nil; isAbsent {
				e.Err = cmp.Or(e.Err, r.ifAbsent)
			}
			e.Plan.made = e.Err == nil
		}
	})
}

func concurrently(count int, do func(n int)) {
	var group errgroup.Group
	group.SetLimit(concurrentPlans)
	for n := range count {
		group.Go(func() error {
			do(n)
			return nil
		})
	}
	_ = group.Wait() // each job has its own error
}

// PlanReplacement finds the job that a submission would replace, and checks that the caller may do
// that. The caller must have been admitted to submit.
func (s Service) PlanReplacement(ctx context.Context, job protocol.Job, onlySequence int64) (ReplacementPlan, error) {
	old, err := s.record(ctx, s.readDetailsUnlessConfirmed, readForgottenMember, job.MessageID)
	if onlySequence != 0 && (err == nil || errors.Is(err, endpoint.ErrNotFound)) {
		err = s.checkNamed(ctx, old, onlySequence)
	}
	switch {
	case errors.Is(err, endpoint.ErrNotFound):
		return ReplacementPlan{}, nil
	case err != nil:
		return ReplacementPlan{}, err
	case old.Status == queue.StatusConfirmed:
		return keepSuccess(job, old), nil
	case old.forgotten:
		return ReplacementPlan{}, nil
	case changesNothing(job, old.JobInfo) && endpoint.Digest(job) == old.Digest:
		return ReplacementPlan{found: old.StoreSeq}, nil
	}
	if err := s.mayReplace(ctx, old); err != nil {
		return ReplacementPlan{}, err
	}
	if old.CancelRequested {
		return ReplacementPlan{}, &Error{NotFinished, "the job is being cancelled, and a worker may still run it; replace it when it has ended", old.JobRef}
	}
	if err := s.checkKey(ctx, job, old.JobInfo); err != nil {
		return ReplacementPlan{}, err
	}
	r := &protocol.Replacement{StoreSeq: old.StoreSeq, Status: old.Status, Audit: s.Caller.audit("")}
	if key := old.Schedule.Key; key != "" && key == protocol.KeyOf(job.Headers) {
		r.Place = cmp.Or(old.Schedule.Place, old.StoreSeq)
	}
	plan := ReplacementPlan{Replaces: r, found: old.StoreSeq, replaced: &old.JobInfo}
	err = s.keepUniqueName(ctx, &plan, job, old)
	return plan, err
}

// endFailureJobs follows a replacement that is stored. It cannot come first, because a refused one must change
// nothing. The caller could not repeat it either, so it outlasts the request and only logs an error.
func (s Service) endFailureJobs(ctx context.Context, e *Entry) {
	old := e.Plan.replaced
	if old == nil || old.Deaths == 0 || !e.Known() || e.Stored.StoreSeq == old.StoreSeq {
		return
	}
	if err := s.Producer.EndFailureJobs(context.WithoutCancel(ctx), *old, s.Caller.audit("its job was replaced")); err != nil {
		s.Log.Error(err, "The failure jobs of a replaced job may keep its arguments; erase them by their ids",
			"messageID", old.MessageID, "lastFailureJob", protocol.FailureJobID(old.StoreSeq, old.Deaths))
	}
}

// checkNamed guards a replacement by full id, which can lie in another account's scope. Such a caller
// must not create the id, or compare content without the right to replace it.
func (s Service) checkNamed(ctx context.Context, old Record, sequence int64) error {
	if old.StoreSeq != sequence || old.forgotten || old.Status == queue.StatusConfirmed {
		return &Error{Problem: AlreadyFinished, Text: "no job with this id and sequence can be replaced; look the job up again"}
	}
	return s.mayReplace(ctx, old)
}

// Compare stores nothing, and answers each entry with the sequence of the job that has its id, if there
// is one. It refuses the entry if that job has succeeded with other content, or is of another file.
func (s Service) Compare(ctx context.Context, entries []Entry) {
	concurrently(len(entries), func(n int) {
		if e := &entries[n]; e.Err == nil {
			e.Err = s.compare(ctx, e)
		}
	})
}

func (s Service) compare(ctx context.Context, e *Entry) error {
	old, err := s.record(ctx, s.readState, readForgottenMember, e.Job.MessageID)
	if errors.Is(err, endpoint.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	e.Stored = protocol.Stored{MessageID: old.MessageID, StoreSeq: old.StoreSeq}
	if old.Status == queue.StatusConfirmed {
		e.State = old.Status
		e.Stored = *keepSuccess(e.Job, old).Answer
		if e.Stored.Verdict == protocol.BodyMismatch {
			return &Error{Problem: Mismatch, Text: "the job of this id has succeeded with other content or options"}
		}
	} else if e.File != "" {
		other, err := s.Producer.Batches().IsOtherFile(ctx, old.MessageID, e.File)
		if other {
			return &Error{Problem: Mismatch, Text: "the job of this id was made of a file with another name"}
		}
		return err
	}
	return nil
}

// checkKey refuses a replacement that omits a strict key. That is likely a mistake, and would let the
// key's later jobs overtake it.
func (s Service) checkKey(ctx context.Context, job protocol.Job, old queue.JobInfo) error {
	holdsKey := old.Schedule.Key != "" && (old.Status == queue.StatusStored || old.Status == queue.StatusDeadLettered)
	if !holdsKey || old.Schedule.KeyInherited || protocol.KeyOf(job.Headers) != "" {
		return nil
	}
	if strict, err := s.Producer.OrdersKeys(ctx); err != nil || !strict {
		return err
	}
	return fmt.Errorf("%w: the job to replace has the key %q, whose jobs run in order; give this job that key too, "+
		"or cancel or drop the earlier job first", protocol.ErrInvalid, old.Schedule.Key)
}

// keepSuccess answers a job whose id has succeeded. Beyond the deduplication window, only a batch
// remembers the content.
func keepSuccess(job protocol.Job, old Record) ReplacementPlan {
	if !old.forgotten {
		return ReplacementPlan{Answer: succeeded(old.MessageID, old.StoreSeq, endpoint.Digest(job) == old.Digest)}
	}
	unchecked := old.member.Digest == 0
	repeats := unchecked || old.member.Digest == batches.ShortDigest(endpoint.Digest(job))
	return ReplacementPlan{Answer: succeeded(old.MessageID, old.StoreSeq, repeats), ContentUnchecked: unchecked}
}

func succeeded(id string, seq int64, repeats bool) *protocol.Stored {
	answer := &protocol.Stored{MessageID: id, StoreSeq: seq, Verdict: protocol.BodyMismatch}
	if repeats {
		answer.Verdict = protocol.AlreadyConfirmed
	}
	return answer
}

// answerFrom answers the repeat of a fan-out's member or final step from its batch's record.
func (e *Entry) answerFrom(record batches.Member) {
	answer := &protocol.Stored{MessageID: record.ID, StoreSeq: record.Sequence, Verdict: protocol.AlreadyDeadLettered}
	switch {
	case !record.Repeats(batches.ShortDigest(e.digest)):
		answer.Verdict = protocol.BodyMismatch
	case record.State == queue.StatusStored:
		answer.Verdict = protocol.AlreadyStored
	case record.State == queue.StatusConfirmed:
		answer.Verdict = protocol.AlreadyConfirmed
	}
	e.Plan.Answer = answer
}

// changesNothing reports whether a job with the same digest would only start its attempts again. No
// digest covers the times. The earliest start of a job that has failed is the end of its back-off.
func changesNothing(job protocol.Job, old queue.JobInfo) bool {
	for name := range job.Headers {
		if option := protocol.OptionOf(name); option != "" && option != protocol.HeaderKey && option != protocol.HeaderPriority {
			return false
		}
	}
	pending := old.Status == queue.StatusStored && !old.CancelRequested
	noChosenStart := old.Schedule.NotBefore.IsZero() || old.Attempts > 0
	return pending && noChosenStart && old.Schedule.Expires.IsZero()
}

// mayReplace lets the owner replace a job, and anyone else who could remove it.
func (s Service) mayReplace(ctx context.Context, old Record) error {
	if s.Caller.Owns(old.Submitter) {
		return nil
	}
	verb := transport.VerbCancel
	if old.Status == queue.StatusDeadLettered || old.Status == queue.StatusDropped {
		verb = transport.VerbDelete
	}
	err := s.Caller.check(ctx, verb)
	if refusal, ok := errors.AsType[*transport.Refusal](err); ok && refusal.Label == transport.LabelForbidden {
		explained := *refusal
		explained.Reason = "the job of this id is not the caller's own, and " + refusal.Reason
		return &explained
	}
	return err
}

// Replace submits one job in the place of an earlier one with its id, and acknowledges it. If there is
// none to replace, it stores the job, or else returns ifAbsent if that is set.
func (s Service) Replace(ctx context.Context, job protocol.Job, ifAbsent error) (protocol.Stored, error) {
	entries := []Entry{{Job: job, Err: job.Validate(0)}}
	s.Submit(ctx, Request{Replace: true, MustAcknowledge: true, ifAbsent: ifAbsent}, entries)
	e := &entries[0]
	e.Acknowledge()
	if errors.Is(e.Err, ErrNotJoined) { // the caller has named no batch, and the tracker tries again by itself
		return e.Stored, nil
	}
	return e.Stored, refusalOf(e.Err)
}

// refusalOf turns the refusals of a submission into errors that a gRPC status can carry.
func refusalOf(err error) error {
	refused, isRefused := errors.AsType[*endpoint.RefusedError](err)
	_, noCredit := errors.AsType[*endpoint.NoCreditError](err)
	switch {
	case noCredit:
		return &Error{Problem: NoCredit, Text: err.Error()}
	case errors.Is(err, endpoint.ErrSuspended):
		return &Error{Problem: Suspended, Text: err.Error()}
	case isRefused && refused.Code == protocol.RefusedUnsupported:
		return fmt.Errorf("%w: %s", errors.ErrUnsupported, refused.Reason)
	case isRefused:
		return fmt.Errorf("%w: %s", protocol.ErrInvalid, refused.Reason)
	}
	return err
}
