package batches

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// transaction holds working copies of records, and writes those that have changed. After an error of
// the queue it reads nothing more and does not commit, so its callers need not check each step.
type transaction struct {
	*Tracker
	ctx context.Context //nolint:containedctx // the life of the transaction
	now time.Time
	err error

	stored  map[string][]byte // as read; nil for an absent key
	written map[string][]byte // nil removes the key
	batches map[int64]*Batch  // nil for an absent batch
	chunks  map[string][]Member
	newest  int64 // the number of the last batch that was created, or 0
	ended   []*Intent
}

func (t *Tracker) begin(ctx context.Context) *transaction {
	return &transaction{
		Tracker: t, ctx: ctx, now: t.options.Clock.Now().UTC(),
		stored: map[string][]byte{}, written: map[string][]byte{}, batches: map[int64]*Batch{}, chunks: map[string][]Member{},
	}
}

// prefetch reads the keys that are not known yet, in one request.
func (x *transaction) prefetch(keys ...string) {
	var missing []string
	for _, key := range keys {
		if _, known := x.stored[key]; !known {
			x.stored[key], missing = nil, append(missing, key)
		}
	}
	if len(missing) == 0 || x.err != nil {
		return
	}
	values, err := x.options.Queue.ReadMetadata(x.ctx, missing)
	damaged, err := queue.DamagedKeys(err)
	if err != nil {
		x.err = err
		return
	}
	for i, value := range values {
		x.stored[missing[i]] = value
	}
	if len(damaged) > 0 {
		x.rebuild(damaged)
	}
}

func (x *transaction) get(key string) []byte {
	if _, ok := x.written[key]; !ok {
		x.prefetch(key) // which writes a record that it has to rebuild
	}
	if value, ok := x.written[key]; ok {
		return value
	}
	return x.stored[key]
}

// batch returns nil if there is no such batch.
func (x *transaction) batch(number int64) *Batch {
	b, known := x.batches[number]
	if !known && number > 0 && number != x.removing.Load() {
		b = decodeBatch(x.get(batchKey(number)))
		x.batches[number] = b
	}
	return b
}

func (x *transaction) named(id string) *Batch {
	if b := x.batch(decodeNumber(string(x.get(nameKey(id))))); b != nil && b.ID() == id {
		return b
	}
	return nil
}

// chunk returns the members of the chunk that has a position, or would have it next.
func (x *transaction) chunk(b *Batch, position int64) []Member {
	key := place{b.Number, position}.chunkKey()
	members, known := x.chunks[key]
	if !known {
		var value []byte
		size := min(b.Size-position/chunkSize*chunkSize, chunkSize)
		if size > 0 {
			value = x.get(key)
		}
		members = decodeChunk(value, int(size))
		x.chunks[key] = members
	}
	return members
}

// membership is a member with its batch. Both are working copies, or nil.
type membership struct {
	*Member
	batch *Batch
}

// members returns at most limit members from a position on.
func (x *transaction) members(b *Batch, from, limit int64) (found []membership) {
	end := min(b.Size, from+limit)
	var keys []string
	for position := from / chunkSize * chunkSize; position < end; position += chunkSize {
		keys = append(keys, place{b.Number, position}.chunkKey())
	}
	x.prefetch(keys...)
	var members []Member
	for position := from; position < end; position++ {
		if members == nil || position%chunkSize == 0 {
			members = x.chunk(b, position)
		}
		found = append(found, membership{&members[position%chunkSize], b})
	}
	return found
}

// prefetchJobs reads in two requests what locate needs for the ids.
func (x *transaction) prefetchJobs(ids []string) {
	keys := make([]string, len(ids))
	for i, id := range ids {
		keys[i] = jobKey(id)
	}
	x.prefetch(keys...)
	chunks := map[place]bool{}
	for _, key := range keys {
		if p := decodePlace(x.get(key)); p.batch > 0 {
			chunks[place{p.batch, p.position / chunkSize * chunkSize}] = true
		}
	}
	var records []string
	for p := range chunks {
		records = append(records, batchKey(p.batch), p.chunkKey())
	}
	x.prefetch(records...)
}

// locate returns the latest membership of a job's id, or the zero value.
func (x *transaction) locate(id string) membership {
	p := decodePlace(x.get(jobKey(id)))
	if b := x.batch(p.batch); b != nil && p.position < b.Size {
		if m := &x.chunk(b, p.position)[p.position%chunkSize]; m.ID == id {
			return membership{m, b}
		}
	}
	return membership{}
}

// commit writes what has changed, along with the callbacks of the batches that complete.
func (x *transaction) commit(epoch queue.Epoch) error {
	if x.err != nil {
		return x.err
	}
	var callbacks []queue.Callback
	for _, number := range slices.Sorted(maps.Keys(x.batches)) {
		b := x.batches[number]
		if b == nil {
			continue
		}
		if b.updateCompletion(x.now, x.awaitsJobs) && x.callbacks.Load() {
			callbacks = append(callbacks, queue.Callback{
				MessageID: b.ID(), StoreSeq: b.Sequence, Status: queue.StatusBatchCompleted,
				Reason: string(encode(&Completion{b.Size, b.Counts})), At: x.now,
			})
		}
		x.written[batchKey(number)] = encode(b)
	}
	for key, members := range x.chunks {
		x.written[key] = encodeChunk(members)
	}
	var changes []queue.Metadata
	for key, value := range x.written {
		if stored, known := x.stored[key]; !known || !bytes.Equal(stored, value) {
			changes = append(changes, queue.Metadata{Key: key, Value: value})
		}
	}
	if err := x.store(epoch, changes, callbacks); err != nil {
		return err
	}
	x.committed()
	return nil
}

func (x *transaction) store(epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error {
	if len(changes)+len(callbacks) == 0 {
		return nil
	}
	slices.SortFunc(changes, func(a, b queue.Metadata) int { return cmp.Compare(a.Key, b.Key) })
	err := x.options.Queue.WriteMetadata(x.ctx, epoch, changes, callbacks)
	if len(callbacks) > 0 {
		x.options.OnCallbacks() // also after an error, because the write may have succeeded
	}
	return err
}

// committed updates what the tracker keeps in memory.
func (x *transaction) committed() {
	for number, b := range x.batches {
		x.rank(number, b)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, in := range x.ended {
		x.forgetLocked(in)
	}
	x.noteLinks()
	x.noteDeletedParents()
	for number, b := range x.batches {
		delete(x.held, number)
		if b != nil && !b.heldUntil().IsZero() {
			x.held[number] = b.heldUntil()
		}
	}
}
