package client

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/timetext"
	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Content is a payload or a result.
type Content struct {
	ContentType string
	Body        []byte
	// Sequence is that of a result's job, which may have replaced another.
	Sequence int64
	// Unique is set for the payload of a unique job. UniqueName is empty if its content is its name.
	Unique     bool
	UniqueName string
}

// JobFilter selects jobs. A zero field matches every job.
type JobFilter struct {
	// State is a state, a phase, "retrying" for the unfinished jobs that have failed, or "held" for the
	// final steps that wait for a person. "succeeded" means "confirmed".
	State string
	Key   string
	// IDPrefix is the start of Job.ID.
	IDPrefix string
	// Batch names a batch as for Flow.Batch. Its jobs are listed in the order in which they joined it,
	// without its final step.
	Batch string
	// Type is a CloudEvents type; "dev.workpulling.job" selects the jobs without one.
	Type string
	// Since selects the jobs that were stored or have ended at that time or later.
	Since time.Time
}

func (f JobFilter) query() url.Values {
	return queryOf("state", f.State, "key", f.Key, "id", f.IDPrefix, "type", f.Type, "since", timetext.FormatTime(f.Since))
}

// Cancellation counts the jobs of a request to cancel.
type Cancellation struct {
	// Cancelled jobs are over. Requested ones still run, and may succeed.
	Cancelled int `json:"cancelled"`
	Requested int `json:"requested"`
	// HandlerNotTold is always false, because every worker supports cancelling.
	HandlerNotTold bool `json:"handlerNotTold,omitempty"`
	// Restarted and Disconnected count the jobs to which ForceCancel applied that hang policy. The
	// handler of a disconnected job may still run.
	Restarted    int `json:"restarted,omitempty"`
	Disconnected int `json:"disconnected,omitempty"`
	// Batches counts the batches of the job that Cancel has cancelled. ForbiddenBatches go on, because they are another account's.
	Batches          int `json:"batches,omitempty"`
	ForbiddenBatches int `json:"forbiddenBatches,omitempty"`
}

// Jobs returns one page of the jobs with a sequence above after. A limit of 0 means 100, and a page
// has at most 1,000 jobs.
func (f *Flow) Jobs(ctx context.Context, filter JobFilter, after int64, limit int) (Page[Job], error) {
	path := "jobs"
	if filter.Batch != "" {
		batch, err := f.batchOf(ctx, filter)
		if err != nil {
			return Page[Job]{}, err
		}
		path = batch + "/jobs"
	}
	return fetch[Page[Job]](ctx, f, request{role: access.Viewer, path: path, query: paged(filter.query(), after, limit)})
}

// batchOf returns the path of the batch that a filter names.
func (f *Flow) batchOf(ctx context.Context, filter JobFilter) (string, error) {
	if filter.State == jobjson.StateHeld {
		return "", errorf(ErrInvalid, "the state held selects final steps, which are not among a batch's jobs; "+
			"leave the batch out, or name its step by the id that the batch's status shows")
	}
	return f.resolveBatch(ctx, filter.Batch)
}

// Keys returns the keys that a dead letter blocks, and then the busiest. Its limit is that of Jobs.
func (f *Flow) Keys(ctx context.Context, limit int) ([]Key, error) {
	page, err := fetch[Page[Key]](ctx, f, request{role: access.Viewer, path: "keys", query: paged(url.Values{}, 0, limit)})
	return page.Items, err
}

// Job looks a job up. A finished one is known until the flow's deduplication window has passed, or
// while its result is kept.
//
// Here and in the other methods, id is a Job.ID, or the Submission.ID of a job that the caller
// submitted with the default source.
func (f *Flow) Job(ctx context.Context, id string) (Job, error) {
	return f.lookUp(ctx, id, queryOf("include", "batch"))
}

// Wait returns a job once it has finished, however it ended. It outlasts a restart of the producer.
//
// Like Submit, it retries for two minutes in an outage. Other calls reconnect once.
func (f *Flow) Wait(ctx context.Context, id string) (Job, error) {
	for {
		job, err := f.lookUp(ctx, id, queryOf("wait", stateConfirmed, "timeout", waitTimeout.String()))
		if err != nil || job.State != stateStored {
			return job, err
		}
		id = job.ID
	}
}

const (
	stateStored    = "stored"
	stateConfirmed = "confirmed"
	// waitTimeout is how long one request of Wait waits.
	waitTimeout = 30 * time.Second
)

func (f *Flow) lookUp(ctx context.Context, id string, query url.Values) (Job, error) {
	return decode[Job](f.onJob(ctx, id, request{role: access.Viewer, query: query, patient: query.Has("wait")}))
}

// Payload returns the payload of an unfinished job or a dead letter, or the input that spec.history
// has kept of a success. Otherwise it returns ErrConflict.
func (f *Flow) Payload(ctx context.Context, id string) (Content, error) {
	return f.onJob(ctx, id, request{role: access.Admin, path: "/payload"})
}

// Result returns the result of a confirmed job. It returns ErrConflict if the job has not finished
// or did not succeed, and ErrNotFound if no result is kept.
func (f *Flow) Result(ctx context.Context, id string) (Content, error) {
	return f.onOwnJob(ctx, id, request{path: "/result"})
}

// Cancel cancels a job and its batches. It returns ErrConflict if the job has finished in another way, and has
// left no batch to cancel. Here and in the
// other methods, reason is optional and goes into the audit trail with the caller's name.
func (f *Flow) Cancel(ctx context.Context, id, reason string) (Cancellation, error) {
	job, err := decode[jobjson.Cancellation](f.onOwnJob(ctx, id, request{method: http.MethodDelete, reason: &reason}))
	if err != nil {
		return Cancellation{}, err
	}
	return cancellationOf(job), nil
}

// ForceCancel is Cancel, and applies the pool's hang policy to a running handler at once. It needs the
// admin role. If the policy is Wait or the worker has none, it changes nothing and returns ErrConflict.
func (f *Flow) ForceCancel(ctx context.Context, id, reason string) (Cancellation, error) {
	job, err := decode[jobjson.Cancellation](f.onJob(ctx, id, request{
		role: access.Admin, method: http.MethodDelete, query: queryOf("force", "true"), reason: &reason,
	}))
	if err != nil {
		return Cancellation{}, err
	}
	return cancellationOf(job), nil
}

func cancellationOf(job jobjson.Cancellation) Cancellation {
	done := Cancellation{Batches: job.Batches, ForbiddenBatches: job.ForbiddenBatches}
	hadEnded := job.Batches > 0 && job.State != queue.StatusCancelled
	if job.CancelRequested {
		done.Requested = 1
	} else if !hadEnded {
		done.Cancelled = 1
	}
	if job.HandlerMayStillRun {
		done.Disconnected = 1
	} else if job.HangPolicy != "" {
		done.Restarted = 1
	}
	return done
}

// CancelJobs cancels all matching jobs. An empty filter is ErrInvalid; the state "stored" matches
// every unfinished job. A filter with only a batch also cancels its final step, and a narrower one
// leaves the step held. After an error, the counts say what was done before it.
func (f *Flow) CancelJobs(ctx context.Context, filter JobFilter, reason string) (Cancellation, error) {
	return f.CancelJobsWithProgress(ctx, filter, reason, func(Cancellation) {})
}

// CancelJobsWithProgress is CancelJobs, and passes the counts so far to progress after each page.
func (f *Flow) CancelJobsWithProgress(ctx context.Context, filter JobFilter, reason string, progress func(Cancellation)) (Cancellation, error) {
	ctx = access.WithAdminAdvice(ctx)
	var total Cancellation
	r, send := request{role: access.Admin, method: http.MethodPost, path: "jobs/cancel", reason: &reason}, f.call
	if filter.Batch != "" {
		batch, err := f.batchOf(ctx, filter)
		if err != nil {
			return total, err
		}
		r.path = batch + "/cancel"
		send = func(ctx context.Context, r request) (Content, error) { return f.asOwner(ctx, r, f.call) }
	}
	for after := int64(0); ; {
		r.query = paged(filter.query(), after, 0)
		page, err := decode[jobjson.BulkCancellation](send(ctx, r))
		total.Cancelled += page.Cancelled
		total.Requested += page.Requested
		progress(total)
		if after = page.Next; err != nil || after == 0 {
			return total, err
		}
	}
}

// RunNow ends a job's delay or back-off, and its wait in a pause. It releases a final step, whatever
// has become of its batch. Keys and limits still apply.
func (f *Flow) RunNow(ctx context.Context, id, reason string) error {
	_, err := f.onJob(ctx, id, request{role: access.Admin, method: http.MethodPost, path: "/run", reason: &reason})
	return err
}

// Erase removes the input, logs, attempts and result of a job that has succeeded, or was cancelled or dropped.
// Its id still prevents a second run. Erase returns ErrConflict for an unfinished job or a dead letter.
// No role has the verb erase, so in a cluster it needs an Options.ServiceAccount that does.
func (f *Flow) Erase(ctx context.Context, id, reason string) error {
	_, err := f.onJob(ctx, id, request{role: access.Admin, method: http.MethodPost, path: "/erase", reason: &reason})
	if e, ok := errors.AsType[*Error](err); ok && e.Problem == "forbidden" {
		return e.advising("no built-in role has it, so grant the verb erase to a ServiceAccount of your own, and name that with --service-account")
	}
	return err
}

// onOwnJob is onJob for what a submitter may do to its own jobs, and an admin to all.
func (f *Flow) onOwnJob(ctx context.Context, id string, r request) (Content, error) {
	return f.asOwner(ctx, r, func(ctx context.Context, r request) (Content, error) { return f.onJob(ctx, id, r) })
}

// asOwner sends a request in the role with which the caller submits. A refusal names the admin role,
// because the submitter role is not enough for the jobs of an app or an admin.
func (f *Flow) asOwner(ctx context.Context, r request, send func(context.Context, request) (Content, error)) (Content, error) {
	ctx = access.WithAdminAdvice(ctx)
	role, err := f.client.ownerRole(ctx)
	if err != nil {
		return Content{}, err
	}
	r.role = role
	content, err := send(ctx, r)
	if e, ok := errors.AsType[*Error](err); ok && e.Problem == "forbidden" && role != access.Admin {
		r.role = access.Admin // its refusal names the command that grants the role
		return send(ctx, r)
	}
	return content, err
}

// pathSegment also escapes dots, because a server would take "." and ".." for directories.
func pathSegment(name string) string { return strings.ReplaceAll(url.PathEscape(name), ".", "%2E") }

// onJob sends a request to the job with an id, whose path it puts before r.path.
func (f *Flow) onJob(ctx context.Context, id string, r request) (Content, error) {
	if id == "" {
		return Content{}, errorf(ErrInvalid, "the id of a job cannot be empty")
	}
	r.path = "jobs/" + pathSegment(id) + r.path
	content, err := f.call(ctx, r)
	if e, ok := errors.AsType[*Error](err); !ok || e.Problem != "not-found" {
		return content, err
	}
	source, sourceErr := f.defaultSource(ctx)
	if sourceErr != nil {
		return Content{}, err
	}
	query := queryOf("source", source)
	maps.Copy(query, r.query)
	r.query = query
	content, err = f.call(ctx, r)
	if e, ok := errors.AsType[*Error](err); ok && e.Problem == "not-found" {
		e.Message = "flow " + f.name + " has no job " + strconv.Quote(id) + ": it was never stored, or it has finished and was removed because of its age or of spec.results.maxBytes. " +
			"To find a job by the start of its full id, SUBMITTER|ID, use `workpulling jobs list` with `--id-prefix`"
	}
	return content, err
}

// queryOf returns the pairs of names and values, without the empty values.
func queryOf(pairs ...string) url.Values {
	query := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] != "" {
			query.Set(pair[0], pair[1])
		}
	}
	return query
}

// maxPage is the most items that a producer puts on a page.
const maxPage = 1000

func paged(query url.Values, after int64, limit int) url.Values {
	if after > 0 {
		query.Set("after", strconv.FormatInt(after, 10))
	}
	if limit > 0 {
		query.Set("limit", strconv.Itoa(min(limit, maxPage)))
	}
	return query
}
