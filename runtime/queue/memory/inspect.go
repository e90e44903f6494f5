package memory

import (
	"context"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// Inspect implements queue.FeatureQueue.
func (q *Queue) Inspect(ctx context.Context, messageID string) (details queue.JobDetails, ok bool, err error) {
	err = q.read(ctx, func() {
		var e ledger.Entry
		e, ok, _ = q.rows.ByID(messageID) // the table cannot fail
		ok = ok && !e.Forgotten()
		if ok {
			details = queue.JobDetails{
				JobInfo: e.Info(), Submitter: e.Details.Value().Submitter,
				History: e.History(q.rows.histories.get(e.StoreSeq)), CheckpointBytes: len(q.rows.checkpoints.bySeq[e.StoreSeq]),
			}
		}
	})
	return details, ok, err
}

// DescribeJobs implements queue.FeatureQueue.
func (q *Queue) DescribeJobs(ctx context.Context, seqs []int64) ([]queue.JobInfo, error) {
	jobs := make([]queue.JobInfo, len(seqs))
	err := q.read(ctx, func() {
		for i, seq := range seqs {
			if e, ok, _ := q.rows.BySequence(seq); ok {
				jobs[i] = e.Info()
			}
		}
	})
	return jobs, err
}

// ScanJobs implements queue.FeatureQueue.
func (q *Queue) ScanJobs(ctx context.Context, scan queue.JobScan) (jobs []queue.JobInfo, next int64, err error) {
	err = q.read(ctx, func() {
		examined, last := 0, scan.After
		for e := range q.rows.entries(scan.After) {
			if len(jobs) >= scan.Limit || examined == queue.MaxScan {
				next = last
				return
			}
			examined, last = examined+1, e.StoreSeq
			if e.Matches(scan) {
				jobs = append(jobs, e.Info())
			}
		}
	})
	return jobs, next, err
}
