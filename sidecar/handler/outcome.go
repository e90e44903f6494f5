package handler

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// clampDelay bounds how long an app may put a job off, whichever way it says so.
func clampDelay(wait time.Duration) time.Duration {
	return min(max(wait, time.Second), protocol.MaxRetryAfter)
}

// interpret maps an answer that was read to its end. The worker applies the output's limits.
func (h *HTTP) interpret(answer *http.Response, start []byte, size int64) endpoint.Result {
	contentType := answer.Header.Get("Content-Type")
	var message string
	var configured protocol.Outcome
	if answer.StatusCode >= http.StatusBadRequest {
		message, configured = excerpt(contentType, start), h.OutcomeOfStatus(answer.StatusCode)
	}
	result := outcome(answer, message, configured)
	result.AskedReplacement = asksReplacement(answer)
	if len(start) > 0 {
		result.Output = &protocol.Output{ContentType: contentType, Body: start, Size: size}
	}
	if result.Outcome == protocol.Confirmed && strings.HasPrefix(strings.ToLower(contentType), "text/event-stream") {
		h.streamWarning.Do(func() { h.Log.Error(errEventStream, "jobs may be confirmed although they have failed") })
	}
	return result
}

var errEventStream = errors.New("the app answered with an event stream, and errors in its events are not seen; " +
	`turn streaming off, for example with "stream": false in the payload`)

// outcome maps an answer that was read to its end; message is the excerpt of its body, and configured
// is the outcome that the pool gives to its status, or 0. An app that has sent its status already can
// still reject the job in a trailer. A delay has no RetryAfter if the app has given none.
func outcome(answer *http.Response, message string, configured protocol.Outcome) endpoint.Result {
	if succeeded(answer) {
		return success(answer)
	}
	said := field(answer, HeaderOutcome)
	reason := field(answer, HeaderReason)
	if reason == "" {
		reason = protocol.WithResponse(fmt.Sprintf("the handler answered %d", answer.StatusCode), message)
	}
	reason = protocol.ClipReason(reason)
	wait, hasWait := retryAfter(answer.Header)
	switch status := answer.StatusCode; {
	case strings.EqualFold(said, OutcomeReject), configured == protocol.Rejected, configured == 0 && status == http.StatusUnprocessableEntity:
		return endpoint.Result{Outcome: protocol.Rejected, Reason: reason}
	case said != "":
		return endpoint.Result{Outcome: protocol.Nacked, Reason: "the handler's " + HeaderOutcome + " is not understood"}
	case configured == protocol.Delayed, hasWait && (status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable):
		return endpoint.Result{Outcome: protocol.Delayed, Reason: reason, RetryAfter: wait}
	}
	// A limit that is too large becomes the largest, and one that is no number becomes none.
	limit, _ := strconv.ParseInt(field(answer, headerMaxAttempts), 10, 32)
	return endpoint.Result{Outcome: protocol.Nacked, Reason: reason, MaxAttempts: int32(max(limit, 0))}
}

func success(answer *http.Response) endpoint.Result {
	why := field(answer, headerResultOmitted)
	if decoded, err := url.PathUnescape(why); err == nil {
		why = decoded
	}
	result := endpoint.Result{Outcome: protocol.Confirmed, Uninterrupted: strings.EqualFold(field(answer, headerUninterrupted), "true")}
	if why != "" {
		result.ResultOmitted = true
		result.Reason = cmp.Or(printableLine(why), "it gave no reason")
	}
	return result
}

// succeeded reports whether an answer is a success, as far as it has been read.
func succeeded(answer *http.Response) bool {
	return answer.StatusCode >= 200 && answer.StatusCode < 300 && field(answer, HeaderOutcome) == ""
}

// field returns a trailer of the answer, or else the header of that name.
func field(answer *http.Response, name string) string {
	return cmp.Or(answer.Trailer.Get(name), answer.Header.Get(name))
}

// asksReplacement reports whether an answer asks for a new worker, as far as it has been read.
func asksReplacement(answer *http.Response) bool {
	return strings.EqualFold(field(answer, HeaderReplaceWorker), "true")
}

// retryAfter understands both forms of the header.
func retryAfter(header http.Header) (time.Duration, bool) {
	text := header.Get("Retry-After")
	var wait time.Duration
	if seconds, err := strconv.ParseInt(text, 10, 32); err == nil {
		wait = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(text); err == nil {
		// The app's own Date header makes this a difference on one clock.
		sent, err := http.ParseTime(header.Get("Date"))
		if err != nil {
			return 0, false
		}
		wait = at.Sub(sent)
	} else {
		return 0, false
	}
	return clampDelay(wait), true
}
