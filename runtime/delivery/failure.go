package delivery

import (
	"fmt"
	"math"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Failure describes one failed try of a job.
type Failure struct {
	Ref     queue.JobRef
	Attempt int
	// Worker is the name of the pod that ran the try.
	Worker string
	Reason string
	At     Now
	// DeadLettered is true if the job will not be tried again.
	DeadLettered bool
	// Type is the CloudEvents type. It is empty if the job has none, or if an earlier producer began the try.
	Type string
	// FullReason is set for OnJobFailed. It includes the handler's response, which may quote the payload.
	FullReason string
}

// failureHistory is what the Controller remembers about a job that has failed. It is not stored.
type failureHistory struct {
	failures.Job
	last     Failure
	timeouts int // in a row
	// backoff is what the handler has declared with its latest failure, or nil.
	backoff *protocol.Backoff
	// notBefore is the earliest retry of a spared job.
	notBefore Now
}

// Failures returns how often the job has failed, or 0 while no failure is known to be its own.
func (j *job) Failures() int {
	if j.history == nil {
		return 0
	}
	return j.history.OwnFailures()
}

func (j *job) isSuspect() bool { return j.history != nil && j.history.Suspect() }

// try describes the job's latest delivery to the failure policy.
func (j *job) try() failures.Try {
	t := failures.Try{
		Seq: j.Seq, Key: j.Key, Task: j.task, Size: j.Size, Attempts: j.Attempts,
		SentAt: j.sentAt, Trial: j.trial, HandedBack: j.handedBack,
	}
	if j.history != nil {
		t.Job = &j.history.Job
	}
	return t
}

// recordFailure notes that the current try of j failed on p, for the reason in j.reason. Call it
// before the job returns to the backlog, and reportFailure afterwards.
func (s *settler) recordFailure(now Now, j *job, p *pod) {
	if j.history == nil && j.PackedRetry() && j.Attempts > 0 {
		j.history = &failureHistory{Job: failures.RestoredJob(int(j.Attempts))}
	}
	if j.history == nil {
		j.history = &failureHistory{}
	} else {
		s.jobs.backlog.RetryFailed(now - j.sentAt)
	}
	j.Postponed = false
	j.Retrying = true
	j.history.Failed(now, p.health, j.sentAt)
	j.history.last = Failure{Ref: j.Ref(), Attempt: j.attempt(), Worker: p.worker.PodName, Reason: j.reason, At: now}
	j.history.last.Type, _ = j.taskName()
}

// reportFailure passes the recorded failure to the host.
func (s *settler) reportFailure(j *job) {
	j.history.last.DeadLettered = j.dead
	s.todo.Failures = append(s.todo.Failures, j.history.last)
	if j.history.last.Attempt >= reportedAttempts && !j.dead {
		s.noteFailing(j)
	}
}

// noteFailing makes the reported job follow the latest error, so that an old bad job does not hide an outage.
func (s *settler) noteFailing(j *job) {
	if !s.unfinished(s.firstFailing) {
		s.firstFailing = j
	}
	reported := s.failingJob().history.last
	failure := j.history.last
	if reported.Type != failure.Type || reported.Reason != failure.Reason {
		s.latestFailing = j
	}
}

func (s *settler) unfinished(j *job) bool { return j != nil && !j.dead && s.jobs.live(j) }

// reportedAttempts is how many failed attempts suggest that retries alone will not finish a job.
const reportedAttempts = 3

// failingJob returns the job of Stats.FailingJob, or nil.
func (s *settler) failingJob() *job {
	for _, j := range [...]*job{s.latestFailing, s.firstFailing} {
		if s.unfinished(j) {
			return j
		}
	}
	return nil
}

// retriesEnd returns Progress.RetriesEnd. It does not count on a pause, which the success of any
// other job can end.
func (s *settler) retriesEnd(j *job) Now {
	h := j.history
	limit := s.breakers.policy.OwnLimit(&h.Job)
	if limit == 0 {
		return 0
	}
	nextTry := s.now
	if s.jobs.parked[waits.Spared][j] {
		nextTry = max(nextTry, h.notBefore)
	} else if j.Delayed() {
		nextTry = max(nextTry, j.Due())
	}
	running := float64(max(limit-int(j.Attempts), 1)) * float64(h.LongestTry())
	waiting := meanBackoffs(s.backoffRange(h.backoff), j.attempt(), limit-1)
	end := nextTry + Now(min(running+waiting, math.MaxInt64/2))
	if s.cfg.ExpireRetries && j.Expires != 0 {
		return min(end, s.now+max(time.Unix(0, j.Expires).Sub(s.wall(s.now)), 0))
	}
	return end
}

// withAttemptLimit adds to the reason of a failure that the flow allows fewer attempts than the task
// declares. The app's response stays last, because logs cut it off.
func (s *settler) withAttemptLimit(reason string, declared int32) string {
	if s.cfg.MaxAttempts == 0 || int(declared) <= s.cfg.MaxAttempts {
		return reason
	}
	symptom := protocol.WithoutResponse(reason)
	return protocol.ClipReason(fmt.Sprintf("%s (the task declares %d attempts, but the flow's maxAttempts allows only %d)%s",
		symptom, declared, s.cfg.MaxAttempts, reason[len(symptom):]))
}

// reportedTimeouts is how many timeouts in a row suggest that a job needs more time than it gets.
const reportedTimeouts = 2

// countTimeout follows recordFailure, and remembers a job that keeps passing its timeout.
func (s *settler) countTimeout(j *job, b *binding, outcome protocol.Outcome) {
	if outcome != protocol.Abandoned {
		j.history.timeouts = 0
		return
	}
	j.history.timeouts++
	if j.history.timeouts >= reportedTimeouts {
		s.timingOut = j
		s.timingOutPool = b.worker.Pool
	}
}

// timingOutJob returns Stats.TimingOutJob and Stats.TimingOutPool.
func (s *settler) timingOutJob() (id, pool string) {
	j := s.timingOut
	if j == nil || !s.jobs.live(j) || j.history.timeouts < reportedTimeouts {
		return "", ""
	}
	return j.Body.MessageID, s.timingOutPool
}

// Progress is the state of an unfinished job beyond what the queue stores.
type Progress struct {
	// Worker is the name of the pod that holds the job. Running is true once it reported the start.
	Worker  string
	Running bool
	// RunningSince is when this Controller learnt of the start. It needs Running.
	RunningSince Now
	// LastFailure is the zero value if the job has not failed. It has only a Reason if this Controller does not
	// remember the failure.
	LastFailure Failure
	// NextTry is when the job's back-off ends, or 0 if it is not in one.
	NextTry Now
	// RetriesEnd estimates when the job becomes a dead letter if it keeps failing. It is 0 without a
	// limit or a LastFailure.
	RetriesEnd Now
	// Reported is what the running attempt last reported, at ReportedAt. Both need HasReported.
	Reported    protocol.Progress
	ReportedAt  Now
	HasReported bool
}

// reasonForgotten lets a list recognize a packed job whose failures used no attempt, for which the queue
// has no reason either.
const reasonForgotten = "an attempt failed; the job's history has the reason"

// Progress returns the state of a job, or the zero value if the job is not stored.
func (c *Controller) Progress(ref queue.JobRef) Progress {
	var p Progress
	j := c.jobs.find(ref)
	if j == nil {
		return p
	}
	if j.history != nil {
		p.LastFailure = j.history.last
		p.RetriesEnd = c.settler.retriesEnd(j)
	} else if j.Retrying {
		p.LastFailure.Reason = reasonForgotten
	}
	if j.place == bound {
		p.Worker = j.binding.worker.PodName
		p.Running = j.workerSeq <= j.binding.started
		p.RunningSince = j.startedAt
		if r := j.binding.reports[j.workerSeq]; r != nil {
			p.Reported = r.progress
			p.ReportedAt = r.progressAt
			p.HasReported = r.progressed
		}
	}
	if j.Delayed() && !j.Packed() && j.Wait.Meaning().Clock == waits.DueTime {
		p.NextTry = j.Due()
	}
	return p
}
