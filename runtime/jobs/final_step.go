package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// submitFinalStep stores a job that waits for the request's batch, and seals that batch.
func (s Service) submitFinalStep(ctx context.Context, r Request, e *Entry) {
	id := batches.ID(r.Owner, r.Name)
	e.becomeFinalStep(id)
	if e.Err != nil {
		return
	}
	known, err := s.Producer.Batches().Link(ctx, r.Submission)
	e.Err = joinError(r.Name, err)
	if known != nil {
		e.answerFrom(*known)
	}
	s.scheduleFinalStep(ctx, &r, id, e)
	s.store(ctx, &r, []*Entry{e})
	if known == nil {
		s.seal(ctx, r, id, e)
	}
}

// replaceFinalStep stores a job in the place of a final step. It waits for the same batch.
func (s Service) replaceFinalStep(ctx context.Context, r Request, e *Entry) {
	id, entries := strings.TrimPrefix(e.Job.MessageID, waits.FinalStepPrefix), []*Entry{e}
	e.becomeFinalStep(id)
	s.plan(ctx, r, entries)
	if e.Err != nil || e.Plan.Answer != nil {
		s.store(ctx, &r, entries)
		return
	}
	found := e.Plan.found != 0  // without a replacement, it repeats the step
	if e.Plan.Replaces != nil { // only a step that exists proves the caller's right to its batch
		var err error
		found, err = s.Producer.Batches().Relink(ctx, id)
		e.Err = joinError(id, err)
	}
	if e.Err == nil && !found {
		e.Err = &Error{Problem: AlreadyFinished, Text: "the final step or its batch is no longer kept, so nothing was replaced; submit a new batch"}
		return
	}
	s.scheduleFinalStep(ctx, &r, id, e)
	s.store(ctx, &r, entries)
	s.replan(ctx, r, entries)
	s.seal(ctx, r, id, e)
}

// seal tells a batch of its final step, if that is stored.
func (s Service) seal(ctx context.Context, r Request, batchID string, step *Entry) {
	if step.Err != nil {
		return
	}
	ctx = context.WithoutCancel(ctx) // the batch closes even if its submitter has gone
	err := s.Producer.Batches().Seal(ctx, batchID, r.Submission, step.member())
	if errors.Is(err, batches.ErrCancelled) { // the cancellation may have missed the step
		_, cancelErr := s.cancelFinalStep(ctx, batchID, s.Caller.audit("its batch was cancelled"))
		err = cmp.Or(cancelErr, err)
	}
	step.Err = joinError(r.Name, err)
}

func (e *Entry) becomeFinalStep(batchID string) {
	if e.Err == nil {
		e.Err = makeFinalStep(&e.Job, batchID)
	}
	e.digest = endpoint.Digest(e.Job)
}

func makeFinalStep(job *protocol.Job, batchID string) error {
	headers := map[string]string{}
	for key, value := range job.Headers {
		switch option := protocol.OptionOf(key); option {
		case protocol.HeaderDelay, protocol.HeaderNotBefore, protocol.HeaderExpires:
			return fmt.Errorf("%w: a final step starts after its batch, so it cannot have the option %s", protocol.ErrInvalid, option)
		}
		headers[key] = value
	}
	headers[waits.FinalStepHeader] = batchID
	job.Headers = headers
	job.MessageID = waits.FinalStepPrefix + batchID
	if excess := len(job.MessageID) - protocol.MaxIDBytes; excess > 0 {
		return fmt.Errorf("%w: the name of the batch is %d bytes too long for a final step", protocol.ErrInvalid, excess)
	}
	return job.Validate(0)
}

// scheduleFinalStep holds a final step, and gives it the key and the priority of its batch unless it has its own.
// Its headers stay as they are, because a parent's repeat must have the digest that release 0.8 gave the step.
func (s Service) scheduleFinalStep(ctx context.Context, r *Request, batchID string, step *Entry) {
	if step.Err != nil || step.Plan.Answer != nil {
		return
	}
	b, err := s.Producer.Batches().Get(ctx, batchID)
	if b == nil {
		step.Err = cmp.Or(batchError(err), noSuchBatch(batchID))
		return
	}
	schedule := protocol.Schedule{Held: true, Key: protocol.KeyOf(step.Job.Headers), Priority: b.Priority}
	for name := range step.Job.Headers {
		if protocol.OptionOf(name) == protocol.HeaderPriority {
			schedule.Priority = protocol.PriorityOf(step.Job.Headers)
		}
	}
	if schedule.Key == "" {
		schedule.Key = b.Key
		schedule.KeyInherited = b.Key != ""
	} else if r.Replace { // an edit sends the key back that it has read
		old, err := s.Producer.Inspect(ctx, step.Job.MessageID)
		schedule.KeyInherited = err == nil && old.Schedule.KeyInherited && old.Schedule.Key == schedule.Key
	}
	r.stepSchedule = &schedule
}

// cancelFinalStep cancels a batch's final step, if it has an unfinished one.
func (s Service) cancelFinalStep(ctx context.Context, batchID, audit string) (endpoint.BulkCancellation, error) {
	id := waits.FinalStepPrefix + batchID
	step, err := s.Producer.Lookup(ctx, id)
	if errors.Is(err, endpoint.ErrNotFound) {
		return endpoint.BulkCancellation{}, nil
	}
	if err != nil || step.Status != queue.StatusStored {
		return endpoint.BulkCancellation{}, err
	}
	return s.cancelEach(ctx, []queue.JobRef{{MessageID: id, StoreSeq: step.StoreSeq}}, audit)
}

// describeFinalStep adds a batch's final step to its view. If the queue cannot be read, the step counts as unfinished.
func (s Service) describeFinalStep(ctx context.Context, b *batches.Batch, view *jobjson.Batch) {
	step, err := s.Producer.Batches().Step(ctx, b)
	view.FinalStep = jobjson.FinalStep{ID: b.Step.ID, State: step.State, ReleasedWithout: b.ReleasedWithout}
	switch {
	case err != nil:
		view.FinalStep.State = jobjson.StepWaiting
	case step.State == queue.StatusDeadLettered:
		view.Blocked = "The final step is a dead letter. Redrive, replace or drop it."
	case step.Hold != batches.Hold{}:
		named := s.mayKnowJobsOf(ctx, b.Owner)
		view.FinalStep.State = jobjson.StepHeld
		view.Blocked = "The final step is held, because " + step.Hold.Cause(named) + ". " + remedyOf(step.Hold)
		if named {
			view.FinalStep.HeldBy = step.Hold.Member.ID
			view.FinalStep.HeldByState = step.Hold.Member.State
		}
	case step.Waiting:
		view.FinalStep.State = jobjson.StepWaiting
	case b.LacksStep(s.Producer.Batches().Now()):
		view.FinalStep.State = jobjson.StepMissing
		view.Blocked = "The submitter has stopped before it stored the final step, and members may be missing too. " +
			"If that is a job, let it be retried, or redrive it. Otherwise repeat the call with " + strconv.Quote(b.Name) + " as resume. To give up, cancel the batch."
	case b.StepFollows && b.Step.ID == "" && b.Cancellations > 0:
		view.FinalStep.State = queue.StatusCancelled
	}
}

func remedyOf(hold batches.Hold) string {
	const decide = "run the step with the results that it has, or cancel it. " + jobjson.CorrectionAdvice
	switch {
	case hold.Surplus > 0:
		return "If so, cancel the batch, make the arguments equal in every run, and submit it again. " +
			"If the last run only listed fewer items, run the step, which then gets the results of all jobs."
	case hold.Member.State == queue.StatusDeadLettered:
		return "Redrive or correct each job that has not succeeded, " + decide
	}
	return "Correct each job that has not succeeded, " + decide
}

// heldSteps is Producer.ListJobs for jobjson.StateHeld.
func (s Service) heldSteps(ctx context.Context, q endpoint.JobQuery) (page endpoint.JobPage, err error) {
	var sequences []int64
	for _, step := range s.Producer.Batches().HeldSteps() {
		if len(sequences) == pageLimit(q.Limit) {
			page.Next = sequences[len(sequences)-1]
			break
		}
		if step.Sequence > q.After {
			sequences = append(sequences, step.Sequence)
		}
	}
	page.Jobs, err = s.Producer.DescribeJobs(ctx, sequences)
	page.Jobs = slices.DeleteFunc(page.Jobs, func(job endpoint.JobSummary) bool { return !s.isHeld(job) || !q.Matches(job) })
	return page, err
}

func (s Service) isHeld(job endpoint.JobSummary) bool {
	_, held := s.Producer.Batches().HeldStepOf(job.MessageID)
	return held && job.Wait == waits.Batch
}
