package failures

import (
	"slices"
	"time"
	"unique"
)

// Charge says what a failure costs its job.
type Charge uint8

const (
	// Counted uses an attempt.
	Counted Charge = iota
	// Excused uses none, because the worker is to blame and another one can judge the job.
	Excused
	// Spared uses none, because the job keeps its last attempts for the end of an outage.
	Spared
)

const (
	// minSpared is how many attempts a job keeps at least. Otherwise it keeps half.
	minSpared = 3
	// Sparing lasts for sparePerAttempt times the attempts that the failing jobs had left, less
	// spareDiscount. A large backlog thus outlasts a long outage, and a few bad jobs end soon.
	sparePerAttempt = time.Minute
	spareDiscount   = 5
	// maxOneAttemptTasks bounds the tasks that are known to have one attempt.
	maxOneAttemptTasks = 1024
)

// sparing measures how long a streak spares attempts.
type sparing struct {
	begun bool
	since Now
	left  int64 // attempts of the jobs that have failed
}

// streakID tells the streaks of all revisions apart.
type streakID struct {
	revision  *Revision
	successes uint64
}

// extendSparing adds the attempts of a job that fails for the first time in r's streak.
func (p *Policy) extendSparing(now Now, r *Revision, t Try) {
	s := &r.sparing
	if !s.begun {
		*s = sparing{begun: true, since: now}
	}
	if id := (streakID{r, r.successes}); t.Job.streak != id {
		t.Job.streak = id
		s.left += int64(max(0, p.MaxAttempts(t.Job)-int(t.Attempts)))
	}
	if !r.spares() {
		s.left--
	}
}

func (r *Revision) spares() bool { return r.state >= revisionSparing }

// charge decides what a failure on w costs, by the verdicts from before that failure.
func (p *Policy) charge(now Now, w *Worker, t Try) Charge {
	r := w.revision
	limit := p.MaxAttempts(t.Job)
	amongLast := limit > 0 && limit-int(t.Attempts) <= max(minSpared, limit/2)
	spent := int64((now - max(t.Job.firstAt, r.sparing.since)) / sparePerAttempt)
	switch {
	case limit == 1:
		return Counted
	case w.broken(), w.Paused() && p.anyUnpaused(now):
		return Excused
	case r.spares() && amongLast && spent < r.sparing.left-spareDiscount:
		return Spared
	}
	return Counted
}

// Task identifies a kind of job: it is the CloudEvents type. The zero value is an unknown one.
type Task = unique.Handle[string]

// oneAttemptTasks slows the trials of jobs that have one attempt, because each failure ends such a job.
// A handler gives its limit only with a failure, so the limit is assumed for the whole task.
type oneAttemptTasks struct {
	tasks  map[Task]bool
	trials probeSchedule
}

func (s *oneAttemptTasks) learn(task Task, maxAttempts int32) {
	if maxAttempts != 1 {
		delete(s.tasks, task)
		return
	}
	if s.tasks == nil || len(s.tasks) == maxOneAttemptTasks {
		s.tasks = map[Task]bool{}
	}
	s.tasks[task] = true
}

func (p *Policy) hasOneAttempt(task Task) bool {
	return p.cfg.MaxAttempts == 1 || p.oneAttempt.tasks[task]
}

// Withholds reports whether a job of that task must not be a sample of r or the trial of a key now.
func (p *Policy) Withholds(now Now, r *Revision, task Task) bool {
	due := r.spares() && p.OneAttemptTrialDue(now)
	return p.hasOneAttempt(task) && !due
}

// OneAttemptTrialDue reports whether a job with one attempt may be a trial now.
func (p *Policy) OneAttemptTrialDue(now Now) bool { return p.oneAttempt.trials.due(now) }

// CountOneAttemptTrial delays the next such trial. It does not wait for the end of this one, which may
// run for hours.
func (p *Policy) CountOneAttemptTrial(now Now) {
	p.oneAttempt.trials.waitFor(now, max(probeFirst, 2*p.oneAttempt.trials.wait))
}

// AllRevisionsSpare reports whether the flow has available workers, and all their revisions spare
// attempts. Any job that starts now is then likely to fail.
func (p *Policy) AllRevisionsSpare(now Now) bool {
	return slices.ContainsFunc(p.workers, func(w *Worker) bool { return w.available(now) }) &&
		!p.anyAvailable(now, func(w *Worker) bool { return !w.revision.spares() })
}
