package delivery

import (
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// resultLimit returns the size of the largest result that is kept, or 0 if none is.
func (e *env) resultLimit() int {
	if !e.hasFeatures {
		return 0
	}
	return min(e.cfg.MaxResultBytes, protocol.MaxResultBytes)
}

func (e *env) keepsResults() bool { return e.resultLimit() > 0 }

func (e *env) keepsCallbacks() bool {
	return e.cfg.Callbacks && e.hasFeatures
}

// resultOf returns what is stored of a successful attempt's answer. If that is nil, reason may say why.
func (e *env) resultOf(ref queue.JobRef, answer *protocol.Output, reason string) queue.JobResult {
	if answer == nil && reason != "" {
		return queue.JobResult{JobRef: ref, Omitted: queue.OmittedByHandler.WithDetail(reason)}
	}
	if answer == nil {
		return queue.JobResult{JobRef: ref, Omitted: queue.OmittedByWorker}
	}
	result := queue.JobResult{JobRef: ref, Output: answer.Clip(protocol.Confirmed, e.cfg.MaxResultBytes)}
	if result.Size > int64(len(result.Body)) {
		result.Omitted = queue.OmittedTooLarge
	}
	return result
}

// roomFor reports whether what a settlement carries can be held until it is written.
func (s *settler) roomFor(m *protocol.Settlement) bool {
	if m.Outcome == protocol.Confirmed {
		return s.roomForResult(m.Output)
	}
	return m.Outcome == protocol.HandedBack || s.writes.hasRoomForFailure()
}

// roomForResult reports whether a result, which may be nil, can be held until it is written.
func (s *settler) roomForResult(answer *protocol.Output) bool {
	return answer == nil || s.writes.hasRoom(min(len(answer.Body), s.resultLimit()))
}

// keepResult holds the answer of a job's success for its confirm, if the flow keeps results.
func (s *settler) keepResult(j *job, answer *protocol.Output, reason string) {
	if s.keepsResults() {
		result := s.resultOf(j.Ref(), answer, reason)
		j.pending().result = &result
		s.writes.account(j)
	}
}

// recordAttempt adds the try that has just ended on p to the job's history. Call it before the try
// is counted. A plain job's first success is left out, so that it costs no write.
func (s *settler) recordAttempt(now Now, j *job, p *pod, m protocol.Settlement) {
	if m.OutOfMemory {
		p.outOfMemoryUntil = now + outOfMemoryFor
	}
	s.reportAttempt(now, j, p, &m)
	firstSuccess := m.Outcome == protocol.Confirmed && !j.hasHistory && j.Attempts == 0
	recordsSuccesses := s.keepsResults() || s.cfg.History.Any()
	plain := firstSuccess && !recordsSuccesses
	if plain || !s.hasFeatures {
		return
	}
	attempt := queue.Attempt{
		Number: j.attempt(), Duration: min(max(m.Duration, 0), maxAttemptDuration), Outcome: m.Outcome, Reason: j.reason,
		Worker: p.worker.PodName,
	}
	if m.Duration == 0 && j.sentAt > 0 { // the worker did not tell
		attempt.Duration = now - j.sentAt
	}
	attempt.StartedAt = s.wall(now - attempt.Duration)
	if m.Outcome == protocol.Delayed {
		attempt.Reason = protocol.ClipReason(m.Reason) // without the filler that j.reason may have
	}
	if m.Output != nil && m.Outcome != protocol.Confirmed {
		attempt.Output = m.Output.Clip(m.Outcome, 0)
	}
	if s.cfg.History.Any() {
		attempt.Parts = s.keptParts(now, j, &m)
	}
	if endedWithWorker(j, m) && s.causes.deferAttempt(j, p, attempt) {
		j.hasHistory = true
		return
	}
	u := j.pending()
	if len(u.history) == queue.MaxHistory {
		u.history = slices.Delete(u.history, 0, 1)
		u.sent.history = max(0, u.sent.history-1)
	}
	u.history = append(u.history, attempt)
	j.hasHistory = true
	s.writes.account(j)
	s.writes.queueParts(j)
}

// maxAttemptDuration keeps a worker's wrong duration from giving a start that no queue can store.
const maxAttemptDuration = 365 * day

// result returns what keepResult holds of a finished job.
func (j *job) result() queue.JobResult {
	if u := j.unwritten; u != nil && u.result != nil {
		return *u.result
	}
	return queue.JobResult{JobRef: j.Ref(), Omitted: queue.OmittedByWorker}
}

// answer returns the arguments with which keepResult would hold the job's result again.
func (j *job) answer() (_ *protocol.Output, reason string) {
	result := j.result()
	if kind, detail := result.Omitted.Split(); kind == queue.OmittedByWorker || kind == queue.OmittedByHandler {
		return nil, detail
	}
	return &result.Output, j.reason
}

// addClaim adds a finished job to a request to confirm dead letters.
func (e *env) addClaim(a *ResolveClaims, result queue.JobResult) {
	a.Epoch = e.epoch
	a.Refs = append(a.Refs, result.JobRef)
	a.Callbacks = e.keepsCallbacks()
	if e.keepsResults() {
		a.Results = append(a.Results, result)
	}
}

// resolveFinished asks the host to confirm finished jobs that may be dead letters.
func (e *env) resolveFinished(jobs ...*job) {
	var a ResolveClaims
	for _, j := range jobs {
		e.addClaim(&a, j.result())
	}
	e.emit(a)
}
