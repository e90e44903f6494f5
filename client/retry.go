package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
)

// RetryCounts count the jobs of a request to retry.
type RetryCounts struct {
	Matched int `json:"matched"`
	// Retried jobs are due now. The other matches were at a worker, had finished, or wait for a delay
	// that their handler asked for.
	Retried int `json:"retried"`
}

// RetryJobs retries each matching job once, even if it fails again meanwhile. The state "retrying",
// which is the default, and "held" do as Retry does, and "dead-lettered" redrives. Any other is ErrInvalid.
//
// progress, unless nil, receives the counts so far after each page. After an error, the counts say what
// was done before it.
func (f *Flow) RetryJobs(ctx context.Context, filter JobFilter, reason string, progress func(RetryCounts)) (RetryCounts, error) {
	var total RetryCounts
	filter.State = cmp.Or(filter.State, jobjson.StateRetrying)
	if states := []string{jobjson.StateRetrying, jobjson.StateHeld, queue.StatusDeadLettered}; !slices.Contains(states, filter.State) {
		return total, errorf(ErrInvalid, "a filter can retry only the states %s", strings.Join(states, ", "))
	}
	for after := int64(0); ; {
		page, err := f.Jobs(ctx, filter, after, maxPage)
		if err != nil {
			return total, err
		}
		n, err := f.retryPage(ctx, filter.State, page.Items, reason)
		total.Matched += len(page.Items)
		total.Retried += n
		if progress != nil {
			progress(total)
		}
		if err != nil || page.Next == 0 {
			return total, err
		}
		after = page.Next
	}
}

func (f *Flow) retryPage(ctx context.Context, state string, jobs []Job, reason string) (int, error) {
	if state == queue.StatusDeadLettered {
		letters := make([]DeadLetter, len(jobs))
		for i, job := range jobs {
			letters[i] = DeadLetter{ID: job.ID, Sequence: job.Sequence}
		}
		return f.decideLetters(access.WithAdminAdvice(ctx), letters, redriveRequest(reason))
	}
	sequences := make([]int64, len(jobs))
	for i, job := range jobs {
		sequences[i] = job.Sequence
	}
	return f.Retry(ctx, sequences, reason)
}

// Retry ends the back-off of the jobs with these sequences, and releases those that are held final steps.
// It returns how many are due, also after an error. Unlike RunNow, it never starts a job that waits for
// its own time, for its handler's delay or for unfinished members.
func (f *Flow) Retry(ctx context.Context, sequences []int64, reason string) (retried int, err error) {
	ctx = access.WithAdminAdvice(ctx)
	for chunk := range slices.Chunk(sequences, jobjson.MaxRetries) {
		query := url.Values{}
		for _, sequence := range chunk {
			query.Add("sequence", strconv.FormatInt(sequence, 10))
		}
		done, err := fetch[jobjson.BulkRetry](ctx, f, request{role: access.Admin, method: http.MethodPost, path: "jobs/retry", query: query, reason: &reason})
		if err != nil {
			return retried, err
		}
		retried += done.Retried
	}
	return retried, nil
}
