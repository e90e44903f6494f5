package workpulling

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	"github.com/workpulling/workpulling/runtime/tracing"
)

// appAttempt is the attemptControl of Serve and RunJob. The sidecar passes its reports to an endpoint.Attempt.
type appAttempt struct {
	ctx      context.Context
	cancel   context.CancelCauseFunc
	stream   *appStream
	delivery *appv1.Delivery // nil in RunJob
	// saving holds the caller whose checkpoint has no reply yet, so that the next one waits.
	saving chan chan *appv1.CheckpointReply
	output protocol.Output // guarded by stream.mu
	logged int64           // bytes; guarded by stream.mu
	result endpoint.Result
}

func newAppAttempt(ctx context.Context, s *appStream, d *appv1.Delivery) *appAttempt {
	a := &appAttempt{stream: s, delivery: d, saving: make(chan chan *appv1.CheckpointReply, 1)}
	a.ctx, a.cancel = context.WithCancelCause(context.WithValue(ctx, attemptKey{}, a))
	return a
}

func appDelivery(in *appv1.Delivery) Delivery {
	d := Delivery{
		ID: in.GetMessageId(), Payload: in.GetPayload(), Headers: make(map[string]string, len(in.GetHeaders())),
		Flow: in.GetFlow(), Attempt: int(in.GetAttempt()), LastAttempt: in.GetLastAttempt(), Redelivered: in.GetRedelivered(),
		Sequence: in.GetStoreSequence(), Checkpoint: in.GetCheckpoint(),
	}
	for _, header := range in.GetHeaders() {
		d.Headers[header.GetKey()] = header.GetValue()
	}
	d.Failure = failureOf(d.Headers)
	if expires := d.Headers[protocol.HeaderExpires]; expires != "" {
		d.Expires, _ = time.Parse(time.RFC3339Nano, expires) // the sidecar wrote it
	}
	return d
}

// run calls the handler and queues its outcome, also after a panic or runtime.Goexit.
func (a *appAttempt) run(d Delivery) {
	ctx := a.ctx
	if parent := d.Headers[protocol.HeaderTraceParent]; parent != "" {
		ctx = tracing.WithRemote(ctx, parent, d.Headers[protocol.HeaderTraceState])
	}
	returned := false
	defer func() {
		if !returned {
			reason := "the handler ended its goroutine"
			if cause := recover(); cause != nil {
				reason = fmt.Sprint("handler panicked: ", cause)
			}
			stack := handlerStack()
			slog.Error("workpulling: the attempt has failed", "id", d.ID, "cause", reason, "stack", string(stack))
			SetResult(ctx, textType, stack)
			a.result = endpoint.Result{Outcome: protocol.Nacked, Reason: protocol.ClipReason(reason)}
		}
		a.cancel(ErrFenced)
		a.stream.update(a.queueOutcome)
	}()
	view := producerView{tasks: a.stream.tasks, limited: a.delivery.GetLimited(), applied: protocol.ParseApplied(a.delivery.GetApplied())}
	a.result = runHandler(ctx, a.stream.handler, d, view)
	returned = true
}

// handlerStack is shorter than debug.Stack and starts at the fault, because a flow keeps only the first KiB.
func handlerStack() (stack []byte) {
	var callers [64]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers[:])])
	for frame, more := frames.Next(); more && !strings.HasSuffix(frame.Function, "workpulling.callHandler"); frame, more = frames.Next() {
		if !strings.HasPrefix(frame.Function, "runtime.") {
			stack = fmt.Appendf(stack, "%s\n  %s:%d\n", frame.Function, frame.File, frame.Line)
		}
	}
	return stack
}

var appResults = [...]appv1.Result{
	protocol.Confirmed: appv1.Result_RESULT_CONFIRMED, protocol.Nacked: appv1.Result_RESULT_NACK,
	protocol.Rejected: appv1.Result_RESULT_REJECT, protocol.Delayed: appv1.Result_RESULT_DELAY,
}

func (a *appAttempt) queueOutcome() {
	s := a.stream
	id := a.delivery.GetId()
	delete(s.attempts, id)
	if a.result.Outcome == protocol.Confirmed && a.delivery != nil {
		unsent := s.reports[id]
		delete(s.reports, id) // a job that is done needs neither limits nor progress
		if log := unsent.GetLog(); log != nil {
			s.reports[id] = &appv1.Report{DeliveryId: id, Log: log, LogOffset: unsent.LogOffset}
		}
	}
	output := a.output.Clip(a.result.Outcome, int(a.delivery.GetMaxResultBytes()))
	s.outcomes = append(s.outcomes, &appv1.Outcome{
		DeliveryId: id, Result: appResults[a.result.Outcome], Reason: a.result.Reason, RetryAfterMilliseconds: a.result.RetryAfter.Milliseconds(),
		Output: output.Body, OutputContentType: output.ContentType, OutputSize: output.Size, Uninterrupted: a.result.Uninterrupted,
	})
}

// report changes the attempt's unsent report.
func (a *appAttempt) report(change func(*appv1.Report)) {
	a.stream.update(func() {
		id := a.delivery.GetId()
		if a.stream.reports[id] == nil {
			a.stream.reports[id] = &appv1.Report{DeliveryId: id}
		}
		change(a.stream.reports[id])
	})
}

// Write appends to the attempt's log. Only the end waits for a slow sidecar.
func (a *appAttempt) Write(text []byte) (int, error) {
	a.report(func(r *appv1.Report) {
		a.logged += int64(len(text))
		r.Log = append(r.Log, text...)
		r.Log = r.Log[max(0, len(r.Log)-int(a.delivery.GetMaxLogBytes())):]
		r.LogOffset = new(a.logged - int64(len(r.Log)))
	})
	return len(text), nil
}

func (a *appAttempt) Drain() *drainnotice.Tracker { return a.stream.drain }

func (a *appAttempt) SetOutput(output protocol.Output) {
	a.stream.mu.Lock()
	defer a.stream.mu.Unlock()
	a.output = output
}

func (a *appAttempt) ReportProgress(p protocol.Progress) {
	// The sidecar cuts the message, and logs that.
	progress := &appv1.Progress{Percent: p.Clip().Percent, Message: protocol.ClipReason(p.Message), ResetPercent: true}
	a.report(func(r *appv1.Report) { r.Progress = progress })
}

func (a *appAttempt) ExtendTimeout(by time.Duration) {
	ms := by.Milliseconds()
	a.report(func(r *appv1.Report) { r.ExtendTimeoutMilliseconds = max(r.ExtendTimeoutMilliseconds, ms) })
}

func (a *appAttempt) DeclareLimits(l delivery.TaskLimits) (warning string, ok bool) {
	limits := &appv1.Limits{
		MaxAttempts: uint32(l.MaxAttempts), TimeoutMilliseconds: uint32(l.Timeout.Milliseconds()),
		InitialBackoffMilliseconds: uint32(l.Backoff.Initial.Milliseconds()), MaxBackoffMilliseconds: uint32(l.Backoff.Max.Milliseconds()),
	}
	a.report(func(r *appv1.Report) { r.Limits = limits })
	return "", true
}

func (a *appAttempt) SaveCheckpoint(ctx context.Context, data []byte) error {
	return a.checkpoint(ctx, data, false)
}

func (a *appAttempt) QueueCheckpoint(ctx context.Context, data []byte, _ time.Duration) (durable bool, err error) {
	return false, a.checkpoint(ctx, data, true)
}

func (a *appAttempt) checkpoint(ctx context.Context, data []byte, noWait bool) error {
	if len(data) > protocol.MaxCheckpointBytes {
		return &endpoint.RefusedError{Code: protocol.RefusedInvalid, Reason: fmt.Sprintf("a checkpoint has at most %d bytes", protocol.MaxCheckpointBytes)}
	}
	add := func(r *appv1.Report) {
		r.Checkpoint = append([]byte{}, data...) // nil would mean no checkpoint, and get no reply
		r.CheckpointNoWait = noWait
	}
	if a.delivery == nil {
		a.report(add)
		return nil
	}
	replied := make(chan *appv1.CheckpointReply, 1)
	turn := a.saving
	for {
		select {
		case turn <- replied:
			a.report(add)
			turn = nil // from now on, wait only for the reply
		case reply := <-replied:
			if code := reply.GetCode(); code != "" && code != "pending" {
				return &endpoint.RefusedError{Code: protocol.RefusalCode(code), Reason: reply.GetText()}
			}
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-a.ctx.Done():
			return context.Cause(a.ctx)
		}
	}
}
