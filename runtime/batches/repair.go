package batches

import (
	"context"
	"crypto/rand"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// A transaction never sees a damaged record. It gets one that is rebuilt from the other records, and
// its commit stores that. What cannot be rebuilt becomes an unknown outcome, which holds a final step.

// rebuilders has a function for each prefix of a key. It returns nil if nothing is left of the record.
var rebuilders = map[string]func(x *transaction, key string) []byte{
	firstBatchKey: (*transaction).rebuildBatch,
	firstNameKey:  (*transaction).rebuildName,
	firstJobKey:   (*transaction).rebuildPlace,
	firstLinkKey: func(_ *transaction, key string) []byte {
		return []byte(waits.FinalStepPrefix + strings.TrimPrefix(key, firstLinkKey))
	},
	firstHoldKey:   numberInKey,
	firstParentKey: numberInKey,
	// An order without rights still stops its own batch.
	firstStopKey: func(*transaction, string) []byte { return encode(new(stop)) },
	// The members of a chunk that is gone have an unknown outcome.
	firstChunkKey: func(*transaction, string) []byte { return nil },
	// The submitter of an intent has had no answer, so it repeats the submission.
	firstIntentKey: func(*transaction, string) []byte { return nil },
}

func numberInKey(_ *transaction, key string) []byte {
	return []byte(key[strings.LastIndex(key, Separator)+1:])
}

// scanPage bounds the records that a scan has in memory.
const scanPage = 256

// rebuilderOf returns nil unless the key is the tracker's, and can be written.
func rebuilderOf(key string) func(*transaction, string) []byte {
	if (&queue.Metadata{Key: key}).Validate() != nil {
		return nil
	}
	return rebuilders[key[:strings.Index(key, "/")+1]]
}

// Repair replaces damaged records in the background. It ignores the keys that are not the tracker's.
func (t *Tracker) Repair(keys []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range keys {
		if rebuilderOf(key) != nil {
			t.damaged[key] = true
			signal(t.changed)
		}
	}
}

// repair stores the rebuilt records. After a failure, the next read of one asks for that again.
func (t *Tracker) repair(ctx context.Context, epoch queue.Epoch) {
	t.mu.Lock()
	keys := slices.Collect(maps.Keys(t.damaged))
	t.mu.Unlock()
	if len(keys) == 0 {
		return
	}
	x := t.begin(ctx)
	x.prefetch(keys...)
	if err := x.commit(epoch); err != nil {
		t.options.Log.Info("Damaged records of batches could not be repaired", "cause", err.Error())
	} else {
		t.CheckAll() // which counts the lost members
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range keys {
		delete(t.damaged, key)
	}
}

// rebuild replaces the damaged ones of the records that prefetch has read.
func (x *transaction) rebuild(keys []string) {
	x.Repair(keys)
	for _, key := range keys {
		delete(x.stored, key) // so that the commit writes it, whatever its value
		if _, replaced := x.written[key]; replaced {
			continue
		}
		if rebuild := rebuilderOf(key); rebuild != nil {
			x.written[key] = rebuild(x, key)
		} else {
			x.err = &queue.DamagedMetadataError{Keys: []string{key}}
		}
	}
}

// listRecords is the queue's ListMetadata with rebuilt records in place of the damaged ones.
func (t *Tracker) listRecords(ctx context.Context, after, before string, limit int) (found []queue.Metadata, _ error) {
	for {
		wanted := limit - len(found)
		page, err := t.options.Queue.ListMetadata(ctx, after, before, wanted)
		if _, err := queue.DamagedKeys(err); err != nil {
			return nil, err
		}
		x := t.begin(ctx)
		for _, record := range page {
			after = record.Key
			if record.Damaged && rebuilderOf(record.Key) != nil {
				x.rebuild([]string{record.Key})
				record = queue.Metadata{Key: record.Key, Value: x.written[record.Key]}
			}
			if record.Value != nil {
				found = append(found, record)
			}
		}
		if x.err != nil || len(page) < wanted || len(found) == limit {
			return found, x.err
		}
	}
}

// scan visits the stored records whose keys have a prefix. A damaged one has no value.
func (x *transaction) scan(prefix string, visit func(queue.Metadata)) {
	for after := prefix; x.err == nil; {
		page, err := x.options.Queue.ListMetadata(x.ctx, after, prefix+afterAll, scanPage)
		_, x.err = queue.DamagedKeys(err)
		for _, record := range page {
			after = record.Key
			visit(record)
		}
		if len(page) < scanPage {
			return
		}
	}
}

// scanMembers visits the members of the stored chunks whose keys have a prefix. A damaged chunk counts as one lost member.
func (x *transaction) scanMembers(prefix string, visit func(place, Member)) {
	x.scan(prefix, func(record queue.Metadata) {
		batch, index, _ := strings.Cut(strings.TrimPrefix(record.Key, firstChunkKey), "/")
		number, _ := strconv.ParseInt(batch, 16, 64)
		chunks, _ := strconv.ParseInt(index, 16, 64)
		first := place{number, chunks * chunkSize}
		if first.chunkKey() != record.Key || first.position >= maxSize {
			return // the key is damaged
		}
		for i, m := range decodeChunk(record.Value, chunkSize) {
			if i == 0 || m.ID != "" {
				visit(place{number, first.position + int64(i)}, m)
			}
		}
	})
}

// rebuildPlace finds the latest member with a job's id.
func (x *transaction) rebuildPlace(key string) (value []byte) {
	id, latest := strings.TrimPrefix(key, firstJobKey), int64(0)
	x.scanMembers(firstChunkKey, func(p place, m Member) {
		if m.ID == id && m.Sequence >= latest {
			latest = m.Sequence
			value = p.encode()
		}
	})
	return value
}

// rebuildName finds the newest batch with a name.
func (x *transaction) rebuildName(key string) (value []byte) {
	x.scan(firstBatchKey, func(record queue.Metadata) {
		b := decodeBatch(record.Value)
		if value == nil && b != nil && nameKey(b.ID()) == key && b.Number != x.removing.Load() {
			value = strconv.AppendInt(nil, b.Number, 10)
		}
	})
	return value
}

// rebuildBatch returns an open batch with the name, the parent and the members that point to its number.
// Its IDKey is a new one, so the repeat of a fan-out adds its members again.
func (x *transaction) rebuildBatch(key string) []byte {
	b := &Batch{Number: numberOf(key), Rebuilt: true, IDKey: rand.Text(), CreatedAt: x.now, UpdatedAt: x.now, Sequence: 1}
	if batchKey(b.Number) != key || b.Number == math.MaxInt64 {
		return nil // the key is damaged
	}
	x.scan(firstNameKey, func(record queue.Metadata) {
		if decodeNumber(string(record.Value)) == b.Number {
			b.Name, b.Owner, _ = strings.Cut(strings.TrimPrefix(record.Key, firstNameKey), Separator)
		}
	})
	x.scan(firstParentKey, func(record queue.Metadata) {
		if parent, number := splitParentKey(record.Key); number == b.Number {
			b.Parent = parent
		}
	})
	var visited int64
	x.scanMembers(chunkPrefix(b.Number), func(p place, m Member) {
		visited++
		*b.Counts.of(m.State)++
		b.Size = p.position + 1
		b.Sequence = max(b.Sequence, m.Sequence)
		b.HasFiles = b.HasFiles || m.File != ""
	})
	b.Counts.Unknown += b.Size - visited
	if b.Name == "" && b.Size == 0 {
		return nil
	}
	if b.Name == "" {
		b.Name = "damaged-" + strconv.FormatInt(b.Number, 10)
	}
	return encode(b)
}
