package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// uncountedFactor times MaxAttempts is how many deliveries may end without using an attempt.
const uncountedFactor = 5

// immediateRetries is how often a job is retried at once after it lost its worker. After that it
// waits, because it may be what kills the workers (G-X02).
const immediateRetries = 1

const reasonLostUnreported = "the worker was lost before it reported whether the job had started"

// unbind ends a binding and puts its unsettled jobs back (G-103).
func (s *settler) unbind(now Now, b *binding, f fate) {
	for _, j := range s.bindings.remove(now, b, f) {
		s.comeBack(now, j, b.pod, f, j.workerSeq <= b.started)
	}
}

// comeBack puts a job back that its binding did not settle. If the worker was lost, a started job
// has had a try. The others go back to the head, and nothing is written (G-104).
func (s *settler) comeBack(now Now, j *job, p *pod, f fate, started bool) {
	if f == lost {
		j.last = p.number
	}
	s.fetcher.cancelResend(j)
	if j.unsent {
		j.unsent = false
		s.once.giveBack(j)
	}
	j.mayHaveRun = true // the report of its start may be what is missing
	switch {
	case f == kept && j.cancel != notCancelled:
		s.awaitClaim(now, j)
	case f == kept:
		s.jobs.requeue(j)
	case started && p.terminating && j.cancel == notCancelled:
		j.reason = "the worker's drain cut the job off: the worker was lost"
		s.once.warnOfWork(j)
		s.recordAttempt(now, j, p, protocol.Settlement{Outcome: protocol.Delayed, Reason: j.reason})
		s.drained(now, j, p, 0)
	case started:
		j.reason = "the worker was lost while it ran the job"
		s.crashed(now, j, p)
	case j.cancel != notCancelled:
		s.endCancelled(j)
	case s.once.usedUp(j):
		j.reason = reasonLostUnreported
		s.crashed(now, j, p)
	case int(j.Uncounted) < 2*immediateRetries:
		j.Uncounted++
		s.jobs.requeue(j)
	default:
		j.reason = reasonLostUnreported
		s.retryUncounted(now, j, s.jobBackoff(int(j.Uncounted)-immediateRetries))
	}
}

// crashed counts a try that ended with its worker.
func (s *settler) crashed(now Now, j *job, p *pod) {
	s.once.warnOfWork(j)
	s.recordAttempt(now, j, p, protocol.Settlement{Outcome: protocol.Nacked})
	if j.cancel != notCancelled {
		s.endCancelled(j)
		return
	}
	s.recordFailure(now, j, p)
	s.breakers.policy.Lost(&j.history.Job)
	defer s.reportFailure(j)
	if j.attempt() > immediateRetries || s.onLastAttempt(j) {
		s.failed(now, j, s.backoffRange(nil))
		return
	}
	j.Attempts++
	s.writes.queueCounters(j)
	s.jobs.requeue(j)
}

// drained puts back a job whose try a drain has ended. It has started, so it no longer expires,
// unless retries do. A job that may start only once becomes a dead letter instead.
func (s *settler) drained(now Now, j *job, p *pod, wait time.Duration) {
	if s.once.usedUp(j) {
		s.recordFailure(now, j, p)
		s.failed(now, j, s.backoffRange(nil))
		s.reportFailure(j)
		return
	}
	if !s.cfg.ExpireRetries {
		j.Expires = 0
		j.drained = true
	}
	if j.history != nil {
		j.history.Survived() // until the drain
	}
	s.retryUncounted(now, j, wait)
}

// retryUncounted retries a job whose delivery used no attempt, a limited number of times.
func (s *settler) retryUncounted(now Now, j *job, wait time.Duration) {
	j.Retrying = true
	j.Uncounted++
	if s.cfg.MaxAttempts > 0 && int(j.Uncounted) >= uncountedFactor*s.cfg.MaxAttempts {
		s.end(j, true)
		return
	}
	s.writes.queueCounters(j)
	if wait == 0 {
		s.jobs.requeue(j)
		return
	}
	s.retryAfter(now, j, waits.Backoff, wait)
}

// maxTaskBackoff bounds the back-off that a handler can declare.
const maxTaskBackoff = 24 * time.Hour

// backoffRange completes a handler's back-off, which may be nil, with the flow's.
func (s *settler) backoffRange(declared *protocol.Backoff) protocol.Backoff {
	wait := protocol.Backoff{Initial: s.cfg.BackoffInitial, Max: s.cfg.BackoffMax}
	if declared == nil {
		return wait
	}
	if declared.Initial > 0 {
		wait.Initial = min(declared.Initial, maxTaskBackoff)
		wait.Max = max(wait.Max, wait.Initial)
	}
	if declared.Max > 0 {
		wait.Max = min(declared.Max, maxTaskBackoff)
	}
	return wait
}

func (s *settler) jobBackoff(n int) time.Duration {
	return backoff(s.random, s.cfg.BackoffInitial, s.cfg.BackoffMax, n)
}
