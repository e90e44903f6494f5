package delivery

import (
	"fmt"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// workerConn is one verified stream.
type workerConn struct {
	conn    ConnID
	serial  uint64 // order of connection
	worker  Worker
	binding *binding
	// waiting is a registration that came while the queue was loading.
	waiting *protocol.RegisterConsumer
	// gone says that the pod was deleted after the stream was verified.
	gone bool
	// terminating is Worker.Terminating, kept up to date.
	terminating bool

	malformed   int
	malformedAt Now
	strayAt     Now // when it was last told that its binding is unknown
	strayTold   bool
}

const (
	rememberedNonces = 8
	// malformedLimit is how many malformed messages a stream may send in one liveness deadline (B-204).
	malformedLimit = 64
)

// workerStreams takes the messages of workers. It checks who sent them, creates and ends bindings
// (registration.go, liveness.go), and passes settlements, claims and resends on.
type workerStreams struct {
	*env
	roster     *roster
	pods       *podRegistry
	bindings   *bindingSet
	fetcher    *fetcher
	settler    *settler
	recovery   *recovery
	barrier    *recoveryBarrier
	regression *regressionGuard

	conns       map[ConnID]*workerConn
	ordered     []*workerConn // in the order of connection
	connections uint64        // streams ever seen
	departed    departed
}

func (ws *workerStreams) connect(now Now, ev WorkerConnected) {
	if _, ok := ws.conns[ev.Conn]; ok {
		ws.drop("worker-connected-twice")
		return
	}
	ws.connections++
	w := &workerConn{conn: ev.Conn, serial: ws.connections, worker: ev.Worker, terminating: ev.Worker.Terminating}
	w.gone = ws.departed.has(now, protocol.Incarnation{PodUID: ev.Worker.PodUID})
	ws.conns[ev.Conn] = w
	ws.ordered = append(ws.ordered, w)
}

// disconnect keeps the binding: the worker may come back before its deadline and lose nothing.
func (ws *workerStreams) disconnect(now Now, conn ConnID) {
	w, ok := ws.conns[conn]
	if !ok {
		return
	}
	delete(ws.conns, conn)
	ws.ordered = slices.DeleteFunc(ws.ordered, func(x *workerConn) bool { return x == w })
	if b := w.binding; b != nil {
		b.conn = nil
		w.binding = nil
		ws.bindings.refresh(now, b)
	}
}

func (ws *workerStreams) workerGone(now Now, ev WorkerGone) {
	ws.bar(now, protocol.Incarnation{PodUID: ev.PodUID, BootNonce: ev.BootNonce})
	if ev.BootNonce == "" {
		ws.barrier.arrived(ev.PodUID)
	}
	p := ws.pods.get(ev.PodUID)
	if p == nil {
		return
	}
	if ev.BootNonce == "" {
		ev.BootNonce = p.boot
		ws.pods.readmit(p)
	}
	p.supersede(ev.BootNonce)
	if p.binding != nil && p.boot == ev.BootNonce {
		ws.endBinding(now, p.binding, protocol.RefusedSuperseded, ev.Reason, 0, true)
	}
}

// workerTerminating drains the pod's binding, and any that one of its open streams asks for.
func (ws *workerStreams) workerTerminating(now Now, podUID string) {
	for _, w := range ws.ordered {
		if w.worker.PodUID != podUID {
			continue
		}
		w.terminating = true
		if b := w.binding; b != nil {
			ws.drain(now, b)
		}
	}
}

func (ws *workerStreams) drain(now Now, b *binding) {
	b.draining = true
	ws.bindings.table.announce(b, b.tasks.table)
	ws.bindings.refresh(now, b)
}

func (ws *workerStreams) workerMessage(now Now, ev WorkerMessage) {
	w, ok := ws.conns[ev.Conn]
	if !ok {
		ws.drop("unknown-connection")
		return
	}
	switch m := ev.Message.(type) {
	case protocol.Ack:
		if b := ws.authorise(now, w, m.BindingRef); b != nil {
			ws.ack(now, b, m)
		}
	case protocol.Request:
		if b := ws.authorise(now, w, m.BindingRef); b != nil {
			ws.request(now, b, m)
		}
	case protocol.Heartbeat:
		if b := ws.authorise(now, w, m.BindingRef); b != nil && ws.noteStarted(now, b, m.StartedSeq, m.Slots) {
			ws.bindings.refresh(now, b)
		}
	case protocol.Drain:
		if b := ws.authorise(now, w, m.BindingRef); b != nil {
			ws.drain(now, b)
		}
	case protocol.JobReport:
		if m.Validate() != nil {
			ws.malformed(now, w, "malformed-report")
		} else if b := ws.authorise(now, w, m.BindingRef); b != nil {
			ws.settler.report(now, b, m)
		}
	case protocol.RegisterConsumer:
		ws.register(now, w, m)
	default:
		ws.malformed(now, w, "unknown-message")
	}
}

// authorise returns the binding of a message if its stream, id and secret all match, and notes that
// the worker is alive. A worker that names an ended binding is told so, at most once a second.
func (ws *workerStreams) authorise(now Now, w *workerConn, ref protocol.BindingRef) *binding {
	if b := w.binding; b != nil && b.id == ref.BindingID && b.secret == ref.Secret {
		ws.bindings.hear(now, b)
		return b
	}
	ws.drop(string(protocol.RefusedUnknownBinding))
	if p := ws.pods.get(w.worker.PodUID); p != nil && p.binding != nil && p.binding.id == ref.BindingID {
		return nil // alive, and about to move to this stream
	}
	if ref.BindingID == "" || ws.phase != PhaseRunning || w.strayTold && now-w.strayAt < time.Second {
		return nil
	}
	w.strayTold, w.strayAt = true, now
	ws.toWorker(w.conn, protocol.BindingEnded{
		BindingID: ref.BindingID, Code: protocol.RefusedUnknownBinding, Reason: "the binding is not known here",
	})
	return nil
}

// request takes a worker's demand (G-063). A request that a newer one has overtaken does not lower it (B-105).
func (ws *workerStreams) request(now Now, b *binding, m protocol.Request) {
	if err := m.CheckRange(b.current); err != nil {
		ws.violation(now, b, err.Error())
		return
	}
	b.noteStarted(now, m.StartedSeq)
	b.report(now, m.Slots)
	ws.bindings.received(b, m.Slots.ReceivedSeq)
	if m.RequestUpTo > b.demand {
		b.demand = m.RequestUpTo
		ws.bindings.table.noteDemand(b)
	}
	ws.bindings.refresh(now, b)
	if m.ViaTimeout {
		if m.ConfirmedSeq < b.watermark() { // it missed what was taken over
			b.settle = true
			ws.bindings.mark(b)
		}
		ws.fetcher.resend(b, m.ConfirmedSeq+1, m.RequestUpTo)
	}
}

func (ws *workerStreams) noteStarted(now Now, b *binding, started int64, slots protocol.Slots) bool {
	if started < 0 || started > b.current {
		ws.violation(now, b, "the started sequence was never sent")
		return false
	}
	b.noteStarted(now, started)
	b.report(now, slots)
	ws.bindings.received(b, slots.ReceivedSeq)
	return true
}

func (b *binding) noteStarted(now Now, started int64) {
	for seq := max(b.started, b.watermark()) + 1; seq <= min(started, b.current); seq++ {
		if j := b.slots.At(seq); j != nil && j.binding == b {
			j.startedAt = now
		}
	}
	b.started = max(b.started, started)
	b.startedHere = max(b.startedHere, started)
}

// violation ends the binding of a worker that breaks the protocol, and quarantines its pod, longer
// each time (G-101, B-204).
func (ws *workerStreams) violation(now Now, b *binding, reason string) {
	ws.drop(string(protocol.RefusedViolation))
	wait := ws.pods.violated(now, b.pod)
	ws.endBinding(now, b, protocol.RefusedViolation, reason, wait, b.pod.violations > 1)
}

// malformed counts a message that makes no sense. Too many of them end the stream.
func (ws *workerStreams) malformed(now Now, w *workerConn, reason string) {
	ws.drop(reason)
	if now-w.malformedAt > ws.cfg.Deadline {
		w.malformed, w.malformedAt = 0, now
	}
	if w.malformed++; w.malformed < malformedLimit {
		return
	}
	w.malformed = 0
	if w.binding != nil {
		ws.violation(now, w.binding, "too many malformed messages")
	}
	ws.emit(CloseWorker{w.conn, protocol.RefusedViolation})
}

// endBinding tells the worker that its binding is over, and requeues what it held.
func (ws *workerStreams) endBinding(now Now, b *binding, code protocol.RefusalCode, reason string, wait time.Duration, hangUp bool) {
	ws.bindings.tellEnded(b, code, reason, wait)
	if hangUp && b.conn != nil {
		ws.emit(CloseWorker{b.conn.conn, code})
	}
	if b.bound > 0 && code == protocol.RefusedDeadlineExpired {
		ws.pods.died(now, b.pod)
	}
	ws.settler.unbind(now, b, lost)
}

func handBack(b *binding, count int) protocol.HandBack {
	return protocol.HandBack{BindingID: b.id, Count: count}
}

// ack takes a worker's settlements, each on its own.
func (ws *workerStreams) ack(now Now, b *binding, m protocol.Ack) {
	if !ws.noteStarted(now, b, m.StartedSeq, m.Slots) {
		return
	}
	for _, s := range m.Settlements {
		if s.WorkerSeq < 1 || s.WorkerSeq > b.current {
			ws.violation(now, b, fmt.Sprintf("sequence %d was settled and never sent", s.WorkerSeq))
			return
		}
		ws.settler.settle(now, b, s)
	}
	ws.bindings.refresh(now, b)
	ws.bindings.retireSpent(now, b)
}
