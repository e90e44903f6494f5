package delivery

import (
	"bytes"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// runReport is what the running attempt of a job has reported. It ends with the job's slot.
type runReport struct {
	progress   protocol.Progress
	progressAt Now
	progressed bool
	latest     *checkpointReply
}

// checkpoint is one that was taken from the attempt that held the job.
type checkpoint struct {
	data []byte
	*checkpointReply
}

// checkpointReply is the state of a checkpoint's CheckpointAck. It outlives the checkpoint's data,
// so that a repeated report gets the same answer.
type checkpointReply struct {
	binding  *binding
	id       uint64
	answered bool
	code     protocol.RefusalCode
}

// report takes the progress and the checkpoint of a running job.
func (s *settler) report(now Now, b *binding, m protocol.JobReport) {
	j := b.find(m.WorkerSeq)
	if j == nil || j.place != bound || j.Body.MessageID != m.MessageID || j.attempt() != m.Attempt {
		s.drop("report-fenced")
		s.ackCheckpoint(b, m.CheckpointID, protocol.RefusedFenced)
		return
	}
	r := b.reports[m.WorkerSeq]
	if r == nil {
		r = &runReport{}
		b.reports[m.WorkerSeq] = r
	}
	if m.Progress != nil {
		r.progress = m.Progress.Clip()
		r.progressAt = now
		r.progressed = true
	}
	switch {
	case m.CheckpointID == 0: // the report has no checkpoint
	case !s.hasFeatures:
		s.ackCheckpoint(b, m.CheckpointID, protocol.RefusedUnsupported)
	case r.latest != nil && m.CheckpointID <= r.latest.id: // a repeat, or overtaken by a newer one
		if r.latest.answered {
			s.ackCheckpoint(b, m.CheckpointID, r.latest.code)
		}
	case s.writes.checkpointsFull:
		r.latest = &checkpointReply{binding: b, id: m.CheckpointID}
		s.answerCheckpoint(&checkpoint{checkpointReply: r.latest}, protocol.RefusedQueueFull)
	case !s.writes.hasRoom(len(m.Checkpoint)):
		s.drop("checkpoint-deferred") // the worker repeats it
	default:
		j.checkpointBytes = int32(len(m.Checkpoint))
		r.latest = &checkpointReply{binding: b, id: m.CheckpointID}
		j.pending().checkpoint = &checkpoint{data: bytes.Clone(m.Checkpoint), checkpointReply: r.latest}
		s.jobs.unload(j) // the next attempt reads the payload together with this checkpoint
		s.writes.account(j)
		s.writes.queueParts(j)
	}
}

// answerCheckpoint tells the worker that a checkpoint is durable, or why it is refused.
func (e *env) answerCheckpoint(c *checkpoint, code protocol.RefusalCode) {
	c.answered = true
	c.code = code
	e.ackCheckpoint(c.binding, c.id, code)
}

func (e *env) ackCheckpoint(b *binding, id uint64, code protocol.RefusalCode) {
	if id != 0 && b.conn != nil {
		e.toWorker(b.conn.conn, protocol.CheckpointAck{BindingID: b.id, CheckpointID: id, Code: code})
	}
}

// refuseCheckpoints gives up the checkpoints of a batch that the queue has no room for, so that they
// hold up no settlement. It reports whether there were any.
func (w *writeBatcher) refuseCheckpoints(b batch) (refused bool) {
	for _, op := range b.settles {
		u := op.job.unwritten
		if u == nil || u.sent.checkpoint == nil {
			continue
		}
		w.answerCheckpoint(u.sent.checkpoint, protocol.RefusedQueueFull)
		if u.checkpoint == u.sent.checkpoint {
			u.checkpoint = nil
		}
		u.sent.checkpoint = nil
		w.account(op.job)
		refused = true
	}
	w.checkpointsFull = w.checkpointsFull || refused && !b.lone
	return refused
}

// withCheckpoint returns a body of the job with the latest checkpoint, which the queue may not have
// had when the body was read.
func (j *job) withCheckpoint(body protocol.Job) protocol.Job {
	if j.unwritten != nil && j.unwritten.checkpoint != nil {
		body.Checkpoint = j.unwritten.checkpoint.data
	}
	return body
}
