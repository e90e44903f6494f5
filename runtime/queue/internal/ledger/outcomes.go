package ledger

import (
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// ResultBytes is what a result counts against queue.ResultBounds.MaxBytes.
func ResultBytes(r *queue.StoredResult) int64 { return queue.ResultOverhead + int64(len(r.Body)) }

// ResultOutside reports whether the oldest result has to go. totals still include it.
func ResultOutside(storedAt time.Time, totals queue.ResultTotals, bounds queue.ResultBounds, now time.Time) bool {
	return totals.Bytes > bounds.MaxBytes || bounds.MaxAge <= 0 || !now.Before(storedAt.Add(bounds.MaxAge))
}

// confirms plans the confirmations, and the results of the jobs that they settle.
func (p *planner) confirms(batch *Batch, plan *Plan) error {
	var results map[queue.JobRef]*queue.JobResult
	if len(batch.results) > 0 {
		results = make(map[queue.JobRef]*queue.JobResult, len(batch.results))
		for i := range batch.results {
			results[batch.results[i].JobRef] = &batch.results[i]
		}
	}
	confirm := func(e *Entry) bool {
		if r := results[e.JobRef]; r != nil && !e.Settled() {
			plan.Results = append(plan.Results, queue.StoredResult{JobResult: *r, Submitter: e.Details.Value().Submitter, StoredAt: p.now})
		}
		return e.settle(Confirmed, p.now)
	}
	for _, ref := range batch.confirms {
		if err := p.update("confirm", ref, confirm); err != nil {
			return err
		}
	}
	return nil
}

// callbacksOf returns a callback for each job whose outcome is new. A job that one batch both
// dead-letters and confirms has only the later outcome.
func callbacksOf(changes []Change, now time.Time) (callbacks []queue.Callback) {
	for i := range changes {
		if e := &changes[i].After; e.Status != Stored && e.Status != changes[i].Before.Status && !changes[i].Forgets() {
			callbacks = append(callbacks, queue.Callback{
				JobRef: e.JobRef, Status: e.Status.String(), Attempts: e.Attempts, Reason: e.Reason,
				Key: e.Details.Value().Schedule.Key, At: now,
			})
		}
	}
	return callbacks
}

// ReadEachResult implements queue.FeatureQueue.ReadResults with a function that reads one result.
func ReadEachResult(ids []string, maxBytes int64, read func(id string) (queue.StoredResult, bool, error)) (results []queue.StoredResult, _ error) {
	var bytes int64
	for _, id := range ids {
		result, ok, err := read(id)
		switch {
		case err != nil:
			return nil, err
		case !ok:
			result = queue.StoredResult{}
		case maxBytes == queue.WithoutBodies:
			result.Body = nil
		}
		results = append(results, result)
		bytes += int64(len(result.Body))
		if maxBytes != queue.WithoutBodies && bytes >= maxBytes {
			break
		}
	}
	return results, nil
}
