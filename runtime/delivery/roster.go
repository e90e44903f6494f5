package delivery

import (
	"math/bits"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery/internal/container"
	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
)

// Dispatch says who of the workers with free demand gets the next job.
type Dispatch string

const (
	// RoundRobin takes turns in the order of registration (G-053). The zero value means it too.
	RoundRobin Dispatch = "RoundRobin"
	// LeastOutstanding takes the worker with the fewest unsettled jobs, and among equals the one that was served longest ago.
	LeastOutstanding Dispatch = "LeastOutstanding"
	// Batched is RoundRobin in which a turn takes up to 64 of the jobs that are waiting, so that they
	// share a frame.
	Batched Dispatch = "Batched"
)

// roster is the ring of live bindings in registration order, with the free demand of each and of all.
type roster struct {
	ring   []*binding
	ready  []uint64 // bit i: ring[i] has free demand
	cursor int      // position served last, -1 before the first
	free   int
	// working counts the usable slots of the workers that take jobs and are not paused.
	working int

	idle                    []uint64 // bit i: ring[i] is idle
	idleCount, queuingCount int

	byLoad bool                     // LeastOutstanding
	load   container.Heap[*binding] // those with free demand, while byLoad
	turns  uint64                   // services and registrations so far
}

func newRoster() *roster {
	return &roster{load: container.NewHeap(
		func(a, b *binding) bool {
			if a.idle != b.idle {
				return a.idle
			}
			return a.bound < b.bound || a.bound == b.bound && a.turn < b.turn
		},
		func(b *binding, i int) { b.load = i },
	)}
}

// setDispatch changes how the next worker is chosen. No worker loses a turn that is due (B-264).
func (r *roster) setDispatch(d Dispatch) {
	if r.byLoad == (d == LeastOutstanding) {
		return
	}
	r.byLoad = !r.byLoad
	if !r.byLoad {
		for r.load.Len() > 0 {
			r.load.Pop()
		}
		return
	}
	for i := range r.ring { // in the order of turns, beginning after the one served last
		b := r.ring[(r.cursor+1+i)%len(r.ring)]
		r.turns++
		b.turn = r.turns
		r.weigh(b)
	}
}

// weigh brings the place of a binding in the order of loads up to date.
func (r *roster) weigh(b *binding) {
	switch waits := r.byLoad && b.free > 0; {
	case waits && b.load < 0:
		r.load.Push(b)
	case waits:
		r.load.Fix(b.load)
	case b.load >= 0:
		r.load.Remove(b.load)
	}
}

func (r *roster) len() int { return len(r.ring) }

// add puts a binding at the end of the ring, where newcomers and those who return belong (G-057).
func (r *roster) add(b *binding) {
	if len(r.ring) == 0 {
		r.cursor = -1
	}
	r.turns++
	b.ring = len(r.ring)
	b.load = -1
	b.turn = r.turns
	r.ring = append(r.ring, b)
	if len(r.ready)*64 < len(r.ring) {
		r.ready = append(r.ready, 0)
		r.idle = append(r.idle, 0)
	}
}

// remove takes a binding out without making another one lose its turn (G-X14).
func (r *roster) remove(b *binding) {
	r.setFree(b, 0)
	r.working -= b.working
	at := b.ring
	r.setState(b, false, false)
	copy(r.ring[at:], r.ring[at+1:])
	r.ring[len(r.ring)-1] = nil
	r.ring = r.ring[:len(r.ring)-1]
	if at <= r.cursor {
		r.cursor--
	}
	clear(r.ready)
	clear(r.idle)
	for i, x := range r.ring {
		x.ring = i
		setBit(r.ready, i, x.free > 0)
		setBit(r.idle, i, x.idle)
	}
	b.ring = -1
}

// setFree notes the free demand of a binding. It must be called after every change of what the binding holds.
func (r *roster) setFree(b *binding, free int) {
	if b.ring < 0 {
		return
	}
	r.free += free - b.free
	b.free = free
	working := b.usableSlots() * oneIf(b.open() && b.admission != failures.TrialsOnly)
	r.working += working - b.working
	b.working = working
	setBit(r.ready, b.ring, free > 0)
	slots := b.idleSlots()
	r.setState(b, free > 0 && slots > 0, slots < 0)
	r.weigh(b)
}

func (r *roster) setState(b *binding, idle, queuing bool) {
	r.idleCount += oneIf(idle) - oneIf(b.idle)
	r.queuingCount += oneIf(queuing) - oneIf(b.queuing)
	b.idle = idle
	b.queuing = queuing
	setBit(r.idle, b.ring, idle)
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

func setBit(set []uint64, i int, on bool) {
	set[i/64] = set[i/64]&^(1<<(i%64)) | uint64(oneIf(on))<<(i%64)
}

// next picks whose turn it is among the idle bindings, or else among those with free demand. It
// passes over the pod numbered avoid if there is another, and returns nil if nobody has free demand.
func (r *roster) next(avoid uint64) *binding {
	if r.byLoad {
		return r.lightest(avoid)
	}
	candidates := r.ready
	if r.idleCount > 0 {
		candidates = r.idle
	}
	i := nextBit(candidates, r.cursor)
	if i < 0 {
		return nil
	}
	if r.ring[i].pod.number == avoid {
		if r.idleCount == 1 {
			candidates = r.ready
		}
		if other := nextBit(candidates, i); other != i {
			return r.ring[other] // the avoided one keeps its turn
		}
	}
	r.cursor = i
	return r.ring[i]
}

// lightest picks the binding with the fewest unsettled jobs.
func (r *roster) lightest(avoid uint64) *binding {
	if r.load.Len() == 0 {
		return nil
	}
	b := r.load.Peek()
	if other := r.load.Second(); b.pod.number == avoid && other >= 0 {
		b = r.load.Items()[other]
	}
	r.turns++
	b.turn = r.turns
	r.load.Fix(b.load)
	r.cursor = b.ring
	return b
}

// nextBit is the first set position after at, going round; -1 if there is none.
func nextBit(set []uint64, at int) int {
	start := at + 1
	word := start / 64
	if word < len(set) {
		if w := set[word] &^ (1<<(start%64) - 1); w != 0 {
			return word*64 + bits.TrailingZeros64(w)
		}
	}
	for range set {
		word++
		if word >= len(set) {
			word = 0
		}
		if w := set[word]; w != 0 {
			return word*64 + bits.TrailingZeros64(w)
		}
	}
	return -1
}

func (r *roster) stats(now Now, into []BindingStats) []BindingStats {
	into = slices.Grow(into, len(r.ring))
	for _, b := range r.ring {
		_, waiting := b.waitingJobs(b.bound)
		into = append(into, BindingStats{
			BindingID: b.id, Worker: b.worker, InFlight: b.bound, Started: b.bound - waiting, FreeDemand: b.free,
			Connected: b.conn != nil, Draining: b.draining, OutOfMemory: now < b.pod.outOfMemoryUntil, RestartWanted: b.reported.RestartWanted,
			Level: b.level, Replace: b.reported.Replace,
			BrokenReason: b.health().BrokenReason(), PauseReason: b.health().PauseReason(),
		})
		if b.awaitsNewPod() {
			into[len(into)-1].AwaitsReplacementFor = now - b.awaitsNewPodSince
		}
	}
	return into
}

// slots counts the handler slots that the workers offer this flow.
func (r *roster) slots() (n int) {
	for _, b := range r.ring {
		if b.conn != nil && !b.draining {
			n += b.usableSlots()
		}
	}
	return n
}
