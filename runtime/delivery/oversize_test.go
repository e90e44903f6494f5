package delivery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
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

// storeLargeCheckpoints restarts the producer on jobs that each have the largest checkpoint.
func (w *world) storeLargeCheckpoints(jobs int, edit func(*ControllerConfig)) {
	w.submit(w.producer(jobs), "", jobs)
	var b queue.Batch
	for seq := range int64(jobs) {
		ref := queue.JobRef{MessageID: fmt.Sprint(seq + 1), StoreSeq: seq + 1}
		b.Checkpoints = append(b.Checkpoints, queue.Checkpoint{JobRef: ref, Data: make([]byte, protocol.MaxCheckpointBytes)})
	}
	_, err := w.queue.Apply(w.t.Context(), w.ctl.epoch, b)
	w.equal("storing the checkpoints", err, nil)
	w.boot(edit)
}

func TestALargeCheckpointWaitsForAWorkerThatTakesIt(t *testing.T) {
	w := newWorld(t, nil)
	w.fromWorker = func(tw *testWorker, m protocol.FromWorker) bool {
		register, ok := m.(protocol.RegisterConsumer)
		if !ok || tw.name != "old" {
			return true
		}
		register.Level = protocol.MinLevel
		w.later(func() { w.step(WorkerMessage{tw.conn, register}) })
		return false
	}
	w.storeLargeCheckpoints(1, nil)
	old := w.worker("old", nil).serve(confirmAll)
	w.producer(1).submit(newJob("small"))
	w.advance(time.Minute)
	w.equal("jobs of the old worker, and reads", []any{old.order, w.reads}, []any{[]string{"small"}, 1})
	w.equal("the stall names the checkpoint", strings.Contains(w.ctl.Stats().Stall, "checkpoint above 64 KiB"), true)

	start := w.worker("new", nil).starts[0]
	w.equal("attempt and checkpoint", []int{start.Attempt, len(start.Job.Checkpoint)}, []int{1, protocol.MaxCheckpointBytes})
}

func TestLargeCheckpointsStayWithinTheMemoryOfBothSides(t *testing.T) {
	const jobs, maxMemory = 40, 8 << 20
	w := newWorld(t, nil)
	w.storeLargeCheckpoints(jobs, func(c *ControllerConfig) {
		c.MemoryBytes = maxMemory / 2
		c.MaxMemoryBytes = maxMemory
	})
	a := w.worker("a", func(c *ConsumerConfig) { c.MemoryBytes = maxMemory })
	for seq := range jobs {
		const oneRead = queue.ReadCheckpointBytes + protocol.MaxCheckpointBytes
		if held, sent := w.ctl.jobs.memory, w.ctl.Stats().InFlight; held > maxMemory+oneRead || sent*protocol.MaxCheckpointBytes > maxMemory {
			t.Fatalf("the producer holds %d bytes, and the worker %d jobs", held, sent)
		}
		a.finish(fmt.Sprint(seq+1), protocol.Confirmed)
		w.advance(time.Second)
	}
	w.equal("settled jobs", len(w.settled), jobs)
}
