package jobs

import (
	"context"
	"errors"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/endpoint"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// RetryLimits say for how long a Client repeats a call. They do not end a try that is under way, which
// may be a slow upload.
type RetryLimits struct {
	// Unavailable applies to a flow that is out of reach or loading, or whose queue does not answer.
	Unavailable time.Duration
	// Full applies to a flow that is full or suspended.
	Full time.Duration
}

type retryLimitKey struct{}

// WithRetryLimit replaces both RetryLimits for the calls with the returned context.
func WithRetryLimit(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, retryLimitKey{}, RetryLimits{Unavailable: limit, Full: limit})
}

// after returns the limit that applies after err, or 0 if a repeat cannot help.
func (l RetryLimits) after(err error) time.Duration {
	if e, ok := errors.AsType[*Error](err); ok && (e.Problem == NoCredit || e.Problem == Suspended) {
		return l.Full
	}
	if errors.Is(err, endpoint.ErrUnavailable) {
		return l.Unavailable
	}
	return 0
}

// InterruptedError is the last failure of a call whose context ended while it was being repeated.
type InterruptedError struct{ error }

// repeater is the rule by which all calls of a Client wait for their flow.
type repeater struct {
	try     unaryConn
	limits  RetryLimits
	stopped atomic.Bool
}

func (r *repeater) invoke(ctx context.Context, method string, request, response any) error {
	if isRepeatable(method) {
		return r.repeat(ctx, method, request, response)
	}
	// If its answer was lost, a repeat would act twice or report that the job is in the wrong state.
	// So a harmless call does the waiting.
	err := r.repeat(ctx, pb.Jobs_GetCapabilities_FullMethodName, &pb.GetCapabilitiesRequest{}, &pb.GetCapabilitiesResponse{})
	if errors.Is(err, endpoint.ErrUnavailable) || errors.As(err, new(InterruptedError)) {
		return err
	}
	return r.try(ctx, method, request, response)
}

func isRepeatable(method string) bool {
	switch name := path.Base(method); name {
	case "SubmitUniqueJob", "FanOut", "AddToBatch", "CloseBatch", "CompareJob", "CountJobs":
		return true
	default:
		return strings.HasPrefix(name, "Get") || strings.HasPrefix(name, "List")
	}
}

//nolint:forbidigo // a context uses the real clock too
func (r *repeater) repeat(ctx context.Context, method string, request, response any) error {
	limits, ok := ctx.Value(retryLimitKey{}).(RetryLimits)
	if !ok {
		limits = r.limits
	}
	getResult, _ := request.(*pb.GetResultRequest)
	waitsForJob := getResult.GetWait().AsDuration() > 0
	pauses := backoff.Exponential{Initial: 2 * time.Millisecond, Max: 500 * time.Millisecond}
	var spent time.Duration
	var previous error
	for {
		began := time.Now()
		err := r.try(ctx, method, request, response)
		deadline, hasDeadline := ctx.Deadline()
		overdue := hasDeadline && time.Until(deadline) <= 0 // the producer can end the call before ctx's timer fires
		interrupted := overdue || ctx.Err() != nil
		if interrupted && err != nil && previous != nil {
			return InterruptedError{previous}
		}
		if !waitsForJob { // its tries last for minutes while all is well
			spent += time.Since(began)
		}
		pause := min(pauses.Next(), limits.after(err)-spent)
		if pause <= 0 || interrupted || r.stopped.Load() {
			return err
		}
		if !backoff.Sleep(ctx, pause) {
			return InterruptedError{err}
		}
		spent += pause
		previous = err
	}
}
