package postgres

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
)

// revisionShift divides flows.turn. The upper bits are the queue's revision, and the lower ones
// count the transactions since: loads, repeats and maintenance, which even an idle flow has. Losing
// those is no regression, and making more of them hides none. Earlier releases only add 1.
const revisionShift = 16

// nextTurn returns the turn that the transaction leaves in the flow's row.
func (t *transaction) nextTurn() int64 {
	others := len(t.audit) + len(t.history) + len(t.checkpoints) + len(t.callbacks) + len(t.delivered) + len(t.metadata)
	changed := others > 0 || slices.ContainsFunc(t.view.order, func(h *trackedEntry) bool { return h.dirty })
	if changed && !t.maintenance {
		return (t.before.turn>>revisionShift + 1) << revisionShift
	}
	return t.before.turn + 1
}

func (f flowRow) position() queue.Position {
	origin := sha256.Sum256(f.secret)
	return queue.Position{Cursor: f.cursor, Revision: f.turn >> revisionShift, Origin: binary.BigEndian.Uint32(origin[:])}
}

// recordCommit records the position after a commit that the server has acknowledged. A commit with an
// unknown outcome does not count, because no caller relies on it.
func (q *Queue) recordCommit(flow flowRow) {
	position := flow.position()
	q.committed.Store(&position)
	q.regressionReported.Store(false)
	if q.guard != nil {
		q.guard.Observe(position)
	}
}

// checkPosition refuses a row that lacks a commit of this process.
func (q *Queue) checkPosition(flow flowRow) error {
	if committed := q.committed.Load(); committed != nil {
		if lost := flow.position().Behind(*committed); lost != nil {
			return lost
		}
	}
	return nil
}

// admit decides whether a Load may continue. Without a guard, a Load accepts a regression that an
// earlier Apply or Load has reported.
func (q *Queue) admit(flow flowRow) error {
	if q.guard != nil {
		return q.guard.Admit(flow.position())
	}
	if err := q.checkPosition(flow); err != nil && !q.regressionReported.Swap(true) {
		return err
	}
	return nil
}
