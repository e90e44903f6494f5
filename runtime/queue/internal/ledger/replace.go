package ledger

import (
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// replace removes the entry with index n if it is forgotten, or is the one that a submission replaces, and
// reports whether it did. The repeat of a batch finds the new sequence, and so replaces nothing.
func (p *planner) replace(n int, r *protocol.Replacement, plan *Plan) bool {
	c := &p.touched[n]
	old := &c.After
	if !old.Forgotten() {
		if r == nil || c.New() || old.StoreSeq != r.StoreSeq || old.Status != StatusOf(r.Status) || old.Status == Confirmed {
			return false
		}
		plan.Audit = append(plan.Audit, p.auditLine(queue.AuditReplace, old.JobRef, r.Audit)...)
	}
	p.forgotten = append(p.forgotten, old.StoreSeq)
	c.After, p.altered[n] = Entry{MessageID: old.MessageID}, true
	return true
}
