package local

import (
	"cmp"
	"maps"
	"slices"
)

// rowSet holds the rows of a memtable by sequence. Most belong to the memtable's own jobs, whose sequences
// are consecutive and need no map.
type rowSet struct {
	base   int64
	recent []*row // sequence base+1 onwards
	others map[int64]*row
	free   []row // where the next rows go
}

// rowSlabSize is how many rows are allocated at once.
const rowSlabSize = 64

func (s *rowSet) len() int { return len(s.recent) + len(s.others) }

// get returns nil if there is no row.
func (s *rowSet) get(seq int64) *row {
	if seq > s.base && seq-s.base <= int64(len(s.recent)) {
		return s.recent[seq-s.base-1]
	}
	return s.others[seq]
}

// add returns an empty row for a sequence that has none.
func (s *rowSet) add(seq int64) *row {
	if len(s.free) == 0 {
		s.free = make([]row, rowSlabSize)
	}
	r := &s.free[0]
	s.free = s.free[1:]
	switch {
	case seq-s.base-1 == int64(len(s.recent)):
		s.recent = append(s.recent, r)
	case s.others == nil:
		s.others = map[int64]*row{seq: r}
	default:
		s.others[seq] = r
	}
	return r
}

// all yields the rows in any order.
func (s *rowSet) all(yield func(*row) bool) {
	for _, r := range s.others {
		if !yield(r) {
			return
		}
	}
	slices.Values(s.recent)(yield)
}

// sorted returns the rows in ascending sequence.
func (s *rowSet) sorted() []*row {
	rows := make([]*row, 0, s.len())
	for _, seq := range slices.Sorted(maps.Keys(s.others)) {
		rows = append(rows, s.others[seq])
	}
	rows = append(rows, s.recent...)
	slices.SortFunc(rows, func(a, b *row) int { return cmp.Compare(a.StoreSeq, b.StoreSeq) }) // one pass, unless there was a gap
	return rows
}
