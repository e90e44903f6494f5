package endpoint

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// maxCancelPage is the default and the bound of JobQuery.Limit in CancelJobs.
const maxCancelPage = 10_000

// Cancel cancels a stored job, and returns when the request is durable. It can be repeated. audit says
// who and why. ErrNotFound if the job is not known.
func (p *Producer) Cancel(ctx context.Context, ref queue.JobRef, audit string) (Cancellation, error) {
	if err := p.require(ctx, protocol.CanCancel); err != nil {
		return Cancellation{}, err
	}
	var state delivery.RequestState
	status, err := p.request(ctx, ref, "cancelling a job", func() (held, done bool) {
		p.step(delivery.CancelRequested{Refs: []queue.JobRef{ref}, Audit: audit})
		state = p.controller.Requests(ref)
		return state.Held, state.CancelStored
	})
	if err != nil {
		return Cancellation{}, err
	}
	return Cancellation{Status: status, HandlerNotTold: state.HandlerNotTold}, nil
}

// RunNow ends the delay or back-off of a stored job, and returns when that is durable. Keys and limits
// still apply. audit says who and why. ErrNotFound unless the job is stored.
func (p *Producer) RunNow(ctx context.Context, ref queue.JobRef, audit string) error {
	if err := p.require(ctx, protocol.CanSchedule); err != nil {
		return err
	}
	// Within a session the request is made once: the job may run, fail and be delayed again.
	var askedIn uint64
	_, err := p.request(ctx, ref, "running a job now", func() (held, done bool) {
		if epoch := p.epoch.Load(); epoch != askedIn && p.controller.Requests(ref).Held {
			askedIn = epoch
			p.step(delivery.RunNowRequested{Ref: ref, Audit: audit})
		}
		state := p.controller.Requests(ref)
		return state.Held, !state.Rescheduling
	})
	if err == nil && askedIn == 0 {
		return ErrNotFound
	}
	return err
}

// request calls try on the loop until it is done or the job has ended, and returns the job's status.
func (p *Producer) request(ctx context.Context, ref queue.JobRef, doing string, try func() (held, done bool)) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, p.operationTimeout())
	defer cancel()
	for again := false; ; again = true {
		state, err := p.Lookup(ctx, ref.MessageID)
		switch {
		case err != nil:
			return "", err
		case state.StoreSeq != ref.StoreSeq:
			return "", ErrNotFound
		case state.Status != queue.StatusStored:
			return state.Status, nil
		case again: // the Controller has not heard of the job's store or redrive yet
			select {
			case <-ctx.Done():
				return "", queueError(doing, ctx.Err())
			case <-p.options.Clock.After(insistAfter):
			}
		}
		var held, done bool
		if err := p.until(ctx, doing, func() bool { held, done = try(); return done || !held }); err != nil {
			return "", err
		}
		if held {
			return queue.StatusStored, nil
		}
	}
}

// CancelJobs cancels one page of stored jobs, at most 10,000, and returns when that is durable. The
// audit line counts them. A state of finished jobs is an error that wraps protocol.ErrInvalid.
func (p *Producer) CancelJobs(ctx context.Context, q JobQuery, audit string) (BulkCancellation, error) {
	if q.State != "" && q.State != queue.StatusStored && !isPhase(q.State) {
		return BulkCancellation{}, fmt.Errorf("%w: state %q is not %s or one of %v", protocol.ErrInvalid, q.State, queue.StatusStored, jobPhases)
	}
	if err := p.require(ctx, protocol.CanCancel); err != nil {
		return BulkCancellation{}, err
	}
	q.Limit = min(cmp.Or(max(q.Limit, 0), maxCancelPage), maxCancelPage)
	page, err := p.listStored(ctx, q)
	if err != nil {
		return BulkCancellation{}, err
	}
	refs := make([]queue.JobRef, len(page.Jobs))
	for i, j := range page.Jobs {
		refs[i] = j.JobRef
	}
	if err := p.until(ctx, "cancelling jobs", func() bool {
		p.step(delivery.CancelRequested{Refs: refs, Audit: audit})
		refs = slices.DeleteFunc(refs, func(ref queue.JobRef) bool {
			state := p.controller.Requests(ref)
			return state.CancelStored || !state.Held
		})
		return len(refs) == 0
	}); err != nil {
		return BulkCancellation{}, err
	}
	infos, err := describeEach(ctx, p, page.Jobs, func(j JobSummary) int64 { return j.StoreSeq })
	done := BulkCancellation{Next: page.Next}
	for _, info := range infos {
		switch info.Status {
		case queue.StatusCancelled:
			done.Cancelled++
		case queue.StatusStored:
			done.Requested++
		}
	}
	return done, err
}

// until calls try on the loop, again after each write and load, until it returns true. It does not call
// it while the queue is being loaded. After the operation timeout it returns ErrUnavailable.
func (p *Producer) until(ctx context.Context, doing string, try func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, p.operationTimeout())
	defer cancel()
	for {
		var halted bool
		var next <-chan struct{}
		err := p.loop.call(ctx, func() {
			if halted = p.failure != nil; !halted && (p.controller == nil || p.controller.Phase() != delivery.PhaseRunning || !try()) {
				next = p.queueChanged.wait()
			}
		})
		switch {
		case err != nil:
			return queueError(doing, err)
		case halted:
			return ErrHalted
		case next == nil:
			return nil
		}
		select {
		case <-next:
		case <-p.options.Clock.After(insistAfter): // the Controller may have ignored a request
		case <-ctx.Done():
		}
	}
}

// signal wakes everyone who waits for the next occurrence of something. It belongs to the loop.
type signal struct{ next chan struct{} }

func (s *signal) wait() <-chan struct{} {
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

func (s *signal) raise() {
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}
