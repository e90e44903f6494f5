package console

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/selection"
	"github.com/workpulling/workpulling/internal/kube/access"
)

type batchesPage struct {
	flowPage
	After   int64
	Batches answer[client.Page[client.Batch]]
}

func (s *Server) batchesView(r *http.Request) (string, any) {
	page := batchesPage{flowPage: s.flowPage(r, "batches"), After: placeOf(r).Cursor}
	flow, after := s.client.Flow(page.Flow), page.After
	page.Batches = cached(r.Context(), s.cache, cacheKey{page.Flow, "batches", r.URL.RawQuery}, scan, func(ctx context.Context) (client.Page[client.Batch], error) {
		return flow.Batches(ctx, after, pageSize)
	})
	return "batches", page
}

// batchRow is a batch as the list and its own page show it.
type batchRow struct {
	client.Batch
	Flow, Owner string
	Ended       int64
	// States has the counts that are not 0.
	States []stateCount
	// Denied says why the reader cannot cancel or close the batch, and RetryDenied why not retry it.
	Denied, RetryDenied string
}

// stateCount is a count and its part of the batch's bar, in percent.
type stateCount struct {
	State       string
	Count       int64
	Left, Width float64
}

// Row prepares a batch for a template.
func (p flowPage) Row(b client.Batch) batchRow {
	c := b.Counts
	row := batchRow{Batch: b, Flow: p.Flow, Ended: b.Total - c.Stored, Denied: p.Denied.Manage, RetryDenied: p.Denied.Manage}
	row.Owner, _, _ = strings.Cut(b.ID, "|")
	if strings.HasSuffix(row.Owner, ":"+access.Submitter.Name()) {
		row.Denied = p.Denied.Submit
	}
	var left float64
	for _, count := range []stateCount{
		{State: "confirmed", Count: c.Confirmed}, {State: "dead-lettered", Count: c.DeadLettered}, {State: "dropped", Count: c.Dropped},
		{State: "cancelled", Count: c.Cancelled}, {State: "unknown", Count: c.Unknown}, {State: "stored", Count: c.Stored},
	} {
		if count.Count > 0 {
			count.Left, count.Width = left, 100*float64(count.Count)/float64(b.Total)
			left += count.Width
			row.States = append(row.States, count)
		}
	}
	return row
}

// Failed counts the dead letters, including those that were dropped.
func (r batchRow) Failed() int64 { return r.Counts.DeadLettered + r.Counts.Dropped }

// ToCancel counts the jobs that the cancellation of the batch ends.
func (r batchRow) ToCancel() selection.Count { return selection.OfBatch(r.Batch) }

// Tone is the class of the batch's badge, which is green only if every job and the final step have succeeded.
func (r batchRow) Tone() string {
	switch {
	case jobtext.InProgress(r.Batch):
		return "running"
	case r.Failed() > 0:
		return "Error"
	case !jobtext.Succeeded(r.Batch):
		return "Warning"
	}
	return "OK"
}

// cancelBatch also closes the batch, so that it can complete.
func cancelBatch(ctx context.Context, flow *client.Flow, id, reason string) (outcome, error) {
	done, err := cancelled(flow.CancelJobs(ctx, client.JobFilter{Batch: id}, reason))
	if err != nil {
		return done, err
	}
	if _, err := flow.CloseBatch(ctx, id); err != nil {
		return done, fmt.Errorf("%s Then closing the batch failed: %w", done.Message, err)
	}
	return outcome{Message: done.Message + " Closed the batch."}, nil
}
