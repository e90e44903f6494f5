package intake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// operation handles a request with the job service of its caller.
type operation func(http.ResponseWriter, *http.Request, jobs.Service) error

// onJobs makes an action of an operation. It fails while there is no producer.
func (i *Intake) onJobs(do operation) action {
	return func(w http.ResponseWriter, r *http.Request, by jobs.Caller) error {
		service, err := i.jobService(by)
		if err != nil {
			return err
		}
		return do(w, r, service)
	}
}

// jobService returns a caller's job service, or why there is no producer for one.
func (i *Intake) jobService(by jobs.Caller) (jobs.Service, error) {
	producer, err := i.options.Producer()
	return jobs.Service{Producer: producer, Caller: by, Log: i.options.Log}, err
}

// onJob makes an action of an operation on the job that the path names.
func (i *Intake) onJob(do func(http.ResponseWriter, *http.Request, jobs.Service, []string) error) action {
	return i.onJobs(func(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
		ids, err := candidateIDs(r.PathValue("id"), r.URL.Query(), s.Caller.Submitter)
		if err != nil {
			return err
		}
		return do(w, r, s, ids)
	})
}

// lookUp describes a job. With ?wait=confirmed it first waits for the job to finish, up to a timeout.
func (i *Intake) lookUp(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	wait, err := waitOf(r.URL.Query())
	if err != nil {
		return err
	}
	ids, err := candidateIDs(r.PathValue("id"), r.URL.Query(), s.Caller.Submitter)
	if err != nil {
		return err
	}
	if wait > 0 {
		extendDeadline(w, wait+writeTimeout)
	}
	job, err := s.LookUp(r.Context(), wait, ids...)
	if errors.Is(err, endpoint.ErrNotFound) {
		return kindNotFound.because(kindNotFound.Help +
			" An Idempotency-Key is found only by the app or the account that submitted it, and the id of a CloudEvent only with ?source=.")
	} else if err != nil {
		return err
	}
	view := detailView(job)
	view.Warning = s.Warning(r.Context(), job.JobDetails.JobDetails)
	if r.URL.Query().Get("include") == "batch" {
		view.Batch = s.BatchOf(r.Context(), job.JobRef)
		view.UnfinishedBatches = s.Producer.Batches().UnfinishedBatches(r.Context(), job.MessageID)
		view.FailureJob, view.FailedJob = s.FailureLinks(r.Context(), job)
	}
	writeJSON(w, http.StatusOK, typeJSON, view)
	return nil
}

func showCapabilities(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	names, err := s.Capabilities(r.Context())
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, typeJSON, struct {
		Capabilities []string `json:"capabilities"`
	}{append([]string{}, names...)})
	return nil
}

// filterOf reads the parameters that select jobs. A misspelt, empty or repeated one would select
// other jobs than were meant, so it is refused.
func filterOf(r *http.Request, defaultLimit, maxLimit int64, allowed ...string) (endpoint.JobQuery, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return endpoint.JobQuery{}, malformed("the query cannot be read: %v", err)
	}
	for name, values := range query {
		if !slices.Contains(allowed, name) {
			return endpoint.JobQuery{}, malformed("the parameter %.64q is not one of %v", name, allowed)
		}
		if len(values) > 1 || values[0] == "" {
			return endpoint.JobQuery{}, malformed("the parameter %s must have exactly one value", name)
		}
	}
	after, err := parseNumber("after", query.Get("after"), 0, protocol.MaxSequence)
	if err != nil {
		return endpoint.JobQuery{}, err
	}
	limit, err := parseNumber("limit", query.Get("limit"), defaultLimit, maxLimit)
	if err != nil || limit == 0 {
		return endpoint.JobQuery{}, malformed("the parameter limit must be a number in 1…%d", maxLimit)
	}
	since, err := parseTime(query, "since")
	return endpoint.JobQuery{
		State: jobjson.CanonicalState(query.Get("state")), Key: query.Get("key"), IDPrefix: query.Get("id"), Type: query.Get("type"),
		Since: since, After: after, Limit: int(limit),
	}, err
}

func listJobs(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	filter, err := filterOf(r, jobs.DefaultPage, jobs.MaxPage, "state", "key", "id", "type", "since", "after", "limit")
	if err != nil {
		return err
	}
	list, err := s.Jobs(r.Context(), filter)
	if err != nil {
		return err
	}
	page := pageView(list.Jobs, list.Next, summaryView)
	page.Incomplete = list.Incomplete
	writeJSON(w, http.StatusOK, typeJSON, page)
	return nil
}

func listKeys(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	filter, err := filterOf(r, jobs.DefaultPage, jobs.MaxPage, "limit")
	if err != nil {
		return err
	}
	keys, err := s.Producer.BusiestKeys(r.Context(), filter.Limit)
	if err != nil {
		return err
	}
	writePage(w, keys, 0, func(key endpoint.KeySummary) jobjson.Key { return jobjson.Key(key) })
	return nil
}

func (i *Intake) readJobPayload(w http.ResponseWriter, r *http.Request, s jobs.Service, ids []string) error {
	job, ref, err := s.Payload(r.Context(), ids...)
	if err != nil {
		return err
	}
	extendDeadline(w, i.options.StoreTimeout)
	return i.whileHeld(job.Payload, func() { writePayload(w, job, fmt.Sprint("job-", ref.StoreSeq)) })
}

func (i *Intake) readResult(w http.ResponseWriter, r *http.Request, s jobs.Service, ids []string) error {
	wait, err := resultWaitOf(r.URL.Query())
	if err != nil {
		return err
	}
	extendDeadline(w, wait+i.options.StoreTimeout)
	result, err := s.Result(r.Context(), wait, ids...)
	if err != nil {
		return err
	}
	extendDeadline(w, i.options.StoreTimeout)
	return i.whileHeld(result.Body, func() {
		w.Header().Set("Workpulling-Sequence", strconv.FormatInt(result.StoreSeq, 10))
		download(w, result.ContentType, fmt.Sprint("result-", result.StoreSeq), result.Body)
	})
}

// writePayload answers with a job as it was submitted, as a CloudEvent in binary mode.
func writePayload(w http.ResponseWriter, job protocol.Job, filename string) {
	for name, value := range job.Headers {
		if strings.HasPrefix(name, protocol.HeaderCloudEvent) {
			w.Header().Set(name, cloudevents.EncodeAttribute(value))
		}
	}
	if option := protocol.UniqueOf(job.Headers); option != "" {
		w.Header().Set(headerUnique, cloudevents.EncodeAttribute(option))
	}
	download(w, job.Headers[protocol.HeaderContentType], filename, job.Data())
}

// download answers with a submitter's or handler's bytes, which a browser must not display or run.
func download(w http.ResponseWriter, contentType, name string, body []byte) {
	header := w.Header()
	header.Set("Content-Type", cmp.Or(contentType, defaultContentType))
	header.Set("Content-Length", strconv.Itoa(len(body)))
	header.Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", name))
	header.Set("Content-Security-Policy", "default-src 'none'; sandbox")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusOK)
	_, _ = w.Write(body)
}

func (i *Intake) cancelJob(w http.ResponseWriter, r *http.Request, s jobs.Service, ids []string) error {
	force, err := parseBool("the parameter force", r.URL.Query()["force"])
	if err != nil {
		return err
	}
	reason, err := reasonOf(w, r)
	if err != nil {
		return err
	}
	extendDeadline(w, i.options.StoreTimeout)
	done, ref, err := s.Cancel(r.Context(), reason, force, ids...)
	if err != nil {
		return err
	}
	status, pending := http.StatusOK, done.Status == queue.StatusStored
	if pending {
		status = http.StatusAccepted
	}
	writeJSON(w, status, typeJSON, jobjson.Cancellation{
		ID: ref.MessageID, Sequence: ref.StoreSeq, State: done.Status, CancelRequested: pending,
		HangPolicy: string(done.HangPolicy), HandlerMayStillRun: done.HangPolicy == protocol.HangDisconnect,
		Batches: done.Batches, ForbiddenBatches: done.Forbidden,
	})
	return nil
}

func (i *Intake) cancelJobs(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	if r.URL.Query().Has("force") {
		return malformed("force can restart a worker, so it takes one job at a time; cancel the jobs, and then force those that still run")
	}
	filter, err := filterOf(r, jobs.MaxScan, jobs.MaxScan, "state", "key", "id", "type", "since", "all", "after", "limit")
	if err != nil {
		return err
	}
	switch all, filtered := r.URL.Query().Get("all"), filter.State != "" || jobs.Narrowed(filter); {
	case all == "true" && !filtered:
		filter.State = queue.StatusStored
	case all != "" || !filtered:
		return malformed("choose the jobs either by state, key, id, type and since, or with all=true")
	}
	reason, err := reasonOf(w, r)
	if err != nil {
		return err
	}
	extendDeadline(w, 2*i.options.StoreTimeout)
	done, err := s.CancelMany(r.Context(), filter, reason)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, typeJSON, jobjson.BulkCancellation(done))
	return nil
}

func (i *Intake) retryJobs(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	reason, err := reasonOf(w, r)
	if err != nil {
		return err
	}
	sequences, err := sequencesOf(r)
	if err != nil {
		return err
	}
	extendDeadline(w, 2*i.options.StoreTimeout)
	n, err := s.Retry(r.Context(), sequences, reason)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, typeJSON, jobjson.BulkRetry{Retried: n})
	return nil
}

func (i *Intake) retryMatchingJobs(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	filter, err := filterOf(r, jobs.MaxPage, jobs.MaxPage, "state", "key", "id", "type", "since", "after", "limit")
	if err != nil {
		return err
	}
	reason, err := reasonOf(w, r)
	if err != nil {
		return err
	}
	extendDeadline(w, 2*i.options.StoreTimeout)
	done, err := s.RetryMany(r.Context(), "", filter, reason)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, typeJSON, done)
	return nil
}

// changeJob makes an action of an operation that takes a reason and has no answer.
func (i *Intake) changeJob(change func(s jobs.Service, ctx context.Context, reason string, ids ...string) error) action {
	return i.onJob(func(w http.ResponseWriter, r *http.Request, s jobs.Service, ids []string) error {
		reason, err := reasonOf(w, r)
		if err != nil {
			return err
		}
		extendDeadline(w, i.options.StoreTimeout)
		if err := change(s, r.Context(), reason, ids...); err != nil {
			return err
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	})
}

// resultWaitOf is waitOf, but ignores no parameter: wait needs no value, and timeout needs wait. The
// routes of the first release keep ignoring both.
func resultWaitOf(query url.Values) (time.Duration, error) {
	if query.Has("timeout") && !query.Has("wait") {
		return 0, malformed("timeout needs wait=confirmed")
	}
	if query.Has("wait") && query.Get("wait") == "" {
		query.Set("wait", "confirmed")
	}
	return waitOf(query)
}
