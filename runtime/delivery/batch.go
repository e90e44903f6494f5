package delivery

import (
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// batch is what one ApplyBatch carries, and what its result proves.
type batch struct {
	cursor  int64
	stores  []*handshake
	accepts []queue.JobRef
	settles []settleOp
	members []protocol.Incarnation // the list of bound workers, nil if it has not changed

	probe bool // the settlements are a segment of the search for the one that fails
	lone  bool // the settlement is an isolated one

	// A successful write proves that this Controller still owns the queue, and so:
	verify  bool       // that the jobs which a read did not find are lost
	doubted uint64     // that this epoch, which a worker has seen, is not a successor's
	newer   *watermark // that the queue fell behind this watermark

	history []queue.JobAttempt // see causeWaiter.unwritten
}

// settleOp is one write about a stored job: its counters or its end (place settling), each with
// the job's unwritten parts.
type settleOp struct {
	job *job
	end bool
}

func (b batch) handshake() bool { return len(b.stores)+len(b.accepts) > 0 }
func (b batch) empty() bool     { return !b.handshake() && len(b.settles) == 0 }

func (h *handshake) jobBytes() int { return len(h.job.Payload) + h.job.HeaderBytes(0) }

// size counts the bytes of the stores or of the settlements, whichever are more, because a limit
// applies to each kind separately.
func (b batch) size() operationSize {
	stores, settles := 0, 0
	for _, h := range b.stores {
		stores += h.jobBytes()
	}
	for _, op := range b.settles {
		if u := op.job.unwritten; u != nil {
			settles += u.bytes + u.historyBytes
		}
	}
	return operationSize{rows: len(b.stores) + len(b.accepts) + len(b.settles), bytes: max(stores, settles)}
}

// head returns the first handshake operations that fit into limit; one store always fits. If the
// whole batch was written, the queue knows all their ids, and so ignores the outdated cursor.
func (b batch) head(limit operationSize) batch {
	n := 0
	for bytes := 0; n < min(len(b.stores), limit.rows); n++ {
		bytes += b.stores[n].jobBytes()
		if bytes > limit.bytes && n > 0 {
			break
		}
	}
	return batch{stores: b.stores[:n], accepts: b.accepts[:min(len(b.accepts), limit.rows-n)]}
}

// after returns what follows a head of b, or nil if nothing does or b is nil.
func (b *batch) after(head batch) *batch {
	if b == nil || len(b.stores)+len(b.accepts) == len(head.stores)+len(head.accepts) {
		return nil
	}
	return &batch{cursor: b.cursor, stores: b.stores[len(head.stores):], accepts: b.accepts[len(head.accepts):]}
}

// stage names the step that a failing batch failed at.
func (b batch) stage() Stage {
	switch {
	case len(b.stores) > 0:
		return StageStore
	case len(b.accepts) > 0:
		return StageAccept
	default:
		return StageConfirm
	}
}

// renew makes a write of counters current again after it failed.
func (op settleOp) renew() {
	if !op.end && op.job.unsettled() {
		op.job.dirty = true
	}
}

// current reports whether the write is still needed. Counters of a job that has ended are not.
func (op settleOp) current() bool {
	if op.end {
		return op.job.place == settling
	}
	return op.job.dirty && op.job.unsettled()
}

// unsettled reports whether the job is at a worker or in the backlog.
func (j *job) unsettled() bool { return j.place == bound || j.Queued() }

func (op settleOp) isEnd() bool { return op.end }

// write returns the batch as the queue takes it, and marks the counters in it as written.
func (b batch) write() queue.Batch {
	w := queue.Batch{Cursor: b.cursor, Accepts: b.accepts, Workers: b.members, History: slices.Clone(b.history)}
	if len(b.stores) > 0 {
		w.Stores = make([]queue.StoreRequest, len(b.stores))
		for i, h := range b.stores {
			w.Stores[i] = queue.StoreRequest{Job: h.job, Digest: h.digest, Schedule: h.schedule, Submitter: h.submitter}
			if h.replacement != nil {
				w.Stores[i].Replaces = &h.replacement.Replacement
			}
		}
	}
	for _, op := range b.settles {
		j := op.job
		if j.unwritten != nil {
			j.unwritten.addTo(&w, op)
		}
		switch {
		case !op.end:
			if j.recounted {
				w.Attempts = append(w.Attempts, queue.AttemptRecord{
					JobRef: j.Ref(), Attempts: int(j.Attempts), Uncounted: int(j.Uncounted), LastReason: j.reason, Started: j.drained,
				})
			}
			j.dirty = false
		case j.cancel == cancelFinal:
			w.Cancels = append(w.Cancels, queue.Cancel{JobRef: j.Ref(), Final: true, Audit: j.takeCancelAudit()})
		case j.dead:
			w.DeadLetters = append(w.DeadLetters, queue.DeadLetterRequest{JobRef: j.Ref(), Attempts: int(j.Attempts), Reason: j.reason})
		default:
			if w.Confirms == nil {
				w.Confirms = make([]queue.JobRef, 0, len(b.settles))
			}
			w.Confirms = append(w.Confirms, j.Ref())
		}
	}
	return w
}
