package delivery

import (
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// settler decides what becomes of a job after a try: a durable end, a back-off, or the backlog.
type settler struct {
	*env
	jobs     *jobTable
	writes   *writeBatcher
	intake   *intake
	breakers *breakers
	bindings *bindingSet
	fetcher  *fetcher
	pacer    *pacer
	causes   *causeWaiter
	barrier  *recoveryBarrier
	limiter  *taskLimiter
	hung     *hungHandlers
	once     *onceGuard

	settling int // jobs whose end is not durable yet

	// replacing has the jobs that are settling because a submission replaces them.
	replacing map[*job]*replacement
	// replacedLetters has the pending and the latest written replacements of dead letters, by their sequence.
	replacedLetters map[int64]*replacement
	// formerLetters has the sequences of the latest jobs that have stopped being dead letters.
	formerLetters map[int64]bool
	// Stats.FailingJob is latestFailing, or after its end firstFailing, unless that has ended too.
	firstFailing, latestFailing *job
	// timingOut is the job that has most recently passed its timeout again, in timingOutPool.
	timingOut     *job
	timingOutPool string
	delays        delayMonitor
	failedCalls   failedCalls
	// The allowances are separate, so that successes cannot crowd out the logs of failures.
	successAllowance, failureAllowance allowance
	// historyLoss is the cause of the latest drop of a log or input.
	historyLoss     history.Loss
	reportLossUntil Now

	confirmed, deadLettered, nacked, abandoned, handedBack uint64 // see Stats
	cancelled, expired, resultsOmitted, excused            uint64 // likewise
}

// settle takes one settlement. It counts only if sequence, MessageID and attempt all match (B-141).
func (s *settler) settle(now Now, b *binding, m protocol.Settlement) {
	j := b.find(m.WorkerSeq)
	if j == nil { // taken over before: the worker missed that
		s.bindings.tellTaken(b, m.WorkerSeq)
		return
	}
	if !j.matches(m) || m.Outcome < protocol.Confirmed || m.Outcome > protocol.Inadmissible {
		s.drop("settlement-mismatch")
		return
	}
	if j.unsent {
		s.drop("settlement-mismatch") // the worker cannot have the job
		return
	}
	if j.place != bound {
		s.drop("settlement-repeated") // it is on its way to the queue
		return
	}
	if !s.roomFor(&m) {
		s.drop("result-deferred") // the worker repeats the settlement
		return
	}
	s.bindings.unassign(j)
	j.answered = true
	s.pacer.attemptEnded(now, b, j, &m)
	if m.Outcome == protocol.Abandoned {
		s.hung.abandoned(b, j)
	}
	s.fetcher.cancelResend(j)
	if m.Outcome == protocol.Abandoned && j.cancel == notCancelled {
		s.abandoned++
	}
	if m.Outcome != protocol.HandedBack || m.WorkerSeq <= b.started {
		j.reason = reasonOf(m)
		j.mayHaveRun = true
	}
	cutOff := m.Outcome == protocol.Delayed && m.Drained && !m.AskedDelay
	if cutOff || m.Interrupted || m.Outcome == protocol.Abandoned {
		s.once.warnOfWork(j)
	}
	if m.Outcome == protocol.Nacked || m.Outcome == protocol.Abandoned {
		j.reason = s.withAttemptLimit(j.reason, m.MaxAttempts)
	}
	if j.earlierTry && isFailure(m.Outcome) { // it must not undo the redrive
		m.Outcome = protocol.HandedBack
	}
	if m.Outcome != protocol.HandedBack {
		s.limiter.attemptEnded(now, j)
		s.recordAttempt(now, j, b.pod, m)
	}
	if j.cancel != notCancelled && m.Outcome != protocol.Confirmed {
		s.settleCancelled(now, b, j)
		return
	}
	s.failedCalls.add(now, s.jobs, j, &m)
	if isFailure(m.Outcome) {
		s.recordFailure(now, j, b.pod)
		s.breakers.policy.Observe(j.try(), &m)
		j.history.backoff = m.Backoff
		s.countTimeout(j, b, m.Outcome)
		defer s.reportFailure(j)
	} else if m.Outcome == protocol.Confirmed && (j.history != nil || j.Postponed) {
		s.jobs.backlog.RetrySucceeded()
	}
	charge := s.breakers.judge(now, b, j, m.Outcome)
	// A job must not cost workers without end, so only a fault of the worker excuses it.
	if m.AskedReplacement && !s.breakers.policy.BlamesWorker(now, b.health()) {
		charge = failures.Counted
	}
	if s.once.applies(j) {
		charge = failures.Counted
	}
	switch m.Outcome {
	case protocol.Confirmed:
		s.succeed(now, j, m.Output, m.Reason)
	case protocol.Rejected:
		j.Attempts++
		s.end(j, true)
	case protocol.Nacked, protocol.Abandoned, protocol.Inadmissible:
		s.nacked++
		s.bindings.release(b, j)
		if charge != failures.Counted {
			s.retryExcused(now, j, charge)
			return
		}
		s.failed(now, j, s.backoffRange(m.Backoff))
	case protocol.Delayed:
		s.bindings.release(b, j)
		if !cutOff {
			s.once.giveBack(j)
		}
		if m.Drained {
			s.drained(now, j, b.pod, min(m.RetryAfter, protocol.MaxRetryAfter))
			return
		}
		s.postpone(now, j, m.RetryAfter)
	case protocol.HandedBack:
		s.handedBack++
		j.handedBack = true
		s.once.giveBack(j)
		s.bindings.release(b, j)
		s.takeBack(now, j, m.WorkerSeq <= b.started)
	}
}

func isFailure(o protocol.Outcome) bool {
	return o != protocol.Confirmed && o != protocol.Delayed && o != protocol.HandedBack
}

// matches reports whether a settlement of the job's worker sequence is about this delivery. A
// refused envelope has no other field to rely on, and costs one attempt at most.
func (j *job) matches(m protocol.Settlement) bool {
	return m.Outcome == protocol.Inadmissible || j.Body.MessageID == m.MessageID && j.attempt() == m.Attempt
}

// reasonOf returns the worker's reason, or else one for the outcome, so that every dead letter has
// one.
func reasonOf(m protocol.Settlement) string {
	if reason := protocol.ClipReason(m.Reason); reason != "" {
		return reason
	}
	switch m.Outcome {
	case protocol.Confirmed:
		return ""
	case protocol.Rejected:
		return "the handler rejected the job"
	case protocol.Abandoned:
		return "the handler ran past its timeout"
	case protocol.Delayed:
		return "the handler gave no reason for the delay"
	case protocol.HandedBack:
		return "the app could not be reached"
	case protocol.Inadmissible:
		return "the worker refused the delivery"
	default:
		return "the handler failed"
	}
}

// end queues the job's confirm, dead letter or cancellation. Its worker may forget the job only when
// that is written, so that a crash of this process does not run a finished job again.
func (s *settler) end(j *job, dead bool) {
	if dead && s.jobs.backlog.Keys().Outdates(j.asDeadLetter()) {
		s.supersede(j)
		return
	}
	if j.binding != nil {
		j.binding.settling++
	}
	s.jobs.unload(j)
	j.place = settling
	j.dead = dead
	s.settling++
	if !s.causes.deferDeadLetter(j) {
		s.writes.queueEnd(j)
	}
}

// onLastAttempt reports whether the failure that was just recorded ends the job if it is counted.
func (s *settler) onLastAttempt(j *job) bool {
	limit := stricter(s.breakers.policy.MaxAttempts(&j.history.Job), s.once.table.attemptsOf(j))
	return limit > 0 && j.attempt() >= limit
}

// failed counts a try and decides what comes next: a back-off or the dead letters.
func (s *settler) failed(now Now, j *job, wait protocol.Backoff) {
	last := s.onLastAttempt(j)
	j.Attempts++
	if last {
		s.end(j, true)
		return
	}
	s.writes.queueCounters(j)
	s.retryAfter(now, j, waits.Backoff, backoff(s.random, wait.Initial, wait.Max, int(j.Attempts)))
}

// retryExcused retries a job whose failure used no attempt. The scheduler chooses the samples
// with a key or priority, and only a growing back-off keeps it from choosing the same ones again.
func (s *settler) retryExcused(now Now, j *job, charge failures.Charge) {
	s.excused++
	wait := s.backoffRange(j.history.backoff)
	// A declared back-off holds as if the failure had been counted, because each call may cost money.
	var least time.Duration
	if j.history.backoff != nil {
		least = backoff(s.random, wait.Initial, wait.Max, j.attempt())
	}
	switch {
	case charge == failures.Spared:
		s.retrySpared(now, j, wait, least)
	case j.Ranked():
		s.retryAfter(now, j, waits.Backoff, max(least, backoff(s.random, wait.Initial, wait.Max, j.history.Count())))
	default:
		s.retryAfter(now, j, waits.Backoff, max(least, backoff(s.random, wait.Initial, wait.Max, 1)))
	}
}

// postpone grants the wait that a handler asked for; it costs no attempt.
func (s *settler) postpone(now Now, j *job, asked time.Duration) {
	if asked <= 0 {
		asked = s.jobBackoff(1)
	}
	wait := min(asked, protocol.MaxRetryAfter)
	if j.Postponed {
		s.jobs.backlog.RetryPostponed(now - j.sentAt)
	}
	j.Postponed = true
	s.retryAfter(now, j, waits.Delay, wait)
	s.delays.add(now, j, wait)
}

// takeBack requeues a job that was handed back. If its app could not be reached, the job is
// delayed, and only a limited number of times.
func (s *settler) takeBack(now Now, j *job, started bool) {
	if !started {
		s.jobs.requeue(j)
		return
	}
	s.retryUncounted(now, j, s.jobBackoff(1))
}

// ended finishes a job whose end is durable.
func (s *settler) ended(now Now, j *job) {
	if s.jobs.named(j.Body.MessageID) != j {
		return
	}
	s.settling--
	s.bindings.releaseSettling(now, j)
	s.jobs.forget(j)
	s.jobs.setStarted(j.Seq, false)
	s.writes.discard(j)
	s.delays.jobEnded(j)
	switch {
	case j.succeeded():
		if u := j.unwritten; u != nil && u.result != nil && u.result.Omitted != "" {
			s.resultsOmitted++
		}
		s.completed(j.Ref(), j.reason)
		return
	case j.merged:
		s.todo.settled(JobSettled{Ref: j.Ref(), Merged: true})
		return
	case !j.dead:
		s.cancelled++
		s.todo.settled(JobSettled{Ref: j.Ref(), Cancelled: true})
		return
	case j.expired:
		s.expired++
	}
	s.deadLettered++
	s.jobs.deadLetters++
	delete(s.formerLetters, j.Seq)
	if j.finished {
		s.resolveFinished(j)
	}
	s.todo.settled(JobSettled{Ref: j.Ref(), DeadLettered: true, Reason: j.reason})
}

// completed reports a job whose confirm is durable.
func (s *settler) completed(ref queue.JobRef, reason string) {
	s.confirmed++
	s.intake.notifyConfirmed(ref)
	s.todo.settled(JobSettled{Ref: ref, Reason: reason})
}

// abandon gives up the end of a settling job, because a load found no row to write it to.
func (s *settler) abandon(j *job) {
	j.place = nowhere
	s.settling--
}

// finish confirms a live job for which a worker has proven that its handler finished. by is that
// worker's binding, or nil. A copy at another worker is taken over as if that one had confirmed it,
// and what that worker says later changes nothing (B-143).
func (s *settler) finish(now Now, by *binding, j *job, reason string, answer *protocol.Output) {
	if j.place == bound {
		s.bindings.unassign(j)
		s.fetcher.cancelResend(j)
		if j.binding != by { // a probe that is taken back proves nothing
			s.breakers.judge(now, j.binding, j, protocol.HandedBack)
		}
	} else {
		s.jobs.withdraw(j)
		if by != nil && by.roomToAdopt() { // so that its worker hears when the confirm is durable
			s.bindings.adopt(by, j)
			s.bindings.unassign(j)
		}
	}
	j.reason = reason
	s.failedCalls.succeed(now, j.startedAt)
	if by != nil {
		s.breakers.judge(now, by, j, protocol.Confirmed)
		s.recordAttempt(now, j, by.pod, protocol.Settlement{Outcome: protocol.Confirmed})
	}
	s.succeed(now, j, answer, reason)
}

func (s *settler) succeed(now Now, j *job, answer *protocol.Output, reason string) {
	s.cancelFailureJob(now, j)
	s.keepResult(j, answer, reason)
	s.end(j, false)
}

// expire makes a dead letter of a job that did not start in time. The job has left the backlog, and
// has its id.
func (s *settler) expire(j *job) {
	j.reason = j.expiryReason()
	j.expired = true
	s.end(j, true)
}

// reasonExpired is the reason of a dead letter that did not start before its protocol.Schedule.Expires.
const reasonExpired = "the job expired before it started"

// expiryReason says that a job never started only if that is certain.
func (j *job) expiryReason() string {
	switch {
	case j.history != nil:
		return protocol.ClipReason("the job expired before its retry; last failure: " + j.history.last.Reason)
	case j.Attempts > 0:
		return "the job expired before its retry"
	case j.mayHaveRun || j.Reloaded:
		return "the job expired while it waited, and may have started before"
	}
	return reasonExpired
}

// deadLetterDamaged ends a job whose stored bytes can never be delivered.
func (s *settler) deadLetterDamaged(now Now, j *job, damaged *queue.DamagedError) {
	if j.resend { // its worker starts jobs in order and would wait for this one forever
		s.bindings.tellEnded(j.binding, protocol.RefusedUnavailable, "a job of the binding is damaged", 0)
		s.unbind(now, j.binding, kept)
	}
	switch {
	case !j.Fetching(): // settled meanwhile
		return
	case j.Body.MessageID != "": // the id that the dead letter needs is known
	case damaged.MessageID == "":
		s.fail(StageProtocol, damaged)
		return
	default:
		s.jobs.identify(j, damaged.MessageID)
	}
	s.jobs.discard(j)
	j.reason = protocol.ClipReason(damaged.Error() + "; drop it and submit it again under a new id")
	s.end(j, true)
}
