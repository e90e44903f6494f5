package batches

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// openLifetime is how long an open batch without unfinished jobs waits for more, at least. An empty
	// batch stays as long, for those who read it after its callback.
	openLifetime = 24 * time.Hour
	// removalKeys is about how many keys one transaction deletes.
	removalKeys = 512
)

var errNotRemovable = errors.New("the queue keeps a job or result of the batch")

// finished reports whether a batch is kept only for its outcomes.
func (b *Batch) finished(now time.Time) bool {
	return b.Counts.Stored == 0 && b.Counts.DeadLettered == 0 && (b.Closed && b.Size > 0 || !b.Reclose && now.Sub(b.UpdatedAt) >= openLifetime)
}

// witnesses has, by the number of a batch, the job that the last search found to be kept. It spares
// each sweep a search of all members.
type witnesses map[int64]queue.JobRef

// sweep removes the batches of which the queue has forgotten every job and result.
func (t *Tracker) sweep(ctx context.Context, known *witnesses) error {
	if t.watched.Load() == 0 {
		return nil
	}
	found := witnesses{}
	err := t.eachPage(ctx, func(page []*Batch) error {
		for _, b := range page {
			t.rank(b.Number, b)
		}
		x := t.begin(ctx)
		removable := x.removable(slices.DeleteFunc(page, func(b *Batch) bool { return !b.finished(x.now) }), *known, found)
		if x.err != nil {
			return x.err
		}
		return t.remove(ctx, removable)
	})
	if err != nil {
		return err
	}
	*known = found
	t.checkAllSteps()
	return t.removeWith(ctx, (*transaction).removeStaleHolds)
}

// removable returns those of the finished batches that have no job or result left.
func (x *transaction) removable(finished []*Batch, known, found witnesses) (removable []*Batch) {
	var likely []queue.JobRef
	for _, b := range finished {
		likely = append(likely, b.LastEnded, b.LastConfirmed, b.Step.Ref(), known[b.Number])
	}
	kept := x.kept(likely)
	for _, b := range finished {
		if kept[b.LastEnded] || kept[b.LastConfirmed] || kept[b.Step.Ref()] {
			continue
		}
		witness, ok := known[b.Number], kept[known[b.Number]]
		if !ok {
			witness, ok = x.findKept(b)
		}
		if ok {
			found[b.Number] = witness
		} else {
			removable = append(removable, b)
		}
	}
	return removable
}

// findKept returns a member whose job or result the queue has. It starts with the last ones, which
// tend to be kept longest.
func (x *transaction) findKept(b *Batch) (queue.JobRef, bool) {
	for from := (b.Size - 1) / stepJobs * stepJobs; from >= 0 && x.err == nil; from -= stepJobs {
		part := x.begin(x.ctx) // so that the members do not stay in memory
		var refs []queue.JobRef
		for _, m := range part.members(b, from, stepJobs) {
			refs = append(refs, m.Ref())
		}
		kept := part.kept(refs)
		x.err = part.err
		for _, ref := range slices.Backward(refs) {
			if kept[ref] {
				return ref, true
			}
		}
	}
	return queue.JobRef{}, false
}

// kept says which of some jobs the queue has, forgotten ones included. An orphan, which it keeps
// without end, counts for a day.
func (x *transaction) kept(refs []queue.JobRef) map[queue.JobRef]bool {
	refs = slices.DeleteFunc(slices.Compact(slices.Clone(refs)), func(ref queue.JobRef) bool { return ref.MessageID == "" })
	kept := map[queue.JobRef]bool{}
	for _, job := range describeJobs(x, refs, func(ref queue.JobRef) int64 { return ref.StoreSeq }) {
		kept[job.JobRef] = job.MessageID != "" && (job.Accepted || x.now.Sub(job.StoredAt) < openLifetime)
	}
	return kept
}

// removeWith runs a transaction that only deletes, because a full queue takes nothing else.
func (t *Tracker) removeWith(ctx context.Context, do func(*transaction)) error {
	_, err := t.send(ctx, t.removals, &request{do: func(x *transaction) *Batch {
		do(x)
		return nil
	}})
	return err
}

// remove deletes batches in small transactions.
func (t *Tracker) remove(ctx context.Context, batches []*Batch) (err error) {
	defer t.removing.Store(0) // the next sweep takes up what this one leaves
	r := removal{left: batches}
	for err == nil && len(r.left) > 0 {
		err = t.removeWith(ctx, func(x *transaction) {
			for len(r.left) > 0 && len(x.stored) < removalKeys && x.err == nil {
				r.advance(x)
			}
		})
	}
	return err
}

// removal is the progress of remove.
type removal struct {
	left []*Batch
	// begun is set once the first batch is hidden, and position is its next member.
	begun    bool
	position int64
}

// advance takes one step: it hides a batch, deletes some of its members, or deletes its record.
func (r *removal) advance(x *transaction) {
	b := r.left[0]
	switch {
	case !r.begun:
		current := x.batch(b.Number)
		linked := x.get(linkKey(b.ID())) != nil
		if current == nil || !current.finished(x.now) || !current.UpdatedAt.Equal(b.UpdatedAt) || x.awaitsJobs(current) || linked {
			r.left = r.left[1:]
			return
		}
		if x.named(b.ID()) == current {
			x.written[nameKey(b.ID())] = nil
		}
		x.deleteParent(current)
		r.begun, r.position, x.batches[b.Number] = true, 0, nil
		x.removing.Store(b.Number)
	case r.position < b.Size:
		x.deleteMembers(b, r.position, removalKeys)
		r.position += removalKeys
	default:
		x.written[batchKey(b.Number)] = nil
		r.begun, r.left = false, r.left[1:]
		x.removing.Store(0) // the number is free for a new batch
	}
}

// deleteMembers deletes whole chunks of members.
func (x *transaction) deleteMembers(b *Batch, from, limit int64) {
	members := x.members(b, from, limit)
	keys := make([]string, len(members))
	for i, m := range members {
		keys[i] = jobKey(m.ID)
	}
	x.prefetch(keys...)
	for i, key := range keys {
		p := place{b.Number, from + int64(i)}
		if decodePlace(x.get(key)) == p { // otherwise a later job with the id is in another batch
			x.written[key] = nil
		}
		x.chunks[p.chunkKey()] = nil
	}
}

// removeMembers makes the room to close a batch that fills the queue. It deletes the finished members,
// but only if the batch would be removed as soon as it is closed.
func (t *Tracker) removeMembers(ctx context.Context, id string) error {
	x := t.begin(ctx)
	b := x.named(id)
	if b == nil {
		return errNotRemovable
	}
	if _, kept := x.findKept(b); kept || x.err != nil {
		return errNotRemovable
	}
	var err error
	for from := int64(0); from < b.Size && err == nil; from += removalKeys {
		err = t.removeWith(ctx, func(x *transaction) {
			current := x.batch(b.Number)
			if current == nil || current.Sequence != b.Sequence || x.awaitsJobs(b) {
				x.err = errNotRemovable
			} else if !slices.ContainsFunc(x.members(b, from, removalKeys), func(m membership) bool { return canRun(m.State) }) {
				x.deleteMembers(b, from, removalKeys)
			}
		})
	}
	return err
}

// removeStaleHolds deletes the holds of the batches that have closed again by themselves.
func (x *transaction) removeStaleHolds() {
	var holds []queue.Metadata
	holds, x.err = x.listRecords(x.ctx, firstHoldKey, lastHoldKey, removalKeys)
	for _, hold := range holds {
		if b := x.batch(decodeNumber(string(hold.Value))); b == nil || !b.Reclose {
			x.written[hold.Key] = nil
		}
	}
}
