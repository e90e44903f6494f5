package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// scanAccepted reads an entry, whether the flow's row has it as accepted, and further columns.
func scanAccepted(row pgx.CollectableRow, rest ...any) (ledger.Entry, error) {
	var accepted bool
	e, err := scanEntryAnd(row, append([]any{&accepted}, rest...)...)
	e.Accepted = e.Accepted || accepted && !e.Settled()
	return e, err
}

func scanOnlyAccepted(row pgx.CollectableRow) (ledger.Entry, error) { return scanAccepted(row) }

// infoOf leaves out when a job was confirmed. For most jobs only the table settlements has that,
// which has no index by sequence.
func infoOf(e ledger.Entry) queue.JobInfo {
	if e.Status == ledger.Confirmed {
		e.Since = time.Time{}
	}
	return e.Info()
}

// Inspect implements queue.FeatureQueue.
func (q *Queue) Inspect(ctx context.Context, messageID string) (queue.JobDetails, bool, error) {
	found, err := collect(ctx, q, func(row pgx.CollectableRow) (d queue.JobDetails, _ error) {
		var history [][]byte
		e, err := scanAccepted(row, &history, &d.CheckpointBytes)
		d.JobInfo, d.Submitter, d.History = infoOf(e), e.Details.Value().Submitter, e.History(unsealHistory(e.StoreSeq, history))
		return d, err
	}, q.sql.inspect, q.flow, []byte(messageID))
	if err != nil || len(found) == 0 || found[0].Forgotten {
		return queue.JobDetails{}, false, err
	}
	return found[0], true, nil
}

// DescribeJobs implements queue.FeatureQueue.
func (q *Queue) DescribeJobs(ctx context.Context, seqs []int64) ([]queue.JobInfo, error) {
	found, err := collect(ctx, q, scanOnlyAccepted, q.sql.describe, q.flow, seqs)
	if err != nil {
		return nil, err
	}
	bySeq := make(map[int64]queue.JobInfo, len(found))
	for _, e := range found {
		bySeq[e.StoreSeq] = infoOf(e)
	}
	jobs := make([]queue.JobInfo, len(seqs))
	for i, seq := range seqs {
		jobs[i] = bySeq[seq]
	}
	return jobs, nil
}

// ScanJobs implements queue.FeatureQueue. The server filters by status and key, and also sends the last job
// that it may examine, which says where to continue.
func (q *Queue) ScanJobs(ctx context.Context, scan queue.JobScan) (jobs []queue.JobInfo, next int64, _ error) {
	status := ledger.StatusOf(scan.Status)
	if status == 0 && scan.Status != "" {
		return nil, 0, nil
	}
	sql, key := q.sql.scanIDs, []byte{}
	switch status {
	case ledger.Stored:
		sql = q.sql.scanJobs
	case ledger.DeadLettered:
		sql = q.sql.scanDead
	default:
	}
	if scan.Key != "" {
		key = codec.AppendText(nil, scan.Key)
	}
	var exhausted bool
	found, err := collect(ctx, q, func(row pgx.CollectableRow) (ledger.Entry, error) { return scanAccepted(row, &exhausted) },
		sql, q.flow, scan.After, int16(status), key, max(scan.Limit, 0), queue.MaxScan)
	if err != nil || len(found) == 0 {
		return nil, 0, err
	}
	for i := range found {
		if found[i].Matches(scan) {
			jobs = append(jobs, infoOf(found[i]))
		}
	}
	if exhausted || len(found) == scan.Limit {
		next = found[len(found)-1].StoreSeq
	}
	return jobs, next, nil
}
