package intake

import (
	"cmp"
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/process/heap"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// problem is an error answer (RFC 9457) that says what to do.
type problem struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail,omitempty"`
	// Instance is the path of the job that the problem is about, or the name under which the log tells more.
	Instance string `json:"instance,omitempty"`
	// ID and Sequence name the job where there is one.
	ID       string `json:"id,omitempty"`
	Sequence int64  `json:"sequence,omitempty"`
	// RetryAfter is the header of that name, for answers about one job of many.
	RetryAfter int `json:"retryAfterSeconds,omitempty"`
	// Warning is that of an unfinished job that keeps failing.
	Warning string `json:"warning,omitempty"`

	advice string // the end of Detail that tells a submitter what became of the job
}

func (p problem) Error() string { return p.Title + ": " + p.Detail }

// after says when to try again; a part of a second counts as one.
func (p problem) after(d time.Duration) problem {
	p.RetryAfter = int(math.Ceil(d.Seconds()))
	return p
}

func (p problem) about(id string, seq int64) problem {
	p.ID, p.Sequence = id, seq
	return p
}

// advising appends to the detail what became of the job.
func (p problem) advising(advice string) problem {
	p.advice = " " + advice
	p.Detail += p.advice
	return p
}

// answer writes the problem, without the advice to submitters if r only reads.
func (p problem) answer(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		p.Detail = strings.TrimSuffix(p.Detail, p.advice)
	}
	p.write(w)
}

func (p problem) write(w http.ResponseWriter) {
	if p.RetryAfter > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(p.RetryAfter))
	}
	if p.Status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Bearer realm="workpulling.dev"`)
	}
	writeJSON(w, p.Status, typeProblem, p)
}

func writeJSON(w http.ResponseWriter, status int, contentType string, body any) {
	writeRaw(w, status, contentType, marshal(body))
}

// writeRaw answers with JSON, a line of it.
func writeRaw(w http.ResponseWriter, status int, contentType string, raw []byte) {
	raw = append(raw, '\n')
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(raw)))
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(raw)
}

// problemOf translates an error of this package or of the endpoint.
func problemOf(err error) problem {
	if p, ok := errors.AsType[problem](err); ok {
		return p
	}
	if refusal, ok := errors.AsType[*transport.Refusal](err); ok {
		return problemOfRefusal(refusal)
	}
	if busy, ok := errors.AsType[*endpoint.NoCreditError](err); ok {
		if busy.Key != "" {
			return kindKeyFull.problem().after(busy.RetryAfter)
		}
		return kindNoCredit.problem().after(busy.RetryAfter)
	}
	if full, ok := errors.AsType[*endpoint.QueueFullError](err); ok {
		return kindQueueFull.problem().after(full.RetryAfter)
	}
	if refused, ok := errors.AsType[*endpoint.RefusedError](err); ok {
		switch refused.Code {
		case protocol.RefusedInvalid:
			return kindInvalid.because(refused.Reason)
		case protocol.RefusedUnsupported:
			return kindUnsupported.because(refused.Reason)
		default:
			return kindRefused.because(string(refused.Code) + ": " + refused.Reason)
		}
	}
	if e, ok := errors.AsType[*jobs.WarningError](err); ok {
		p := problemOf(e.Err)
		p.Warning = e.Warning
		return p
	}
	if e, ok := errors.AsType[*jobs.Error](err); ok {
		kind := jobProblems[e.Problem]
		return kind.because(cmp.Or(e.Text, kind.Help)).about(e.Job.MessageID, e.Job.StoreSeq)
	}
	switch {
	case errors.Is(err, jobs.ErrNotJoined) && errors.Is(err, queue.ErrFull):
		return kindQueueFull.because(notInBatch).after(unavailablePause)
	case errors.Is(err, jobs.ErrNotJoined):
		return kindUnavailable.because(notInBatch).after(unavailablePause)
	case errors.Is(err, errors.ErrUnsupported):
		return kindUnsupported.because(err.Error())
	case errors.Is(err, protocol.ErrInvalid):
		return kindInvalid.because(err.Error())
	case errors.Is(err, endpoint.ErrSuspended):
		return kindSuspended.problem().after(suspendedPause)
	case errors.Is(err, endpoint.ErrHalted):
		return kindUnavailable.because(haltedDetail).advising("This request stored nothing.").after(suspendedPause)
	case errors.Is(err, queue.ErrNoMemory):
		return kindUnavailable.because(noMemoryDetail).advising(repeatWithSameID).after(unavailablePause)
	case errors.Is(err, endpoint.ErrNotFound):
		return kindNotFound.problem()
	}
	return kindUnavailable.because(noAnswerDetail).advising(repeatWithSameID).after(unavailablePause)
}

// haltedDetail leaves the cause out, because it may describe the database.
const haltedDetail = "The flow is halted after a failure of its queue, until spec.recoverNonce changes; its status says why."

const (
	noMemoryDetail   = "The producer has too little memory to load its queue; " + heap.Remedy + " of the flow."
	noAnswerDetail   = "The queue is not loaded or did not answer in time; the flow's status says why."
	repeatWithSameID = "The job may or may not be stored: repeat the request with the same id, which is safe."
	notInBatch       = "The job is stored, and joins its batch as soon as the queue allows. Repeat the request with the same id, which is safe."
	repeatLater      = "Nothing was stored: repeat the request after the time in Retry-After."
)

// Retry-After for refusals other than back-pressure.
const (
	suspendedPause   = 30 * time.Second
	unavailablePause = 2 * time.Second
)

func problemOfRefusal(r *transport.Refusal) problem {
	kind, ok := refusals[r.Label]
	switch {
	case !ok:
		return kindTokenInvalid.because(r.Reason)
	case kind.Status == http.StatusServiceUnavailable:
		return kind.because(r.Reason).after(max(r.RetryAfter, time.Second))
	default:
		return kind.because(r.Reason)
	}
}
