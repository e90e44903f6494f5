package callback

import (
	"math"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
)

// Bounds of one scan.
const (
	pageSize = 256
	// maxKeys can be exceeded by the keys of one page, and maxBuffered by one outcome for each key.
	maxKeys     = 512
	maxBuffered = 1024
	maxRequests = 32
)

// scan passes over the stored outcomes once, and hands them out with the keys taking turns.
//
// A queue lists outcomes only by number. To get past a key that has more than its share of the
// buffer, the scan skips that key's outcomes and reads them later, from a cursor of the key's own.
type scan struct {
	head, end int64 // the pass has read up to head, and stops at end
	more      bool  // outcomes may follow head

	keys     map[string]*keyBuffer
	turns    []*keyBuffer // the values of keys, next first
	byAge    bool         // the last turn went to the oldest outcome
	buffered map[int64]bool

	requests      int
	requestsOfKey map[string]int
	window        window
	// probe is the number of a key's first outcome while it is in a request, or 0. One such request
	// may exceed the window, so that keys that time out do not hold up a new key.
	probe int64
}

// keyBuffer has the next outcomes of a key. Those after cursor and up to end are yet to be read.
type keyBuffer struct {
	key         string
	outcomes    []queue.Callback
	cursor, end int64
	// late marks a key that is still in an earlier pass. Starting it over would starve its last
	// outcomes, and moving its end would starve its first.
	late    bool
	hadTurn bool
}

func newScan(end int64) scan {
	return scan{
		end: end, window: window{size: maxRequests},
		keys: map[string]*keyBuffer{}, buffered: map[int64]bool{}, requestsOfKey: map[string]int{},
	}
}

func (s *scan) canAdvance() bool { return s.more && len(s.keys) < maxKeys }

// canRestart leaves room for other keys beside the late ones.
func (s *scan) canRestart() bool { return !s.more && len(s.keys) < maxKeys/2 }

// restart begins another pass for the keys that have finished theirs.
func (s *scan) restart(end int64) {
	s.head, s.end, s.more = 0, end, end > 0
	for _, k := range s.turns {
		k.late = true
	}
}

// cursors returns the numbers after which the scan needs a page. Of the keys with an empty buffer
// it serves the one furthest behind, so that keys catch up with each other and share pages.
func (s *scan) cursors() (cursors []int64) {
	for _, k := range s.turns {
		if len(k.outcomes) == 0 && k.cursor < k.end && (len(cursors) == 0 || k.cursor < cursors[0]) {
			cursors = append(cursors[:0], k.cursor)
		}
	}
	if s.canAdvance() {
		cursors = append(cursors, s.head)
	}
	return cursors
}

// add buffers what fits of the page that follows after, except for the outcomes to ignore.
func (s *scan) add(after int64, page []queue.Callback, ignore func(queue.Callback) bool) {
	covered := int64(math.MaxInt64)
	if len(page) == pageSize {
		covered = page[pageSize-1].Number
	}
	if after == s.head && s.canAdvance() {
		s.advance(page)
		s.more = covered < s.end
	}
	full := map[*keyBuffer]bool{}
	for _, c := range page {
		switch k := s.keys[c.Key]; {
		case k == nil || full[k] || k.cursor < after || c.Number <= k.cursor || c.Number > k.end || ignore(c):
		case len(k.outcomes) > max(maxBuffered-len(s.buffered), 0):
			k.cursor, full[k] = c.Number-1, true
		default:
			k.outcomes, s.buffered[c.Number] = append(k.outcomes, c), true
		}
	}
	for _, k := range s.turns {
		if k.cursor >= after && !full[k] {
			k.cursor = max(k.cursor, min(covered, k.end))
		}
	}
	s.turns = slices.DeleteFunc(s.turns, s.dropIfFinished)
}

// advance moves the head over a page, and notes the keys in it.
func (s *scan) advance(page []queue.Callback) {
	for _, c := range page {
		if s.keys[c.Key] == nil {
			s.keys[c.Key] = &keyBuffer{key: c.Key, cursor: s.head}
			s.turns = append(s.turns, s.keys[c.Key])
		}
		s.head = min(c.Number, s.end)
	}
	for _, k := range s.turns {
		if !k.late {
			k.end = s.head
		}
	}
}

// dropIfFinished keeps a late key during a pass, which the key would otherwise join halfway.
func (s *scan) dropIfFinished(k *keyBuffer) bool {
	finished := len(k.outcomes) == 0 && k.cursor >= k.end && !(k.late && s.more)
	if finished {
		delete(s.keys, k.key)
	}
	return finished
}

// willTake reports whether an outcome that the head has passed is still to be handed out.
func (s *scan) willTake(c queue.Callback) bool {
	k := s.keys[c.Key]
	return s.buffered[c.Number] || k != nil && c.Number > k.cursor
}

// take returns the next outcome, which counts as a request until release.
func (s *scan) take() (queue.Callback, bool) {
	i := s.nextTurn()
	if i < 0 {
		return queue.Callback{}, false
	}
	k := s.turns[i]
	c := k.outcomes[0]
	k.outcomes[0] = queue.Callback{} // frees its strings
	k.outcomes = k.outcomes[1:]
	delete(s.buffered, c.Number)
	s.turns = slices.Delete(s.turns, i, i+1)
	if !s.dropIfFinished(k) {
		s.turns = append(s.turns, k)
	}
	if !k.hadTurn && s.probe == 0 {
		s.probe = c.Number
	}
	k.hadTurn = true
	s.requests++
	s.requestsOfKey[c.Key]++
	return c, true
}

// nextTurn alternates between the next key in line and the key with the oldest outcome. By turns
// alone, a key with many outcomes would hardly advance in a stream of keys that have one each.
// With a reduced window the line moves slowly, so the newest key goes to its front.
func (s *scan) nextTurn() int {
	if s.requests == maxRequests {
		return -1
	}
	next := slices.IndexFunc(s.turns, s.mayStart)
	if next < 0 {
		return -1
	}
	s.byAge = !s.byAge
	for i := next + 1; (s.byAge || s.window.reduced()) && i < len(s.turns); i++ {
		k := s.turns[i]
		preferred := !k.hadTurn
		if s.byAge {
			preferred = len(k.outcomes) > 0 && k.older(s.turns[next])
		}
		if preferred && s.mayStart(k) {
			next = i
		}
	}
	return next
}

func (k *keyBuffer) older(other *keyBuffer) bool {
	if k.late != other.late {
		return k.late
	}
	return k.outcomes[0].Number < other.outcomes[0].Number
}

// mayStart limits a key in proportion to the free requests, so that several slow keys still leave
// some. Alone, a key gets a quarter of maxRequests, and the outcomes without a key get half.
func (s *scan) mayStart(k *keyBuffer) bool {
	weight := 3
	if k.key == "" {
		weight = 1
	}
	fits := s.requests < int(s.window.size) || !k.hadTurn && s.probe == 0 ||
		s.window.isResponsive(k.key) && s.requestsOfKey[k.key] == 0
	return fits && len(k.outcomes) > 0 && weight*s.requestsOfKey[k.key] < maxRequests-s.requests
}

func (s *scan) release(number int64, key string) {
	if s.probe == number {
		s.probe = 0
	}
	s.requests--
	s.requestsOfKey[key]--
	if s.requestsOfKey[key] == 0 {
		delete(s.requestsOfKey, key)
	}
}
