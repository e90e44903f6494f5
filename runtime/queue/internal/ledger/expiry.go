package ledger

import (
	"cmp"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// removal plans the removal of an entry with all that belongs to it.
func removal(e Entry) Change { return Change{Before: e, After: Entry{MessageID: e.MessageID}, Job: -1} }

// Expire plans the end of an entry's deduplication window. A job with a result stays, as a forgotten one.
func Expire(e Entry) Change {
	if !e.Outcome.HasResult() {
		return removal(e)
	}
	c := Change{Before: e, After: e, Job: -1}
	c.After.Since = time.Time{}
	c.After.Outcome = e.Outcome.edited(func(o *Outcome) {
		o.dropAttempt()
		o.Forgotten = true
	})
	return c
}

// Evict plans queue.FeatureQueue.Evict. It sorts refs, which the caller must own.
func Evict(view View, refs []queue.JobRef, eviction queue.Eviction, now time.Time) ([]Change, error) {
	slices.SortFunc(refs, func(a, b queue.JobRef) int { return cmp.Compare(a.StoreSeq, b.StoreSeq) })
	changes := make([]Change, 0, len(refs))
	for _, ref := range refs {
		e, found, err := view.BySequence(ref.StoreSeq)
		if err != nil {
			return nil, err
		}
		repeated := len(changes) > 0 && changes[len(changes)-1].Before.JobRef == ref
		if !found || e.JobRef != ref || !e.Outcome.HasResult() || repeated {
			continue
		}
		changes = append(changes, evict(e, eviction, now))
	}
	return changes, nil
}

func evict(e Entry, eviction queue.Eviction, now time.Time) Change {
	// A store need not record a window that has started with the result.
	windowOver := e.Accepted && now.Sub(cmp.Or(e.Since, e.Outcome.Result.StoredAt)) >= eviction.ForgetAfter
	idIsOver := windowOver || e.Forgotten()
	if eviction.Result && idIsOver {
		return removal(e)
	}
	c := Change{Before: e, After: e, Job: -1, erases: eviction.History}
	c.After.Outcome = e.Outcome.edited(func(o *Outcome) {
		if eviction.Result {
			o.dropResult()
		}
		if eviction.History {
			o.dropAttempt()
		}
	})
	return c
}

// Erase plans erasing a job, or returns queue.ErrNotFound if ref may not be erased.
func Erase(view View, ref queue.JobRef) (Change, error) {
	c, err := alter(view, ref, func(e *Entry) bool {
		unfinishedFailureJob := e.Status == Stored && protocol.IsFailureJob(e.MessageID)
		return e.Settled() || unfinishedFailureJob
	})
	switch {
	case err != nil:
		return Change{}, err
	case !c.Before.Settled():
		d := c.Before.Details.Value()
		d.EraseAtEnd = true
		c.After.Details = c.Before.Details.replace(d)
		return c, nil
	case c.Before.Forgotten():
		return removal(c.Before), nil
	case c.Before.Outcome != nil:
		c.After.Outcome = c.Before.Outcome.edited(func(o *Outcome) {
			o.dropAttempt()
			o.dropResult()
		})
	}
	c.erases = true
	return c, nil
}
