package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/kube/access"
)

const (
	// callTimeout bounds one attempt of a call. A producer answers a bulk operation within a minute.
	callTimeout = 75 * time.Second
	// outageTimeout is how long Submit and Wait go on while no producer answers.
	outageTimeout = 2 * time.Minute
	// maxAnswerBytes is above the largest payload and result.
	maxAnswerBytes = 64 << 20
)

// request is one call of a flow's intake.
type request struct {
	// role is the least that the request needs. One for a viewer is sent in the caller's strongest role.
	role access.Role
	// method is GET if empty. path is below the flow's, and escaped.
	method, path string
	query        url.Values
	// reason is not nil for an operation that the audit trail records.
	reason *string
	// patient makes the call outlast an outage, instead of reconnecting only once.
	patient bool
	// timeout replaces callTimeout.
	timeout time.Duration
	// replace makes the jobs of a submission replace earlier ones.
	replace bool
	// replaceJob, unless empty, is the value of the header that names the job to replace.
	replaceJob string
	// batch, unless empty, is the batch that they join.
	batch string
	// cancellations, unless nil, is the batch's count when the submission began. Only then does the
	// producer know resume and the names of files.
	cancellations *int64
	// resume is the value of the header: false, true or any.
	resume string
	// appIDs makes the ids of a submission those of the flow's app.
	appIDs bool
	// compare makes a submission store nothing.
	compare bool

	contentType string
	body        io.Reader
}

// open sends a request once. It returns an *Error or the context's, unless the status is 2xx.
func (f *Flow) open(ctx context.Context, r request) (*http.Response, error) {
	if err := f.checkName(); err != nil {
		return nil, err
	}
	if r.reason != nil {
		r.contentType, r.body = "application/json", f.auditBody(ctx, *r.reason)
	}
	target := "http://localhost/v1/flows/" + f.name + "/" + r.path + "?" + r.query.Encode()
	out, err := http.NewRequestWithContext(ctx, r.method, target, r.body)
	if err != nil {
		return nil, err
	}
	if r.contentType != "" {
		out.Header.Set("Content-Type", r.contentType)
	}
	if r.replace {
		out.Header.Set("Workpulling-Replace", "true")
	}
	if r.replaceJob != "" {
		out.Header.Set("Workpulling-Replace-Job", r.replaceJob)
	}
	if r.batch != "" {
		out.Header.Set("Workpulling-Batch", url.PathEscape(r.batch))
	}
	if r.cancellations != nil {
		out.Header.Set("Workpulling-Cancellations", strconv.FormatInt(*r.cancellations, 10))
		out.Header.Set("Workpulling-Resume", r.resume)
	}
	if r.appIDs {
		out.Header.Set("Workpulling-Scope", "flow")
	}
	if r.compare {
		out.Header.Set("Workpulling-Compare", "true")
	}
	response, err := f.client.backend.send(f.name, r.role, out)
	if err == nil {
		if err = problemIn(response); err == nil {
			return response, nil
		}
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if e, ok := errors.AsType[*Error](err); ok && e.reconnect {
		f.client.backend.reset(f.name)
	}
	return nil, err
}

// auditBody names the caller in the reason, because a producer sees only the role's account.
func (f *Flow) auditBody(ctx context.Context, reason string) io.Reader {
	if user, err := f.client.backend.user(ctx); err == nil && user != localUser {
		reason = strings.TrimSuffix("for "+user+": "+reason, ": ")
	}
	body, _ := json.Marshal(map[string]string{"reason": reason}) // strings cannot fail
	return bytes.NewReader(body)
}

// call sends a request and reads the answer. Every operation is safe to repeat.
func (f *Flow) call(ctx context.Context, r request) (Content, error) {
	retries := retries{clock: f.client.clock, patient: r.patient}
	for {
		content, err := f.callOnce(ctx, r)
		if err == nil {
			return content, nil
		}
		if err := retries.after(ctx, err); err != nil {
			return Content{}, err
		}
	}
}

func (f *Flow) callOnce(ctx context.Context, r request) (Content, error) {
	if err := f.client.backend.logIn(ctx); err != nil {
		return Content{}, err
	}
	timeout := cmp.Or(r.timeout, callTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, noAnswer(f.name, timeout))
	defer cancel()
	response, err := f.open(ctx, r)
	if err != nil {
		return Content{}, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes))
	if err != nil {
		return Content{}, cmp.Or(context.Cause(ctx), error(connectionLost(f.name, err)))
	}
	sequence, _ := strconv.ParseInt(response.Header.Get("Workpulling-Sequence"), 10, 64) // only a result has one
	content := Content{ContentType: response.Header.Get("Content-Type"), Body: body, Sequence: sequence}
	content.Unique, content.UniqueName = uniqueOf(response.Header)
	return content, nil
}

func noAnswer(flow string, timeout time.Duration) *Error {
	return errorf(ErrUnavailable, "the producer of flow %s did not answer within %s", flow, timeout)
}

func connectionLost(flow string, cause error) *Error {
	e := errorf(ErrUnavailable, "the connection to the producer of flow %s failed: %v", flow, cause)
	e.reconnect = true
	return e
}

// retries decides whether and when a failed request is repeated.
type retries struct {
	clock   clock.Clock
	patient bool
	// onWait may be nil.
	onWait func(cause error)
	// since is the time of the first failure in a row, or zero.
	since time.Time
}

// after returns nil when it is time for another attempt, and otherwise the error to give up with.
func (r *retries) after(ctx context.Context, err error) error {
	cause, ok := errors.AsType[*Error](err)
	if !ok {
		return err
	}
	if r.since.IsZero() || cause.isBackPressure() {
		if r.since = r.clock.Now(); cause.reconnect {
			return nil
		}
	}
	if !r.patient || !errors.Is(cause, ErrUnavailable) || r.clock.Since(r.since) >= outageTimeout {
		return cause
	}
	if r.onWait != nil {
		r.onWait(cause)
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-r.clock.After(min(max(cause.retryAfter, time.Second), 5*time.Second)):
		return nil
	}
}

func fetch[T any](ctx context.Context, f *Flow, r request) (T, error) {
	return decode[T](f.call(ctx, r))
}

func decode[T any](content Content, err error) (T, error) {
	var value T
	if err != nil {
		return value, err
	}
	if err := json.Unmarshal(content.Body, &value); err != nil {
		return value, errorf(ErrUnavailable, "the producer's answer cannot be read: %v", err)
	}
	return value, nil
}

// problem is a producer's error answer.
type problem struct {
	Type       string `json:"type"`
	Title      string `json:"title"`
	Status     int    `json:"status"`
	Detail     string `json:"detail"`
	RetryAfter int    `json:"retryAfterSeconds"`
}

// problemIn returns nil if the status is 2xx. Otherwise it closes the body and returns an *Error.
func problemIn(response *http.Response) error {
	if response.StatusCode/100 == 2 {
		return nil
	}
	defer response.Body.Close()
	p := problem{Title: "the producer answered " + strconv.Itoa(response.StatusCode)}
	_ = json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&p) // the status is enough
	p.Status = response.StatusCode
	return p.toError()
}

const upgradeAdvice = "restart the run, or in a cluster upgrade the operator and set the flow's spec.runtime.updatePolicy to Rolling"

func (p problem) toError() *Error {
	e := &Error{
		Problem: p.Type[strings.LastIndex(p.Type, "/")+1:], Message: strings.TrimSuffix(p.Title+": "+p.Detail, ": "),
		retryAfter: time.Duration(p.RetryAfter) * time.Second,
	}
	if strings.HasPrefix(strings.ToLower(p.Detail), strings.ToLower(p.Title)) {
		e.Message = p.Detail // the detail repeats the title
	}
	switch {
	case e.Problem == "no-such-path", e.Problem == "method-not-allowed":
		e.Kind = ErrUnsupported
		e.Message = "the flow's producer is of an older release that cannot do this; " + upgradeAdvice
	case p.Status == http.StatusNotImplemented:
		e.Kind = ErrUnsupported
	case p.Status == http.StatusUnauthorized:
		e.Kind, e.reconnect = ErrForbidden, true
	case p.Status == http.StatusForbidden:
		e.Kind = ErrForbidden
	case p.Status == http.StatusNotFound, p.Status == http.StatusGone:
		e.Kind = ErrNotFound
	case p.Status == http.StatusConflict, p.Status == http.StatusUnprocessableEntity, e.Problem == "suspended":
		e.Kind = ErrConflict
	case p.Status == http.StatusTooManyRequests, p.Status == http.StatusRequestTimeout, p.Status >= http.StatusInternalServerError:
		// Another producer pod may know the active one.
		e.Kind, e.reconnect = ErrUnavailable, e.Problem == "no-active-producer"
	default:
		e.Kind = ErrInvalid
	}
	return e
}
