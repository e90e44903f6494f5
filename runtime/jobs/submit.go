package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// ErrNotJoined is the error of a job that is stored, and that the tracker adds to its batch later.
var ErrNotJoined = errors.New("the job has not joined its batch yet")

// Request is what a caller asks for all jobs of one submission.
type Request struct {
	// Submission says whether the jobs replace others, and which batch they join.
	// Submit sets its Owner and Jobs.
	batches.Submission
	// MustAcknowledge keeps the refusal of a repeat whose job is not acknowledged yet.
	MustAcknowledge bool
	// OnlySequence, unless 0, makes Replace refuse a job unless the one with its id has this sequence.
	OnlySequence int64
	// FinalStep makes a single job wait for the batch of Submission instead of joining it.
	FinalStep bool
	// AppIDs says that the jobs have ids of the flow's app. Outside a batch, the app then owns them too.
	AppIDs bool

	// ifAbsent, unless nil, refuses a replacement that finds no job.
	ifAbsent error
	// stepSchedule is that of a final step, or nil.
	stepSchedule *protocol.Schedule
}

// Entry is one job of a submission, and what became of it.
type Entry struct {
	Job protocol.Job
	// File is the name of the file that the job was made of, for its batch.
	File string
	// Err says why the job is refused. An entry that comes with one is not stored.
	Err error
	// Stored and State describe the job that has the id. They are zero if there is none.
	Stored protocol.Stored
	State  string
	// Receipt is nil without one, and once it is acknowledged.
	Receipt *endpoint.Receipt
	Plan    ReplacementPlan

	digest queue.Digest
}

// Acknowledge releases the receipt, so that the queue may eventually forget the id.
func (e *Entry) Acknowledge() {
	if e.Receipt != nil {
		e.Receipt.Acknowledge()
		e.Receipt = nil
	}
}

// Known reports whether there is a job with the id.
func (e *Entry) Known() bool { return e.Stored.StoreSeq != 0 }

// Unfinished reports whether the job is stored and not settled.
func (e *Entry) Unfinished() bool { return e.Err == nil && e.State == queue.StatusStored }

func (e *Entry) member() batches.Job {
	return batches.Job{
		MessageID: e.Job.MessageID, Digest: batches.ShortDigest(e.digest), File: e.File,
		Key: protocol.KeyOf(e.Job.Headers), Priority: protocol.PriorityOf(e.Job.Headers),
		StoreSeq: e.Stored.StoreSeq, New: e.Stored.Verdict == protocol.StoredNew,
	}
}

// Submit stores jobs, and returns when they are durable and in their batches. It answers in the
// entries, which the caller must acknowledge.
func (s Service) Submit(ctx context.Context, r Request, entries []Entry) {
	var ownerUnknown error
	r.Owner, ownerUnknown = s.BatchOwner(ctx, r.Name)
	if r.AppIDs && r.Name == "" {
		r.Owner = s.Caller.JointOwner()
	}
	all := make([]*Entry, len(entries))
	for n := range entries {
		all[n] = &entries[n]
		all[n].Err = cmp.Or(all[n].Err, ownerUnknown)
		all[n].digest = endpoint.Digest(entries[n].Job)
	}
	if ownerUnknown != nil {
		return
	}
	alone := len(all) == 1 && r.Name == "" && !r.Replace
	if alone && protocol.UniqueOf(all[0].Job.Headers) != "" {
		s.submitUnique(ctx, r, all[0])
		return
	}
	if r.FinalStep {
		s.submitFinalStep(ctx, r, all[0])
		return
	}
	if r.Replace && len(all) == 1 && waits.IsFinalStep(all[0].Job.MessageID) {
		s.replaceFinalStep(ctx, r, all[0])
		return
	}
	if r.Name == "" && !r.Replace {
		s.store(ctx, &r, all)
		return
	}
	if r.Replace {
		s.plan(ctx, r, all)
	}
	intent, err := s.announce(ctx, r.Submission, all)
	if err != nil {
		s.refuseUnannounced(ctx, r, all, err)
		return
	}
	for _, e := range all {
		if record, ok := intent.Known[e.Job.MessageID]; ok {
			e.answerFrom(record)
		}
	}
	s.store(ctx, &r, all)
	if r.Replace {
		s.replan(ctx, r, all)
	}
	s.join(ctx, intent, all)
}

// store carries out the plans of the entries, and checks whether refused jobs are already stored.
func (s Service) store(ctx context.Context, r *Request, entries []*Entry) {
	submissions := make([]endpoint.Submission, 0, len(entries))
	for _, e := range entries {
		if e.Err == nil && e.Plan.Answer == nil {
			owner := *cmp.Or(e.Plan.owner, &r.Owner)
			job := withUniqueOption(e.Job, e.Plan.unique)
			submissions = append(submissions, endpoint.Submission{
				Job: job, Digest: e.digest, Submitter: owner, Replaces: e.Plan.Replaces, Schedule: r.stepSchedule,
			})
		}
	}
	var answers []endpoint.Answer
	if len(submissions) > 0 {
		answers = s.Producer.SubmitBatch(ctx, submissions)
	}
	for _, e := range entries {
		if e.Err == nil && e.Plan.Answer != nil {
			s.applyVerdict(ctx, r, e, *e.Plan.Answer)
		} else if e.Err == nil {
			e.Receipt = answers[0].Receipt
			e.Err = answers[0].Err
			answers = answers[1:]
		}
		if e.Receipt != nil {
			s.applyVerdict(ctx, r, e, e.Receipt.Stored)
			s.endFailureJobs(ctx, e)
		} else if e.mayBeRepeat() {
			s.resolveRepeat(ctx, r, e)
		}
	}
}

// applyVerdict sets the entry's state from what the queue made of the job.
func (s Service) applyVerdict(ctx context.Context, r *Request, e *Entry, stored protocol.Stored) {
	e.Stored = stored
	switch stored.Verdict {
	case protocol.AlreadyConfirmed:
		e.State = queue.StatusConfirmed
	case protocol.AlreadyDeadLettered: // also the verdict on a dropped or cancelled job
		e.State = queue.StatusDeadLettered
		if state, err := s.Producer.Lookup(ctx, e.Job.MessageID); err == nil {
			e.State = state.Status
		}
	case protocol.BodyMismatch:
		mismatch := &Error{Problem: Mismatch}
		if r.Replace {
			mismatch.Text, e.State = e.Plan.notReplaced()
		}
		e.Err = mismatch
	default:
		e.State = queue.StatusStored
	}
}

// mayBeRepeat reports whether the flow refused a job that replaces none without checking for its id:
// on admission, or as part of a write that did not fit into the queue.
func (e *Entry) mayBeRepeat() bool {
	_, busy := errors.AsType[*endpoint.NoCreditError](e.Err)
	_, full := errors.AsType[*endpoint.QueueFullError](e.Err)
	unchecked := busy || full || errors.Is(e.Err, endpoint.ErrSuspended)
	return unchecked && e.Plan.Replaces == nil
}

// resolveRepeat replaces a refusal if the job is already stored, because a repeat needs no credit.
// It issues no receipt, so it does not change when the id may be forgotten.
func (s Service) resolveRepeat(ctx context.Context, r *Request, e *Entry) {
	state, err := s.Producer.Lookup(ctx, e.Job.MessageID)
	if errors.Is(err, endpoint.ErrNotFound) {
		return
	}
	stored := protocol.Stored{MessageID: e.Job.MessageID, StoreSeq: state.StoreSeq, Verdict: protocol.AlreadyStored}
	switch {
	case err != nil:
		e.Err = err
	case e.digest != state.Digest:
		stored.Verdict = protocol.BodyMismatch
		s.applyVerdict(ctx, r, e, stored)
	case state.Accepted || !r.MustAcknowledge:
		e.Err = nil
		e.Stored = stored
		e.State = state.Status
	}
}

// replan plans and stores those jobs again whose plans were outdated, until none is.
func (s Service) replan(ctx context.Context, r Request, entries []*Entry) {
	pause := backoff.Exponential{Initial: 2 * time.Millisecond, Max: 256 * time.Millisecond}
	for {
		var again []*Entry
		for _, e := range entries {
			// The write's answer was lost, and its repeat has found the new job. No plan would name that.
			replacedAlready := r.OnlySequence != 0 && e.Err == nil && e.Stored.StoreSeq > r.OnlySequence
			if replacedAlready {
				e.Stored.Verdict = protocol.StoredNew
			} else if e.Plan.outdated(e.Stored, e.Err) {
				e.Acknowledge()
				*e = Entry{Job: e.Job, File: e.File, digest: e.digest}
				again = append(again, e)
			}
		}
		if len(again) == 0 {
			return
		}
		if !pause.Wait(ctx) {
			for _, e := range again {
				e.Err = context.Cause(ctx)
			}
			return
		}
		s.plan(ctx, r, again)
		s.store(ctx, &r, again)
	}
}

// refuseUnannounced stores nothing. A repeat needs no room, so a full queue still recognises one that
// is in a batch.
func (s Service) refuseUnannounced(ctx context.Context, r Request, entries []*Entry, cause error) {
	for _, e := range entries {
		if e.Err != nil {
			continue
		}
		e.Err = cause
		if e.mayBeRepeat() && s.Producer.Batches().Contains(ctx, e.Job.MessageID) {
			s.resolveRepeat(ctx, &r, e)
		}
	}
}

// join ends an intent with the jobs that are stored.
func (s Service) join(ctx context.Context, intent *batches.Intent, entries []*Entry) {
	var members []batches.Job
	undecided := false
	for _, e := range entries {
		if e.Err == nil {
			members = append(members, e.member())
		} else if errors.Is(e.Err, endpoint.ErrUnavailable) || ctx.Err() != nil {
			undecided = true
		}
	}
	s.markOwn(members)
	if err := intent.Finish(ctx, members, undecided); err != nil {
		err = fmt.Errorf("%w: %w", ErrNotJoined, err)
		for _, e := range entries {
			e.Err = cmp.Or(e.Err, err)
		}
	}
}
