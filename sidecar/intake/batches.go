package intake

import (
	"net/http"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/jobs"
)

func listBatches(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	q, err := filterOf(r, jobs.DefaultPage, jobs.MaxPage, "after", "limit")
	if err != nil {
		return err
	}
	page, next, err := s.Batches(r.Context(), q.After, q.Limit)
	if err != nil {
		return err
	}
	writePage(w, page, next, func(b jobjson.Batch) jobjson.Batch { return b })
	return nil
}

// getBatch with ?own=true takes a name for nothing but the caller's own batch, as a submission does.
func (i *Intake) getBatch(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	name := r.PathValue("batch")
	own, err := parseBool("the parameter own", r.URL.Query()["own"])
	if err != nil {
		return err
	}
	if own {
		owner, err := s.BatchOwner(r.Context(), name)
		if err != nil {
			return err
		}
		name = batches.ID(owner, name)
	}
	describe := s.Batch
	if r.URL.Query().Get("include") == "results" {
		describe = s.BatchWithResults
		extendDeadline(w, 2*i.options.StoreTimeout)
	}
	batch, err := describe(r.Context(), name)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, typeJSON, batch)
	return nil
}

func closeBatch(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	create, err := parseBool("the parameter create", r.URL.Query()["create"])
	if err != nil {
		return err
	}
	batch, err := s.CloseBatch(r.Context(), r.PathValue("batch"), create)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, typeJSON, batch)
	return nil
}

func listBatchJobs(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	q, err := filterOf(r, jobs.DefaultPage, jobs.MaxPage, "state", "key", "id", "type", "since", "after", "limit")
	if err != nil {
		return err
	}
	page, err := s.BatchJobs(r.Context(), r.PathValue("batch"), q)
	if err != nil {
		return err
	}
	writePage(w, page.Jobs, page.Next, summaryView)
	return nil
}

func (i *Intake) listBatchResults(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	q, err := filterOf(r, jobs.DefaultPage, jobs.MaxPage, "after", "limit")
	if err != nil {
		return err
	}
	extendDeadline(w, 2*i.options.StoreTimeout)
	page, err := s.BatchResults(r.Context(), r.PathValue("batch"), q.After, q.Limit)
	if err != nil {
		return err
	}
	page.Items = append([]jobjson.BatchResult{}, page.Items...) // an array, also if empty
	body := marshal(page)
	return i.whileHeld(body, func() { writeRaw(w, http.StatusOK, typeJSON, body) })
}

func (i *Intake) cancelBatch(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	q, err := filterOf(r, jobs.MaxScan, jobs.MaxScan, "state", "key", "id", "type", "since", "after", "limit")
	if err != nil {
		return err
	}
	reason, err := reasonOf(w, r)
	if err != nil {
		return err
	}
	extendDeadline(w, 2*i.options.StoreTimeout)
	done, err := s.CancelBatch(r.Context(), r.PathValue("batch"), q, reason)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, typeJSON, jobjson.BulkCancellation(done))
	return nil
}

func (i *Intake) redriveBatch(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	q, err := filterOf(r, jobs.MaxPage, jobs.MaxPage, "after")
	if err != nil {
		return err
	}
	reason, err := reasonOf(w, r)
	if err != nil {
		return err
	}
	extendDeadline(w, 2*i.options.StoreTimeout)
	done, err := s.RedriveBatch(r.Context(), r.PathValue("batch"), q.After, reason, i.options.StoreTimeout)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, typeJSON, done)
	return nil
}
