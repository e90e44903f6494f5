package batches

import (
	"context"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// parentIndex has the numbers of the batches that each job has made, by the hash of its id. It is only a
// hint: the batch must name the job as its Parent. It spares the cancellation of other jobs every read.
type parentIndex map[protocol.KeyHash][]int64

func (p parentIndex) add(parent string, number int64) {
	hash := protocol.HashKey(parent)
	if !slices.Contains(p[hash], number) {
		p[hash] = append(p[hash], number)
	}
}

func (p parentIndex) remove(parent string, number int64) {
	hash := protocol.HashKey(parent)
	p[hash] = slices.DeleteFunc(p[hash], func(other int64) bool { return other == number })
	if len(p[hash]) == 0 {
		delete(p, hash)
	}
}

// numbersOf returns the batches whose parent may have an id.
func (t *Tracker) numbersOf(parent string) []int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.parents[protocol.HashKey(parent)])
}

func (t *Tracker) hasParents() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.parents) > 0
}

// loadParents reads the parents that an earlier producer has recorded.
func (t *Tracker) loadParents(ctx context.Context) error {
	records, err := t.listRecords(ctx, firstParentKey, lastParentKey, math.MaxInt32)
	if err != nil {
		return err
	}
	parents := parentIndex{}
	for _, record := range records {
		parents.add(splitParentKey(record.Key))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.parents = parents
	return nil
}

// setParent records the job that submits a batch. One that resumes the batch takes the place of the first.
func (x *transaction) setParent(b *Batch, parent string) {
	if parent == "" || parent == b.Parent {
		return
	}
	x.deleteParent(b)
	b.Parent = parent
	x.written[parentKey(parent, b.Number)] = strconv.AppendInt(nil, b.Number, 10)
	// The index changes before the commit, which can succeed although it returns an error.
	x.mu.Lock()
	defer x.mu.Unlock()
	x.parents.add(parent, b.Number)
}

func (x *transaction) deleteParent(b *Batch) {
	if b.Parent != "" {
		x.written[parentKey(b.Parent, b.Number)] = nil
	}
}

// noteDeletedParents updates the index after a commit. It needs x.mu.
func (x *transaction) noteDeletedParents() {
	for key, value := range x.written {
		if value == nil && strings.HasPrefix(key, firstParentKey) {
			x.parents.remove(splitParentKey(key))
		}
	}
}

// isCancelled reports whether the job with an id, which can be empty, is cancelled or about to be.
func (x *transaction) isCancelled(id string) bool {
	if id == "" {
		return false
	}
	job, _ := x.inspect(id)
	return job.CancelRequested || job.Status == queue.StatusCancelled
}
