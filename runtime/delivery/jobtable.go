package delivery

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/backlog"
	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// jobTable finds the live jobs, accounts for the payloads in memory, and ends back-offs on time.
type jobTable struct {
	*env

	backlog *backlog.Backlog[*job]
	// byID has every live job, except those that the backlog Holds without their id.
	byID   map[string]*job
	memory int64 // bytes of payloads, checkpoints and headerBytes
	// headerBytes is the part of memory that countHeaders has added.
	headerBytes int64
	// startedOnce has the sequences of the jobs with queue.Row.Started, as soon as that is to be written.
	startedOnce map[int64]bool
	// backedOff counts the jobs of byID that have been in a back-off.
	backedOff int

	deadLetters  int64 // in the queue
	lives        lives
	releaseTimer *timer
	unloadTimer  *timer

	optionsSeen
	// parked has the jobs that were delayed for each reason, until they start, end or are packed.
	parked [waits.Reasons]map[*job]bool
	// requested jobs start as soon as a slot is free.
	requested []queue.JobRef
}

// optionsSeen says which options the flow's jobs have had.
type optionsSeen struct {
	// ordered is set once a job had a priority, a key or an expiry.
	ordered bool
}

func (o *optionsSeen) note(m *backlog.Meta) { o.ordered = o.ordered || m.HasOptions() }

const (
	// catchUpInterval lets other events in while many jobs become due or expire at once.
	catchUpInterval = 100 * time.Microsecond
	// unloadAfter is how long, at least, a waiting job with options keeps its payload in memory.
	unloadAfter = 10 * time.Second
)

func newJobTable(e *env) *jobTable {
	t := &jobTable{env: e, releaseTimer: newDeadline()}
	for why := range t.parked {
		t.parked[why] = map[*job]bool{}
	}
	t.unloadTimer = newTimer(func(Now) { t.unloadIdle() })
	t.reset(0)
	return t
}

// reset empties the table for a load, and returns the jobs that it had by id.
func (t *jobTable) reset(deadLetters int64) map[string]*job {
	before := t.byID
	for _, j := range before {
		t.backlog.Vacate(j)
	}
	t.backlog = backlog.New(func() *job { return new(job) })
	t.configure()
	t.byID = make(map[string]*job, len(before))
	t.startedOnce = map[int64]bool{}
	t.memory = 0
	t.headerBytes = 0
	t.deadLetters = deadLetters
	t.backedOff = 0
	return before
}

// configure passes the configuration and the clock to the backlog.
func (t *jobTable) configure() {
	t.backlog.SetLimits(t.keyLimits())
	t.backlog.ExpireRetries(t.cfg.ExpireRetries)
	t.backlog.SetClock(t.started, t.now)
}

func (e *env) keyLimits() schedule.Limits {
	return schedule.Limits{
		PerKey: e.cfg.KeyConcurrency, Strict: e.cfg.StrictKeys, SkipDeadLetters: e.cfg.SkipDeadLetters,
		MaxJobs: e.cfg.KeyMaxJobs, WakeAhead: e.cfg.WakeAhead,
	}
}

// named returns the live job that is known under a MessageID, or nil.
func (t *jobTable) named(messageID string) *job { return t.byID[messageID] }

// find returns the live job of a ref, or nil.
func (t *jobTable) find(ref queue.JobRef) *job {
	if j := t.byID[ref.MessageID]; j != nil && j.Seq == ref.StoreSeq {
		return j
	}
	j := t.backlog.Find(ref)
	if j != nil && !j.Packed() {
		t.byID[ref.MessageID] = j
	}
	return j
}

// live reports whether a job has not ended. One without an id has never left the backlog.
func (t *jobTable) live(j *job) bool { return j.Body.MessageID == "" || t.byID[j.Body.MessageID] == j }

// identify gives an unpacked job its id.
func (t *jobTable) identify(j *job, messageID string) {
	t.backlog.Identify(j, messageID)
	t.byID[messageID] = j
}

// add takes a job that was just stored, with or without its payload.
func (t *jobTable) add(j *job) {
	t.note(&j.Meta)
	if t.backlog.Add(j) {
		t.track(j)
	}
}

// track enters a job and counts its payload.
func (t *jobTable) track(j *job) {
	t.byID[j.Body.MessageID] = j
	t.note(&j.Meta)
	t.backedOff += oneIf(j.backedOff)
	t.countHeaders(j)
	t.memory += j.memory()
}

// memory returns what the job's content takes of the memory budget.
func (j *job) memory() int64 {
	if !j.Loaded() {
		return 0
	}
	return int64(j.Size+j.headerBytes) + int64(len(j.Body.Checkpoint))
}

// forget removes a job that has ended or was packed, and lets the next job of its key start.
func (t *jobTable) forget(j *job) {
	if j.dead {
		t.backlog.AddDeadLetter(j.asDeadLetter())
	}
	t.backlog.Vacate(j)
	delete(t.byID, j.Body.MessageID)
	delete(t.lives, j.Seq)
	j.place = nowhere
	t.unpark(j)
	t.backedOff -= oneIf(j.backedOff)
}

// withdraw takes a job that find returned out of the backlog.
func (t *jobTable) withdraw(j *job) {
	t.backlog.Remove(j)
	t.trackWithdrawn(j)
}

// discard is withdraw for a job that is to end without a start, so that its key keeps its turn.
func (t *jobTable) discard(j *job) {
	t.backlog.Discard(j)
	t.trackWithdrawn(j)
}

func (t *jobTable) trackWithdrawn(j *job) {
	t.unpark(j)
	t.byID[j.Body.MessageID] = j // a packed job was not there yet
}

// requeue returns a job to the backlog.
func (t *jobTable) requeue(j *job) {
	j.place = nowhere
	t.backlog.Requeue(j)
}

// park returns a job to the backlog that must not run before due, unless its reason ends sooner.
func (t *jobTable) park(j *job, why waits.Reason, due Now) {
	t.unpark(j)
	j.place = nowhere
	t.backlog.Delay(j, why, due)
	t.parked[why][j] = true
}

func (t *jobTable) unpark(j *job) { delete(t.parked[j.Wait], j) }

// parkedFor returns the jobs that are parked for a reason, oldest first.
func (t *jobTable) parkedFor(why waits.Reason) []*job {
	if len(t.parked[why]) == 0 { // most steps ask
		return nil
	}
	return slices.SortedFunc(maps.Keys(t.parked[why]), func(a, b *job) int { return cmp.Compare(a.Seq, b.Seq) })
}

// oldestParked returns the first job of parkedFor that matches, or nil.
func (t *jobTable) oldestParked(why waits.Reason, matches func(*job) bool) (oldest *job) {
	for j := range t.parked[why] {
		if (oldest == nil || j.Seq < oldest.Seq) && matches(j) {
			oldest = j
		}
	}
	return oldest
}

// release makes parked jobs due, except for the back-off that their task has declared.
func (t *jobTable) release(jobs ...*job) {
	for _, j := range jobs {
		t.unpark(j)
		due := t.now
		if j.history != nil {
			due = max(due, j.history.notBefore)
		}
		t.moveDelayed(j, due)
	}
}

// backOff is park for a job that has been tried.
func (t *jobTable) backOff(j *job, why waits.Reason, due Now) {
	t.park(j, why, due)
	t.backedOff += oneIf(!j.backedOff)
	j.backedOff = true
}

// moveDelayed gives a delayed job another due time, and reports whether it was delayed.
func (t *jobTable) moveDelayed(j *job, due Now) bool {
	if !j.Delayed() {
		return false
	}
	t.withdraw(j)
	j.EndHold()
	t.park(j, waits.Backoff, due)
	return true
}

// releaseDelayed makes the jobs runnable whose delay is over.
func (t *jobTable) releaseDelayed(now Now) {
	t.backlog.Release(now)
	t.boundRetries()
}

// armTimers must end each step that may have changed the backlog.
func (t *jobTable) armTimers(now Now) {
	switch at, ok := t.backlog.NextDeadline(); {
	case !ok:
		t.timers.stop(t.releaseTimer)
	case at > now:
		t.timers.set(t.releaseTimer, at)
	case !t.releaseTimer.armed() || t.releaseTimer.at > now+catchUpInterval:
		t.timers.set(t.releaseTimer, now+catchUpInterval)
	}
	if t.backlog.Resident() > 0 && !t.unloadTimer.armed() {
		t.timers.set(t.unloadTimer, now+unloadAfter)
	}
}

// unloadIdle frees the memory of the jobs with options that have waited since its previous call.
func (t *jobTable) unloadIdle() {
	if t.phase != PhaseRunning { // the load expects the jobs that were in memory when it began
		return
	}
	t.backlog.UnloadIdle(t.evict)
}

// evict drops the payload of a job that stays in the index, and its id too if it is packed.
func (t *jobTable) evict(j *job, packed bool) {
	t.unload(j)
	if packed && t.byID[j.Body.MessageID] == j {
		delete(t.byID, j.Body.MessageID)
	}
}

// fill gives a job that is being fetched the body that was read.
func (t *jobTable) fill(j *job, body protocol.Job) {
	if j.Body.MessageID == "" {
		t.identify(j, body.MessageID)
	}
	t.backlog.FinishRead(j, body)
	j.checkpointBytes = int32(len(j.withCheckpoint(body).Checkpoint))
	t.countHeaders(j)
	t.memory += j.memory()
}

// unload drops the payload of a job outside the backlog from memory.
func (t *jobTable) unload(j *job) {
	t.memory -= j.memory()
	t.headerBytes -= int64(j.headerBytes)
	j.headerBytes = 0
	j.Unload()
}

// holds implements Controller.Holds.
func (t *jobTable) holds(ref queue.JobRef) (queue.JobRef, bool) {
	if j := t.named(ref.MessageID); j != nil {
		return j.Ref(), true
	}
	if t.backlog.Holds(ref.StoreSeq) {
		return ref, true
	}
	return queue.JobRef{}, false
}

// setAside delays a waiting job at no cost in attempts, and frees its payload.
func (t *jobTable) setAside(j *job, why waits.Reason, until Now) {
	t.backlog.Take(j)
	t.unload(j)
	t.park(j, why, until)
}
