package batches

import (
	"context"
	"errors"
	"math"
	"path"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// afterAll sorts after the rest of every key.
const afterAll = "\U0010FFFF"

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
	names, err := t.listRecords(ctx, prefix, prefix+afterAll, limit)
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
	records, err := x.listRecords(x.ctx, from, lastBatchKey, limit+1)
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

// Member returns the latest member with a job's id, which can outlast the job's record and its result,
// or the zero value.
func (t *Tracker) Member(ctx context.Context, id string) (Member, error) {
	x := t.begin(ctx)
	m := x.locate(id)
	if m.Member != nil && canRun(m.State) { // the job may have ended just now
		x = t.read(ctx)
		m = x.locate(id)
	}
	if m.Member != nil {
		return *m.Member, x.err
	}
	if errors.Is(x.err, errors.ErrUnsupported) {
		return Member{}, nil
	}
	return Member{}, x.err
}

// Contains reports whether a job with an id is a member of a batch. It is false after an error.
func (t *Tracker) Contains(ctx context.Context, id string) bool {
	return t.begin(ctx).locate(id).Member != nil
}

// IsOtherFile reports whether the member with an id is one of several, and was made of a file with
// another name. Directories do not count, because they depend on where a command runs.
func (t *Tracker) IsOtherFile(ctx context.Context, id, file string) (bool, error) {
	x := t.begin(ctx)
	m := x.locate(id)
	return m.Member != nil && m.File != "" && m.batch.Size > 1 && path.Base(m.File) != path.Base(file), x.err
}

// BatchOf returns the batch of which a job is a member or the final step. It is nil after an error.
func (t *Tracker) BatchOf(ctx context.Context, ref queue.JobRef) *Batch {
	if id, isStep := strings.CutPrefix(ref.MessageID, waits.FinalStepPrefix); isStep {
		return t.begin(ctx).named(id)
	}
	if m := t.begin(ctx).locate(ref.MessageID); m.Member != nil && m.Sequence == ref.StoreSeq {
		return m.batch
	}
	return nil
}

// Close says that no more jobs follow under an id, so that its batch can complete, and those that its
// replacements hold open. It returns that batch, or else one of the others, or nil.
func (t *Tracker) Close(ctx context.Context, id string) (*Batch, error) {
	if err := t.AwaitJoins(ctx, id); err != nil { // or they would open the batch again
		return nil, err
	}
	closed, err := t.close(ctx, id)
	if errors.Is(err, queue.ErrFull) && t.removeMembers(ctx, id) == nil {
		return t.close(ctx, id)
	}
	return closed, err
}

func (t *Tracker) close(ctx context.Context, id string) (*Batch, error) {
	return t.update(ctx, 0, func(x *transaction) (closed *Batch) {
		var holds []queue.Metadata
		if prefix := holdKey(id, ""); x.err == nil {
			holds, x.err = t.listRecords(x.ctx, prefix, prefix+afterAll, math.MaxInt32)
		}
		for _, hold := range holds {
			x.written[hold.Key] = nil
			if b := x.batch(decodeNumber(string(hold.Value))); b != nil {
				b.reclose()
				closed = b
			}
		}
		if b := x.named(id); b != nil {
			b.Closed, b.Reclose, closed = true, false, b
		}
		return closed
	})
}

// CloseEmpty creates a batch that is complete without a job, unless the owner has one of that name.
func (t *Tracker) CloseEmpty(ctx context.Context, owner, name string) (*Batch, error) {
	return t.update(ctx, 0, func(x *transaction) *Batch {
		b := x.named(ID(owner, name))
		if b == nil {
			b = x.createEmpty(owner, name)
			b.Closed = true
		}
		return b
	})
}

func (x *transaction) createEmpty(owner, name string) *Batch {
	b := x.create(owner, name)
	b.UpdatedAt = x.now
	b.Sequence = 1 // a callback needs a sequence, and a flow in which none is watched has no sweep
	x.watch(b.Sequence)
	return b
}

// StopSubmitters refuses the further jobs of those who have begun to submit under an id, and returns
// once their earlier ones have joined. A full queue cannot record that, but takes no jobs either.
func (t *Tracker) StopSubmitters(ctx context.Context, id string) error {
	first := t.AwaitJoins(ctx, id) // which may create the batch
	if err := t.edit(ctx, id, func(b *Batch) { b.Cancellations++ }); err != nil && !errors.Is(err, queue.ErrFull) {
		return err
	}
	if first != nil {
		return first
	}
	return t.AwaitJoins(ctx, id)
}

// BeginRedrive opens a batch until EndRedrive, so that it does not complete between two of its jobs.
func (t *Tracker) BeginRedrive(ctx context.Context, id string) error {
	return t.edit(ctx, id, func(b *Batch) { b.openTemporarily(t.options.Clock.Now().UTC()) })
}

// EndRedrive closes a batch that BeginRedrive has opened.
func (t *Tracker) EndRedrive(ctx context.Context, id string) error {
	return t.edit(ctx, id, (*Batch).reclose)
}

func (t *Tracker) edit(ctx context.Context, id string, edit func(*Batch)) error {
	_, err := t.update(ctx, 0, func(x *transaction) *Batch {
		if b := x.named(id); b != nil {
			edit(b)
		}
		return nil
	})
	return err
}

// Rate is Batch.Rate at this moment.
func (t *Tracker) Rate(b *Batch) float64 { return b.Rate(t.options.Clock.Now()) }

// Now is the time by the producer's clock.
func (t *Tracker) Now() time.Time { return t.options.Clock.Now() }

// Resumable reports whether a batch is unfinished and in use, so that a submission of its rows
// continues it, and is not its next run.
func (t *Tracker) Resumable(b *Batch) bool {
	recent := t.options.Clock.Since(b.UpdatedAt) < t.options.Window()
	return b.State() != StateComplete && (b.Counts.Stored > 0 || recent)
}
