package sourcejobs

// sequences is a set of store sequences. It is a sparse bitmap, so that a backlog of a million jobs
// takes less than a megabyte.
type sequences struct {
	words map[int64]uint64
	count int
}

func (s *sequences) has(seq int64) bool { return s.words[seq>>6]&(1<<(seq&63)) != 0 }

func (s *sequences) add(seq int64) {
	if s.has(seq) {
		return
	}
	if s.words == nil {
		s.words = map[int64]uint64{}
	}
	s.words[seq>>6] |= 1 << (seq & 63)
	s.count++
}

func (s *sequences) remove(seq int64) {
	if !s.has(seq) {
		return
	}
	s.words[seq>>6] &^= 1 << (seq & 63)
	if s.words[seq>>6] == 0 {
		delete(s.words, seq>>6)
	}
	s.count--
}
