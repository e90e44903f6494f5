package endpoint

import (
	"github.com/workpulling/workpulling/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Drain returns the drain of the attempt's worker, or nil for the zero value.
func (t Attempt) Drain() *drainnotice.Tracker {
	if t.a == nil {
		return nil
	}
	return t.a.host.options.Drain
}

// InterruptHandlers ends the contexts of the running handlers. They can still save checkpoints.
func (w *Worker) InterruptHandlers() {
	w.loop.post(func() {
		for _, a := range w.runs {
			a.end(nil)
			a.notify()
		}
	})
}

// endedByDrain reports whether the handler gave its job back during a drain, or failed when its
// app may have been told to stop. An earlier failure or crash is the job's own.
func (w *Worker) endedByDrain(result *Result) bool {
	if !w.group.Draining() || result.OutOfMemory {
		return false
	}
	return result.Outcome == protocol.Delayed || result.Outcome == protocol.Nacked && w.options.Drain.MayHaveStopped()
}
