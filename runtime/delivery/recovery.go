package delivery

import (
	"maps"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery/internal/backlog"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// recovery reconciles the Controller's jobs with what happened outside its session: with the rows
// of a load, with redriven dead letters, and with the claims of workers (claims.go).
type recovery struct {
	*env
	tickets  *tickets
	jobs     *jobTable
	writes   *writeBatcher
	bindings *bindingSet
	settler  *settler

	// unseen are finished jobs whose confirm was not written when a load found no row for them, and
	// another writer may have owned the queue in between.
	unseen []*job

	adopted, claimed uint64 // see Stats
}

// restore rebuilds the job table from a load. Jobs of an earlier session keep what only this
// Controller knows: payloads in memory, back-offs, and settlements that are not durable yet. alone
// says that no other writer has loaded the queue since that session.
func (r *recovery) restore(now Now, rows *PackedRows, state queue.State, alone bool) {
	before := r.jobs.reset(state.DeadLetters)
	if !alone {
		clear(r.settler.formerLetters) // they may be dead letters again
	}
	whole := rows.unpack(before)
	r.jobs.lives = rows.lives
	r.jobs.backlog.RestorePacked(&rows.packed)
	r.jobs.backlog.RestoreIndexed(rows.indexed)
	r.jobs.ordered = r.jobs.ordered || rows.options.ordered
	for _, seq := range rows.started {
		r.jobs.setStarted(seq, true)
	}
	for _, row := range whole {
		r.restoreRow(before[row.id], row, alone)
	}
	for _, parked := range r.jobs.parked {
		maps.DeleteFunc(parked, func(j *job, _ bool) bool { return !r.jobs.live(j) })
	}
	r.writes.filterSettlements(func(op settleOp) bool {
		id := op.job.Body.MessageID
		if r.jobs.named(id) == op.job {
			return true
		}
		if op.end && before[id] == op.job {
			r.rowGone(now, op.job, alone)
		}
		return false
	})
	for _, dead := range state.DeadKeys {
		r.jobs.backlog.AddDeadLetter(deadLetterOf(dead))
	}
	r.settler.restoreCancels(now, rows.cancelled)
	r.resolveUnseen(now)
}

// restoreRow restores a row whose id was in memory as j. j is nil if it ended during the load.
func (r *recovery) restoreRow(j *job, row wholeRow, alone bool) {
	switch {
	case j == nil || j.Seq != row.Seq:
		j = newJobOf(row.Meta, protocol.Job{MessageID: row.id})
		r.jobs.backlog.SetNotBefore(j, row.notBefore)
	case !alone && (j.place != settling || j.dead):
		// The job may have been redriven under the other writer, so its failures no longer count, and
		// it may have a newer checkpoint. A success still holds.
		old := j
		j = newJobOf(row.Meta, protocol.Job{MessageID: row.id})
		j.dispatched = old.dispatched
		j.last = old.last
		r.jobs.backlog.SetNotBefore(j, row.notBefore)
	}
	if u := j.unwritten; u != nil && u.started != nil {
		r.jobs.setStarted(j.Seq, *u.started)
	}
	j.Retrying = j.Retrying || row.Retrying
	if j.Guards.Task != row.Guards.Task {
		j.Guards = row.Guards
	}
	j.Size = row.Size
	j.Attempts = max(j.Attempts, row.Attempts)
	j.Uncounted = max(j.Uncounted, row.Uncounted)
	if j.place != settling {
		r.jobs.backlog.Restore(j)
	} else {
		r.jobs.backlog.Occupy(j)
	}
	r.jobs.track(j)
}

// rowGone handles a settling job that the load did not restore. If nobody else has written, its end
// was written after all. Otherwise a confirmed job may be the other writer's dead letter by now,
// which the host has to find out. A dead letter is the other writer's to report.
func (r *recovery) rowGone(now Now, j *job, alone bool) {
	replaced := r.jobs.named(j.Body.MessageID) != nil
	if !replaced && alone {
		r.jobs.track(j)
		if j.dead {
			r.jobs.deadLetters-- // counted by the load, and again by ended
		}
		r.settler.ended(now, j)
		r.jobs.backlog.RemoveDeadLetter(j.Seq) // the load lists it, unless it has been dropped
		return
	}
	r.settler.abandon(j)
	if !replaced && j.succeeded() {
		r.unseen = append(r.unseen, j)
	}
}

// resolveUnseen asks the host, once for each load, what became of the unseen jobs.
func (r *recovery) resolveUnseen(now Now) {
	for _, j := range slices.Clone(r.unseen) {
		if back := r.jobs.find(j.Ref()); back != nil { // redriven under another writer
			r.finishUnseen(now, back)
		}
	}
	if len(r.unseen) > 0 {
		r.resolveFinished(r.unseen...)
	}
}

// finishUnseen confirms a job that is stored again, if it is one of the unseen jobs.
func (r *recovery) finishUnseen(now Now, j *job) {
	if finished := r.takeUnseen(j.Ref()); finished != nil {
		answer, reason := finished.answer()
		r.finishClaimed(now, nil, j, reason, answer)
	}
}

// takeUnseen removes a job from the unseen ones and returns it, or nil.
func (r *recovery) takeUnseen(ref queue.JobRef) *job {
	i := slices.IndexFunc(r.unseen, func(j *job) bool { return j.Ref() == ref })
	if i < 0 {
		return nil
	}
	j := r.unseen[i]
	r.unseen = slices.Delete(r.unseen, i, i+1)
	return j
}

// redriven takes a dead letter back among the stored jobs. During a load there is nothing to do:
// either the load sees the job, or the redrive was fenced and did not happen.
func (r *recovery) redriven(now Now, row queue.Row) {
	if r.phase != PhaseRunning {
		return
	}
	switch old := r.jobs.named(row.MessageID); {
	case old == nil && r.jobs.backlog.Holds(row.StoreSeq):
		return
	case old == nil: // the usual case: no live job has this id
	case old.Seq == row.StoreSeq && old.place == settling && old.dead:
		r.settler.ended(now, old) // it was redriven, so its dead letter is durable
	default:
		return
	}
	r.settler.uncountDeadLetter(row.StoreSeq)
	j := newJobOf(backlog.MetaOfRow(row), protocol.Job{MessageID: row.MessageID})
	if t := r.settler.limiter.byName[row.Type]; t != nil {
		j.Guards.Task = t.id
	}
	r.jobs.lives.note(row)
	j.earlierTry = true
	j.wasDeadLetter = true
	j.redriven = true
	j.hasHistory = true
	r.jobs.track(j)
	r.jobs.requeue(j)
	if r.settler.breakers.policy.AllRevisionsSpare(now) { // otherwise many jobs of a failing key could pass the others
		r.jobs.request(j.Ref())
	}
	r.jobs.backlog.RemoveDeadLetter(j.Seq)
	r.finishUnseen(now, j)
}

// deadLetterGone unblocks the key and the name of a dead letter that was dropped, superseded or confirmed.
func (r *recovery) deadLetterGone(now Now, ref queue.JobRef) {
	j := r.jobs.named(ref.MessageID)
	sameJob := j != nil && j.Seq == ref.StoreSeq
	becomingDeadLetter := sameJob && j.place == settling && j.dead
	if becomingDeadLetter && j.asDeadLetter().Matters() {
		r.settler.ended(now, j) // the answer to its write is still on its way
	}
	r.jobs.backlog.RemoveDeadLetter(ref.StoreSeq)
}
