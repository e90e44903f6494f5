package simulation

import (
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// dispatchView is the part of a controllerView that checks each delivery against the earlier ones.
type dispatchView struct {
	*controllerView

	latest       map[string]*deliveryView // latest dispatch of a MessageID in this session
	dispatches   []*deliveryView          // of this step
	finished     map[queue.JobRef]bool    // heard as confirmed, on the stream that counts, by this process
	returned     map[queue.JobRef]int     // came back untouched and wait for another worker; the attempt that they wait for
	retried      map[queue.JobRef]bool    // they have failed or were delayed, which need not have used an attempt
	wasDead      map[queue.JobRef]bool    // this process was told of their redrive
	reconfigured bool                     // the memory budget has changed since it booted
	sampled      bool                     // a paused worker has had a trial job
}

func newDispatchView(v *controllerView) *dispatchView {
	return &dispatchView{
		controllerView: v, latest: map[string]*deliveryView{}, wasDead: map[queue.JobRef]bool{},
		finished: map[queue.JobRef]bool{}, returned: map[queue.JobRef]int{}, retried: map[queue.JobRef]bool{},
	}
}

func (v *dispatchView) startSession() {
	clear(v.latest)
	clear(v.returned)
}

type deliveryView struct {
	binding *bindingView
	seq     int64
	ref     queue.JobRef
	attempt int
	heard   bool // a matching settlement has come in
	sure    bool // on the stream that the controller listens to
	outcome protocol.Outcome
	ticket  protocol.Ticket
	taken   bool // and the controller has taken it over

	unsent bool // it has its worker, and waits for a write
	once   bool // its task had one attempt

	beforeRedrive bool // it was adopted, and can be a try from before a redrive
}

// learned notes what a settlement that counts obliges the controller to.
func (v *dispatchView) learned(d *deliveryView, s protocol.Settlement) {
	if v.recovery.proven[d.ref.StoreSeq] {
		return // it is complete by another worker's claim
	}
	v.features.settlementHeard(d, s)
	if v.w.watch != nil {
		v.w.watch.settled(v.w.ledger.bySeq[d.ref.StoreSeq], s.Outcome)
	}
	switch s.Outcome {
	case protocol.Confirmed:
		v.finished[d.ref] = true
	case protocol.Nacked, protocol.Abandoned:
		v.retried[d.ref] = true
		if len(v.p.machine.Stats().Paused) == 0 { // a success in the same message may end the pause
			v.writes.expectAttempt(d.ref)
		}
	case protocol.Delayed:
		v.retried[d.ref] = v.retried[d.ref] || !s.Drained
	case protocol.HandedBack:
		if s.WorkerSeq > d.binding.started && !v.retried[d.ref] {
			v.returned[d.ref] = d.attempt
		}
	default: // neither
	}
}

// dispatched checks one delivery: I-2, I-3, I-4, I-7 and the attempt.
func (v *dispatchView) dispatched(b *bindingView, d protocol.Delivery) {
	ref := queue.JobRef{MessageID: d.Job.MessageID, StoreSeq: d.StoreSeq}
	f := v.w.ledger.bySeq[d.StoreSeq]
	if f == nil || f.ref != ref {
		if v.newest() {
			v.w.violate("I-7", "%s dispatches %v, which was never stored", v.p.name, ref)
		}
		return
	}
	if !sameJob(f.job, d.Job) {
		v.w.violate("I-7", "%s dispatches other bytes of %v than were stored", v.p.name, ref)
	}
	if again := b.deliveries[d.WorkerSeq]; again != nil {
		if again.ref != ref || again.attempt != d.Attempt {
			v.w.violate("I-3", "%s resends %d of %s as %v, it was %v", v.p.name, d.WorkerSeq, b.ref.BindingID, ref, again.ref)
		}
		return
	}
	if d.WorkerSeq != b.sent+1 {
		v.w.violate("I-3", "%s sends %d of %s after %d", v.p.name, d.WorkerSeq, b.ref.BindingID, b.sent)
	}
	b.sent = max(b.sent, d.WorkerSeq)
	if b.sent > b.demand {
		v.w.violate("I-3", "%s sends %d of %s, the demand ends at %d", v.p.name, b.sent, b.ref.BindingID, b.demand)
	}
	if inFlight := b.sent - b.heard; inFlight > int64(b.window) && inFlight-v.recovery.claimedIn(b) > int64(b.window) {
		v.w.violate("I-4", "%s has %d in flight in %s, the window is %d", v.p.name, inFlight, b.ref.BindingID, b.window)
	}
	fresh := &deliveryView{binding: b, seq: d.WorkerSeq, ref: ref, attempt: d.Attempt, ticket: d.Ticket}
	b.deliveries[d.WorkerSeq] = fresh
	v.w.ledger.gave(b.incarnation.PodUID, ref, d.Attempt, d.Ticket)
	v.recovery.checkGuards(b, ref)
	v.checkElsewhere(fresh, d)
	v.features.dispatched(f, d)
	if v.w.hasTasks() && v.newest() {
		v.tasks.checkDispatch(f, d, fresh)
	}
	v.latest[ref.MessageID] = fresh
	v.dispatches = append(v.dispatches, fresh)
	if v.finished[ref] && v.newest() {
		v.w.violate("I-2", "%s dispatches %v again, whose success it has heard", v.p.name, ref)
	}
	f.dispatches++
	if v.newest() && f.settled {
		v.w.violate("I-2", "%s dispatches %v, which is settled", v.p.name, ref)
	}
}

// checkOrder is B-165: what came back untouched goes before everything that was stored later. It can be seen from outside
// where all payloads are in memory. Retries, trial jobs and the jobs that follow a trial have an order of their own.
func (v *dispatchView) checkOrder() {
	dispatches := v.dispatches
	v.dispatches = v.dispatches[:0]
	for _, d := range dispatches {
		delete(v.returned, d.ref)
		if len(v.returned) > 0 && !v.sampled {
			v.sampled = v.pausedAlone(d.binding)
		}
	}
	for earlier, waitsFor := range v.returned {
		for _, d := range dispatches {
			_, held := v.p.machine.Holds(earlier)
			if held && earlier.StoreSeq < d.ref.StoreSeq && waitsFor == 1 && v.p.config.MemoryBytes >= 1<<20 && !v.reconfigured &&
				v.w.features == nil && v.stats().Pauses == 0 && !v.sampled {
				v.w.violate("order", "%s dispatches %v before %v, which came back", v.p.name, d.ref, earlier)
				return
			}
		}
	}
}

func (v *dispatchView) pausedAlone(b *bindingView) bool {
	return slices.ContainsFunc(v.stats().Bindings, func(s delivery.BindingStats) bool {
		return s.BindingID == b.ref.BindingID && s.PauseReason != ""
	})
}

// checkElsewhere is I-2: the job's previous delivery of this session must be over.
func (v *dispatchView) checkElsewhere(now *deliveryView, d protocol.Delivery) {
	before := v.latest[now.ref.MessageID]
	if before == nil || before.ref != now.ref {
		if now.attempt < 1 {
			v.w.violate("I-3", "%s dispatches %v as attempt %d", v.p.name, now.ref, now.attempt)
		}
		return
	}
	if !d.Redelivered {
		v.w.violate("I-3", "%s dispatches %v again and does not say so", v.p.name, now.ref)
	}
	v.checkAttempt(before, now)
	switch {
	case before.taken && before.sure && before.outcome == protocol.Confirmed:
		v.w.violate("I-2", "%s dispatches %v again, whose confirm it took over", v.p.name, now.ref)
	case !before.heard && v.workers.alive(before.binding):
		v.w.violate("I-2", "%s dispatches %v in %s and it is still in %s", v.p.name, now.ref, now.binding.ref.BindingID, before.binding.ref.BindingID)
	}
}

// checkAttempt says what counts as an attempt, as far as it can be known from outside.
func (v *dispatchView) checkAttempt(before, now *deliveryView) {
	counted := now.attempt - before.attempt
	started := before.seq <= before.binding.started
	wrong := counted < 0 || counted > 1
	switch {
	case before.sure && (before.outcome == protocol.Nacked || before.outcome == protocol.Abandoned):
		// While every job of a revision fails, most failures cost nothing. Nor may an old failure undo a redrive.
		mayBeFree := v.stats().Excused > 0 || before.beforeRedrive
		if !mayBeFree {
			wrong = counted != 1
		}
	case before.sure && (before.outcome == protocol.HandedBack || before.outcome == protocol.Delayed):
		wrong = counted != 0
	case !before.heard && started && !before.binding.endedForDamage: // its worker was lost while it ran
		wrong = counted != 1
	case !before.heard && before.binding.ended:
		wrong = counted != 0
	}
	if lost := v.recovery.takeLost(now.ref.MessageID); lost > 0 { // earlier deliveries turned out to be tries, perhaps of another controller
		wrong = wrong && (counted < 1 || counted > 1+lost)
	}
	if f := v.w.ledger.bySeq[now.ref.StoreSeq]; counted == 0 && f != nil && v.newest() &&
		(!before.heard || before.sure && before.outcome == protocol.HandedBack && started) {
		v.w.ledger.wasted(f)
	}
	if wrong {
		v.w.violate("attempts", "%s dispatches %v as attempt %d after %d, settled %d (heard %v), started %v",
			v.p.name, now.ref, now.attempt, before.attempt, before.outcome, before.heard, started)
	}
}

func (v *dispatchView) stopOrderCheck() { v.reconfigured = true }

func (v *dispatchView) noteRedrive(ref queue.JobRef) {
	v.wasDead[ref] = true
	delete(v.latest, ref.MessageID)
	delete(v.finished, ref)
}

func (v *dispatchView) forgetReturned(ref queue.JobRef) { delete(v.returned, ref) }

func (v *dispatchView) adopt(d *deliveryView) {
	if before := v.latest[d.ref.MessageID]; before == nil || before.heard || before.beforeRedrive {
		f := v.w.ledger.bySeq[d.ref.StoreSeq]
		wasRedriven := f != nil && f.redrives > 0 // its ticket may say so to any controller
		d.beforeRedrive = v.wasDead[d.ref] || wasRedriven
	}
	v.checkElsewhere(d, protocol.Delivery{Redelivered: true})
	v.latest[d.ref.MessageID] = d
}
