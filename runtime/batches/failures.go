package batches

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Failures is the run of failed attempts since a batch's last success. It includes those that a pause
// keeps out of their job's count.
type Failures struct {
	Count int64     `json:"count"`
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// Job is the id of the last job that was retried after one of them, or empty.
	Job string `json:"job,omitempty"`
}

// Failed reports whether an attempt has failed. A rejection is no failure.
func Failed(a queue.Attempt) bool {
	return a.Outcome == protocol.Nacked || a.Outcome == protocol.Abandoned || a.Outcome == protocol.Inadmissible
}

// countFailures must precede the refresh of the members. Their changes have no order, so a success
// among them ends the run.
func (x *transaction) countFailures(members []membership, changes map[string]change) {
	for _, m := range members {
		c, run := changes[m.ID], &m.batch.Failures
		if c.failures == 0 {
			continue
		}
		if run.Count == 0 {
			run.First = x.now
		}
		run.Count, run.Last = run.Count+c.failures, x.now
		if !c.deadLettered {
			run.Job = m.ID
		}
	}
}
