package delivery

import (
	"cmp"

	"github.com/workpulling/workpulling/runtime/delivery/internal/backlog"
	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// A stored call of a unique name supersedes whatever could write after it: the name's older retries and dead
// letters, and its failure jobs. The backlog finds those, also after each load, and starts the call only
// when their ends are durable. The Controller ends the jobs, and asks the host to end the dead letters.

// supersede cancels a job that has left the backlog, because a newer one of its name waits.
func (s *settler) supersede(j *job) {
	j.pending().cancelAudit = &auditLine{text: "by the producer: superseded by a newer job of its unique name"}
	s.endCancelled(j)
}

// cancelFailureJob is for a job that a try from before its redrive has finished. Its failure job may still
// run, and if that fails, no waiting job of the name is left to supersede it.
func (s *settler) cancelFailureJob(now Now, j *job) {
	deaths := s.jobs.lives[j.Seq]
	if deaths == 0 {
		return
	}
	if running := s.jobs.named(protocol.FailureJobID(j.Seq, int(deaths))); running != nil {
		s.cancel(now, CancelRequested{Refs: []queue.JobRef{running.Ref()}, Audit: "by the producer: its job has succeeded after all"})
	}
}

// supersedeLetters asks the host to cancel the dead letters that newer jobs wait for.
func (s *settler) supersedeLetters() {
	for _, outdated := range s.jobs.backlog.Keys().OutdatedLetters() {
		s.emit(SupersedeLetter{Epoch: s.epoch, StoreSeq: outdated.Letter, By: outdated.By})
	}
}

// KeepsCallbacks returns the queue.Batch.Callbacks of a write in which the host cancels a dead letter.
func (c *Controller) KeepsCallbacks() bool { return c.keepsCallbacks() }

// asDeadLetter describes a job that is about to become a dead letter, as the next load would.
func (j *job) asDeadLetter() schedule.DeadLetter {
	d := schedule.DeadLetter{Seq: j.Seq, Place: j.Place, Key: j.Key, Name: j.Guards.Name}
	if j.Role == schedule.FailureJob {
		d.Role = schedule.FailureJob
	} else if j.hasFailureTask {
		d.Name = cmp.Or(d.Name, protocol.PrivateName(j.Seq))
	}
	return d
}

func deadLetterOf(d queue.DeadKey) schedule.DeadLetter {
	return schedule.DeadLetter{Seq: d.StoreSeq, Place: d.Place, Key: d.Key, Name: d.Unique, Role: backlog.RoleOf(d.FailureJob, d.Legacy)}
}

// noteFailureTasks marks the dead letters of a batch that get a failure job.
func (b batch) noteFailureTasks(failureTasks map[string]string) {
	types := make(map[schedule.TypeHash]bool, len(failureTasks))
	for name := range failureTasks {
		types[backlog.HashType(name)] = true
	}
	for _, op := range b.settles {
		if op.end && op.job.dead && types[op.job.Type] {
			op.job.hasFailureTask = true
		}
	}
}

// isNewFailureJob reports whether a submission is the failure job that a dead letter has asked for.
func isNewFailureJob(m *protocol.Produced) bool {
	return m.Replaces == nil && m.Schedule != nil && protocol.FailedSequence(m.Job.MessageID) != 0
}

// isStillDead reports whether the job that a new failure job is for has not been redriven, replaced or
// ended. The host has read that from the queue, but it may have changed since.
func (in *intake) isStillDead(failureJob protocol.Job) bool {
	seq := protocol.FailedSequence(failureJob.MessageID)
	j := in.jobs.named(failureJob.Headers[protocol.HeaderFailed])
	becomingDeadLetter := j != nil && j.Seq == seq && j.place == settling && j.dead
	return becomingDeadLetter || in.jobs.backlog.Keys().HasDeadLetter(seq)
}
