package schedule

// slabChunk is how many items are allocated together. Chunks never move, so growth copies nothing
// and pointers to items stay valid.
const slabChunk = 1024

// slab stores items under small numbers, from 1. The zero value is empty.
type slab[T any, N ~uint32] struct {
	chunks []*[slabChunk]T
	last   N // the highest number in use or in free
	free   []N
}

func (s *slab[T, N]) at(n N) *T { return &s.chunks[n/slabChunk][n%slabChunk] }

func (s *slab[T, N]) len() int { return int(s.last) - len(s.free) }

func (s *slab[T, N]) add(item T) (n N) {
	if free := len(s.free); free > 0 {
		n, s.free = s.free[free-1], s.free[:free-1]
	} else {
		s.last++
		n = s.last
	}
	if int(n/slabChunk) == len(s.chunks) {
		s.chunks = append(s.chunks, new([slabChunk]T))
	}
	*s.at(n) = item
	return n
}

// remove zeroes an item. The last one to go releases the memory of a large slab.
func (s *slab[T, N]) remove(n N) {
	var zero T
	*s.at(n) = zero
	s.free = append(s.free, n)
	if s.len() == 0 && len(s.chunks) > 1 {
		*s = slab[T, N]{}
	}
}

// side has further fields for the items of a slab. It takes no memory until one is written.
type side[T comparable, N ~uint32] struct{ chunks []*[slabChunk]T }

func (s *side[T, N]) get(n N) (item T) {
	if c := int(n / slabChunk); c < len(s.chunks) && s.chunks[c] != nil {
		return s.chunks[c][n%slabChunk]
	}
	return item
}

func (s *side[T, N]) at(n N) *T {
	c := int(n / slabChunk)
	for c >= len(s.chunks) {
		s.chunks = append(s.chunks, nil)
	}
	if s.chunks[c] == nil {
		s.chunks[c] = new([slabChunk]T)
	}
	return &s.chunks[c][n%slabChunk]
}

// remove follows the slab's, after which that has remaining items.
func (s *side[T, N]) remove(n N, remaining int) {
	var zero T
	if remaining == 0 && len(s.chunks) > 1 {
		s.chunks = nil
	} else if s.get(n) != zero {
		*s.at(n) = zero
	}
}
