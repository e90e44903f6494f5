package delivery

import (
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// This file has the jobs that wait for the end of a pause, and those that pass its rate limit.

const (
	// maxSparedBackoff bounds the back-off of a spared job without a key or priority, so that a repair
	// is noticed soon.
	maxSparedBackoff = time.Minute
	// withholdFor is how long a withheld job stays out of the trials' way. Beyond withholdAtOnce jobs,
	// each takes the place of a trial. Together these bound their memory.
	withholdFor    = 10 * time.Minute
	withholdAtOnce = 2000
	// maxRequested bounds the jobs that wait to pass the rate limit. Further ones wait for their turn.
	maxRequested = 2000
)

// request lets a job start as soon as a slot is free.
func (t *jobTable) request(ref queue.JobRef) {
	if len(t.requested) < maxRequested {
		t.requested = append(t.requested, ref)
	}
}

// withhold delays a job with one attempt that must not be r's next trial, so that trials reach other jobs.
func (t *jobTable) withhold(now Now, policy *failures.Policy, r *failures.Revision, j *job) {
	if len(t.parked[waits.Withheld]) >= withholdAtOnce {
		policy.SkipTrial(now, r, j.Key)
	}
	t.setAside(j, waits.Withheld, now+withholdFor)
}

// releaseWithheld makes all withheld jobs due after an outage. Until then it requests the newest one
// whenever such a job may start.
func (t *jobTable) releaseWithheld(now Now, policy *failures.Policy) {
	if len(t.parked[waits.Withheld]) == 0 {
		return
	}
	if !policy.AllRevisionsSpare(now) {
		t.release(t.parkedFor(waits.Withheld)...)
		return
	}
	if len(t.requested) == 0 && policy.OneAttemptTrialDue(now) {
		policy.CountOneAttemptTrial(now)
		withheld := t.parkedFor(waits.Withheld)
		newest := withheld[len(withheld)-1]
		t.release(newest)
		t.request(newest.Ref())
	}
}

// retrySpared begins a back-off that any success ends. It stores the job as due after the least wait. A
// restarted producer then sees many jobs fail together, and pauses before one has used up its attempts.
func (s *settler) retrySpared(now Now, j *job, wait protocol.Backoff, least time.Duration) {
	longest := wait.Max
	if !j.Ranked() {
		longest = min(longest, max(wait.Initial, maxSparedBackoff))
	}
	j.history.notBefore = now + least
	s.storeNotBefore(j, now+least)
	s.jobs.backOff(j, waits.Spared, now+max(least, backoff(s.random, wait.Initial, longest, j.history.Count())))
}

// withholdsKeyTrial reports whether j would be the trial of a failing key in an outage, and must not.
func (d *dispatcher) withholdsKeyTrial(now Now, r *failures.Revision, j *job) bool {
	policy := d.breakers.policy
	return j.Key != 0 && d.jobs.backlog.Failing(j.Key) && policy.Withholds(now, r, j.taskOfBody()) && policy.AllRevisionsSpare(now)
}

// dispatchRequested starts the requested jobs that a pause or the failures of their key would hold back.
func (d *dispatcher) dispatchRequested(now Now) {
	for len(d.jobs.requested) > 0 && d.enabled && len(d.barrier.awaited) == 0 {
		j := d.jobs.find(d.jobs.requested[0])
		mustPass := j != nil && d.slowed(j) && d.jobs.backlog.MayPass(j)
		if mustPass && d.startRequested(now, j) {
			return
		}
		d.jobs.requested = d.jobs.requested[1:]
	}
}

func (d *dispatcher) slowed(j *job) bool {
	policy := d.breakers.policy
	return slices.ContainsFunc(policy.OnTrial(), policy.RateLimited) || d.jobs.backlog.Failing(j.Key)
}

// startRequested reports whether j waits for a slot or for its payload. A job that no free worker
// accepts is left to its turn.
func (d *dispatcher) startRequested(now Now, j *job) (pending bool) {
	free := slices.DeleteFunc(slices.Clone(d.roster.ring), func(b *binding) bool {
		return !d.breakers.policy.TakesRequests(b.health()) || !b.canProbe(now, d.cfg.MaxWindow)
	})
	if len(free) == 0 || !d.mayStart(now) {
		return true
	}
	if j.Packed() {
		d.jobs.withdraw(j)
		d.jobs.requeue(j)
	}
	if !j.Loaded() {
		d.jobs.backlog.ReadFirst(j)
		return true
	}
	if i := slices.IndexFunc(free, func(b *binding) bool { return d.accepts(b, j) }); i >= 0 {
		d.give(now, free[i], j, failures.NoTrial)
		d.bindings.refresh(now, free[i])
	}
	return false
}
