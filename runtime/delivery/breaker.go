package delivery

import (
	"cmp"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// revision is one revision of a pool and its circuit breaker. The breaker opens after
// breakerFailures failures in a row, of at least breakerJobs jobs, unless a few keys explain them.
// Its workers then hand back what they have not started and get only probes and samples. Few of
// those cost an attempt, and any success closes the breaker. See docs/design/delivery.md.
type revision struct {
	pool, name string
	bindings   int
	idleAt     Now // when the last binding ended
	executions Executions

	failures int     // since the last success
	failed   []int64 // some of the store sequences that failed, without repeats
	reason   string  // of the latest failure
	rejects  int     // since the last success

	// These say whether keys explain the failures.
	keyless         int                // failures of jobs without a key
	failedKeys      []protocol.KeyHash // some of the keys that failed and were not failing yet
	keysWorkOutside bool               // another revision has since succeeded with one of those

	attempts attemptLimit // active while every job fails

	successes int  // since the last failure, samples excluded
	succeeded bool // ever
	provenAt  Now  // when the newest job that succeeded was dispatched
	// Until trustedUntil, failures of jobs up to trustedSeq are blamed on the jobs.
	trustedUntil Now
	trustedSeq   int64

	trialPace
	misses    int   // samples that failed in a row
	following int64 // while recovering, the store sequence of the latest sample; otherwise 0

	open        bool
	pauseReason string
	tries       int // probes that failed
	due         bool
	prober      *binding // chosen for the probe that is due
	probe       *job     // given to the prober and not settled
	timer       *timer
}

type revisionKey struct{ pool, name string }

const (
	breakerFailures = schedule.FailureRun
	breakerJobs     = schedule.FailedJobs
	// breakerKeys is how many different keys must fail before the app is blamed instead of them.
	breakerKeys = 10
	// trustFor is how long a success amid failures keeps the breaker closed.
	trustFor = 5 * time.Second
	// probeFirst is the pause before the first probe; it doubles up to probeLast with each one that fails.
	probeFirst = time.Second
	probeLast  = time.Minute
	// idleRevisions and idleRevisionFor bound how many revisions without a binding are remembered, and for how long.
	idleRevisions   = 64
	idleRevisionFor = time.Hour
)

// breakers holds the circuit breakers of all revisions, and limits the free demand of their
// bindings accordingly.
type breakers struct {
	*env
	jobs   *jobTable
	pacer  *pacer
	roster *roster
	keys   *failingKeys

	revisions map[revisionKey]*revision
	paused    []*revision // those whose breaker is open
	pauses    uint64      // see Stats
}

// refresh gives the roster the free demand that a binding has and its breaker allows.
func (br *breakers) refresh(now Now, b *binding) {
	br.choose(now, b)
	br.roster.setFree(b, br.freeDemand(now, b))
}

func (br *breakers) freeDemand(now Now, b *binding) int {
	return br.admitsBytes(b, br.pacer.admits(now, b, b.freeDemand(now, br.cfg.MaxWindow)))
}

// join counts a binding under the revision of its worker.
func (br *breakers) join(b *binding) {
	key := revisionKey{b.worker.Pool, b.worker.Revision}
	r := br.revisions[key]
	if r == nil {
		r = &revision{pool: key.pool, name: key.name}
		r.init(br.env)
		r.timer = newTimer(func(now Now) {
			r.due = true
			br.seekProber(now, r)
		})
		br.revisions[key] = r
	}
	r.bindings++
	b.revision = r
}

// leave takes a binding out of its revision. A probe that ends with its worker has said nothing, but may be what ended it.
func (br *breakers) leave(now Now, b *binding, f fate) {
	r := b.revision
	r.bindings--
	if r.prober == b {
		probing := r.probe != nil
		r.prober, r.probe = nil, nil
		if probing && f == lost {
			r.tries++
		}
		if probing {
			br.armProbe(now, r)
		} else if r.open {
			br.seekProber(now, r)
		}
	}
	if r.bindings == 0 {
		r.idleAt = now
		br.forgetRevisions(now)
	}
}

// forgetRevisions is the end of revisions that no worker has any more.
func (br *breakers) forgetRevisions(now Now) {
	var idle []*revision
	for _, r := range br.revisions {
		if r.bindings == 0 {
			idle = append(idle, r)
		}
	}
	slices.SortFunc(idle, func(a, b *revision) int {
		return cmp.Or(cmp.Compare(a.idleAt, b.idleAt), cmp.Compare(a.pool, b.pool), cmp.Compare(a.name, b.name))
	})
	for i, r := range idle {
		if now-r.idleAt > idleRevisionFor || len(idle)-i > idleRevisions {
			br.resume(now, r)
			delete(br.revisions, revisionKey{r.pool, r.name})
		}
	}
}

// excuses reports whether a failure of the job on r costs it no attempt. Without keys and priorities,
// the probes are chosen to spread the attempts. With them, the scheduler chooses the jobs.
func (br *breakers) excuses(now Now, r *revision, j *job) bool {
	if br.jobs.ranked {
		return r.attempts.excuses(now, j.Attempts)
	}
	return r.open && r.probe != j
}

// judge learns from a settlement.
func (br *breakers) judge(now Now, r *revision, j *job, outcome protocol.Outcome) {
	switch outcome {
	case protocol.Confirmed:
		br.succeed(now, r, j)
		return
	case protocol.Rejected:
		r.rejects++
		r.reason = protocol.WithoutResponse(j.reason)
		br.timers.stop(r.sampleTimer) // a reject ends its job, so it needs no rate limit
	case protocol.Nacked, protocol.Abandoned, protocol.Inadmissible:
		r.countFailure(j, br.jobs.backlog.Failing(j.Key))
		if !r.open || !br.hasSoundPeer(r, anyPool) {
			br.keys.failed(j, outcome)
		}
	case protocol.HandedBack, protocol.Delayed: // no handler has failed
	}
	failed := isFailure(outcome)
	if r.probe == j {
		r.tries += oneIf(failed)
		r.prober, r.probe = nil, nil
		br.armProbe(now, r)
	}
	if !failed {
		return
	}
	if r.misses += oneIf(j.sampled); r.misses >= breakerFailures {
		br.follow(now, r, 0)
	}
	switch trusted := now < r.trustedUntil && j.Seq <= r.trustedSeq; {
	case r.open || trusted:
	case br.looksBroken(r):
		br.pause(now, r)
	case r.keepsFailing():
		r.attempts.start(now)
	}
	for _, paused := range slices.Clone(br.paused) { // r may have been the sound peer of one of them
		if !br.looksBroken(paused) {
			br.resume(now, paused)
		}
	}
}

// countFailure counts a failure against the revision, unless the revision has succeeded with a job
// that it got after j first failed.
func (r *revision) countFailure(j *job, keyIsFailing bool) {
	r.reason = protocol.WithoutResponse(j.reason)
	if j.history.firstAt < r.provenAt {
		return
	}
	r.failures++
	r.successes = 0
	if len(r.failed) < breakerJobs && !slices.Contains(r.failed, j.Seq) {
		r.failed = append(r.failed, j.Seq)
	}
	switch {
	case j.Key == 0:
		r.keyless++
	case !keyIsFailing && len(r.failedKeys) < breakerKeys && !slices.Contains(r.failedKeys, j.Key):
		r.failedKeys = append(r.failedKeys, j.Key)
	}
}

func (r *revision) keepsFailing() bool {
	return r.failures >= breakerFailures && len(r.failed) >= breakerJobs
}

// keysExplain reports whether the failures of r can be those of a few keys. A revision that has
// never succeeded, where another of its pool has, may be a broken rollout whatever the keys.
func (br *breakers) keysExplain(r *revision) bool {
	if r.keyless >= breakerFailures || len(r.failedKeys) >= breakerKeys || r.keysWorkOutside {
		return false
	}
	for _, other := range br.revisions {
		if !r.succeeded && other.pool == r.pool && other.succeeded {
			return false
		}
	}
	return true
}

// keySucceeded ends the failures of the job's key, and takes that excuse from the revisions where it failed.
func (br *breakers) keySucceeded(j *job) {
	br.keys.succeeded(j)
	if len(br.revisions) == 1 {
		return
	}
	for _, r := range br.revisions {
		r.keysWorkOutside = r.keysWorkOutside || slices.Contains(r.failedKeys, j.Key)
	}
}

// looksBroken reports whether the evidence is against r. Rejects count only against a revision
// that never succeeded, while another revision of its pool does the work.
func (br *breakers) looksBroken(r *revision) bool {
	return r.keepsFailing() && !br.keysExplain(r) ||
		r.rejects >= breakerFailures && !r.succeeded && br.hasSoundPeer(r, samePool)
}

type peerScope bool

const (
	anyPool  peerScope = true
	samePool peerScope = false
)

// hasSoundPeer reports whether another revision has workers and is known to finish jobs.
func (br *breakers) hasSoundPeer(r *revision, scope peerScope) bool {
	for _, peer := range br.revisions {
		if peer != r && (scope == anyPool || peer.pool == r.pool) &&
			peer.bindings > 0 && peer.succeeded && !peer.open && peer.rejects < breakerFailures {
			return true
		}
	}
	return false
}

// succeed closes the breaker. A success amid failures shows that the jobs are at fault, so the
// revision is trusted for a while, or until the run of bad jobs is over.
func (br *breakers) succeed(now Now, r *revision, j *job) {
	if j.sampled || r.failures >= breakerFailures && now < r.trustedUntil {
		r.trustedUntil, r.trustedSeq = now+trustFor, br.cursor
	} else if r.successes++; r.successes >= breakerFailures {
		r.trustedUntil = 0
	}
	r.failures, r.failed, r.rejects, r.misses = 0, r.failed[:0], 0, 0
	r.keyless, r.failedKeys, r.keysWorkOutside, r.attempts = 0, r.failedKeys[:0], false, attemptLimit{}
	if j.Key != 0 {
		br.keySucceeded(j)
	}
	r.succeeded, r.provenAt = true, max(r.provenAt, j.sentAt)
	wasOpen := r.open
	br.resume(now, r)
	if !j.sampled || br.jobs.ranked {
		br.follow(now, r, 0)
	} else if wasOpen && br.jobs.backlog.HasUntried() {
		br.follow(now, r, j.Seq)
	}
}

// resume closes the breaker if it is open.
func (br *breakers) resume(now Now, r *revision) {
	if !r.open {
		return
	}
	r.open, r.due, r.tries, r.prober, r.probe = false, false, 0, nil, nil
	br.paused = slices.DeleteFunc(br.paused, func(other *revision) bool { return other == r })
	br.timers.stop(r.timer)
	r.stop(br.env)
	r.attempts = attemptLimit{}
	br.refreshRevision(now, r)
}

func (br *breakers) refreshRevision(now Now, r *revision) {
	br.eachOf(r, func(b *binding) { br.refresh(now, b) })
}

// pause opens the breaker.
func (br *breakers) pause(now Now, r *revision) {
	r.open, r.pauseReason = true, r.reason
	r.tries, r.following = 0, 0
	br.paused = append(br.paused, r)
	r.start(br.env, now)
	r.attempts.start(now)
	br.pauses++
	br.armProbe(now, r)
	br.eachOf(r, func(b *binding) {
		br.refresh(now, b)
		if n := b.unstarted(); n > 0 && b.conn != nil {
			br.toWorker(b.conn.conn, handBack(b, n))
		}
	})
}

func (br *breakers) armProbe(now Now, r *revision) {
	r.due = false
	br.timers.set(r.timer, now+backoff(br.random, probeFirst, probeLast, r.tries+1))
}

// seekProber looks for a worker that could take the probe. Where there is none, the first that gets demand becomes it.
func (br *breakers) seekProber(now Now, r *revision) {
	br.eachOf(r, func(b *binding) {
		if r.prober == nil {
			br.refresh(now, b)
		}
	})
}

// choose makes a binding with capacity the prober, or releases one that has lost it.
func (br *breakers) choose(now Now, b *binding) {
	r := b.revision
	if !r.open || r.probe != nil {
		return
	}
	switch able := b.canProbe(now, br.cfg.MaxWindow); {
	case able && r.due && r.prober == nil:
		r.prober = b
	case !able && r.prober == b:
		r.prober = nil
		br.seekProber(now, r)
	}
}

// admits is how much of a binding's capacity its revision lets it use.
func (r *revision) admits(b *binding, capacity int) int {
	switch {
	case r.following > 0: // prefetched bad jobs would delay the samples
		return min(capacity, b.trialSlots())
	case !r.open:
		return capacity
	case r.prober == b && r.probe == nil:
		return min(capacity, 1)
	}
	return 0
}

// eachOf looks at every binding, so it is for what happens once in a while.
func (br *breakers) eachOf(r *revision, do func(*binding)) {
	for _, b := range br.roster.ring {
		if b.revision == r {
			do(b)
		}
	}
}

// RevisionStats describes a paused revision of a pool.
type RevisionStats struct {
	Pool, Revision string
	// Failures in a row, and the reason of the latest.
	Failures int
	Reason   string
}

func (br *breakers) pausedRevisions() []RevisionStats {
	var paused []RevisionStats
	for _, r := range br.paused {
		if r.bindings > 0 {
			paused = append(paused, RevisionStats{Pool: r.pool, Revision: r.name, Failures: r.failures + r.rejects, Reason: r.reason})
		}
	}
	slices.SortFunc(paused, func(a, b RevisionStats) int {
		return cmp.Or(cmp.Compare(a.Pool, b.Pool), cmp.Compare(a.Revision, b.Revision))
	})
	return paused
}

// keyTrouble returns Stats.FailingKeys and Stats.KeyFailure. Keys with too few jobs to be slowed count
// too, while a revision fails every job and is not paused.
func (br *breakers) keyTrouble() (keys int, reason string) {
	keys, _, _ = br.jobs.backlog.FailingKeys()
	if keys > 0 {
		return keys, br.keys.reason
	}
	unslowed, reason := br.unslowedKeys()
	return len(unslowed), reason
}

// unslowedKeys returns the keys that have failed on a revision which fails every job and is not paused.
func (br *breakers) unslowedKeys() (keys []protocol.KeyHash, reason string) {
	if counts := br.jobs.backlog.KeyCounts(); counts.Scheduled+counts.Blocked+counts.Runnable+counts.Occupied == 0 {
		return nil, ""
	}
	for _, b := range br.roster.ring {
		if r := b.revision; r.attempts.active() && !r.open && len(r.failedKeys) > len(keys) {
			keys, reason = r.failedKeys, r.reason
		}
	}
	return keys, reason
}

// wantsSample reports whether a sample is due. None is while another revision does the work.
func (br *breakers) wantsSample(r *revision) bool {
	return r.bindings > 0 && !r.sampleTimer.armed() && !br.hasSoundPeer(r, anyPool)
}

// follow starts the recovery of r at a store sequence, or ends it if seq is 0.
func (br *breakers) follow(now Now, r *revision, seq int64) {
	if r.following != seq {
		r.following = seq
		br.jobs.backlog.ForgetSample()
		br.refreshRevision(now, r)
	}
}
