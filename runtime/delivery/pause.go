package delivery

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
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

// pausedJobs owns the spared, withheld and requested jobs of a jobTable. Only its methods use its fields.
type pausedJobs struct {
	jobs *jobTable
	// spared jobs are in a back-off that any success ends, apart from what their task has declared.
	spared jobSet
	// withheld jobs have one attempt. They are delayed in an outage, so that trials reach other jobs.
	withheld jobSet
	// requested jobs start as soon as a slot is free.
	requested []queue.JobRef
}

type jobSet map[*job]bool

func bySequence(a, b *job) int { return cmp.Compare(a.Seq, b.Seq) }

func newPausedJobs(jobs *jobTable) pausedJobs {
	return pausedJobs{jobs: jobs, spared: jobSet{}, withheld: jobSet{}}
}

func (p *pausedJobs) isSpared(j *job) bool { return p.spared[j] }
func (p *pausedJobs) hasWithheld() bool    { return len(p.withheld) > 0 }
func (p *pausedJobs) resumeSpared()        { p.resume(p.spared) }

// remove takes a job that starts or ends out of the sets.
func (p *pausedJobs) remove(j *job) {
	delete(p.spared, j)
	delete(p.withheld, j)
}

func (p *pausedJobs) request(ref queue.JobRef) {
	if len(p.requested) < maxRequested {
		p.requested = append(p.requested, ref)
	}
}

// resume makes the jobs of a set due.
func (p *pausedJobs) resume(jobs jobSet) {
	if len(jobs) == 0 {
		return
	}
	for _, j := range slices.SortedFunc(maps.Keys(jobs), bySequence) {
		p.resumeJob(j)
	}
}

func (p *pausedJobs) resumeJob(j *job) {
	p.remove(j)
	if !p.jobs.live(j) || j.cancel != notCancelled {
		return
	}
	due := p.jobs.now
	if j.history != nil {
		due = max(due, j.history.notBefore)
	}
	p.jobs.moveDelayed(j, due)
}

func (p *pausedJobs) spare(j *job, due Now) {
	p.jobs.backOff(j, due)
	p.spared[j] = true
}

// withhold delays a job that must not be r's next trial.
func (p *pausedJobs) withhold(now Now, policy *failures.Policy, r *failures.Revision, j *job) {
	if len(p.withheld) >= withholdAtOnce {
		policy.SkipTrial(now, r, j.Key)
	}
	p.jobs.setAside(j, now+withholdFor)
	p.withheld[j] = true
}

// releaseWithheld makes all withheld jobs due after an outage. Until then it requests the newest one
// whenever such a job may start.
func (p *pausedJobs) releaseWithheld(now Now, policy *failures.Policy) {
	if len(p.withheld) == 0 {
		return
	}
	if !policy.AllRevisionsSpare(now) {
		p.resume(p.withheld)
		return
	}
	if len(p.requested) == 0 && policy.OneAttemptTrialDue(now) {
		policy.CountOneAttemptTrial(now)
		j := slices.MaxFunc(slices.Collect(maps.Keys(p.withheld)), bySequence)
		p.resumeJob(j)
		p.request(j.Ref())
	}
}

// offerRequested passes the requested jobs to start in their order, until one has to wait.
func (p *pausedJobs) offerRequested(start func(queue.JobRef) (waits bool)) {
	for len(p.requested) > 0 {
		if waits := start(p.requested[0]); waits {
			return
		}
		p.requested = p.requested[1:]
	}
}

// retrySpared stores the job as due after the least wait. A restarted producer then sees many jobs
// fail together, and pauses before one of them has used up its attempts.
func (s *settler) retrySpared(now Now, j *job, wait protocol.Backoff, least time.Duration) {
	longest := wait.Max
	if !j.Ranked() {
		longest = min(longest, max(wait.Initial, maxSparedBackoff))
	}
	j.history.notBefore = now + least
	s.storeNotBefore(j, now+least)
	s.jobs.paused.spare(j, now+max(least, backoff(s.random, wait.Initial, longest, j.history.Count())))
}

// withholdsKeyTrial reports whether j would be the trial of a failing key in an outage, and must not.
func (d *dispatcher) withholdsKeyTrial(now Now, r *failures.Revision, j *job) bool {
	policy := d.breakers.policy
	return j.Key != 0 && d.jobs.backlog.Failing(j.Key) && policy.Withholds(now, r, j.taskOfBody()) && policy.AllRevisionsSpare(now)
}

// dispatchRequested starts the requested jobs that a pause or the failures of their key would hold back.
func (d *dispatcher) dispatchRequested(now Now) {
	d.jobs.paused.offerRequested(func(ref queue.JobRef) (waits bool) {
		if !d.enabled || len(d.barrier.awaited) > 0 {
			return true
		}
		j := d.jobs.find(ref)
		if j == nil || !d.slowed(j) || !d.jobs.backlog.MayPass(j) {
			return false
		}
		return d.startRequested(now, j)
	})
}

func (d *dispatcher) slowed(j *job) bool {
	policy := d.breakers.policy
	return slices.ContainsFunc(policy.OnTrial(), policy.RateLimited) || d.jobs.backlog.Failing(j.Key)
}

// startRequested reports whether j waits for a slot or for its payload. A job that no free worker
// accepts is left to its turn.
func (d *dispatcher) startRequested(now Now, j *job) (waits bool) {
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
