package delivery

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

func TestLargeJobWaitsForAWorkerThatAnnouncesSupport(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxPayloadBytes = protocol.MaxPayloadBytes })
	var receivers []string
	w.toWorker = func(tw *testWorker, m protocol.ToWorker) bool {
		if frame, ok := m.(protocol.SequencedMessage); ok {
			for i, d := range frame.Deliveries {
				if len(d.Job.Payload) == protocol.MaxPayloadBytes {
					receivers = append(receivers, tw.name)
					frame.Deliveries[i].Job = newJob(d.Job.MessageID) // the payload that test workers expect
				}
			}
		}
		return true
	}
	w.fromWorker = func(tw *testWorker, m protocol.FromWorker) bool {
		register, ok := m.(protocol.RegisterConsumer)
		if !ok || tw.name != "old" {
			return true
		}
		register.MaxPayloadBytes = 0
		w.later(func() { w.step(WorkerMessage{tw.conn, register}) })
		return false
	}
	large := func(id string) protocol.Job {
		return protocol.Job{MessageID: id, Payload: make([]byte, protocol.MaxPayloadBytes)}
	}
	old := w.worker("old", nil).serve(confirmAll)
	p := w.producer(10)
	p.submit(large("a"), large("b"), newJob("small"))
	w.advance(time.Minute)
	w.equal("jobs of the old worker", old.order, []string{"small"})
	w.equal("reads while no worker can receive the jobs", w.reads, 0)
	st := w.ctl.Stats()
	w.same("reasons and wanted slots", []any{st.Waits, st.WantedSlots}, []any{waits.Counts{waits.Oversize: 2}, 2})

	upgraded := w.worker("new", nil).serve(confirmAll)
	p.submit(large("c"), large("d"))
	w.advance(time.Second)
	w.equal("receivers", receivers, []string{"new", "new", "new", "new"})
	w.equal("attempt of the postponed job", upgraded.starts[0].Attempt, 1)
	w.equal("settled jobs", len(w.settled), 5)
}
