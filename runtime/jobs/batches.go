package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

const (
	// CanBatch is the name of the capability to keep batches.
	CanBatch = "batches"
	// CanResume is the name of the capability to resume a batch, to stop its submitters when it is
	// cancelled, and to keep the names of its files.
	CanResume = "resume"
	// CanFanOut is the name of the capability to give a batch a final step.
	CanFanOut = "fan-out"
	// canRecordParent is that of cancelling a batch with the job that has submitted it.
	canRecordParent = "parent"
)

// fullPause is how long a submitter waits when the queue has no room for a batch's records.
const fullPause = 5 * time.Second

// checkBatches returns an error that wraps errors.ErrUnsupported if the queue cannot keep batches.
func (s Service) checkBatches(ctx context.Context) error {
	capabilities, err := s.Producer.Capabilities(ctx)
	if err == nil && capabilities != protocol.AllCapabilities {
		return fmt.Errorf("%w: the flow's queue cannot keep batches, because it keeps only plain jobs", errors.ErrUnsupported)
	}
	return err
}

// batchError gives an error of the batches.Tracker the form of the producer's errors.
func batchError(err error) error {
	if err == nil || errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return fmt.Errorf("%w: keeping a batch: %w", endpoint.ErrUnavailable, err)
}

// CheckBatch returns an error unless jobs can join a batch of that name. Call it before storing them.
func (s Service) CheckBatch(ctx context.Context, name string) error {
	if err := batches.CheckName(name); err != nil {
		return err
	}
	return s.checkBatches(ctx)
}

// BatchOwner returns the owner of the caller's batch with a name, which can be empty. An account that has
// joined the app continues a batch from before, because a second one would run its jobs again.
func (s Service) BatchOwner(ctx context.Context, name string) (string, error) {
	if !s.Caller.App || name == "" {
		return s.Caller.Owner(), nil
	}
	earlier, err := s.Producer.Batches().Get(ctx, batches.ID(s.Caller.Account(), name))
	if earlier != nil {
		return s.Caller.Account(), nil
	}
	return s.Caller.Owner(), batchError(err)
}

// AddToBatch makes stored jobs members of the caller's batch, whose name has passed CheckBatch.
func (s Service) AddToBatch(ctx context.Context, name string, jobs []batches.Job) error {
	if len(jobs) == 0 {
		return nil
	}
	owner, err := s.BatchOwner(ctx, name)
	if err != nil {
		return err
	}
	s.markOwn(jobs)
	err = s.Producer.Batches().Add(ctx, owner, name, jobs)
	if errors.Is(err, batches.ErrSealed) {
		return joinError(name, err)
	}
	return batchError(err)
}

// markOwn lets the jobs of the app and of the caller's account join the batches of both.
func (s Service) markOwn(jobs []batches.Job) {
	if s.Caller.App {
		owners := []string{s.Caller.Owner(), s.Caller.Account()}
		for i := range jobs {
			jobs[i].OwnAs = owners
		}
	}
}

// announce must precede the caller's submissions that name a batch or replace a job. It fails like a
// submission. It can change the ids of a fan-out's entries.
func (s Service) announce(ctx context.Context, submission batches.Submission, entries []*Entry) (*batches.Intent, error) {
	for _, e := range entries {
		if e.Err == nil {
			job := e.member()
			if submission.FanOut {
				job.HashedEnd = batches.HashedEnd(e.Job.MessageID, e.Job.Payload)
			}
			submission.Jobs = append(submission.Jobs, job)
		}
	}
	intent, err := s.Producer.Batches().Announce(ctx, submission)
	if err != nil {
		return nil, joinError(submission.Name, err)
	}
	for _, e := range entries {
		e.Job.MessageID = cmp.Or(intent.IDs[e.Job.MessageID], e.Job.MessageID)
	}
	return intent, nil
}

// joinError is batchError for a submission to the batch with a name.
func joinError(name string, err error) error {
	switch {
	case errors.Is(err, batches.ErrCancelled):
		return &Error{Problem: BatchCancelled, Text: fmt.Sprintf(
			"batch %q, or the job that submits it, was cancelled after this submission began; begin again to run its other jobs after all", name)}
	case errors.Is(err, batches.ErrSealed):
		return &Error{Problem: BatchSealed, Text: fmt.Sprintf(
			"batch %q already has its final step, so it takes no new job; give the new jobs a batch with another name", name)}
	case errors.Is(err, queue.ErrFull):
		return &endpoint.QueueFullError{Reason: err.Error(), RetryAfter: fullPause}
	}
	return batchError(err)
}

// Batches returns one page of batches, the newest first. next is the after of the following page, or 0.
func (s Service) Batches(ctx context.Context, after int64, limit int) (page []jobjson.Batch, next int64, err error) {
	if err := s.checkBatches(ctx); err != nil {
		return nil, 0, err
	}
	found, next, err := s.Producer.Batches().List(ctx, after, limit)
	for _, b := range found {
		page = append(page, s.batchView(ctx, b))
	}
	return page, next, batchError(err)
}

// Batch describes a batch. Here and in the other methods, name is an id or the name of the caller's
// own batch. For reading, it can also be a name that only one account uses.
func (s Service) Batch(ctx context.Context, name string) (jobjson.Batch, error) {
	b, err := s.findBatchToRead(ctx, transport.VerbGet, name)
	if err != nil {
		return jobjson.Batch{}, err
	}
	view := s.batchView(ctx, b)
	view.Warning = s.batchWarning(ctx, b)
	return view, nil
}

// CloseBatch says that no more jobs follow, so that the batch can complete. It can be repeated.
// If all jobs under the name have replaced those of another batch, it returns that one.
// With create, a caller that may submit gets an empty batch if it has none of that name.
func (s Service) CloseBatch(ctx context.Context, name string, create bool) (jobjson.Batch, error) {
	id, err := s.batchID(ctx, transport.VerbCancel, name)
	if err != nil {
		return jobjson.Batch{}, err
	}
	b, err := s.Producer.Batches().Close(ctx, id)
	if b == nil && err == nil && create && !strings.Contains(name, batches.Separator) {
		if err := s.Caller.check(ctx, transport.VerbCreate); err != nil {
			return jobjson.Batch{}, err
		}
		b, err = s.Producer.Batches().CloseEmpty(ctx, s.Caller.Owner(), name)
	}
	switch {
	case err != nil:
		return jobjson.Batch{}, batchError(err)
	case b == nil:
		return jobjson.Batch{}, noSuchBatch(name)
	default:
		return s.batchView(ctx, b), nil
	}
}

// batchID returns the id of the caller's own batch, or with verb that of another account's.
func (s Service) batchID(ctx context.Context, verb, name string) (string, error) {
	owner, bare, isID := strings.Cut(name, batches.Separator)
	if !isID {
		bare = name
	}
	if err := s.CheckBatch(ctx, bare); err != nil {
		return "", err
	}
	if !isID {
		owner, err := s.BatchOwner(ctx, name)
		return batches.ID(owner, name), err
	}
	id := batches.ID(owner, bare)
	if id == batches.ID(s.Caller.Owner(), bare) || id == batches.ID(s.Caller.Account(), bare) {
		return id, nil
	}
	return id, errors.Join(protocol.CheckID("the id of a batch", id), s.Caller.check(ctx, verb))
}

func (s Service) findBatch(ctx context.Context, verb, name string) (*batches.Batch, error) {
	id, err := s.batchID(ctx, verb, name)
	if err != nil {
		return nil, err
	}
	b, err := s.Producer.Batches().Get(ctx, id)
	if err == nil && b == nil {
		// The first jobs of a batch run while their request waits for room, before they have created it.
		_, bare, _ := strings.Cut(id, batches.Separator)
		_ = s.Producer.Batches().AwaitJoinsNamed(ctx, bare) // if they cannot join, there is no batch yet
		b, err = s.Producer.Batches().Get(ctx, id)
	}
	if err == nil && b == nil {
		return nil, noSuchBatch(name)
	}
	return b, batchError(err)
}

// findBatchToRead is findBatch, but also finds another account's batch by its name alone.
func (s Service) findBatchToRead(ctx context.Context, verb, name string) (*batches.Batch, error) {
	b, err := s.findBatch(ctx, verb, name)
	if _, absent := errors.AsType[*Error](err); !absent || strings.Contains(name, batches.Separator) {
		return b, err
	}
	if refusal, ok := errors.AsType[*transport.Refusal](s.Caller.check(ctx, verb)); ok && refusal.Label == transport.LabelForbidden {
		return nil, err
	} else if ok {
		return nil, refusal
	}
	switch found, listErr := s.Producer.Batches().Named(ctx, name, 2); {
	case listErr != nil:
		return nil, batchError(listErr)
	case len(found) == 0:
		return nil, err
	case len(found) > 1:
		return nil, &Error{Problem: AmbiguousBatch, Text: fmt.Sprintf(
			"several accounts have a batch of this name; give its id, such as %q or %q", found[0].ID(), found[1].ID())}
	default:
		return found[0], nil
	}
}

func noSuchBatch(name string) error {
	return &Error{Problem: NoSuchBatch, Text: fmt.Sprintf(
		"the caller has no batch %q: no job has joined it, it was removed with its results, or it is another account's and needs its full id", name)}
}
