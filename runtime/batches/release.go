package batches

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// releasesAtOnce lets the releases of many final steps share their writes.
const releasesAtOnce = 32

// HeldStep is a final step that waits for a person.
type HeldStep struct {
	Batch string
	// Sequence is that of the step.
	Sequence int64
	// Hold is zero if the batch is gone.
	Hold Hold
}

func bySequence(a, b HeldStep) int { return cmp.Compare(a.Sequence, b.Sequence) }

// HeldSteps returns the final steps that wait for a person, the oldest first.
func (t *Tracker) HeldSteps() []HeldStep {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.heldSteps), bySequence)
}

// OldestHeldStep returns the first of HeldSteps and their number, without sorting them.
func (t *Tracker) OldestHeldStep() (oldest HeldStep, count int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, held := range t.heldSteps {
		if oldest.Batch == "" || held.Sequence < oldest.Sequence {
			oldest = held
		}
	}
	return oldest, len(t.heldSteps)
}

// HeldStepOf reports whether the job with an id is one of HeldSteps.
func (t *Tracker) HeldStepOf(jobID string) (HeldStep, bool) {
	id, isStep := strings.CutPrefix(jobID, waits.FinalStepPrefix)
	if !isStep {
		return HeldStep{}, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	step, held := t.heldSteps[id]
	return step, held
}

// IncompleteBatch returns the id of a batch whose submitter has stopped before the final step, and how many such batches there are.
func (t *Tracker) IncompleteBatch() (id string, count int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return firstAndCount(t.incomplete)
}

// UnsealedBatch is IncompleteBatch, and includes the batches whose submitter may still be at work.
func (t *Tracker) UnsealedBatch() (id string, count int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return firstAndCount(t.unsealed)
}

func firstAndCount(ids map[string]bool) (string, int) {
	if len(ids) == 0 {
		return "", 0
	}
	return slices.Min(slices.Collect(maps.Keys(ids))), len(ids)
}

func (t *Tracker) setIncomplete(id string, incomplete bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.incomplete, id)
	if _, linked := t.links[id]; linked && incomplete {
		t.incomplete[id] = true
	}
}

// checkStep has the final step of a batch checked in the background.
func (t *Tracker) checkStep(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.checkStepLocked(id)
}

func (t *Tracker) checkStepLocked(id string) {
	t.stepsToCheck[id] = true
	signal(t.stepsDue)
}

// checkIfStep is checkStep if a job that has changed is a final step.
func (t *Tracker) checkIfStep(jobID string) {
	if id, isStep := strings.CutPrefix(jobID, waits.FinalStepPrefix); isStep {
		t.checkStep(id)
	}
}

func (t *Tracker) checkAllSteps() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.links {
		t.checkStepLocked(id)
	}
}

// checkSteps does the checks that checkStep has asked for.
func (t *Tracker) checkSteps(ctx context.Context) error {
	t.mu.Lock()
	ids := t.stepsToCheck
	t.stepsToCheck = map[string]bool{}
	t.releasing.Store(true)
	t.mu.Unlock()
	defer t.releasing.Store(false)
	flushErr := t.Flush(ctx) // so that the counts are current
	if errors.Is(flushErr, errors.ErrUnsupported) {
		return nil // the queue keeps no batches, so the job only has the id of a step
	}
	var checks errgroup.Group
	checks.SetLimit(releasesAtOnce)
	for id := range ids {
		checks.Go(func() error {
			held, err := t.releaseStep(ctx, id)
			if err := cmp.Or(err, flushErr); err != nil {
				t.checkStep(id)
				return fmt.Errorf("batch %q: %w", id, err)
			}
			t.mu.Lock()
			defer t.mu.Unlock()
			delete(t.heldSteps, id)
			if held != nil {
				t.heldSteps[id] = *held
			}
			return nil
		})
	}
	return checks.Wait()
}

// releaseStep starts a batch's final step if every member has succeeded, or else says what holds the step.
// It deletes the link once the step has ended.
func (t *Tracker) releaseStep(ctx context.Context, id string) (*HeldStep, error) {
	x := t.begin(ctx)
	b := x.named(id)
	var record Member
	if b != nil {
		record = b.Step
	}
	step := x.readStep(id, record)
	if x.err != nil {
		return nil, x.err
	}
	t.setIncomplete(id, b != nil && b.LacksStep(x.now))
	switch {
	case !step.Waiting:
		if err := t.noteEarlyRelease(ctx, b, step); err != nil {
			return nil, err
		}
		if canRun(step.State) || x.expectsStep(b) {
			return nil, nil
		}
		return nil, t.unlink(ctx, id, b, step.State)
	case b == nil:
		return &HeldStep{Batch: id, Sequence: step.StoreSeq}, nil
	case step.StoreSeq > record.Sequence: // its submitter may have died before Seal, which asks for another check
		return nil, t.Seal(ctx, id, Submission{}, Job{MessageID: step.MessageID, StoreSeq: step.StoreSeq})
	case b.holdsStep():
		hold, err := t.findHold(ctx, b)
		return &HeldStep{Batch: id, Sequence: step.StoreSeq, Hold: hold}, err
	case b.State() == StateComplete && !x.awaitsJobs(b) && t.stopOf(id) == nil:
		return nil, t.options.RunNow(ctx, step.JobRef, "")
	}
	return nil, nil
}

// noteEarlyRelease records how many members a released step has started without. They may succeed later,
// and the batch would then look as if the step had seen them.
func (t *Tracker) noteEarlyRelease(ctx context.Context, seen *Batch, step Step) error {
	released := seen.sealed() && step.StoreSeq == seen.Step.Sequence && step.State != queue.StatusCancelled
	if !released || seen.ReleasedWithout > 0 || seen.Counts.Confirmed == seen.Size {
		return nil
	}
	err := t.edit(ctx, seen.ID(), func(b *Batch) {
		if b.Step.Sequence == step.StoreSeq {
			b.ReleasedWithout = seen.Size - seen.Counts.Confirmed
		}
	})
	if errors.Is(err, queue.ErrFull) { // the step must still be unlinked
		return nil
	}
	return err
}

// expectsStep reports whether a batch, which can be nil, was linked for a step that may yet be stored.
func (x *transaction) expectsStep(b *Batch) bool {
	if b == nil || canRun(b.Step.State) {
		return false
	}
	return b.Counts.Stored > 0 || x.now.Sub(b.UpdatedAt) < openLifetime
}

// unlink records how a final step has ended, unless its batch has changed since it was seen.
func (t *Tracker) unlink(ctx context.Context, id string, seen *Batch, state string) error {
	deleteLink := func(x *transaction) *Batch {
		b := x.named(id)
		if b != nil && (seen == nil || b.Step != seen.Step || !b.UpdatedAt.Equal(seen.UpdatedAt)) {
			return nil
		}
		x.written[linkKey(id)] = nil
		return b
	}
	_, err := t.update(ctx, 0, func(x *transaction) *Batch {
		if b := deleteLink(x); b.sealed() {
			b.Step.State = state
		}
		return nil
	})
	if errors.Is(err, queue.ErrFull) { // the batch's results may be what fills the queue
		return t.removeWith(ctx, func(x *transaction) { deleteLink(x) })
	}
	return err
}
