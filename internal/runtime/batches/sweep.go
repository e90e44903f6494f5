package batches

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// openLifetime is how long an open batch without unfinished jobs waits for more, at least.
	openLifetime = 24 * time.Hour
	// removalKeys is about how many keys one transaction deletes.
	removalKeys = 512
)

// finished reports whether a batch is kept only for its outcomes.
func (b *Batch) finished(now time.Time) bool {
	return b.Counts.Stored == 0 && b.Counts.DeadLettered == 0 && (b.Closed || now.Sub(b.UpdatedAt) >= openLifetime)
}

// sweeper is the progress of one sweep. It only deletes, because a full queue takes nothing else.
type sweeper struct {
	// candidates are the finished batches, in the order in which the queue forgets their jobs.
	candidates []candidate
	// current is the first candidate once its removal has begun, and position its next member.
	current  *Batch
	position int64
}

type candidate struct{ number, updatedAt int64 }

// sweep removes the batches of which the queue has forgotten every job and result.
func (t *Tracker) sweep(ctx context.Context) error {
	if t.watched.Load() == 0 {
		return nil
	}
	defer t.removing.Store(0) // the next sweep takes up what this one leaves
	var s sweeper
	err := t.each(ctx, func(b *Batch) error {
		if b.finished(t.options.Clock.Now()) {
			s.candidates = append(s.candidates, candidate{b.Number, b.UpdatedAt.UnixNano()})
		}
		return nil
	})
	slices.SortFunc(s.candidates, func(a, b candidate) int { return cmp.Compare(a.updatedAt, b.updatedAt) })
	for err == nil && len(s.candidates) > 0 {
		_, err = t.send(ctx, t.removals, &request{do: func(x *transaction) *Batch {
			for len(s.candidates) > 0 && len(x.stored) < removalKeys && x.err == nil {
				s.advance(x)
			}
			return nil
		}})
	}
	return err
}

// advance takes one step: it hides a batch, deletes some of its members, or deletes its record.
func (s *sweeper) advance(x *transaction) {
	number := s.candidates[0].number
	if s.current == nil {
		switch b := x.batch(number); {
		case b == nil || !b.finished(x.now):
			s.candidates = s.candidates[1:]
		case x.remembers(b.LastEnded) || x.remembers(b.LastConfirmed):
			s.candidates = nil // the others are younger
		default:
			if x.named(b.ID()) == b {
				x.written[nameKey(b.ID())] = nil
			}
			s.current, s.position, x.batches[number] = b, 0, nil
			x.removing.Store(number)
		}
		return
	}
	if s.position >= s.current.Size {
		x.written[batchKey(number)] = nil
		s.current, s.candidates = nil, s.candidates[1:]
		x.removing.Store(0) // the number is free for a new batch
		return
	}
	members := x.members(s.current, s.position, removalKeys)
	keys := make([]string, len(members))
	for i, m := range members {
		keys[i] = jobKey(m.ID)
	}
	x.prefetch(keys...)
	for _, key := range keys {
		p := place{number, s.position}
		if decodePlace(x.get(key)) == p { // otherwise a later job with the id is in another batch
			x.written[key] = nil
		}
		x.chunks[p.chunkKey()] = nil
		s.position++
	}
}

// remembers reports whether the queue has a job or its result. An orphan, which it keeps without end,
// does not count.
func (x *transaction) remembers(ref queue.JobRef) bool {
	if ref.MessageID == "" {
		return false
	}
	job, ok := x.inspect(ref.MessageID)
	if x.err != nil || ok && job.StoreSeq == ref.StoreSeq && (job.Accepted || x.now.Sub(job.StoredAt) < openLifetime) {
		return true
	}
	result, ok, err := x.options.Queue.ReadResult(x.ctx, ref.MessageID)
	return ok && result.StoreSeq == ref.StoreSeq || err != nil && !errors.Is(err, errors.ErrUnsupported)
}
