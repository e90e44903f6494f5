package endpoint

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/occurrences"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Occurrences gives access to the jobs of schedules, for this module's sidecar.
func (p *Producer) Occurrences() occurrences.Producer {
	return occurrenceHost{p: p, FeatureQueue: p.queue}
}

// occurrenceSet has the occurrences that were loaded, stored or redriven, until they are seen to end.
type occurrenceSet struct {
	mu     sync.Mutex
	refs   map[queue.JobRef]bool
	stored int
}

// add ignores a job that is no occurrence.
func (s *occurrenceSet) add(ref queue.JobRef, isNew bool) {
	if !occurrences.Reserved(ref.MessageID) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refs == nil {
		s.refs = map[queue.JobRef]bool{}
	}
	if isNew && !s.refs[ref] {
		s.stored++
	}
	s.refs[ref] = true
}

// unfinished must be called on the loop, with a Controller that has loaded its queue.
func (s *occurrenceSet) unfinished(c *delivery.Controller) ([]queue.JobRef, occurrences.Counts) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.refs, func(ref queue.JobRef, _ bool) bool { return !c.Requests(ref).Held })
	return slices.Collect(maps.Keys(s.refs)), occurrences.Counts{Stored: s.stored, Unfinished: len(s.refs)}
}

// withoutOccurrences leaves the acknowledgement of occurrences to their schedule. Holding the Receipt
// back would not do, because a submission that times out is acknowledged automatically.
func withoutOccurrences(accepts []queue.JobRef) []queue.JobRef {
	reserved := func(ref queue.JobRef) bool { return occurrences.Reserved(ref.MessageID) }
	if !slices.ContainsFunc(accepts, reserved) {
		return accepts
	}
	return slices.DeleteFunc(slices.Clone(accepts), reserved)
}

// occurrenceHost implements occurrences.Producer.
type occurrenceHost struct {
	queue.FeatureQueue
	p *Producer
}

func (h occurrenceHost) Observe(ctx context.Context, schedule string) (occurrences.Flow, error) {
	p := h.p
	var flow occurrences.Flow
	if err := p.queries.whileRunning(ctx, func() {
		flow = occurrences.Flow{Epoch: p.queue.currentEpoch(), Open: p.intake.Open, Dispatch: p.intake.Dispatch}
		flow.Redrives = p.deadLetters.redrives
		refs, _ := p.queue.occurrences.unfinished(p.controller)
		prefix := occurrences.ID(schedule, "")
		for _, ref := range refs {
			if strings.HasPrefix(ref.MessageID, prefix) && ref.StoreSeq > flow.Unfinished.StoreSeq {
				flow.Unfinished = ref
				flow.Running = h.mayRun(ref)
			}
		}
	}); err != nil {
		return occurrences.Flow{}, err
	}
	return flow, nil
}

// mayRun reports whether a job has started or is ending, or a worker may still claim it.
func (h occurrenceHost) mayRun(ref queue.JobRef) bool {
	holder := h.p.controller.HolderOf(ref)
	listed, _ := h.p.controller.Describe(ref)
	mayBeClaimed := holder.Unknown && !holder.Bound
	return mayBeClaimed || listed.Phase == delivery.JobRunning
}

func (h occurrenceHost) Store(ctx context.Context, job protocol.Job) error {
	answer := h.p.submitChecked(ctx, []Submission{{Job: job, Digest: Digest(job)}}, func(*submission) error { return job.Validate(0) })[0]
	if answer.Err == nil {
		answer.Receipt.Acknowledge() // only frees the token; see withoutOccurrences
	}
	return answer.Err
}

func (h occurrenceHost) Find(ctx context.Context, id string) (occurrences.Job, error) {
	if storing, err := h.p.storing(ctx, []string{id}); err != nil || storing {
		return occurrences.Job{}, cmp.Or(err, ErrUnavailable)
	}
	job, err := h.p.Inspect(ctx, id)
	if errors.Is(err, ErrNotFound) {
		return occurrences.Job{}, nil
	}
	return occurrences.Job{Status: job.Status, StartedAt: job.StartedAt}, err
}

func (h occurrenceHost) Acknowledge(ctx context.Context, epoch queue.Epoch, id string) error {
	state, found, err := h.p.queue.Lookup(ctx, id)
	if err == nil && found && !state.Accepted {
		_, err = h.p.queue.Apply(ctx, epoch, queue.Batch{Accepts: []queue.JobRef{{MessageID: id, StoreSeq: state.StoreSeq}}})
	}
	return err
}

func (h occurrenceHost) CancelUnlessRunning(ctx context.Context, ref queue.JobRef, audit string) error {
	return h.p.queries.whileRunning(ctx, func() {
		if !h.mayRun(ref) {
			h.p.step(delivery.CancelRequested{Refs: []queue.JobRef{ref}, Audit: audit})
		}
	})
}
