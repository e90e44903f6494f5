package endpoint

import (
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/protocol/wire"
)

// workerWriter writes to one worker's stream. It belongs to the goroutine that sends.
type workerWriter struct {
	stream pb.WorkPulling_PullServer
	// window is the binding's window, delivered the highest sequence sent, and acknowledged the
	// highest sequence covered by a SettledAck.
	window, delivered, acknowledged int64
}

func (w *workerWriter) send(messages ...protocol.ToWorker) error {
	for _, message := range messages {
		w.note(message)
	}
	return wire.Send(w.stream.Send, wire.EncodeToWorker(messages...))
}

func (w *workerWriter) note(message protocol.ToWorker) {
	switch m := message.(type) {
	case protocol.RegistrationAck:
		w.window, w.delivered, w.acknowledged = int64(m.Window), m.NextSeq-1, m.NextSeq-1
	case protocol.SequencedMessage:
		if n := len(m.Deliveries); n > 0 {
			w.delivered = max(w.delivered, m.Deliveries[n-1].WorkerSeq)
		}
	case protocol.SettledAck:
		w.acknowledged = max(w.acknowledged, m.UpTo)
	}
}

// canDelay reports whether a message is a SettledAck that the worker does not need yet, because it
// still has demand for half a window. Otherwise it needs the message to request more jobs.
func (w *workerWriter) canDelay(message protocol.ToWorker) bool {
	_, settled := message.(protocol.SettledAck)
	return settled && w.delivered-w.acknowledged < w.window/2
}
