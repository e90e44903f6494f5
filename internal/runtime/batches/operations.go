package batches

import (
	"context"
	"errors"
	"fmt"

	"github.com/workpulling/workpulling/runtime/queue"
)

// Supported returns an error that wraps errors.ErrUnsupported if the queue cannot keep batches.
func (t *Tracker) Supported(ctx context.Context) error {
	_, err := t.options.Queue.ReadMetadata(ctx, nil)
	if errors.Is(err, errors.ErrUnsupported) {
		return fmt.Errorf("the flow's queue cannot keep batches: %w", err)
	}
	return err
}

// read starts a transaction that is not committed. Its counts are current unless the queue refuses
// writes, when a batch must still be listed and cancelled to make room.
func (t *Tracker) read(ctx context.Context) *transaction {
	_ = t.Flush(ctx)
	return t.begin(ctx)
}

// Get returns the batch with an id, or nil.
func (t *Tracker) Get(ctx context.Context, id string) (*Batch, error) {
	x := t.read(ctx)
	b := x.named(id)
	return b, x.err
}

// Named returns at most limit batches that have a name, whoever owns them.
func (t *Tracker) Named(ctx context.Context, name string, limit int) (found []*Batch, err error) {
	x, prefix := t.begin(ctx), nameKey(Separator+name)
	names, err := t.options.Queue.ListMetadata(ctx, prefix, prefix+"\U0010FFFF", limit)
	if err != nil {
		return nil, err
	}
	for _, m := range names {
		if b := x.batch(decodeNumber(string(m.Value))); b != nil && b.Name == name {
			found = append(found, b)
		}
	}
	return found, x.err
}

// List returns one page of batches, the newest first. next is the after of the following page, or 0
// at the end.
func (t *Tracker) List(ctx context.Context, after int64, limit int) (page []*Batch, next int64, err error) {
	return t.read(ctx).list(after, limit)
}

func (x *transaction) list(after int64, limit int) (page []*Batch, next int64, err error) {
	from := firstBatchKey
	if after > 0 {
		from = batchKey(after)
	}
	records, err := x.options.Queue.ListMetadata(x.ctx, from, lastBatchKey, limit+1)
	if len(records) > limit {
		records, next = records[:limit], numberOf(records[limit-1].Key)
	}
	for _, record := range records {
		if b := decodeBatch(record.Value); b != nil && b.Number != x.removing.Load() {
			page = append(page, b)
		}
	}
	return page, next, err
}

// Members returns at most limit members of a batch, after the given number of them.
func (t *Tracker) Members(ctx context.Context, b *Batch, after, limit int64) ([]Member, error) {
	x := t.begin(ctx)
	var members []Member
	for _, m := range x.members(b, after, limit) {
		members = append(members, *m.Member)
	}
	return members, x.err
}

// DigestOf returns the Digest of a member, which outlasts the queue's, or 0.
func (t *Tracker) DigestOf(ctx context.Context, ref queue.JobRef) (uint32, error) {
	x := t.begin(ctx)
	if m := x.locate(ref.MessageID); m.Member != nil && m.Sequence == ref.StoreSeq {
		return m.Digest, x.err
	}
	if errors.Is(x.err, errors.ErrUnsupported) {
		return 0, nil
	}
	return 0, x.err
}

// Close says that no more jobs follow, so that the batch can complete. It returns nil if the batch is gone.
func (t *Tracker) Close(ctx context.Context, id string) (*Batch, error) {
	return t.edit(ctx, id, func(b *Batch) { b.Closed, b.Reclose = true, false })
}

// BeginRedrive opens a batch until EndRedrive, so that it does not complete between two of its jobs.
func (t *Tracker) BeginRedrive(ctx context.Context, id string) error {
	_, err := t.edit(ctx, id, func(b *Batch) { b.Closed, b.Reclose = false, b.Reclose || b.Closed })
	return err
}

// EndRedrive closes a batch that BeginRedrive has opened.
func (t *Tracker) EndRedrive(ctx context.Context, id string) error {
	_, err := t.edit(ctx, id, func(b *Batch) { b.Closed, b.Reclose = b.Closed || b.Reclose, false })
	return err
}

func (t *Tracker) edit(ctx context.Context, id string, edit func(*Batch)) (*Batch, error) {
	return t.update(ctx, 0, func(x *transaction) *Batch {
		b := x.named(id)
		if b != nil {
			edit(b)
		}
		return b
	})
}
