package delivery

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// A submission can replace an earlier job of its id. The queue forgets that job and stores the new one
// in one write. If the earlier job waits, it is settling as cancelled meanwhile, so that nothing starts
// it and a strict key waits for it. It returns to the backlog unless the write has replaced it.

// replacement is the part of a handshake that replaces a job.
type replacement struct {
	protocol.Replacement
	waiting *job             // the earlier job, while it is kept out of the backlog
	due     Now              // the end of its delay, or 0
	byWall  bool             // that delay follows the wall clock
	key     protocol.KeyHash // of the earlier job, until the replacement has ended
	written bool
	dropped bool // the host has reported the earlier job, a dead letter, as dropped meanwhile
}

// rememberedLetters bounds settler.replacedLetters and formerLetters. A report of a drop follows the replacement
// within a few retries of the host.
const rememberedLetters = 4096

// unblocksKey reports whether r, which may be nil, takes the place of a key's dead letter.
func unblocksKey(r *protocol.Replacement) bool {
	return r != nil && r.Status == queue.StatusDeadLettered && r.Place != 0
}

// mustWait says why a job cannot be replaced just now, or is empty.
func (s *settler) mustWait(j *job, r *protocol.Replacement) string {
	switch {
	case (j != nil) != (r.Status == queue.StatusStored):
		return "the job to replace has just changed its state"
	case s.replacedLetters[r.StoreSeq] != nil:
		return "another replacement of the job is being stored"
	case j == nil || j.place == bound:
		return ""
	case j.place == settling || j.cancel != notCancelled || j.dirty || j.unwritten != nil:
		return "a change of the job to replace is being stored"
	case s.barrier.mayBeClaimed(j):
		return "a worker may still run the job to replace, because the producer has restarted"
	}
	return ""
}

// beginReplacement takes the job that a submission replaces out of the backlog. It returns nil if a
// worker holds that job, so that the submission is an ordinary repeat, and a reason to try again later.
func (s *settler) beginReplacement(m *protocol.Produced) (_ *replacement, retry string) {
	j := s.jobs.find(queue.JobRef{MessageID: m.Job.MessageID, StoreSeq: m.Replaces.StoreSeq})
	if retry := s.mustWait(j, m.Replaces); retry != "" || j != nil && j.place == bound {
		return nil, retry
	}
	unfinished := j != nil || m.Replaces.Status == queue.StatusDeadLettered
	keepsPlaceInName := unfinished && m.Replaces.Unique != 0
	keepsPlace := s.cfg.StrictKeys || keepsPlaceInName
	if m.Replaces.Merge && j != nil {
		m.Schedule = s.mergedSchedule(j, *m.Schedule)
	} else if keepsPlace && m.Schedule != nil {
		m.Schedule = new(*m.Schedule)
		m.Schedule.Place = m.Replaces.Place
	}
	r := &replacement{Replacement: *m.Replaces, waiting: j}
	if r.Status == queue.StatusDeadLettered {
		if len(s.replacedLetters)%rememberedLetters == 0 {
			maps.DeleteFunc(s.replacedLetters, func(_ int64, earlier *replacement) bool { return earlier.written })
		}
		s.replacedLetters[r.StoreSeq] = r
	}
	if j == nil {
		return r, ""
	}
	if j.Delayed() {
		r.due = j.Due()
		r.byWall = j.Indexed()
	}
	r.key = j.Key
	s.jobs.backlog.BeginRemoval(r.key)
	s.jobs.withdraw(j)
	s.jobs.unload(j)
	j.place = settling
	j.cancel = cancelFinal
	s.settling++
	s.replacing[j] = r
	return r, ""
}

// followClock keeps the times of the jobs that are out of the backlog when the wall clock steps.
func (s *settler) followClock(step time.Duration) {
	for _, r := range s.replacing {
		if r.byWall {
			r.due -= step
		}
	}
}

// replaced ends the earlier job, now that the new one is stored.
func (s *settler) replaced(now Now, r *replacement) {
	r.written = true
	switch j := r.waiting; {
	case j != nil:
		delete(s.replacing, j)
		j.merged = r.Merge
		s.ended(now, j)
		r.waiting = nil
	// The queue also stores a replacement whose dead letter has left, once it has forgotten the id.
	case r.Status == queue.StatusDeadLettered && !s.formerLetters[r.StoreSeq]:
		s.forgetDeadLetter(r.StoreSeq)
	}
}

// uncountDeadLetter notes that a job is no dead letter any more.
func (s *settler) uncountDeadLetter(seq int64) {
	s.jobs.deadLetters--
	if len(s.formerLetters) == rememberedLetters {
		clear(s.formerLetters)
	}
	s.formerLetters[seq] = true
}

func (s *settler) forgetDeadLetter(seq int64) {
	s.uncountDeadLetter(seq)
	s.jobs.backlog.RemoveDeadLetter(seq)
}

// deferDrop reports whether a replacement decides what became of a dead letter that the host reports
// as dropped. After a failed write, the host cannot tell a letter that it has dropped from one that
// was replaced.
func (s *settler) deferDrop(seq int64) bool {
	r := s.replacedLetters[seq]
	if r != nil {
		r.dropped = true
	}
	return r != nil
}

// endReplacement returns the earlier job to the backlog, unless it was replaced. r may be nil.
func (s *settler) endReplacement(r *replacement) {
	if r == nil {
		return
	}
	if !r.written {
		s.undoReplacement(r)
	}
	s.jobs.backlog.EndRemoval(r.key)
	r.key = 0
}

func (s *settler) undoReplacement(r *replacement) {
	if s.replacedLetters[r.StoreSeq] == r {
		delete(s.replacedLetters, r.StoreSeq)
		if r.dropped {
			s.forgetDeadLetter(r.StoreSeq)
		}
	}
	if r.waiting == nil {
		return
	}
	j := r.waiting
	delete(s.replacing, j)
	r.waiting = nil
	j.cancel = notCancelled
	s.settling--
	if r.due != 0 {
		s.jobs.park(j, j.Wait, r.due)
	} else {
		s.jobs.requeue(j)
	}
}

// undoReplacements ends a session. The order is fixed, because it decides the turns of the keys.
func (s *settler) undoReplacements() {
	bySeq := func(a, b *replacement) int { return cmp.Compare(a.StoreSeq, b.StoreSeq) }
	for _, r := range slices.SortedFunc(maps.Values(s.replacing), bySeq) {
		s.endReplacement(r)
	}
	clear(s.replacedLetters) // the load counts the dead letters again
}
