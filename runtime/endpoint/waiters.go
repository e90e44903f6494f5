package endpoint

import (
	"context"
	"errors"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Settled says how a job ended.
type Settled struct {
	DeadLettered bool
	Reason       string
	Cancelled    bool
}

// waiters holds the callers of Wait by JobRef, because a sequence alone can be issued twice. Each
// receives at most one result: the job's outcome, or an error if this producer stops or fails.
type waiters map[queue.JobRef][]chan waitResult

// waitResult is what one call of Wait returns.
type waitResult struct {
	settled Settled
	err     error
}

func (w waiters) settle(a delivery.JobSettled) {
	if len(w) == 0 {
		return
	}
	result := waitResult{settled: Settled{DeadLettered: a.DeadLettered, Reason: a.Reason, Cancelled: a.Cancelled}}
	if a.Forgotten {
		result.err = ErrNotFound
	} else if a.Merged {
		result.err = errMoved
	}
	for _, waiter := range w[a.Ref] {
		waiter <- result
	}
	delete(w, a.Ref)
}

// refuseAll answers everyone who waits.
func (w waiters) refuseAll(err error) {
	for _, callers := range w {
		for _, waiter := range callers {
			waiter <- waitResult{err: err}
		}
	}
	clear(w)
}

func (w waiters) remove(ref queue.JobRef, waiter chan waitResult) {
	left := slices.DeleteFunc(w[ref], func(other chan waitResult) bool { return other == waiter })
	if len(left) == 0 {
		delete(w, ref)
		return
	}
	w[ref] = left
}

// Wait blocks until the job is durably confirmed, cancelled or dead-lettered. It returns
// ErrNotFound if the job is unknown or already compacted. It returns ErrUnavailable if this
// producer stops or fails first; the job remains stored.
func (p *Producer) Wait(ctx context.Context, ref queue.JobRef) (Settled, error) {
	for {
		settled, err := p.waitForSequence(ctx, &ref)
		if !errors.Is(err, errMoved) {
			return settled, err
		}
	}
}

var errMoved = errors.New("the job goes on under another sequence")

// waitForSequence is Wait, but returns errMoved after a merge. If it knows the new sequence, it sets that.
func (p *Producer) waitForSequence(ctx context.Context, current *queue.JobRef) (Settled, error) {
	ref := *current
	waiter := make(chan waitResult, 1)
	if err := p.loop.call(ctx, func() { p.addWaiter(ref, waiter) }); err != nil {
		return Settled{}, err
	}
	defer p.loop.post(func() { p.waiters.remove(ref, waiter) })
	// The job may have ended already. Checking after registering the waiter leaves no gap.
	state, err := p.Lookup(ctx, ref.MessageID)
	switch {
	case err != nil:
		return Settled{}, err
	case state.Status == queue.StatusConfirmed:
		return Settled{}, nil
	case state.Status == queue.StatusDeadLettered:
		return Settled{DeadLettered: true, Reason: state.Reason}, nil
	case state.Status == queue.StatusDropped:
		return Settled{DeadLettered: true, Reason: "dropped"}, nil
	case state.Status == queue.StatusCancelled:
		return Settled{Cancelled: true}, nil
	case state.StoreSeq > ref.StoreSeq:
		current.StoreSeq = state.StoreSeq
		return Settled{}, errMoved
	}
	select {
	case v := <-waiter:
		return v.settled, v.err
	case <-p.loop.done:
	case <-ctx.Done():
	}
	select { // prefer a result that arrived at the same time
	case v := <-waiter:
		return v.settled, v.err
	default:
	}
	if err := ctx.Err(); err != nil {
		return Settled{}, err
	}
	return Settled{}, ErrUnavailable
}

func (p *Producer) addWaiter(ref queue.JobRef, waiter chan waitResult) {
	if p.failure != nil {
		waiter <- waitResult{err: ErrUnavailable}
		return
	}
	p.waiters[ref] = append(p.waiters[ref], waiter)
}
