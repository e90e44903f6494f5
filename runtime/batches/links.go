package batches

import (
	"context"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/waits"
)

// joinMargin covers the results of members that have ended before their request created the batch.
const joinMargin = 10 * time.Minute

// link marks a batch whose final step is to come, or has not ended. Such a batch stays, with its results.
func (x *transaction) link(b *Batch) {
	b.UpdatedAt = x.now
	x.written[linkKey(b.ID())] = []byte(waits.FinalStepPrefix + b.ID())
}

// loadLinks reads the links that an earlier producer has left.
func (t *Tracker) loadLinks(ctx context.Context) error {
	records, err := t.options.Queue.ListMetadata(ctx, firstLinkKey, lastLinkKey, math.MaxInt32)
	if err != nil {
		return err
	}
	x, links := t.begin(ctx), map[string]time.Time{}
	for _, record := range records {
		id := strings.TrimPrefix(record.Key, firstLinkKey)
		links[id] = time.Time{}
		if b := x.named(id); b != nil {
			links[id] = b.CreatedAt
		}
	}
	if x.err != nil {
		return x.err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.links = links
	return nil
}

// noteLinks copies the links of a committed transaction into memory, and asks for a check of the final
// steps that it may have released or stopped holding. It needs x.mu.
func (x *transaction) noteLinks() {
	for key, value := range x.written {
		if id, isLink := strings.CutPrefix(key, firstLinkKey); isLink && value == nil {
			delete(x.links, id)
			delete(x.incomplete, id)
		}
	}
	for _, b := range x.batches {
		if b == nil {
			continue
		}
		id := b.ID()
		if x.written[linkKey(id)] != nil {
			x.links[id] = b.CreatedAt
		}
		_, linked := x.links[id]
		_, held := x.heldSteps[id]
		if linked && (b.Counts.Stored == 0 || held || x.incomplete[id]) {
			x.checkStepLocked(id)
		}
	}
}

// OldestLink returns the oldest batch whose results a final step needs, or no id.
func (t *Tracker) OldestLink() (id string, createdAt time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for other, at := range t.links {
		batchExists := !at.IsZero()
		if batchExists && (id == "" || at.Before(createdAt)) {
			id, createdAt = other, at
		}
	}
	return id, createdAt
}

// NeededAge returns how old a result that a final step needs can be, or 0 if no step needs any.
func (t *Tracker) NeededAge(ctx context.Context) (time.Duration, error) {
	if !t.loaded() {
		err := t.Flush(ctx) // which loads the links even if it cannot write
		if !t.loaded() {
			return 0, errors.Join(errNotLoaded, err)
		}
	}
	// The intents are read first, because one that ends meanwhile leaves a link.
	joining := t.selectIntents(func(in *Intent) bool { return in.submission.StepFollows })
	if id, createdAt := t.OldestLink(); id != "" {
		return t.options.Clock.Since(createdAt) + joinMargin, nil
	}
	if len(joining) > 0 {
		return joinMargin, nil
	}
	return 0, nil
}

// Needed says of which jobs a final step needs the results.
func (t *Tracker) Needed(ctx context.Context, ids []string) (map[string]bool, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	if age, err := t.NeededAge(ctx); err != nil || age == 0 {
		return nil, err
	}
	x, needed := t.begin(ctx), map[string]bool{}
	x.prefetchJobs(ids)
	for _, id := range ids {
		m := x.locate(id)
		needed[id] = m.Member != nil && x.get(linkKey(m.batch.ID())) != nil
	}
	return needed, x.err
}
