package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// rosterView is the part of a controllerView that checks the bindings of workers.
type rosterView struct {
	*controllerView

	bindings   map[string]*bindingView
	registered map[delivery.ConnID]protocol.Incarnation // latest registration of a stream
	processes  map[string][]string                      // boot nonces of a pod in the order in which they were bound
	gone       map[protocol.Incarnation]bool            // it was told that the process is over, after it had been bound
	widest     int                                      // the largest window that a worker was granted
	mostRoom   int                                      // and the most jobs that all workers may have had room for
}

func newRosterView(v *controllerView) *rosterView {
	return &rosterView{
		controllerView: v, bindings: map[string]*bindingView{}, registered: map[delivery.ConnID]protocol.Incarnation{},
		processes: map[string][]string{}, gone: map[protocol.Incarnation]bool{},
	}
}

func (v *rosterView) startSession() { clear(v.bindings) }

// bindingView is a binding as its messages show it.
type bindingView struct {
	ref         protocol.BindingRef
	incarnation protocol.Incarnation
	conn        delivery.ConnID
	window      int           // the largest ever granted
	demand      int64         // the highest RequestUpTo heard
	sent        int64         // the highest worker sequence dispatched
	heard       int64         // how many of those were settled by the worker
	taken       int64         // SettledAck watermark
	started     int64         // the highest worker sequence that the worker reported as started
	ended       bool          // the worker was told so
	beat        delivery.Now  // when it was acknowledged or sent a heartbeat last, by the producer's clock
	heartbeat   time.Duration // the longest it was ever told
	deliveries  map[int64]*deliveryView
	// endedForDamage says that one of its jobs could not be read again, which costs the others no attempt.
	endedForDamage bool
}

func (v *rosterView) fromWorker(e delivery.WorkerMessage) {
	switch m := e.Message.(type) {
	case protocol.RegisterConsumer:
		v.registered[e.Conn] = m.Incarnation
		v.recovery.claimed(e.Conn, m.Claims)
	case protocol.Request:
		if b := v.known(m.BindingRef); b != nil {
			b.demand = max(b.demand, m.RequestUpTo)
			v.features.slotsHeard(b, m.Slots)
			if m.CheckRange(b.sent) == nil {
				b.noteStarted(e.Conn, m.StartedSeq)
			}
		}
	case protocol.Heartbeat:
		if b := v.known(m.BindingRef); b != nil {
			b.noteStarted(e.Conn, m.StartedSeq)
			v.features.slotsHeard(b, m.Slots)
		}
	case protocol.JobReport:
		v.features.reportHeard(e.Conn, m)
	case protocol.Ack:
		if b := v.known(m.BindingRef); b != nil {
			b.noteStarted(e.Conn, m.StartedSeq)
			v.features.slotsHeard(b, m.Slots)
			legal := m.StartedSeq >= 0 && m.StartedSeq <= b.sent
			for _, s := range m.Settlements {
				if d := b.settle(s, legal && b.listens(e.Conn)); d != nil {
					v.dispatch.learned(d, s)
				}
			}
		}
	}
}

func (v *rosterView) known(ref protocol.BindingRef) *bindingView {
	if b := v.bindings[ref.BindingID]; b != nil && b.ref == ref {
		return b
	}
	return nil
}

// listens reports whether the controller takes what this stream says of the binding.
func (b *bindingView) listens(conn delivery.ConnID) bool { return !b.ended && b.conn == conn }

func (b *bindingView) noteStarted(conn delivery.ConnID, seq int64) {
	if b.listens(conn) && seq <= b.sent {
		b.started = max(b.started, seq)
	}
}

// settle returns the delivery that the settlement is news about, as far as the controller listens.
func (b *bindingView) settle(s protocol.Settlement, sure bool) *deliveryView {
	d := b.deliveries[s.WorkerSeq]
	if d == nil || d.heard && (d.sure || !sure) || d.ref.MessageID != s.MessageID || d.attempt != s.Attempt ||
		s.Outcome < protocol.Confirmed || s.Outcome > protocol.Delayed {
		return nil
	}
	if !d.heard {
		b.heard++
	}
	d.heard, d.outcome, d.sure = true, s.Outcome, sure
	if !sure {
		return nil
	}
	return d
}

// checkBeat: a bound worker hears a heartbeat in every period, for whatever is due by the clock is done in any step.
func (v *rosterView) checkBeat(s delivery.BindingStats) {
	b := v.bindings[s.BindingID]
	if b == nil || !s.Connected {
		return
	}
	if silent := v.clock() - b.beat; silent > b.heartbeat {
		v.w.violate("heartbeat", "%s has sent no heartbeat in binding %s for %v, it promised one in %v", v.p.name, s.BindingID, silent, b.heartbeat)
	}
}

// toWorker checks one message to a worker and reports whether it dispatches.
func (v *rosterView) toWorker(a delivery.ToWorker) bool {
	switch m := a.Message.(type) {
	case protocol.RegistrationAck:
		v.bound(a.Conn, m)
	case protocol.BindingEnded:
		if b := v.bindings[m.BindingID]; b != nil && b.conn == a.Conn {
			b.ended, b.endedForDamage = true, strings.Contains(m.Reason, "damaged")
		}
	case protocol.Heartbeat:
		if b := v.bindings[m.BindingID]; b != nil && b.conn == a.Conn {
			b.beat = v.clock()
		}
	case protocol.SettledAck:
		v.settledAck(m)
	case protocol.SequencedMessage:
		b := v.bindings[m.BindingID]
		if b == nil {
			v.w.violate("I-3", "%s dispatches in binding %s, which was never acknowledged", v.p.name, m.BindingID)
			return false
		}
		if b.conn != a.Conn {
			v.w.violate("I-3", "%s dispatches in binding %s on stream %d, it registered on %d", v.p.name, m.BindingID, a.Conn, b.conn)
		}
		for _, d := range m.Deliveries {
			v.dispatch.dispatched(b, d)
			v.tasks.noteSent(b.deliveries[d.WorkerSeq])
		}
		return true
	}
	return false
}

func (v *rosterView) bound(conn delivery.ConnID, m protocol.RegistrationAck) {
	incarnation, ok := v.registered[conn]
	b := v.bindings[m.BindingID]
	v.widest = max(v.widest, m.Window)
	v.mostRoom = max(v.mostRoom, max(len(v.w.pods), len(v.bindings)+1)*v.widest)
	switch {
	case !ok:
		v.w.violate("I-3", "%s acknowledges a registration that stream %d never sent", v.p.name, conn)
		return
	case m.Session != v.session:
		v.w.violate("I-3", "%s acknowledges in session %q, it is in %q", v.p.name, m.Session, v.session)
	case b == nil:
		b = &bindingView{ref: protocol.BindingRef{BindingID: m.BindingID, Secret: m.Secret}, incarnation: incarnation, deliveries: map[int64]*deliveryView{}}
		v.bindings[m.BindingID], v.w.binders[m.BindingID] = b, v.p
		v.processBound(incarnation)
		if v.gone[incarnation] {
			v.w.violate("I-2", "%s binds %v, of which it was told that it is over", v.p.name, incarnation)
		}
		if m.NextSeq != 1 || m.Secret == "" {
			v.w.violate("I-3", "%s opens binding %s at sequence %d", v.p.name, m.BindingID, m.NextSeq)
		}
	case b.incarnation != incarnation || b.ref.Secret != m.Secret:
		v.w.violate("I-3", "%s gives binding %s of %v to %v", v.p.name, m.BindingID, b.incarnation, incarnation)
	case m.NextSeq <= b.taken || m.NextSeq > b.sent+1:
		v.w.violate("I-3", "%s re-opens binding %s at %d, it has sent %d", v.p.name, m.BindingID, m.NextSeq, b.sent)
	}
	for seq := b.taken + 1; seq < m.NextSeq; seq++ { // what a claim completed while its worker had no stream
		if d := b.deliveries[seq]; d != nil && !d.heard && v.recovery.proven[d.ref.StoreSeq] {
			d.heard = true
			b.heard++
		}
	}
	b.conn = conn
	b.window = max(b.window, m.Window)
	b.beat, b.heartbeat = v.clock(), max(b.heartbeat, m.Heartbeat)
	if m.Epoch != uint64(v.p.epoch) || m.Queue == "" {
		v.w.violate("I-5", "%s acknowledges under epoch %d of %q, it was given %d", v.p.name, m.Epoch, m.Queue, v.p.epoch)
	}
	for _, a := range m.Adopted {
		v.recovery.adopted(conn, b, a)
	}
}

// processBound is B-089: a process that another one of its pod has replaced is over, whatever of it is still on its way.
func (v *rosterView) processBound(i protocol.Incarnation) {
	boots := v.processes[i.PodUID]
	at := slices.Index(boots, i.BootNonce)
	if at >= 0 && at < len(boots)-1 {
		v.w.violate("I-2", "%s binds process %s of %s again, which %s has replaced", v.p.name, i.BootNonce, i.PodUID, boots[len(boots)-1])
	}
	if at < 0 {
		v.processes[i.PodUID] = append(boots, i.BootNonce)
	}
}

func (v *rosterView) settledAck(m protocol.SettledAck) {
	b := v.bindings[m.BindingID]
	if b == nil {
		v.w.violate("I-8", "%s takes over settlements of an unknown binding %s", v.p.name, m.BindingID)
		return
	}
	take := func(seq int64) {
		d := b.deliveries[seq]
		if d != nil && d.unsent && !d.heard { // the controller has taken it back
			d.heard, d.outcome = true, protocol.HandedBack
			b.heard++
		}
		if d == nil || !d.heard && !v.recovery.proven[d.ref.StoreSeq] {
			v.w.violate("I-8", "%s says it took over settlement %d of %s, which never came", v.p.name, seq, m.BindingID)
			return
		}
		if !d.heard { // another worker had finished it
			d.heard = true
			b.heard++
		}
		d.taken = true
		if f := v.w.ledger.bySeq[d.ref.StoreSeq]; f != nil && f.ref == d.ref && (!f.settled || f.dead) { // a rival may have made a dead letter of it
			f.released = true
		}
		v.checkDurable(d)
	}
	for ; b.taken < m.UpTo; b.taken++ {
		take(b.taken + 1)
	}
	for _, seq := range m.Above {
		take(seq)
	}
}

// checkDurable looks at durability towards workers: one that may forget a success leaves it in the queue, or with a controller that set
// it apart.
func (v *rosterView) checkDurable(d *deliveryView) {
	f := v.w.ledger.bySeq[d.ref.StoreSeq]
	if d.outcome == protocol.Confirmed && d.sure && v.newest() && f != nil && f.confirms == 0 && v.stats().IsolatedConfirms == 0 {
		v.w.violate("I-8", "%s lets a worker forget that it finished %v, which is not durable", v.p.name, d.ref)
	}
}

func (v *rosterView) alive(b *bindingView) bool {
	for _, s := range v.stats().Bindings {
		if s.BindingID == b.ref.BindingID {
			return true
		}
	}
	return false
}

func (v *rosterView) workerEvent(event delivery.Event) {
	switch e := event.(type) {
	case delivery.WorkerMessage:
		v.fromWorker(e)
	case delivery.WorkerDisconnected:
		for _, b := range v.bindings {
			if b.conn == e.Conn {
				b.conn = 0
			}
		}
	case delivery.WorkerGone:
		if len(v.processes[e.PodUID]) > 0 { // else it knows no such pod, and need not remember
			v.gone[protocol.Incarnation{PodUID: e.PodUID, BootNonce: e.BootNonce}] = true
		}
	}
}

// replaced reports whether another process of its pod was bound here. A pod that has registered is back, even by a registration that a
// dead process has left behind: nobody can tell that from a process that was started since.
func (v *rosterView) replaced(s *sidecar) bool {
	return slices.ContainsFunc(v.processes[s.pod.uid], func(boot string) bool { return boot != s.name })
}
