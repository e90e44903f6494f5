package batches

import (
	"context"
	"math"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/waits"
)

// link marks a batch whose final step is to come, or has not ended. Such a batch stays, with its results.
func (x *transaction) link(b *Batch) {
	b.UpdatedAt = x.now
	x.written[linkKey(b.ID())] = []byte(waits.FinalStepPrefix + b.ID())
}

// loadLinks reads the links that an earlier producer has left.
func (t *Tracker) loadLinks(ctx context.Context) error {
	records, err := t.listRecords(ctx, firstLinkKey, lastLinkKey, math.MaxInt32)
	if err != nil {
		return err
	}
	x, links, unsealed := t.begin(ctx), map[string]time.Time{}, map[string]bool{}
	for _, record := range records {
		id := strings.TrimPrefix(record.Key, firstLinkKey)
		links[id] = time.Time{}
		b := x.named(id)
		if b != nil {
			links[id] = b.CreatedAt
		}
		if b != nil && b.awaitsStep() {
			unsealed[id] = true
		}
	}
	if x.err != nil {
		return x.err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.links = links
	t.unsealed = unsealed
	return nil
}

// noteLinks copies the links of a committed transaction into memory, and asks for a check of the final
// steps that it may have released or stopped holding. It needs x.mu.
func (x *transaction) noteLinks() {
	for key, value := range x.written {
		if id, isLink := strings.CutPrefix(key, firstLinkKey); isLink && value == nil {
			delete(x.links, id)
			delete(x.incomplete, id)
			delete(x.unsealed, id)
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
		delete(x.unsealed, id)
		if linked && b.awaitsStep() {
			x.unsealed[id] = true
		}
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

// Linked reports whether the batch with an id has a final step that is to come, or has not ended.
func (t *Tracker) Linked(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, linked := t.links[id]
	return linked
}

// Needed returns, for each of the jobs whose result a final step needs, the id of its batch.
func (t *Tracker) Needed(ctx context.Context, ids []string) (map[string]string, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	if err := t.load(ctx); err != nil {
		return nil, err
	}
	// A member can end before its request has added it to the batch. The intents are read first, because
	// one that ends meanwhile leaves a link.
	needed := map[string]string{}
	for _, in := range t.selectIntents(func(in *Intent) bool { return in.submission.StepFollows }) {
		for _, job := range in.submission.Jobs {
			needed[job.MessageID] = ID(in.submission.Owner, in.submission.Name)
		}
	}
	if id, _ := t.OldestLink(); id == "" {
		return needed, nil
	}
	x := t.begin(ctx)
	x.prefetchJobs(ids)
	for _, id := range ids {
		if m := x.locate(id); m.Member != nil && x.get(linkKey(m.batch.ID())) != nil {
			needed[id] = m.batch.ID()
		}
	}
	return needed, x.err
}
