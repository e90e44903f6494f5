package delivery

import "github.com/workpulling/workpulling/runtime/protocol"

// failingKeys slows the keys whose jobs keep failing. The backlog gives such a key no turns, and this
// part lets one of them at a time rejoin the turns for a trial job. See docs/design/scheduling.md.
type failingKeys struct {
	*env
	jobs   *jobTable
	roster *roster

	pace   trialPace // runs while a key is failing
	reason string    // of the latest failure of a failing key
}

func newFailingKeys(e *env, jobs *jobTable, r *roster) *failingKeys {
	f := &failingKeys{env: e, jobs: jobs, roster: r}
	f.pace.init(e)
	return f
}

func (f *failingKeys) failed(j *job) {
	if f.jobs.backlog.RecordFailure(j.Key, j.history.count == 1) {
		f.reason = protocol.WithoutResponse(j.reason)
	}
}

// succeeded ends the failures of the job's key. Other failing keys may have had the same cause, so
// the next trial follows at once.
func (f *failingKeys) succeeded(j *job) {
	if f.jobs.backlog.RecordSuccess(j.Key) {
		f.timers.stop(f.pace.sampleTimer)
	}
}

// grantTrial lets a failing key start a job, if a trial is due.
func (f *failingKeys) grantTrial(now Now) {
	switch keys, running := f.jobs.backlog.FailingKeys(); {
	case keys == 0:
		f.pace.stop(f.env)
	case !f.pace.running():
		f.pace.start(f.env, now)
	case f.pace.sampleTimer.armed(), running > 0 && running >= f.maxRunning():
	case !f.jobs.backlog.GrantTrial() && running == 0:
		f.timers.set(f.pace.sampleTimer, now+f.pace.interval()) // the search is too long for every step
	}
}

// maxRunning returns how many slots the failing keys may take. Their jobs may fail only at their
// timeout, so a quarter of the slots is left to the other keys.
func (f *failingKeys) maxRunning() int { return f.roster.slots() * 3 / 4 }

// dispatched counts a job against the pace if it is a trial.
func (f *failingKeys) dispatched(now Now, j *job) {
	if f.jobs.backlog.UseTrial(j.Key) {
		f.pace.spend(f.env, now)
	}
}
