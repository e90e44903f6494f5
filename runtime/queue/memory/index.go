package memory

// index is a hash table from ids to handles. It stores only hashes, so the caller compares the ids.
// It is sharded by the top bits of the hash to keep each resize short, and its slots hold no
// pointers.
type index struct {
	shards [1 << shardBits]shard
}

const shardBits = 6

// shard is an open-addressed table with linear probing. Handle 0 marks a free slot; there is always one.
type shard struct {
	slots []slot
	used  int
}

type slot struct {
	hash uint32
	at   handle
}

const minSlots = 8

func (x *index) shard(hash uint32) *shard { return &x.shards[hash>>(32-shardBits)] }

// find returns the handle with this hash for which match is true, or 0.
func (x *index) find(hash uint32, match func(handle) bool) handle {
	s := x.shard(hash)
	if len(s.slots) == 0 {
		return 0
	}
	for i := s.home(hash); s.slots[i].at != 0; i = s.next(i) {
		if s.slots[i].hash == hash && match(s.slots[i].at) {
			return s.slots[i].at
		}
	}
	return 0
}

// add inserts a handle, which must not be present.
func (x *index) add(hash uint32, at handle) {
	s := x.shard(hash)
	if s.used+1 > len(s.slots)*3/4 {
		s.resize(max(minSlots, len(s.slots)*5/4)) // so that at least three fifths are in use
	}
	s.insert(slot{hash, at})
	s.used++
}

// remove deletes a handle, which must be present. It shifts later slots back into the gap, so that
// probe sequences stay intact without deletion markers.
func (x *index) remove(hash uint32, at handle) {
	s := x.shard(hash)
	gap := s.home(hash)
	for s.slots[gap].at != at {
		gap = s.next(gap)
	}
	for i := s.next(gap); s.slots[i].at != 0; i = s.next(i) {
		if s.distance(s.home(s.slots[i].hash), i) >= s.distance(gap, i) {
			s.slots[gap], gap = s.slots[i], i
		}
	}
	s.slots[gap] = slot{}
	s.used--
	if s.used < len(s.slots)/4 && len(s.slots) > minSlots {
		s.resize(max(minSlots, len(s.slots)/2))
	}
}

func (s *shard) insert(entry slot) {
	i := s.home(entry.hash)
	for s.slots[i].at != 0 {
		i = s.next(i)
	}
	s.slots[i] = entry
}

func (s *shard) resize(size int) {
	old := s.slots
	s.slots = make([]slot, size)
	for _, slot := range old {
		if slot.at != 0 {
			s.insert(slot)
		}
	}
}

// home is where the search for a hash begins: the bits that did not choose the shard, scaled to the number of slots.
func (s *shard) home(hash uint32) int {
	return int(uint64(hash<<shardBits) * uint64(len(s.slots)) >> 32)
}

func (s *shard) next(i int) int {
	i++
	if i == len(s.slots) {
		return 0
	}
	return i
}

// distance returns the number of probes from one slot to another, wrapping around.
func (s *shard) distance(from, to int) int {
	if to < from {
		to += len(s.slots)
	}
	return to - from
}
