package delivery

import (
	"iter"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/container"
	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// binding connects one worker incarnation to the flow. It has its own id and secret, its own
// demand, and the worker sequences 1…current.
type binding struct {
	id, secret string
	pod        *pod
	conn       *workerConn // nil while its stream is away
	worker     Worker
	nonce      string
	nonces     []string // a few earlier ones
	maxPayload int      // as announced

	level   int
	tasks   *announcement
	reports map[int64]*runReport // by worker sequence
	// cancelling is set if a job in slots may be cancelled, cancelsDue if the worker is told in this step.
	cancelling, cancelsDue bool

	window  int
	demand  int64 // highest RequestUpTo seen
	current int64 // last worker sequence given out
	started int64 // highest StartedSeq seen
	// startedHere is started for the present stream alone: a worker that was away may have forgotten
	// the binding.
	startedHere int64
	draining    bool

	reported          protocol.Slots     // zero until the worker's first report
	admission         failures.Admission // as the roster counts it
	awaitsNewPodSince Now                // valid while awaitsNewPod
	recalledAt        Now
	pace              pace
	// startedAtCheck is started as of the last check for long jobs.
	startedAtCheck int64

	adopted   int  // jobs that came by claims, beyond the window if need be
	resolving bool // the host looks up claims of it
	// unresolved has the claims of the latest registration that wait for that look-up to end.
	unresolved ResolveClaims

	// slots holds the jobs of the sequences above the watermark, which is slots.First()-1. A slot is
	// nil once its settlement was taken over; that is how a binding remembers
	// what was settled out of order.
	slots    container.Deque[*job]
	bound    int // unsettled jobs in slots
	settling int // settled ones that are not durable yet

	bytes   int64  // that its unsettled jobs take at the worker
	sending []*job // see job.sending, in the order of their worker sequences

	ring    int    // position in the roster
	free    int    // its part of the roster's free demand
	working int    // its part of roster.working
	load    int    // position in the roster's order of loads, -1 outside
	turn    uint64 // when it was served last, see roster.turns

	idle    bool // it has free demand and a free slot, as the roster counts it
	queuing bool // it holds more jobs than it can run, likewise

	heard    Now
	liveness *timer
	beat     *timer
	// heartbeat and deadline are what the worker was told last. A change of the configuration reaches
	// it with its next registration.
	heartbeat, deadline time.Duration

	unsent []*job // see job.unsent, in the order of their worker sequences

	framed bool
	out    []protocol.Delivery // to be sent at the end of this step
	above  []int64             // taken over in this step
	settle bool                // a SettledAck is due
}

func (b *binding) watermark() int64 { return b.slots.First() - 1 }

// unstarted is how many unsettled jobs the worker has not started, as far as it told.
func (b *binding) unstarted() int {
	return min(b.bound, int(b.current-max(b.started, b.watermark())))
}

// prefetched is how many jobs may wait at the worker. Unlike unstarted, it counts a job that another
// worker's claim has finished, because this worker keeps its copy until that end is durable.
func (b *binding) prefetched() int {
	count := 0
	for seq := max(b.started, b.watermark()) + 1; seq <= b.current; seq++ {
		if b.find(seq) != nil {
			count++
		}
	}
	return count
}

// open reports whether the worker takes jobs at all.
func (b *binding) open() bool { return b.conn != nil && !b.draining && !b.reported.Closed }

// health returns what the failure policy knows about the worker.
func (b *binding) health() *failures.Worker { return b.pod.health }

// Status implements failures.Binding.
func (b *binding) Status() failures.Status {
	return failures.Status{Ready: b.open(), Draining: b.draining, Slots: b.reported, Usable: b.usableSlots(), MaxPayload: b.payloadLimit()}
}

// report takes the slots that the worker has reported.
func (b *binding) report(now Now, slots protocol.Slots) {
	if slots.Closed != b.reported.Closed {
		b.health().SetClosed(now, slots.Closed)
	}
	if !b.awaitsNewPod() {
		b.awaitsNewPodSince = now
	}
	b.reported = slots
}

// awaitsNewPod reports whether nothing but its host keeps the worker from being replaced.
func (b *binding) awaitsNewPod() bool {
	return b.reported.Replace != protocol.ReplaceNone && !b.draining && b.bound+b.reported.Shared+b.reported.Hung == 0
}

// usableSlots is how many jobs of this flow the worker can run at once. A worker that reports no
// slots is taken to have as many as it runs.
func (b *binding) usableSlots() int {
	if s := b.reported; s.Total > 0 {
		return max(0, s.Total-s.Hung-s.Shared)
	}
	return max(1, b.bound-b.unstarted())
}

// idleSlots is how many more jobs would start at once. It is negative while jobs wait at the worker.
func (b *binding) idleSlots() int { return b.usableSlots() - b.bound }

// trialSlots is idleSlots plus those of other flows, which may never leave one idle.
func (b *binding) trialSlots() int { return max(0, b.idleSlots()+b.reported.Shared) }

func (b *binding) canProbe(now Now, maxWindow int) bool {
	return b.trialSlots() > 0 && b.capacity(now, maxWindow) > 0
}

// maxSpan bounds the above-set of a binding.
const maxSpan = 2 * protocol.MaxFlowControlWindow

// freeDemand is how many more jobs the worker gets now.
func (b *binding) freeDemand(now Now, maxWindow int) int {
	switch b.admission {
	case failures.TrialsOnly:
		return 0
	case failures.FreeSlots:
		return min(b.capacity(now, maxWindow), b.trialSlots())
	default:
		return b.capacity(now, maxWindow)
	}
}

// capacity is how many more jobs the worker has demand for (I-4).
func (b *binding) capacity(now Now, maxWindow int) int {
	if !b.open() || now-b.heard >= doubtOf(b.deadline) {
		return 0
	}
	window := min(b.window, maxWindow)
	room := window - b.bound - max(0, b.settling-settlingLimit(window))
	free := min(b.demand-b.current, int64(room), maxSpan-int64(b.slots.Len()), protocol.MaxSequence-b.current)
	return int(max(0, free))
}

func (b *binding) find(seq int64) *job {
	if !b.slots.Has(seq) {
		return nil
	}
	return b.slots.At(seq)
}

// fate says what the end of a binding means for the jobs it held.
type fate bool

const (
	lost fate = true  // the worker is gone: what it started counts as a try
	kept fate = false // the worker did nothing wrong
)

// runningJobs lists the unsettled jobs whose start the worker has reported, oldest first.
func (b *binding) runningJobs() iter.Seq[*job] {
	return func(yield func(*job) bool) {
		for seq := b.slots.First(); seq <= min(b.started, b.current); seq++ {
			if j := b.slots.At(seq); j != nil && j.place == bound && !yield(j) {
				return
			}
		}
	}
}
