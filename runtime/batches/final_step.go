package batches

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

var (
	// ErrSealed refuses a new member of a batch that has its final step.
	ErrSealed = errors.New("the batch already has its final step")

	errRecounting = errors.New("its members have changed during the check")
)

// Step is the current state of a batch's final step.
type Step struct {
	queue.JobRef
	// State is one of the queue's Status constants, or StatusUnknown.
	State string
	// Waiting is set until the step is released.
	Waiting bool
	// Hold is zero unless the step waits for a person.
	Hold Hold
}

// Hold is what keeps a final step from starting, although no member is left to run.
type Hold struct {
	// Member is the first that has not succeeded. It has no State if all have.
	Member Member
	// Surplus counts the members that the step's submitter has not sent.
	Surplus int64
}

// Cause describes a hold for people, with the member's id only if named is set.
func (h Hold) Cause(named bool) string {
	if !named {
		h.Member.ID = ""
	}
	return waits.HoldCause(h.Member.ID, h.Member.State, h.Surplus)
}

// sealed reports whether a batch, which can be nil, has its final step.
func (b *Batch) sealed() bool { return b != nil && b.Step.Sequence != 0 }

// share keeps the key and the priority that a job has in common with the members before it.
func (b *Batch) share(job Job) {
	if b.Size == 0 {
		b.Key = job.Key
		b.Priority = job.Priority
	}
	if b.Key != job.Key {
		b.Key = ""
	}
	if b.Priority != job.Priority {
		b.Priority = protocol.PriorityNormal
	}
}

// surplus counts the members that an earlier run of the submitter has left, and its last run did not repeat.
// They may be copies with other arguments, or items that no longer needed listing; only a person can tell.
func (b *Batch) surplus() int64 {
	if b.Listed == nil {
		return 0
	}
	return max(b.Size-*b.Listed, 0)
}

// holdsStep reports whether all members have ended, and the step needs a person.
func (b *Batch) holdsStep() bool {
	inDoubt := b.Counts.Confirmed < b.Size || b.surplus() > 0 || b.Rebuilt
	return b.Counts.Stored == 0 && inDoubt
}

// awaitsStep reports whether the members have announced a final step that is not stored yet.
func (b *Batch) awaitsStep() bool { return b.StepFollows && !b.sealed() && b.Cancellations == 0 }

// LacksStep reports whether the members have announced a final step, and their submitter seems to have stopped before it.
func (b *Batch) LacksStep(now time.Time) bool {
	const submitterTimeout = time.Minute
	stopped := b.Closed || b.Counts.Stored == 0 && now.Sub(b.UpdatedAt) >= submitterTimeout
	return b.awaitsStep() && stopped
}

// Link must precede the storing of a batch's final step, so that no crash can hide the step. It creates
// the batch if necessary. If it returns a record, that is the answer, and the step must not be stored again.
func (t *Tracker) Link(ctx context.Context, s Submission) (known *Member, err error) {
	id := ID(s.Owner, s.Name)
	if err := t.AwaitJoins(ctx, id); err != nil {
		return nil, err
	}
	var refusal error
	_, err = t.update(ctx, 0, func(x *transaction) *Batch {
		switch b := x.named(id); {
		case b.sealed():
			if records := x.acknowledged([]Member{b.Step}); len(records) > 0 {
				known = &records[0]
			}
		case s.cancelled(b) || x.isCancelled(s.Parent):
			refusal = ErrCancelled
		default:
			if b == nil {
				b = x.createEmpty(s.Owner, s.Name)
			}
			b.Listed = s.Listed
			x.setParent(b, s.Parent)
			x.link(b)
		}
		return nil
	})
	return known, cmp.Or(err, refusal)
}

// Relink is Link for a job that is to replace the final step of the batch with an id.
// It reports whether that batch still exists.
func (t *Tracker) Relink(ctx context.Context, id string) (found bool, err error) {
	b, err := t.update(ctx, 0, func(x *transaction) *Batch {
		b := x.named(id)
		if b != nil {
			x.link(b)
		}
		return b
	})
	return b != nil, err
}

// Seal records the stored final step of the batch with an id, and closes the batch. It then returns
// ErrCancelled if the batch was cancelled after the submission began.
func (t *Tracker) Seal(ctx context.Context, id string, s Submission, step Job) error {
	b, err := t.update(ctx, 0, func(x *transaction) *Batch {
		b := x.named(id)
		if b != nil {
			x.seal(b, step)
		}
		return b
	})
	if err == nil && s.cancelled(b) {
		return ErrCancelled
	}
	return err
}

func (x *transaction) seal(b *Batch, step Job) {
	if step.StoreSeq > b.Step.Sequence {
		b.Step = Member{ID: step.MessageID, Sequence: step.StoreSeq, State: queue.StatusStored, Corrected: b.sealed()}
		b.ReleasedWithout = 0
		b.Closed = !b.Reclose
		x.link(b)
	}
	if step.StoreSeq == b.Step.Sequence {
		b.Step.Digest = cmp.Or(step.Digest, b.Step.Digest)
	}
}

// sealIfStepExists reads a batch of release 0.7, which closed a batch for its final step but kept no
// record of the step. b can be nil.
func (x *transaction) sealIfStepExists(b *Batch) {
	if b == nil || !b.Closed || b.sealed() {
		return
	}
	if step, found := x.inspect(waits.FinalStepPrefix + b.ID()); found {
		x.seal(b, Job{MessageID: step.MessageID, StoreSeq: step.StoreSeq})
	}
}

// Step describes the final step of a batch. It returns the zero value if the batch has none.
func (t *Tracker) Step(ctx context.Context, b *Batch) (Step, error) {
	if !canRun(b.Step.State) {
		return Step{JobRef: b.Step.Ref(), State: b.Step.State}, nil
	}
	x := t.begin(ctx)
	step := x.readStep(b.ID(), b.Step)
	if x.err != nil || !step.Waiting || !b.holdsStep() {
		return step, x.err
	}
	if held, known := t.HeldStepOf(step.MessageID); known { // which spares a search of all members
		step.Hold = held.Hold
		return step, nil
	}
	step.Hold, x.err = t.findHold(ctx, b)
	return step, x.err
}

// readStep reads the final step of the batch with an id from the queue, or else from the batch's record of it.
func (x *transaction) readStep(id string, record Member) Step {
	if job, found := x.inspect(waits.FinalStepPrefix + id); found {
		waiting := job.Status == queue.StatusStored && job.Schedule.Held
		return Step{JobRef: job.JobRef, State: job.Status, Waiting: waiting}
	}
	step := Step{JobRef: record.Ref(), State: record.State}
	if canRun(step.State) { // the queue has forgotten how it ended, but a result proves success
		step.State = StatusUnknown
		if x.kept([]queue.JobRef{step.JobRef})[step.JobRef] {
			step.State = queue.StatusConfirmed
		}
	}
	return step
}

// findHold needs a batch that holdsStep.
func (t *Tracker) findHold(ctx context.Context, b *Batch) (Hold, error) {
	if b.Counts.Confirmed == b.Size && b.Rebuilt {
		return Hold{Member: Member{State: StatusUnknown}}, nil
	}
	if b.Counts.Confirmed == b.Size {
		return Hold{Surplus: b.surplus()}, nil
	}
	unsuccessful := func(m Member) bool { return m.State != queue.StatusConfirmed && m.State != queue.StatusStored }
	for after := int64(0); after < b.Size; after += stepJobs {
		members, err := t.Members(ctx, b, after, stepJobs)
		if err != nil {
			return Hold{}, err
		}
		if i := slices.IndexFunc(members, unsuccessful); i >= 0 {
			return Hold{Member: members[i], Surplus: b.surplus()}, nil
		}
	}
	return Hold{}, errRecounting
}
