package failures

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// maxHungWorkers is how many workers the abandoned tries of one job may hold.
const maxHungWorkers = 2

// hangGrace is the longest time that a worker waits for an abandoned handler before it wants a restart.
const hangGrace = time.Minute

// NotIdle is the idle time of a flow in which other jobs run or need a worker.
const NotIdle time.Duration = -1

// Job is what a Policy knows about a job that has failed. It is not stored.
type Job struct {
	count             int
	firstAt, failedAt Now
	streak            streakID        // the latest one that it has failed in
	keyStreak         schedule.Streak // likewise, of its key
	maxAttempts       int32           // the limit that its handler has given last, or 0
	// collateral says that the latest try ended with its worker, or in a crash beside other jobs.
	collateral bool
	// The latest try was dispatched to failedOn at failedSentAt.
	failedOn     *Worker
	failedSentAt Now
	elsewhere    bool      // an earlier try failed on another worker
	hungOn       []*Worker // where abandoned tries may still run
	graceUntil   Now       // the end of the latest try's grace period, if it was abandoned

	// These are for the blameTracker.
	firstSentAt, previousSentAt Now
	firstTook, longestRetry     time.Duration // in the handler
	group                       *failedGroup
	restored                    bool // see RestoredJob
	survivedOutage              bool // see forgetConfirmedOutage

	suspicion suspicion
	crashedOn *Worker // where the suspicion was last raised
	waitUntil Now     // when a suspect may take the last sound worker at the latest
}

// RestoredJob returns a Job of which only the number of failures is known.
func RestoredJob(failures int) Job { return Job{count: failures, restored: true} }

// Failed records a try that was dispatched to w at sentAt. Observe or Policy.Lost must follow.
func (j *Job) Failed(now Now, w *Worker, sentAt Now) {
	if j.count == 0 {
		j.firstAt = now
		j.firstSentAt = sentAt
	}
	j.count++
	j.previousSentAt = j.failedSentAt
	j.elsewhere = j.elsewhere || j.failedOn != nil && j.failedOn != w
	j.failedAt = now
	j.graceUntil = 0
	j.failedOn = w
	j.failedSentAt = sentAt
}

// Observe notes how the worker has settled the try that Failed has recorded.
func (p *Policy) Observe(t Try, s *protocol.Settlement) {
	j := t.Job
	j.collateral = s.SharedCrash
	if s.MaxAttempts > 0 || s.Outcome == protocol.Nacked && !s.Interrupted { // a timeout or crash without a limit says nothing
		j.maxAttempts = s.MaxAttempts
		p.oneAttempt.learn(t.Task, s.MaxAttempts)
	}
	if j.count == 1 {
		j.firstTook = s.Duration
	} else {
		j.longestRetry = max(j.longestRetry, s.Duration)
	}
	w := j.failedOn
	switch {
	case s.Interrupted:
		p.suspect(j, suspected)
		w.doubtedUntil = j.failedAt + probeLag
	case s.Outcome == protocol.Abandoned:
		j.hungOn = slices.DeleteFunc(j.hungOn, func(other *Worker) bool { return other == w || !other.hungOrRestarting(j.failedAt) })
		j.hungOn = append(j.hungOn, w)
		j.graceUntil = j.failedAt + min(s.Duration, hangGrace)
	default:
		j.Survived()
	}
}

// MaxAttempts returns the limit of attempts that applies to the job's latest failure, or 0 for none.
func (p *Policy) MaxAttempts(j *Job) int {
	if j.collateral {
		return p.cfg.MaxAttempts
	}
	return p.OwnLimit(j)
}

// OwnLimit returns the limit for a failure of the job itself: the lower of its flow's and its handler's.
func (p *Policy) OwnLimit(j *Job) int {
	if own := int(j.maxAttempts); own > 0 && (own < p.cfg.MaxAttempts || p.cfg.MaxAttempts == 0) {
		return own
	}
	return p.cfg.MaxAttempts
}

// isLastAttempt also holds beyond the handler's limit, where collateral failures can take a job.
func (p *Policy) isLastAttempt(j *Job, used int32) bool {
	limit := p.OwnLimit(j)
	return limit > 0 && int(used) >= limit-1
}

// Count returns how often the job has failed.
func (j *Job) Count() int { return j.count }

// LongestTry returns the longest time that a failed retry, or else the first try, spent in the handler.
func (j *Job) LongestTry() time.Duration { return cmp.Or(j.longestRetry, j.firstTook) }

// OwnFailures is Count, or 0 while no failure is known to be the job's own: its first two crashes may
// have been caused by another job.
func (j *Job) OwnFailures() int {
	if j.count > 2 || j.suspicion == unsuspected {
		return j.count
	}
	return 0
}

// Restricts reports whether the history may keep a job with that many attempts off some worker.
func (p *Policy) Restricts(j *Job, attempts int32) bool {
	return j.Suspect() || j.HungOn() != nil || p.isLastAttempt(j, attempts) && j.blamesWorker()
}

// Accepts reports whether a job that has failed may run on w. idle is how long no other job has been
// dispatched, or NotIdle.
func (p *Policy) Accepts(now Now, w *Worker, t Try, idle time.Duration) bool {
	j := t.Job
	safeForWorker := w.hasRoomForSuspect(j) && p.MayHang(now, w, j, idle) && p.mayCrash(now, w, j, idle)
	if !safeForWorker {
		return false
	}
	safeForJob := !j.mayStillSucceed(now, w) && !p.risksLastAttempt(w, t) && !p.AvoidsOnLastAttempt(now, w, t)
	return safeForJob
}

// mayStillSucceed reports whether the abandoned try is within its grace period on another worker than w.
// Its late success would complete the job, so a retry beside it could repeat the work.
func (j *Job) mayStillSucceed(now Now, w *Worker) bool {
	return now < j.graceUntil && j.failedOn != w && j.failedOn.hasHungHandler()
}

// blamesWorker reports whether a job may have lost all its attempts to a broken worker: it has failed
// only there, and that worker has finished no newer job.
func (j *Job) blamesWorker() bool {
	return j.failedOn != nil && !j.elsewhere && j.failedOn.provenAt <= j.failedSentAt
}

// risk rates how likely w is to waste an attempt of j.
func (w *Worker) risk(j *Job) int {
	if w == j.failedOn && j.blamesWorker() {
		return math.MaxInt
	}
	return min(w.failuresInARow, failureRun)
}

// AvoidsOnLastAttempt reports whether a job has one attempt left, and stays off w because a worker with
// a lower risk is available, however busy. t.Job is nil if the job's failures are forgotten.
func (p *Policy) AvoidsOnLastAttempt(now Now, w *Worker, t Try) bool {
	j := t.Job
	if j == nil {
		j = &Job{}
	}
	risk := w.risk(j)
	return p.isLastAttempt(j, t.Attempts) && risk > 0 && p.anyAvailable(now, func(other *Worker) bool {
		return other.risk(j) < risk && !other.pausedAlone() && int(t.Size) <= other.status().MaxPayload
	})
}

// KeepsLastAttempt reports whether a job stays off the worker of its latest failure.
func (p *Policy) KeepsLastAttempt(now Now, t Try) bool {
	return t.Job.failedOn != nil && p.AvoidsOnLastAttempt(now, t.Job.failedOn, t)
}

// HungOn returns a worker on which an abandoned try of the job may still run, or nil.
func (j *Job) HungOn() *Worker {
	if i := slices.IndexFunc(j.hungOn, (*Worker).hasHungHandler); i >= 0 {
		return j.hungOn[i]
	}
	return nil
}

// MayHang reports whether the flow can afford another abandoned try of j on w.
// A worker stays held until it is ready again after the restart that the job has caused.
func (p *Policy) MayHang(now Now, w *Worker, j *Job, idle time.Duration) bool {
	hangsOn := func(x *Worker) bool { return slices.Contains(j.hungOn, x) && x.hungOrRestarting(now) }
	hungWorkers := 0
	for _, other := range j.hungOn {
		if hangsOn(other) {
			hungWorkers++
		}
	}
	slots := w.binding.Status().Slots
	if hangsOn(w) && slots.HangPolicy == protocol.HangRestart && now-j.failedAt < hangGrace {
		return false // w would only delay it, which looks like a delay by the handler
	}
	if hungWorkers == 0 || hangsOn(w) {
		return true // a worker never starts a job beside an earlier try of it
	}
	if hungWorkers >= maxHungWorkers {
		return false
	}
	sparesLastSlot := p.cfg.LastSlotAfter > 0 && idle >= p.cfg.LastSlotAfter
	keepsASlot := slots.Total-slots.Hung > 1 && slots.HangPolicy != protocol.HangRestart // a restart takes them all
	return keepsASlot || sparesLastSlot || slices.ContainsFunc(p.workers, func(other *Worker) bool {
		return other != w && other.ready() && !other.pausedAlone() && !hangsOn(other)
	})
}

func (w *Worker) hasHungHandler() bool { return w.binding != nil && w.binding.Status().Slots.Hung > 0 }

func (w *Worker) hungOrRestarting(now Now) bool {
	restarting := !w.ready() && now < w.awaitedUntil
	return w.hasHungHandler() || restarting
}
