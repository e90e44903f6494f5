package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// lastWorkerPause is how long the last open worker serves the other keys after a failing key has
// caused a restart.
const lastWorkerPause = time.Minute

// failingKeys slows the keys whose jobs keep failing. The backlog gives such a key no turns, and this
// part lets one of them at a time rejoin the turns for a trial job. See docs/design/scheduling.md.
type failingKeys struct {
	*env
	jobs   *jobTable
	roster *roster
	pacer  *pacer

	pace     trialPace // runs while a key is failing
	examples keyExamples
	reason   string // of the latest failure of examples.failing
	// lastWorkerAt is when a key whose jobs restart workers may have the last open one. It is 0 until
	// a failing key has caused a restart.
	lastWorkerAt Now
}

func newFailingKeys(e *env, jobs *jobTable, r *roster, p *pacer) *failingKeys {
	f := &failingKeys{env: e, jobs: jobs, roster: r, pacer: p}
	f.pace.init(e)
	return f
}

// failed counts a failed attempt against the job's key. The job has not left its worker yet.
func (f *failingKeys) failed(j *job, outcome protocol.Outcome) {
	worker := j.binding.reported
	hung := outcome == protocol.Abandoned && worker.HangPolicy != protocol.HangDisconnect
	if !f.jobs.backlog.RecordFailure(j.Key, j.history.count == 1, hung) {
		return
	}
	if example := &f.examples.failing; example.hash == j.Key || !f.jobs.backlog.Failing(example.hash) {
		example.choose(j.Key)
		f.reason = protocol.WithoutResponse(j.reason)
	}
	if hung && worker.HangPolicy == protocol.HangRestart {
		f.lastWorkerAt = f.now + lastWorkerPause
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
	switch keys, running, hanging := f.jobs.backlog.FailingKeys(); {
	case keys == 0:
		f.pace.stop(f.env)
		f.lastWorkerAt = 0
	case !f.pace.running():
		f.pace.start(f.env, now)
	case !f.pace.sampleTimer.armed():
		// Abandoned handlers may never end, so they alone hold up only the keys that hang.
		room, idle := running < max(1, f.maxRunning()), running == f.abandoned()
		granted := (room || idle) && f.jobs.backlog.GrantTrial(room && f.mayRestart(now, hanging))
		if !granted && idle {
			f.timers.set(f.pace.sampleTimer, now+f.pace.interval()) // the search is too long for every step
		}
	}
}

// abandoned counts the abandoned handlers that occupy failing keys.
func (f *failingKeys) abandoned() (n int) {
	for _, h := range f.pacer.hung {
		for _, key := range h.keys {
			n += oneIf(f.jobs.backlog.Failing(key))
		}
	}
	return n
}

// mayRestart reports whether the flow can afford one more job that hangs, beside those that may do
// so already. Each can restart a worker, so they get half of the open ones.
func (f *failingKeys) mayRestart(now Now, hanging int) bool {
	if f.lastWorkerAt == 0 {
		return true
	}
	open := 0
	for _, b := range f.roster.ring {
		open += oneIf(b.open())
	}
	return hanging < open/2 || hanging == 0 && open == 1 && now >= f.lastWorkerAt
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
