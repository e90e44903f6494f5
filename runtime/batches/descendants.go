package batches

import (
	"context"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// search finds the unfinished batches that descend from some jobs. It goes on through those that have
// finished, because most jobs end just after their fan-out.
type search struct {
	tracker *Tracker
	by      Canceller
	visited map[int64]bool
	// ordered has the ids of batches that need no visit, because their stops reach what is below them.
	ordered map[string]bool
	// deep makes it go on through unfinished batches too.
	deep bool
	// found has the parent of each batch that the canceller may stop, by the batch's id.
	found map[string]queue.JobRef
	// forbidden counts the others.
	forbidden int
}

func (t *Tracker) newSearch(by Canceller) *search {
	return &search{tracker: t, by: by, visited: map[int64]bool{}, found: map[string]queue.JobRef{}}
}

func (s *search) below(ctx context.Context, parents []queue.JobRef) error {
	for _, parent := range parents {
		for _, number := range s.tracker.numbersOf(parent.MessageID) {
			if err := s.visit(ctx, parent, number); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *search) visit(ctx context.Context, parent queue.JobRef, number int64) error {
	x := s.tracker.begin(ctx)
	b := x.batch(number)
	if b == nil || b.Parent != parent.MessageID || s.visited[number] || s.ordered[b.ID()] {
		return x.err
	}
	s.visited[number] = true
	unfinished, allowed := x.isUnfinished(b), s.by.mayCancel(b)
	switch {
	case x.err != nil:
		return x.err
	case unfinished && allowed && !s.deep:
		s.found[b.ID()] = parent
	case unfinished && !allowed:
		s.forbidden++
	case allowed:
		return s.tracker.eachPageOfJobs(ctx, b, s.by, func(jobs []queue.JobRef) error { return s.below(ctx, jobs) })
	}
	return nil
}

// isUnfinished reports whether a job of a batch is left to run, can be redriven, or may yet join it.
func (x *transaction) isUnfinished(b *Batch) bool {
	takesJobs := !b.Closed && b.Cancellations == 0
	if takesJobs || b.Counts.Stored > 0 || b.Counts.DeadLettered > 0 || x.awaitsJobs(b) {
		return true
	}
	return x.get(linkKey(b.ID())) != nil && CanRun(x.readStep(b.ID(), b.Step).State)
}

// eachPageOfJobs visits the final step of a batch, and then those of its members that are the canceller's to
// cancel. A job that cannot run any more has no sequence.
func (t *Tracker) eachPageOfJobs(ctx context.Context, b *Batch, by Canceller, visit func([]queue.JobRef) error) error {
	x := t.begin(ctx)
	step := x.readStep(b.ID(), b.Step)
	if x.err != nil {
		return x.err
	}
	if err := visit([]queue.JobRef{refIfCanRun(waits.FinalStepPrefix+b.ID(), step.StoreSeq, step.State)}); err != nil {
		return err
	}
	for after := int64(0); after < b.Size; after += stepJobs {
		members, err := t.Members(ctx, b, after, stepJobs)
		if err != nil {
			return err
		}
		var jobs []queue.JobRef
		for _, m := range members {
			if !m.Foreign || by.AnyOwner {
				jobs = append(jobs, refIfCanRun(m.ID, m.Sequence, m.State))
			}
		}
		if err := visit(jobs); err != nil {
			return err
		}
	}
	return nil
}

// CanRun reports whether a job in a state is unfinished, or is a dead letter that a redrive would start.
func CanRun(state string) bool {
	return state == queue.StatusStored || state == queue.StatusDeadLettered
}

func refIfCanRun(id string, sequence int64, state string) queue.JobRef {
	if !CanRun(state) {
		sequence = 0
	}
	return queue.JobRef{MessageID: id, StoreSeq: sequence}
}

// anyIsParent reports whether one of the jobs may have made a batch. It reads nothing.
func (t *Tracker) anyIsParent(jobs []queue.JobRef) bool {
	isParent := func(job queue.JobRef) bool { return len(t.numbersOf(job.MessageID)) > 0 }
	return t.hasParents() && slices.ContainsFunc(jobs, isParent)
}

// countForbidden counts the unfinished batches at any depth that the canceller may not stop. An error ends the count.
func (t *Tracker) countForbidden(ctx context.Context, jobs []queue.JobRef, by Canceller) int {
	if by.AnyOwner {
		return 0
	}
	s := t.newSearch(by)
	s.deep = true
	_ = s.below(ctx, jobs)
	return s.forbidden
}

// UnfinishedBatches counts the batches that the cancellation of the job with an id would stop. An error ends the count.
func (t *Tracker) UnfinishedBatches(ctx context.Context, id string) int {
	if t.load(ctx) != nil {
		return 0
	}
	s := t.newSearch(Canceller{AnyOwner: true})
	_ = s.below(ctx, []queue.JobRef{{MessageID: id}})
	return len(s.found)
}
