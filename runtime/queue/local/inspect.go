package local

import (
	"context"
	"math"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// history returns nothing for a damaged history.
func (read attachmentReader) history(seq int64) []queue.Attempt {
	value, _ := read(kindHistory.key(seq))
	history, _ := ledger.DecodeHistory(value)
	return history
}

// checkpoint returns nothing for a damaged checkpoint: the job then starts from its beginning.
func (read attachmentReader) checkpoint(e *ledger.Entry) []byte {
	if e.Settled() {
		return nil
	}
	value, _ := read(kindCheckpoint.key(e.StoreSeq))
	return slices.Clone(value)
}

// Inspect implements queue.FeatureQueue.
func (q *Queue) Inspect(ctx context.Context, messageID string) (queue.JobDetails, bool, error) {
	details, err := readView(ctx, q, func(v *view) (queue.JobDetails, error) {
		v = v.locked()
		e, ok, err := v.ByID(messageID)
		if !ok || err != nil || e.Forgotten() {
			return queue.JobDetails{}, err
		}
		read := attachmentReader(v.attachment)
		return queue.JobDetails{
			JobInfo: e.Info(), Submitter: e.Details.Value().Submitter,
			History: e.History(read.history(e.StoreSeq)), CheckpointBytes: len(read.checkpoint(&e)),
		}, nil
	})
	return details, details.MessageID != "", err
}

// DescribeJobs implements queue.FeatureQueue.
func (q *Queue) DescribeJobs(ctx context.Context, seqs []int64) ([]queue.JobInfo, error) {
	seqs = slices.Clone(seqs)
	return readView(ctx, q, func(v *view) ([]queue.JobInfo, error) {
		infos := make([]queue.JobInfo, len(seqs))
		var inTree []int
		for i, seq := range seqs {
			if r := v.row(seq); r == nil {
				inTree = append(inTree, i)
			} else if !r.deleted {
				infos[i] = r.Info()
			}
		}
		t, err := v.tree()
		if err != nil {
			return nil, err
		}
		for _, i := range inTree {
			if e, ok, err := t.entry(seqKey(seqs[i])); err != nil {
				return nil, err
			} else if ok {
				infos[i] = e.Info()
			}
		}
		return infos, nil
	})
}

// ScanJobs implements queue.FeatureQueue. A scan for one status reads only that status's bucket.
func (q *Queue) ScanJobs(ctx context.Context, scan queue.JobScan) ([]queue.JobInfo, int64, error) {
	buckets := []bucket{rows, tombs, dead}
	if scan.Status != "" {
		buckets = []bucket{bucketOf(ledger.StatusOf(scan.Status))}
	}
	maxChanged := queue.MaxScan
	if scan.Key == "" && scan.Type == "" { // one page needs no more, and each is a copy
		maxChanged = min(maxChanged, max(scan.Limit, 0)+1)
	}
	var next int64
	jobs, err := readView(ctx, q, func(v *view) (jobs []queue.JobInfo, err error) {
		changed := v.selectRows(maxChanged, func(r *row) bool {
			return r.StoreSeq > scan.After && (!r.fresh || slices.Contains(buckets, bucketOf(r.Status)))
		})
		horizon := int64(math.MaxInt64) // beyond it, changed is incomplete
		if len(changed) == maxChanged {
			horizon = changed[len(changed)-1].StoreSeq
			next = horizon
		}
		entries, err := v.merge(buckets, changed, scan.After)
		defer entries.stop()
		for examined, last := 0, scan.After; err == nil; examined++ {
			var e ledger.Entry
			e, err = entries.next()
			if e.StoreSeq == 0 || e.StoreSeq > horizon {
				break
			}
			if examined == queue.MaxScan || len(jobs) >= scan.Limit {
				next = last
				break
			}
			last = e.StoreSeq
			if e.Matches(scan) {
				jobs = append(jobs, e.Info())
			}
		}
		return jobs, err
	})
	if err != nil {
		return nil, 0, err
	}
	return jobs, next, nil
}
