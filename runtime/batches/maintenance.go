package batches

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
)

const listPage = 1000

// CheckAll compares every unfinished batch with the queue, in the background. It is due after a load:
// the last producer may have died before it copied some outcomes, or been of a release without batches.
func (t *Tracker) CheckAll() {
	t.unchecked.Store(true)
	signal(t.checkDue)
}

// Checking reports whether CheckAll or an abandoned intent may still need the records of finished jobs.
// It is false after a failure, because removing those records may be the only way to make room.
func (t *Tracker) Checking() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unchecked.Load() || t.resolving
}

func (t *Tracker) maintain(ctx context.Context) {
	retry := backoff.Exponential{Initial: refreshDelay, Max: maxRetry}
	var checkAgain <-chan time.Time
	var kept witnesses
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.options.Clock.After(t.options.SweepEvery):
			if err := t.sweep(ctx, &kept); err != nil {
				t.options.Log.V(1).Info("removing old batches failed", "cause", err.Error())
			}
			continue
		case <-t.checkDue:
		case <-checkAgain:
		}
		err := t.checkAll(ctx)
		t.unchecked.Store(len(t.checkDue) > 0)
		checkAgain = nil
		if err != nil && !errors.Is(err, errors.ErrUnsupported) && ctx.Err() == nil {
			t.options.Log.Info("The counts of batches could not be checked; trying again", "cause", err.Error())
			checkAgain = t.options.Clock.After(retry.Next())
		}
	}
}

// eachPage visits all batches, a page at a time.
func (t *Tracker) eachPage(ctx context.Context, visit func([]*Batch) error) error {
	for after := int64(0); ; {
		page, next, err := t.begin(ctx).list(after, listPage)
		if err == nil {
			err = visit(page)
		}
		if err != nil || next == 0 {
			return err
		}
		after = next
	}
}

// each visits every batch.
func (t *Tracker) each(ctx context.Context, visit func(*Batch) error) error {
	return t.eachPage(ctx, func(page []*Batch) (err error) {
		for i := 0; err == nil && i < len(page); i++ {
			err = visit(page[i])
		}
		return err
	})
}

func (t *Tracker) checkAll(ctx context.Context) error {
	epoch := t.options.Epoch()
	if err := t.each(ctx, func(b *Batch) error {
		t.watch(b.Sequence)
		t.rank(b.Number, b)
		return nil
	}); err != nil {
		return err
	}
	t.watchedEpoch.Store(uint64(epoch))
	err := t.Flush(ctx) // it loads the links, and resolves the stored intents
	t.checkAllSteps()
	if err != nil || t.watched.Load() == 0 {
		return err
	}
	return t.each(ctx, func(b *Batch) error {
		if b.Counts.Stored == 0 && b.Counts.DeadLettered == 0 && !b.Reclose && b.State() != StateClosed {
			return nil
		}
		for from := int64(0); from < b.Size; from += stepJobs {
			if _, err := t.update(ctx, stepJobs, func(x *transaction) *Batch {
				x.check(b.Number, from, from+stepJobs >= b.Size)
				return nil
			}); err != nil {
				return err
			}
		}
		return nil
	})
}

// check refreshes a part of a batch. After the last part it counts the members again, because damage
// or an earlier release can have left the records of a batch inconsistent.
func (x *transaction) check(number, from int64, last bool) {
	b := x.batch(number)
	if b == nil {
		return
	}
	x.refresh(slices.DeleteFunc(x.members(b, from, stepJobs), func(m membership) bool { return !canRun(m.State) }), nil)
	if !last {
		return
	}
	b.Counts = Counts{}
	for from := int64(0); from < b.Size && x.err == nil; from += stepJobs {
		part := x.begin(x.ctx) // so that the members do not stay in memory
		part.chunks = maps.Clone(x.chunks)
		for _, m := range part.members(b, from, stepJobs) {
			*b.Counts.of(m.State)++
		}
		x.err = part.err
	}
}
