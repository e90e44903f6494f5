package delivery

import (
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

const (
	// maxUnwrittenBytes bounds the results and checkpoints that wait for a write. Workers repeat
	// those that find no room.
	maxUnwrittenBytes = 64 << 20
	// maxUnwrittenHistory likewise bounds the records of attempts. It is separate, so that results and
	// failures do not delay each other.
	maxUnwrittenHistory = 16 << 20
	// attemptOverhead is the memory of a queue.Attempt without its texts.
	attemptOverhead = 208
)

// unwritten is what the next write of a job carries besides its counters or its end. Each part stays
// until a write of it has succeeded, so a failed batch needs no undoing.
type unwritten struct {
	history     []queue.Attempt
	notBefore   time.Time
	runNowAudit string
	cancelAudit *auditLine
	checkpoint  *checkpoint
	result      *queue.JobResult
	started     *bool // see queue.Start

	sent sentParts
	// bytes and historyBytes are its shares of writeBatcher.unwrittenBytes and historyBytes.
	bytes, historyBytes int
}

// sentParts says which parts of an unwritten the latest batch carried.
type sentParts struct {
	history     int
	notBefore   time.Time
	runNowAudit string
	checkpoint  *checkpoint
	started     *bool
	cancel      bool
}

// pending returns the job's unwritten parts, for the caller to add one.
func (j *job) pending() *unwritten {
	if j.unwritten == nil {
		j.unwritten = &unwritten{}
	}
	return j.unwritten
}

// size returns the bytes of the result and the checkpoint, and those of the history.
func (u *unwritten) size() (bytes, history int) {
	for i := range u.history {
		a := &u.history[i]
		history += attemptOverhead + len(a.Reason) + len(a.Output.ContentType) + len(a.Output.Body) + a.Bytes()
	}
	if c := u.checkpoint; c != nil && !c.answered {
		bytes += len(c.data)
	}
	if u.result != nil {
		bytes += len(u.result.Body)
	}
	return bytes, history
}

func (u *unwritten) empty() bool {
	fromTries := len(u.history) > 0 || u.checkpoint != nil || u.result != nil
	rescheduled := !u.notBefore.IsZero()
	cancelled := u.cancelAudit != nil
	return !fromTries && !rescheduled && !cancelled && u.started == nil
}

// addTo puts the unwritten parts of an operation's job into a batch.
func (u *unwritten) addTo(w *queue.Batch, op settleOp) {
	j := op.job
	ref := op.job.Ref()
	u.sent = sentParts{history: len(u.history), notBefore: u.notBefore, runNowAudit: u.runNowAudit}
	for _, attempt := range u.history {
		w.History = append(w.History, queue.JobAttempt{JobRef: ref, Attempt: attempt})
	}
	if !u.notBefore.IsZero() && (!op.end || u.runNowAudit != "") {
		w.Reschedules = append(w.Reschedules, queue.Reschedule{JobRef: ref, NotBefore: u.notBefore, Audit: u.runNowAudit})
	}
	if u.started != nil && !op.end {
		u.sent.started = u.started
		w.Starts = append(w.Starts, queue.Start{JobRef: ref, Started: *u.started})
	}
	// A dead letter keeps its checkpoint for a redrive.
	if c := u.checkpoint; c != nil && !c.answered {
		u.sent.checkpoint = c
		if !op.end || j.dead {
			w.Checkpoints = append(w.Checkpoints, queue.Checkpoint{JobRef: ref, Data: c.data})
		}
	}
	if u.result != nil && j.succeeded() {
		w.Results = append(w.Results, *u.result)
	}
	if u.cancelAudit != nil && !op.end {
		u.sent.cancel = true
		w.Cancels = append(w.Cancels, queue.Cancel{JobRef: ref, Audit: j.takeCancelAudit()})
	}
}

// account updates the totals of unwritten bytes after a change of the job's parts.
func (w *writeBatcher) account(j *job) {
	w.discard(j)
	u := j.unwritten
	u.bytes, u.historyBytes = u.size()
	w.unwrittenBytes += u.bytes
	w.historyBytes += u.historyBytes
}

// discard stops counting the unwritten parts of a job that will not be written again.
func (w *writeBatcher) discard(j *job) {
	if u := j.unwritten; u != nil {
		w.unwrittenBytes -= u.bytes
		w.historyBytes -= u.historyBytes
		u.bytes, u.historyBytes = 0, 0
	}
}

// hasRoom reports whether a result or checkpoint of that size may wait for a write.
func (w *writeBatcher) hasRoom(size int) bool {
	return size == 0 || w.withinResultsShare(w.unwrittenBytes) && w.unwrittenBytes+size <= maxUnwrittenBytes
}

// hasRoomForFailure reports whether another failed or delayed attempt may wait for a write. Such an
// attempt frees its place in the worker's window at once, so nothing else slows a handler that fails fast.
func (w *writeBatcher) hasRoomForFailure() bool {
	return w.withinResultsShare(w.historyBytes) && w.historyBytes <= maxUnwrittenHistory
}

// hasRoomForLog reports whether a log or an input may wait for a write. They get only half of the room
// for history, so that they delay no failure.
func (w *writeBatcher) hasRoomForLog() bool {
	return w.withinResultsShare(2*w.historyBytes) && 2*w.historyBytes <= maxUnwrittenHistory
}

// written takes note that an operation is durable.
func (s *settler) written(now Now, op settleOp) {
	j := op.job
	j.recounted = j.recounted && j.dirty
	if j.unwritten != nil {
		s.partsWritten(j)
	}
	reported := j == s.firstFailing || j == s.latestFailing // packing would drop the failure that Stats reports
	if op.end {
		s.ended(now, j)
	} else if j.backedOff && !reported {
		s.jobs.packRetry(j, s.breakers.policy)
	}
}

func (s *settler) partsWritten(j *job) {
	u := j.unwritten
	sent := u.sent
	u.sent = sentParts{}
	u.history = slices.Delete(u.history, 0, sent.history)
	if u.runNowAudit == sent.runNowAudit {
		u.runNowAudit = ""
	}
	if u.notBefore.Equal(sent.notBefore) && u.runNowAudit == "" {
		u.notBefore = time.Time{}
	}
	if u.started == sent.started { // each change has its own pointer
		u.started = nil
	}
	if sent.checkpoint != nil {
		s.answerCheckpoint(sent.checkpoint, "")
	}
	if sent.cancel {
		s.cancelWritten(j)
	}
	// A body that was read before the checkpoint was written has an older one.
	if c := u.checkpoint; c != nil && c.answered && !j.Loaded() && !slices.Contains(s.fetcher.reading, j) {
		u.checkpoint = nil
	}
	s.writes.account(j)
	if u.empty() {
		j.unwritten = nil
	}
}

// retryAfter returns a job to the backlog for a wait that survives a restart.
func (s *settler) retryAfter(now Now, j *job, why waits.Reason, wait time.Duration) {
	s.storeNotBefore(j, now+wait)
	s.jobs.backOff(j, why, now+wait)
}

func (s *settler) storeNotBefore(j *job, at Now) {
	if s.hasFeatures {
		j.pending().notBefore = s.wall(at)
		s.writes.queueParts(j)
	}
}
