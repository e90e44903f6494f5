package ledger

import (
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Forgets reports whether the change removes its entry and the job's bytes, as if the job had been
// settled and compacted. A later change of the same plan stores the id again.
func (c *Change) Forgets() bool { return c.After.StoreSeq == 0 }

// EndsResult reports whether the change ends a job without a result. A result that is stored under
// its id is then an earlier job's, and must go: it would be found again once this job is forgotten.
func (c *Change) EndsResult() bool {
	return (c.After.Status == Cancelled || c.After.Status == Dropped) && !c.Before.Settled()
}

// EndsHistory reports whether the change drops a dead letter, whose history must go with its payload.
func (c *Change) EndsHistory() bool { return c.After.Status == Dropped && !c.Before.Settled() }

// replace forgets the entry with index n if it is the one that a submission replaces, and reports
// whether it did. The repeat of a batch finds the new sequence, and so replaces nothing.
func (p *planner) replace(n int, r *protocol.Replacement, plan *Plan) bool {
	c := &p.touched[n]
	old := &c.After
	if r == nil || c.New() || old.StoreSeq != r.StoreSeq || old.Status != StatusOf(r.Status) || old.Status == Confirmed {
		return false
	}
	plan.Audit = append(plan.Audit, p.auditLine(queue.AuditReplace, old.JobRef, r.Audit)...)
	p.forgotten = append(p.forgotten, old.StoreSeq)
	c.After, p.altered[n] = Entry{MessageID: old.MessageID}, true
	return true
}
