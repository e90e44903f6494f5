// Package revisions records what each revision of a pool has done for a flow. The operator paces
// rollouts by it. It has no effect on delivery.
package revisions

import (
	"slices"
	"time"
)

// These limits are part of the wire message RevisionRecord.
const (
	maxFailedJobs = 10
	steadyAfter   = 2 * time.Minute
)

// Report is what rollouts need from one producer.
type Report struct {
	Records []Record
	// AwaitedJobs has the oldest running job of each draining worker, by pod UID.
	AwaitedJobs map[string]string
}

// Record has the fields of the wire message RevisionRecord.
type Record struct {
	Pool, Revision                       string
	FailedJobs                           int
	Succeeded, FinishedElsewhere, Steady bool
}

// Outcomes accumulates one revision's Record. Jobs are named by their store sequence.
type Outcomes struct {
	failed                       []int64
	changedAt                    time.Duration
	succeeded, finishedElsewhere bool
}

// NewOutcomes returns the Outcomes of a revision whose first worker joins now.
func NewOutcomes(now time.Duration) Outcomes { return Outcomes{changedAt: now} }

// Succeed notes a success of the revision.
func (o *Outcomes) Succeed() {
	*o = Outcomes{succeeded: true, failed: o.failed[:0], changedAt: o.changedAt}
}

// SucceedElsewhere notes a success of another revision.
func (o *Outcomes) SucceedElsewhere(job int64) {
	o.finishedElsewhere = o.finishedElsewhere || slices.Contains(o.failed, job)
}

// Fail notes a failure of the revision.
func (o *Outcomes) Fail(now time.Duration, job int64) {
	if len(o.failed) < maxFailedJobs && !slices.Contains(o.failed, job) {
		o.failed = append(o.failed, job)
		o.changedAt = now
	}
}

// Record summarizes the outcomes.
func (o *Outcomes) Record(now time.Duration, pool, revision string) Record {
	return Record{
		Pool: pool, Revision: revision, FailedJobs: len(o.failed),
		Succeeded: o.succeeded, FinishedElsewhere: o.finishedElsewhere, Steady: now-o.changedAt >= steadyAfter,
	}
}
