package delivery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func hasCheckpoints(b queue.Batch) bool { return len(b.Checkpoints) > 0 }

func (tw *testWorker) reportOf(d protocol.Delivery, id uint64, checkpoint string) protocol.JobReport {
	return protocol.JobReport{
		BindingRef: tw.ref(), WorkerSeq: d.WorkerSeq, MessageID: d.Job.MessageID, Attempt: d.Attempt,
		CheckpointID: id, Checkpoint: []byte(checkpoint),
	}
}

// checkpoint sends a checkpoint of the worker's latest start.
func (tw *testWorker) checkpoint(id uint64, data string) {
	tw.inject(tw.reportOf(tw.starts[len(tw.starts)-1], id, data))
}

// checkpointAcks returns and forgets the id and code of each answer.
func (tw *testWorker) checkpointAcks() (acks []string) {
	for _, ack := range receivedOf[protocol.CheckpointAck](tw) {
		acks = append(acks, strings.TrimSpace(fmt.Sprint(ack.CheckpointID, " ", ack.Code)))
	}
	tw.received = nil
	return acks
}

func (w *world) storedCheckpoint(id string) string {
	w.t.Helper()
	jobs, err := w.queue.ReadJobs(w.t.Context(), []int64{w.inspect(id).StoreSeq})
	w.equal("read", err, nil)
	return string(jobs[0].Checkpoint)
}

func TestCheckpointIsAcknowledgedOnceDurable(t *testing.T) {
	w, a := runningJob(t, nil)
	w.applyErr = failing(1, hasCheckpoints)
	a.checkpoint(1, "state")
	a.checkpoint(1, "state")
	w.same("answers before the write", a.checkpointAcks(), []string{})
	w.advance(time.Second)
	w.same("answers", a.checkpointAcks(), []string{"1"})
	w.same("stored", w.storedCheckpoint("1"), "state")
	w.same("still in memory", w.job("1").unwritten != nil, false)

	w.batches = nil
	a.checkpoint(1, "state")
	w.same("answer to a repeat", a.checkpointAcks(), []string{"1"})
	w.same("writes for a repeat", len(w.batches), 0)
	w.idle()
}

func TestNextAttemptReceivesTheLatestCheckpoint(t *testing.T) {
	for name, tc := range map[string]struct {
		then func(*world, *testWorker)
		want string
	}{
		"lost worker": {func(_ *world, a *testWorker) { a.kill() }, "first"},
		"restart":     {func(w *world, a *testWorker) { a.kill(); w.restart() }, "first"},
		"replaced":    {func(_ *world, a *testWorker) { a.checkpoint(3, "second"); a.kill() }, "second"},
		"removed":     {func(_ *world, a *testWorker) { a.checkpoint(3, ""); a.kill() }, ""},
		"overtaken":   {func(_ *world, a *testWorker) { a.checkpoint(1, "stale"); a.kill() }, "first"},
		"not written yet": {func(w *world, a *testWorker) {
			w.holdApply = true
			a.checkpoint(3, "second")
			a.kill()
		}, "second"},
		"written after the payload was read": {func(w *world, a *testWorker) {
			w.holdApply = true
			a.checkpoint(3, "second")
			a.kill()
			w.step(SetIntake{})
			b := w.worker("reader", nil)
			w.equal("read", w.job("1").Loaded(), true)
			b.kill()
			w.release()
			w.step(SetIntake{Open: true, Dispatch: true})
		}, "second"},
		"redriven": {func(w *world, a *testWorker) {
			w.applyErr = failing(1, hasCheckpoints)
			a.checkpoint(3, "second")
			a.answer("1", HandlerDone{Outcome: protocol.Rejected})
			a.kill()
			w.advance(time.Second)
			w.step(w.redrive(w.inspect("1").JobRef))
		}, "second"},
	} {
		t.Run(name, func(t *testing.T) {
			w, a := runningJob(t, nil)
			a.checkpoint(2, "first")
			tc.then(w, a)
			b := w.worker("b", nil)
			w.advance(20 * time.Second)
			w.same("checkpoint", string(b.starts[0].Job.Checkpoint), tc.want)
			w.release()
			w.same("stored", w.storedCheckpoint("1"), tc.want)
			w.idle()
		})
	}
}

func TestCheckpointOfAnotherWriterIsRead(t *testing.T) {
	w := newWorld(t, nil)
	w.producer(10).submit(newJob("1"))
	_, epoch, err := w.queue.Load(t.Context(), "other", func(queue.Row) error { return nil })
	w.equal("load", err, nil)
	_, err = w.queue.Apply(t.Context(), epoch, queue.Batch{Checkpoints: []queue.Checkpoint{{JobRef: w.inspect("1").JobRef, Data: []byte("state")}}})
	w.equal("write", err, nil)
	w.reloadQueue()
	w.same("checkpoint", string(w.worker("a", nil).starts[0].Job.Checkpoint), "state")
}

func TestCheckpointOfAnAttemptWithoutItsJobIsFenced(t *testing.T) {
	for name, spoil := range map[string]func(*testWorker, *protocol.JobReport){
		"another attempt":  func(_ *testWorker, r *protocol.JobReport) { r.Attempt++ },
		"another job":      func(_ *testWorker, r *protocol.JobReport) { r.MessageID = "2" },
		"another sequence": func(_ *testWorker, r *protocol.JobReport) { r.WorkerSeq++ },
		"timed out":        func(a *testWorker, _ *protocol.JobReport) { a.w.advance(2 * time.Minute) },
		"retried here": func(a *testWorker, _ *protocol.JobReport) {
			a.answer("1", HandlerDone{Outcome: protocol.Delayed, RetryAfter: time.Second})
			a.w.advance(2 * time.Second)
		},
		"settling": func(a *testWorker, _ *protocol.JobReport) {
			a.w.applyErr = failing(100, func(queue.Batch) bool { return true })
			a.answer("1", HandlerDone{Outcome: protocol.Rejected})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, a := runningJob(t, nil)
			a.checkpoint(1, "valid")
			report := a.reportOf(a.starts[0], 2, "stale")
			spoil(a, &report)
			a.inject(report)
			w.applyErr = nil
			w.advance(time.Second)
			w.same("answers", a.checkpointAcks(), []string{"1", "2 fenced"})
			w.same("stored", w.storedCheckpoint("1"), "valid")
		})
	}
}

func noRoomForCheckpoints(b queue.Batch) error {
	if hasCheckpoints(b) {
		return queue.ErrFull
	}
	return nil
}

func TestSteadyCheckpointsHoldUpNoSettlementOfAFullQueue(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", func(c *ConsumerConfig) { c.Concurrency = 2 })
	w.producer(10).submit(newJob("1"), newJob("2"))
	w.applyErr, w.holdApply = noRoomForCheckpoints, true
	a.checkpoint(1, "state")
	a.answer("1", HandlerDone{Outcome: protocol.Confirmed})
	for id := range uint64(3) { // a new checkpoint arrives during each write
		a.checkpoint(id+2, "state")
		write := w.held[0]
		w.held = w.held[1:]
		write()
		w.run()
	}
	w.same("status", w.inspect("1").Status, queue.StatusConfirmed)

	w.applyErr = nil
	w.release()
	a.checkpoint(5, "fits")
	w.same("stored once there is room", w.storedCheckpoint("2"), "fits")
}

func TestFullQueueRefusesACheckpointAndTakesTheSettlement(t *testing.T) {
	w, a := runningJob(t, nil)
	a.checkpoint(1, "first")
	w.applyErr = noRoomForCheckpoints
	a.checkpoint(2, "second")
	a.checkpoint(2, "second")
	w.same("answers", a.checkpointAcks(), []string{"1", "2 queue-full", "2 queue-full"})
	a.answer("1", HandlerDone{Outcome: protocol.Nacked})
	w.advance(5 * time.Second)
	w.same("attempts", w.inspect("1").Attempts, 1)
	w.same("checkpoint", string(a.starts[1].Job.Checkpoint), "first")
	w.same("queue error", w.ctl.Stats().QueueError, "")
	w.idle()
}

func TestUnwrittenCheckpointsAreBounded(t *testing.T) {
	const fit = maxUnwrittenBytes / protocol.MaxCheckpointBytes
	w := newWorld(t, func(c *ControllerConfig) { c.MaxWindow = 2 * fit })
	a := w.worker("a", func(c *ConsumerConfig) { c.Window, c.Concurrency = fit+1, fit+1 })
	w.submit(w.producer(100), "j", fit+1)
	w.holdApply = true
	data := make([]byte, protocol.MaxCheckpointBytes+1)
	for i, d := range a.starts {
		report := a.reportOf(d, uint64(i+1), "")
		report.Checkpoint = data[1:]
		w.step(WorkerMessage{a.conn, report})
	}
	a.checkpoint(2*fit, string(data))
	dropped := w.ctl.Stats().Dropped
	w.same("held", w.ctl.writes.unwrittenBytes, maxUnwrittenBytes)
	w.same("deferred and oversized", []uint64{dropped["checkpoint-deferred"], dropped["malformed-report"]}, []uint64{1, 1})
}

func TestProgressBelongsToTheRunningAttempt(t *testing.T) {
	w, a := runningJob(t, nil)
	ref := w.inspect("1").JobRef
	report := a.reportOf(a.starts[0], 0, "")
	report.Progress = &protocol.Progress{Percent: 140, Message: "almost"}
	w.batches = nil
	a.inject(report)
	w.same("progress", w.ctl.Progress(ref), Progress{
		Worker: "a", Running: true, RunningSince: startReport,
		HasReported: true, ReportedAt: w.now, Reported: protocol.Progress{Percent: 100, Message: "almost"},
	})
	w.same("writes and answers", []int{len(w.batches), len(a.checkpointAcks())}, []int{0, 0})

	a.answer("1", HandlerDone{Outcome: protocol.Delayed, RetryAfter: time.Second})
	nextTry := w.ctl.Progress(ref).NextTry
	w.advance(2 * time.Second)
	w.same("progress of the next attempt", w.ctl.Progress(ref), Progress{Worker: "a", Running: true, RunningSince: nextTry + startReport})
	w.same("reports held", len(w.ctl.roster.ring[0].reports), 0)
}
