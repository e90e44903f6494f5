package delivery

import (
	"cmp"
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// claims takes a worker's claims. It returns the claimed jobs that are now in the binding, and the
// claims that the worker need not repeat. A claim without a valid ticket, or about a job that has
// moved on, changes nothing and counts as dropped.
func (r *recovery) claims(now Now, b *binding, claims []protocol.Claim) ([]protocol.Adopted, []protocol.ClaimRef) {
	if len(claims) == 0 {
		return nil, nil
	}
	var resumed []*job
	var ended []protocol.ClaimRef
	unknown := ResolveClaims{PodUID: b.pod.uid, BindingID: b.id}
	for _, claim := range claims {
		in, proven := r.tickets.prove(b.pod.uid, claim)
		if claim.State == protocol.ClaimLost {
			ended = append(ended, claim.Ref()) // it counts once, proven or not
		}
		if !proven {
			r.drop("claim-ticket")
			continue
		}
		j := r.jobs.find(queue.JobRef(claim.Ref()))
		switch {
		case j != nil:
			r.claim(now, b, j, claim, in != r.jobs.lives[j.Seq])
			if j.binding == b {
				resumed = append(resumed, j)
			}
		case claim.State == protocol.ClaimConfirmed && claim.StoreSeq <= r.cursor:
			r.addClaim(&unknown, r.resultOf(queue.JobRef(claim.Ref()), claim.Output, claim.Reason))
		}
	}
	b.unresolved = unknown
	r.resolveNext(b)
	return r.describeAdopted(b, resumed), ended
}

// resolveNext asks the host about a worker's claims of ended jobs, with one request at a time.
func (r *recovery) resolveNext(b *binding) {
	if len(b.unresolved.Refs) > 0 && !b.resolving {
		b.resolving = true
		r.emit(b.unresolved)
		b.unresolved = ResolveClaims{}
	}
}

func (r *recovery) describeAdopted(b *binding, resumed []*job) []protocol.Adopted {
	slices.SortFunc(resumed, func(x, y *job) int { return cmp.Compare(x.workerSeq, y.workerSeq) })
	resumed = slices.Compact(resumed)
	adopted := make([]protocol.Adopted, len(resumed))
	for i, j := range resumed {
		adopted[i] = protocol.Adopted{
			WorkerSeq: j.workerSeq, StoreSeq: j.Seq, MessageID: j.Body.MessageID, Attempt: j.attempt(), Ticket: r.bindings.ticket(b, j),
		}
	}
	return adopted
}

// claim settles one proven claim of a live job. beforeRedrive says that the job has been a dead letter
// since that try began, so only its success counts.
func (r *recovery) claim(now Now, b *binding, j *job, claim protocol.Claim, beforeRedrive bool) {
	switch claim.State {
	case protocol.ClaimConfirmed:
		if j.place != settling && !r.settler.roomForResult(claim.Output) {
			// The worker settles an adopted job, and repeats that until its result finds room.
			if r.resumeClaimed(b, j, j.attempt(), beforeRedrive); j.binding == b {
				return
			}
		}
		r.finishClaimed(now, b, j, claim.Reason, claim.Output)
	case protocol.ClaimRunning:
		r.resumeClaimed(b, j, claim.Attempt, beforeRedrive)
	case protocol.ClaimLost:
		r.countLost(now, b, j, claim.Attempt, beforeRedrive)
	}
}

// resumeClaimed gives a running job to the worker that runs it. An attempt older than the job's has
// been counted as failed or lost. A newer one was dispatched before a crash that lost the count.
// A worker also claims a try whose outcome was taken, if it has not heard so yet.
func (r *recovery) resumeClaimed(b *binding, j *job, attempt int, beforeRedrive bool) {
	switch {
	case j.binding == b: // the worker has the job already
	case !j.Queued():
		r.drop("claim-moved")
	case attempt < j.attempt(), j.answered && j.last == b.pod.number:
		r.drop("claim-attempt")
	case !b.roomToAdopt():
		r.drop("claim-span")
	default:
		// A queue that counts no deaths leaves a guess: the latest try has ended, so this can be an earlier one.
		mayBeEarlier := j.wasDeadLetter && j.answered
		if beforeRedrive || mayBeEarlier {
			j.earlierTry = true
		}
		r.jobs.withdraw(j)
		r.jobs.unload(j)
		r.bindings.adopt(b, j)
		r.settler.once.adopted(j)
		r.adopted++
	}
}

// finishClaimed completes a job wherever it is: proof that its handler finished outranks whatever
// was planned for it since. b is the binding of the worker that has the proof, or nil.
func (r *recovery) finishClaimed(now Now, b *binding, j *job, reason string, answer *protocol.Output) {
	if j.place == settling {
		if j.dead && !j.finished { // a dead letter is confirmed once it is written
			j.finished = true
			r.settler.keepResult(j, answer, reason)
		}
		return
	}
	r.claimed++
	r.settler.finish(now, b, j, reason, answer)
}

// countLost counts a try whose outcome will never be known, as if its worker had been lost.
func (r *recovery) countLost(now Now, b *binding, j *job, attempt int, beforeRedrive bool) {
	switch {
	case !j.Queued():
		r.drop("claim-moved")
	case attempt != j.attempt(), b.pod.terminating, beforeRedrive:
		r.drop("claim-attempt") // counted by what its worker reported, or older than a redrive
	default:
		r.jobs.withdraw(j)
		j.last = b.pod.number
		j.reason = "the worker's process was lost while it ran the job"
		r.settler.crashed(now, j, b.pod)
	}
}

func (b *binding) roomToAdopt() bool {
	return b.current < protocol.MaxSequence && b.slots.Len() < maxSpan
}

// claimsResolved completes the claimed and unseen jobs whose end the host has found or written.
func (r *recovery) claimsResolved(now Now, ev ClaimsResolved) {
	r.settler.resultsOmitted += uint64(ev.ResultsOmitted)
	for _, ref := range ev.Confirmed {
		if j := r.jobs.find(ref); j != nil {
			r.finishClaimed(now, nil, j, "", nil) // it was redriven meanwhile
			continue
		}
		if ev.Epoch == r.epoch {
			r.settler.uncountDeadLetter(ref.StoreSeq)
		}
		r.claimed++
		reason := ""
		if j := r.takeUnseen(ref); j != nil {
			reason = j.reason
		}
		r.settler.completed(ref, reason)
	}
	for _, ref := range ev.Ended {
		switch j := r.takeUnseen(ref); {
		case j == nil: // nothing waits for this end
		case slices.Contains(ev.Dropped, ref): // dropped before the confirm was written
			r.todo.settled(JobSettled{Ref: ref, DeadLettered: true, Reason: "a person dropped it"})
		case slices.Contains(ev.Cancelled, ref):
			r.todo.settled(JobSettled{Ref: ref, Cancelled: true})
		case slices.Contains(ev.Forgotten, ref):
			r.todo.settled(JobSettled{Ref: ref, Forgotten: true})
		default:
			r.settler.completed(ref, j.reason)
		}
	}
}
