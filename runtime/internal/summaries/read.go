package summaries

import (
	"context"
	"errors"

	"github.com/workpulling/workpulling/runtime/queue"
)

// Find returns the summary of each job, or the zero value. It asks the queue only about those that are
// not in memory.
func (k *Keeper) Find(ctx context.Context, refs []queue.JobRef) ([]Summary, error) {
	found := make([]Summary, len(refs))
	var missing []queue.JobRef
	var indexes []int
	for i, ref := range refs {
		found[i] = k.InMemory(ref)
		if found[i].ID == "" {
			missing = append(missing, ref)
			indexes = append(indexes, i)
		}
	}
	stored, err := k.Read(ctx, missing)
	for n, i := range indexes {
		found[i] = stored[n]
	}
	return found, err
}

// InMemory returns the summary of a job that has ended lately, or the zero value.
func (k *Keeper) InMemory(ref queue.JobRef) Summary {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, s := range []Summary{k.recent[uint64(ref.StoreSeq)%recentJobs], k.unwritten[ref.StoreSeq]} {
		if s.Ref() == ref {
			return s
		}
	}
	return Summary{}
}

// Read returns the stored summary of each job, or the zero value, also with an error.
func (k *Keeper) Read(ctx context.Context, refs []queue.JobRef) ([]Summary, error) {
	if len(refs) == 0 {
		return nil, nil
	}
	keys := make([]string, len(refs))
	for i, ref := range refs {
		keys[i] = keyOf(ref.StoreSeq)
	}
	values, err := k.queue.ReadMetadata(ctx, keys)
	if errors.Is(err, errors.ErrUnsupported) {
		err = nil // a plain queue has none
	}
	found := make([]Summary, len(refs))
	for i, value := range values {
		if s := decode(queue.Metadata{Key: keys[i], Value: value}); s.Ref() == refs[i] {
			found[i] = s
		}
	}
	return found, err
}

// List returns one page of the stored summaries between two sequences, including stale ones, but
// without the sequences in skip. next is the after of the following page, or 0 at the end.
func (k *Keeper) List(ctx context.Context, after, before int64, limit int, skip map[int64]bool) (found []Summary, next int64, _ error) {
	for skip[after+1] {
		after++
	}
	stored, err := k.queue.ListMetadata(ctx, keyOf(after), keyOf(before), limit)
	for _, m := range stored {
		if !skip[seqOf(m.Key)] {
			found = append(found, decode(m))
		}
	}
	if len(stored) == limit {
		next = seqOf(stored[limit-1].Key)
	}
	return found, next, err
}
