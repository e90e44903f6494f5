package console

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"regexp"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/spreadsheet"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

// batchPage shows one batch and its jobs.
type batchPage struct {
	jobsPage
	Batch answer[client.Batch]
	// LostResults is empty while they are being counted, and if none is lost.
	LostResults string
}

func (s *Server) batchView(r *http.Request) (string, any) {
	query := r.URL.Query()
	filter := client.JobFilter{Batch: query.Get("id"), State: jobjson.CanonicalState(query.Get("state")), Key: query.Get("key"), Type: query.Get("type")}
	page := batchPage{flowPage: s.flowPage(r, "batches"), Filter: jobFilter{filter}, Place: placeOf(r)}
	flow := s.client.Flow(page.Flow)
	page.Batch = s.readBatch(r, filter.Batch)
	if page.Batch.Err != nil {
		return "batch", page
	}
	page.Jobs = s.listJobs(r, page.jobsPage)
	page.LostResults = cached(r.Context(), s.cache, cacheKey{page.Flow, "lost-results", filter.Batch}, scan, func(ctx context.Context) (string, error) {
		counted, err := flow.CountLostResults(ctx, filter.Batch)
		return jobjson.LostResults(counted), err
	}).Value
	return "batch", page
}

func (s *Server) readBatch(r *http.Request, id string) answer[client.Batch] {
	name := r.PathValue("flow")
	return cached(r.Context(), s.cache, cacheKey{name, "batch", id}, lookup, func(ctx context.Context) (client.Batch, error) {
		return s.client.Flow(name).Batch(ctx, id)
	})
}

// Link is like that of a jobsPage.
func (p batchPage) Link(pairs ...string) string {
	f := p.Filter
	return link(p.Flow, "batch", append([]string{"id", f.Batch, "state", f.State, "key", f.Key, "type", f.Type, "order", p.Place.Order}, pairs...)...)
}

// Unfinished is false, because this page offers no selection of jobs.
func (batchPage) Unfinished() bool { return false }

var unsafeInFileName = regexp.MustCompile(`[^\pL\pN_-]+`)

// FileName is the name under which the results are saved.
func (p batchPage) FileName() string {
	return p.Flow + "-" + unsafeInFileName.ReplaceAllString(p.Batch.Value.Name, "-") + ".csv"
}

// serveBatchResults sends a batch's results as CSV, like `batches results -o csv`.
func (s *Server) serveBatchResults(w http.ResponseWriter, r *http.Request) {
	flow, id := s.client.Flow(r.PathValue("flow")), r.URL.Query().Get("id")
	var page client.Page[client.BatchResult]
	batch, err := flow.Batch(r.Context(), id)
	if err == nil {
		page, err = flow.BatchResults(r.Context(), batch.ID, 0, math.MaxInt)
	}
	if err != nil {
		http.Error(w, terminal.Line(err.Error()), statusOf(err))
		return
	}
	header := []string{"id", "state", "result", "error"}
	if batch.HasFiles {
		header = append(header, "file")
	}
	write := func(cells ...string) {
		_, _ = w.Write(spreadsheet.EndRow(spreadsheet.Cells(cells[:len(header)]))) // a closed tab ends the next read
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", "attachment")
	_, _ = w.Write([]byte(textenc.BOM))
	write(header...)
	for {
		for _, result := range page.Items {
			write(result.ID, jobjson.Word(result.State), spreadsheet.ResultText(result.Body()), cmp.Or(result.Error, result.Reason), result.File)
		}
		if page.Next == 0 {
			return
		}
		page, err = flow.BatchResults(r.Context(), batch.ID, page.Next, math.MaxInt)
		if err != nil {
			panic(http.ErrAbortHandler) // so that the browser saves no file that only looks complete
		}
	}
}
