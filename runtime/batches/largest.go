package batches

import (
	"cmp"
	"slices"
)

// largestCount is how many batches Largest names.
const largestCount = 3

// Largest returns the batches with the most members, which are the ones that can fill a volume.
func (t *Tracker) Largest() []Batch {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.largest)
}

// rank updates Largest with the batch that has a number. b is nil if that batch is removed.
func (t *Tracker) rank(number int64, b *Batch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.largest = slices.DeleteFunc(t.largest, func(other Batch) bool { return other.Number == number })
	if b != nil {
		t.largest = append(t.largest, *b)
	}
	slices.SortStableFunc(t.largest, func(a, b Batch) int { return cmp.Compare(b.Size, a.Size) })
	t.largest = t.largest[:min(len(t.largest), largestCount)]
}
