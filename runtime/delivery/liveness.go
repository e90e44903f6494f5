package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// doubtOf is the silence after which a worker gets nothing new, and starts nothing itself.
func doubtOf(deadline time.Duration) time.Duration { return deadline / 10 * 7 }

func (ws *workerStreams) armLiveness(now Now, b *binding) {
	at := b.heard + doubtOf(b.deadline)
	if at <= now {
		at = b.heard + b.deadline
	}
	ws.timers.set(b.liveness, max(at, now+1))
}

func (ws *workerStreams) checkLiveness(now Now, b *binding) {
	silent := now - b.heard
	if silent >= b.deadline {
		ws.drop(string(protocol.RefusedDeadlineExpired))
		ws.endBinding(now, b, protocol.RefusedDeadlineExpired, "the worker was silent for "+silent.String(), 0, true)
		return
	}
	ws.bindings.refresh(now, b)
	ws.armLiveness(now, b)
}

// extendDeadlines takes a pause of this process out of every worker's silence, because it could not
// hear them. Restarting the deadlines instead would let repeated pauses keep a dead worker bound.
func (ws *workerStreams) extendDeadlines(now Now, frozenFor time.Duration) {
	for _, b := range ws.roster.ring {
		b.heard = min(now, b.heard+frozenFor)
		ws.bindings.refresh(now, b)
		ws.armLiveness(now, b)
	}
}

// noteSending keeps a worker whose heartbeats wait behind a large message. That may be the
// registration on a new stream, so the binding is found by the pod.
func (ws *workerStreams) noteSending(now Now, ev WorkerSending) {
	w := ws.conns[ev.Conn]
	if w == nil {
		return
	}
	if p := ws.pods.get(w.worker.PodUID); p != nil && p.binding != nil && p.binding.heard < ev.Since {
		p.binding.heard = ev.Since
		ws.bindings.refresh(now, p.binding)
	}
}

func (ws *workerStreams) sendHeartbeat(now Now, b *binding) {
	ws.timers.set(b.beat, now+b.heartbeat)
	if b.conn != nil {
		ws.toWorker(b.conn.conn, protocol.Heartbeat{BindingID: b.id, Watermark: ws.regression.watermark()})
		ws.bindings.repeatCancels(b)
	}
}

// reconfigure applies a changed configuration to every binding.
func (ws *workerStreams) reconfigure(now Now) {
	for _, b := range ws.roster.ring {
		ws.bindings.refresh(now, b)
		ws.armLiveness(now, b)
	}
}
