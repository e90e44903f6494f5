package delivery

import (
	"fmt"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// register gives a verified worker a binding, or refreshes the one that its incarnation holds.
func (ws *workerStreams) register(now Now, w *workerConn, m protocol.RegisterConsumer) {
	if ws.phase != PhaseRunning { // answered after the load; the refusal says why the worker waits
		w.waiting = &m
		ws.refuseRegistration(w, m, protocol.RefusedUnavailable, "the producer loads its queue", 0)
		return
	}
	if err := m.Validate(); err != nil {
		ws.refuseRegistration(w, m, protocol.RefusedInvalid, err.Error(), maxBackoff)
		ws.malformed(now, w, "malformed-registration")
		return
	}
	if m.Version != protocol.Version {
		ws.refuseRegistration(w, m, protocol.RefusedVersion,
			fmt.Sprintf("the worker speaks protocol version %d, this flow %d", m.Version, protocol.Version), maxBackoff)
		return
	}
	if m.Level < protocol.MinLevel {
		ws.refuseRegistration(w, m, protocol.RefusedVersion,
			"the worker's runtime is older than this producer supports; replace its pod, or rebuild a Go worker with a current release", maxBackoff)
		return
	}
	if i := slices.IndexFunc(m.Tasks.All(), protocol.Task.NeedsProducer); i >= 0 && !ws.hasFeatures {
		ws.refuseRegistration(w, m, protocol.RefusedUnsupported, fmt.Sprintf("the flow's queue keeps only plain jobs, and does not support "+
			"the limits or the failure task of task %q; use one of Workpulling's queues", m.Tasks.Tasks[i].Name), maxBackoff)
		return
	}
	if m.Incarnation.PodUID != w.worker.PodUID {
		ws.refuseRegistration(w, m, protocol.RefusedIdentity, "the stream belongs to another pod", maxBackoff)
		return
	}
	if ws.barred(now, w, m) {
		return
	}
	if ws.regression.watermarkSeen(WatermarkSeen{Watermark: m.Watermark}); ws.phase == PhaseFailed {
		return
	}
	ws.regression.epochSeen(m.Queue, m.Epoch)
	ws.registerPod(now, w, ws.pods.enter(w.worker), m)
}

func (ws *workerStreams) registerPod(now Now, w *workerConn, p *pod, m protocol.RegisterConsumer) {
	boot := m.Incarnation.BootNonce
	switch {
	case slices.Contains(p.superseded, boot):
		ws.refuseRegistration(w, m, protocol.RefusedSuperseded, "a newer process of this pod took its place", maxBackoff)
		return
	case boot != p.boot && w.serial < p.serial:
		// A process opens its streams after its predecessor has died, so this message was delayed.
		p.supersede(boot)
		ws.refuseRegistration(w, m, protocol.RefusedSuperseded, "a newer process of this pod took its place", maxBackoff)
		return
	case boot != p.boot:
		ws.succeedProcess(now, w, p, boot)
	}
	switch {
	case now < p.coolUntil:
		ws.refuseRegistration(w, m, protocol.RefusedCoolingDown, p.cooling, p.coolUntil-now)
	case p.binding != nil:
		ws.reregister(now, w, p.binding, m)
	default:
		p.serial = max(p.serial, w.serial)
		ws.acknowledge(now, ws.bind(now, w, p, m), m)
	}
}

// succeedProcess ends the pod's previous process, because a newer one has registered.
func (ws *workerStreams) succeedProcess(now Now, w *workerConn, p *pod, boot string) {
	if b := p.binding; b != nil {
		ws.endBinding(now, b, protocol.RefusedSuperseded, "a newer process of this pod took its place", 0, b.conn != w)
	}
	if p.boot != "" && p.deathBoot != p.boot {
		ws.pods.died(now, p)
	}
	p.supersede(p.boot)
	p.boot = boot
	p.serial = max(p.serial, w.serial)
}

// reregister renews the nonce of a live binding and moves it to the stream that asks. Sequences,
// demand and jobs stay, because resetting them would desynchronise the two sides (G-086).
func (ws *workerStreams) reregister(now Now, w *workerConn, b *binding, m protocol.RegisterConsumer) {
	if b.conn != nil && w.serial < b.conn.serial {
		ws.drop("stale-connection")
		return
	}
	if m.Nonce != b.nonce {
		if slices.Contains(b.nonces, m.Nonce) {
			ws.drop("stale-nonce")
			return
		}
		if len(b.nonces) == rememberedNonces {
			b.nonces = b.nonces[1:]
		}
		b.nonces = append(b.nonces, b.nonce)
		b.nonce = m.Nonce
		b.draining = false
	}
	if b.conn != w {
		if b.conn != nil {
			b.conn.binding = nil
			ws.emit(CloseWorker{b.conn.conn, protocol.RefusedSuperseded})
		}
		b.conn = w
		w.binding = b
		b.startedHere = 0
		b.pod.serial = max(b.pod.serial, w.serial)
	}
	ws.bindings.setWorker(now, b, w.worker)
	b.window = min(m.Window, ws.cfg.MaxWindow)
	ws.bindings.hear(now, b)
	ws.acknowledge(now, b, m)
}

// acknowledge takes the tasks and the claims in, and answers the registration.
func (ws *workerStreams) acknowledge(now Now, b *binding, m protocol.RegisterConsumer) {
	b.draining = b.draining || b.conn.terminating
	ws.bindings.table.announce(b, m.Tasks)
	ws.settler.hung.restore(b.pod, m.Abandoned)
	ws.bindings.ownership.recallFrom(now, b) // the answer lets the worker start what it has prefetched
	adopted, ended := ws.recovery.claims(now, b, m.Claims)
	ws.bindings.refresh(now, b)
	b.heartbeat = ws.cfg.Heartbeat
	b.deadline = ws.cfg.Deadline
	ws.toWorker(b.conn.conn, protocol.RegistrationAck{
		Session: ws.session, Nonce: b.nonce, BindingID: b.id, Secret: b.secret, NextSeq: b.slots.First(), Window: b.window,
		Heartbeat: b.heartbeat, Deadline: b.deadline, Epoch: ws.regression.advertisedEpoch(), Queue: ws.regression.queueName, Adopted: adopted,
		Watermark: ws.regression.watermark(), Capabilities: ws.capabilities(),
	})
	ws.bindings.repeatCancels(b)
	ws.tellClaimsEnded(b, ended)
}

func (ws *workerStreams) refuseRegistration(w *workerConn, m protocol.RegisterConsumer, code protocol.RefusalCode, reason string, wait time.Duration) {
	ws.drop(string(code))
	ws.toWorker(w.conn, protocol.RegistrationRefused{Nonce: m.Nonce, Code: code, Reason: reason, RetryAfter: wait})
}

// answerWaiting answers the registrations that came while the queue was loading.
func (ws *workerStreams) answerWaiting(now Now) {
	for _, w := range ws.ordered {
		if m := w.waiting; m != nil && ws.phase == PhaseRunning {
			w.waiting = nil
			ws.register(now, w, *m)
		}
	}
}

// bar keeps an ended pod or process from binding, both on open streams and on those that are being
// verified.
func (ws *workerStreams) bar(now Now, who protocol.Incarnation) {
	ws.departed.add(now, who)
	for _, w := range ws.ordered {
		if who.BootNonce == "" && w.worker.PodUID == who.PodUID {
			w.gone = true
		}
		if w.waiting != nil && w.waiting.Incarnation == who {
			w.waiting = nil // a load may outlast departedFor
		}
	}
}

// barred refuses the registration of an ended pod or process, and reports whether it did.
func (ws *workerStreams) barred(now Now, w *workerConn, m protocol.RegisterConsumer) bool {
	switch {
	case w.gone:
		ws.refuseRegistration(w, m, protocol.RefusedSuperseded, "the pod was deleted", maxBackoff)
		ws.emit(CloseWorker{w.conn, protocol.RefusedSuperseded})
	case ws.departed.has(now, m.Incarnation):
		ws.refuseRegistration(w, m, protocol.RefusedSuperseded, "this process does not hold the Lease of its pod any more", maxBackoff)
	default:
		return false
	}
	return true
}

func (ws *workerStreams) tellClaimsEnded(b *binding, ended []protocol.ClaimRef) {
	if len(ended) > 0 && b.conn != nil {
		ws.toWorker(b.conn.conn, protocol.ClaimsEnded{BindingID: b.id, Ended: ended})
	}
}

// tellResolved tells a worker which of its claims had ended before it made them.
func (ws *workerStreams) tellResolved(ev ClaimsResolved) {
	p := ws.pods.get(ev.PodUID)
	if p == nil || p.binding == nil || p.binding.id != ev.BindingID {
		return
	}
	p.binding.resolving = false
	ended := make([]protocol.ClaimRef, len(ev.Ended))
	for i, ref := range ev.Ended {
		ended[i] = protocol.ClaimRef(ref)
	}
	ws.tellClaimsEnded(p.binding, ended)
	ws.recovery.resolveNext(p.binding)
}

// bind makes a binding and starts its liveness checks and heartbeats.
func (ws *workerStreams) bind(now Now, w *workerConn, p *pod, m protocol.RegisterConsumer) *binding {
	b := ws.bindings.add(now, w, p, m)
	b.liveness = newTimer(func(now Now) { ws.checkLiveness(now, b) })
	b.beat = newTimer(func(now Now) { ws.sendHeartbeat(now, b) })
	ws.barrier.arrived(p.uid)
	ws.armLiveness(now, b)
	ws.timers.set(b.beat, now+b.heartbeat)
	return b
}
