package delivery

import (
	"cmp"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/delivery/internal/revisions"
)

func (br *breakers) recordSuccess(r *failures.Revision, j *job) {
	r.Outcomes.Succeed()
	if j.history != nil {
		for other := range br.policy.Revisions() {
			other.Outcomes.SucceedElsewhere(j.Seq)
		}
	}
}

// rolloutReport returns Stats.Rollouts, and reuses the memory of the previous one.
func (c *Controller) rolloutReport(previous revisions.Report) revisions.Report {
	report := revisions.Report{Records: previous.Records[:0]}
	for r := range c.breakers.policy.Revisions() {
		report.Records = append(report.Records, r.Outcomes.Record(c.now, r.Pool, r.Name))
	}
	slices.SortFunc(report.Records, func(a, b revisions.Record) int {
		return cmp.Or(cmp.Compare(a.Pool, b.Pool), cmp.Compare(a.Revision, b.Revision))
	})
	for _, b := range c.roster.ring {
		if !b.draining {
			continue
		}
		for j := range b.runningJobs() {
			if report.AwaitedJobs == nil {
				report.AwaitedJobs = map[string]string{}
			}
			report.AwaitedJobs[b.worker.PodUID] = j.Ref().MessageID
			break
		}
	}
	return report
}
