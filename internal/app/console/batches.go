package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/workpulling/workpulling/client"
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
	page.Batches = cached(r.Context(), s.cache, cacheKey{page.Flow, "batches", r.URL.RawQuery}, lookup, func(ctx context.Context) (client.Page[client.Batch], error) {
		return flow.Batches(ctx, after, pageSize)
	})
	return "batches", page
}

// Unsupported reports whether the producer or its queue keeps no batches.
func (p batchesPage) Unsupported() bool { return errors.Is(p.Batches.Err, client.ErrUnsupported) }

// batchRow is a batch as the list shows it.
type batchRow struct {
	client.Batch
	Owner string
	Ended int64
	// States has the counts that are not 0.
	States []stateCount
	// Denied says why the reader cannot cancel or close the batch.
	Denied string
}

type stateCount struct {
	State string
	Count int64
}

// Row prepares a batch for the list.
func (p batchesPage) Row(b client.Batch) batchRow {
	c := b.Counts
	row := batchRow{Batch: b, Ended: b.Total - c.Stored, Denied: p.Denied.Manage}
	row.Owner, _, _ = strings.Cut(b.ID, "|")
	if strings.HasSuffix(row.Owner, ":"+access.Submitter.Name()) {
		row.Denied = p.Denied.Submit
	}
	for _, count := range []stateCount{
		{"stored", c.Stored}, {"confirmed", c.Confirmed}, {"dead-lettered", c.DeadLettered},
		{"cancelled", c.Cancelled}, {"dropped", c.Dropped}, {"unknown", c.Unknown},
	} {
		if count.Count > 0 {
			row.States = append(row.States, count)
		}
	}
	return row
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
