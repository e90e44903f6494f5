package workpulling

import (
	"context"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// JobRun is what a handler did in [RunJob].
type JobRun struct {
	// Outcome is confirmed, nacked, rejected or delayed, and Reason the text of the error or panic.
	Outcome, Reason string
	RetryAfter      time.Duration
	// Output, Progress and Checkpoint are the last that the handler set.
	Output     Output
	Progress   Progress
	Checkpoint []byte
}

// RunJob tests a handler without a producer. It runs one attempt on the caller's goroutine, with no
// timeout, and applies no Concurrency, Rate or OnFailure. To test a cancellation, end ctx with the cause ErrCancelRequested.
func RunJob(ctx context.Context, handler Handler, d Delivery) JobRun {
	d.Attempt = max(d.Attempt, 1)
	a := newAppAttempt(ctx, newAppStream(handler), nil)
	a.run(d)
	a.stream.mu.Lock()
	defer a.stream.mu.Unlock()
	report := a.stream.reports[0]
	progress := protocol.Progress{Percent: report.GetProgress().GetPercent(), Message: report.GetProgress().GetMessage()}.Clip()
	return JobRun{
		Outcome: a.result.Outcome.String(), Reason: a.result.Reason, RetryAfter: a.result.RetryAfter,
		Output: Output{ContentType: a.output.ContentType, Body: a.output.Body}, Checkpoint: report.GetCheckpoint(),
		Progress: Progress{Percent: progress.Percent, Message: progress.Message},
	}
}
