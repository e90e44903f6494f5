package endpoint

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// ErrCancelRequested is the cause of a handler's context that ended because its job was cancelled.
// The handler's outcome still counts, so a success stands.
var ErrCancelRequested = errors.New("endpoint: the job was cancelled")

var errProgressCut = fmt.Errorf("a progress message has at most %d bytes", protocol.MaxProgressBytes)

// Attempt lets a handler report on and control the attempt that it runs. Its methods are safe for
// concurrent use. They do nothing on the zero value or after the handler has returned.
type Attempt struct{ a *attempt }

// AttemptOf returns the attempt of a handler's context, or the zero value for any other context.
func AttemptOf(ctx context.Context) Attempt {
	a, _ := ctx.Value(attemptKey{}).(*attempt)
	return Attempt{a}
}

// AfterCancel returns a context that ends like ctx, a handler's, but outlasts a cancellation of the
// job: it ends when the attempt is abandoned or the worker stops. Call it once ctx has ended.
func AfterCancel(ctx context.Context) context.Context {
	if rest := AttemptOf(ctx).afterCancel(); rest != nil {
		return rest
	}
	return ctx
}

func (t Attempt) afterCancel() *attempt {
	if t.a == nil {
		return nil
	}
	t.a.mu.Lock()
	defer t.a.mu.Unlock()
	return t.a.afterCancel
}

// Cancelled reports whether the job was cancelled.
func (t Attempt) Cancelled() bool { return t.afterCancel() != nil }

// Forced reports whether a forced cancellation has abandoned the attempt.
func (t Attempt) Forced() bool {
	if t.a == nil {
		return false
	}
	t.a.mu.Lock()
	defer t.a.mu.Unlock()
	return t.a.forced
}

// SetOutput sets the job's output. An output in the handler's Result takes precedence.
func (t Attempt) SetOutput(output protocol.Output) {
	if t.a == nil {
		return
	}
	t.a.mu.Lock()
	defer t.a.mu.Unlock()
	t.a.output = &output
}

// Log returns the attempt's log, or nil if the flow keeps none.
func (t Attempt) Log() *history.Log {
	if t.a == nil {
		return nil
	}
	return t.a.log
}

// ReportProgress replaces the job's progress. The producer hears of it at most once a second.
func (t Attempt) ReportProgress(progress protocol.Progress) {
	t.UpdateProgress(&progress.Percent, &progress.Message)
}

// UpdateProgress is ReportProgress, but keeps a member that is nil. It does nothing if both are.
func (t Attempt) UpdateProgress(percent *float64, message *string) {
	if t.a != nil && (percent != nil || message != nil) {
		if len(ptr.Deref(message, "")) > protocol.MaxProgressBytes {
			t.a.progressWarning.Do(func() {
				t.a.host.log.Error(errProgressCut, "a job's progress message is cut; keep longer text in your own store", "messageID", t.a.messageID)
			})
		}
		t.post(delivery.HandlerProgress{
			Run: t.a.run, Progress: protocol.Progress{Percent: ptr.Deref(percent, 0), Message: ptr.Deref(message, "")},
			KeepPercent: percent == nil, KeepMessage: message == nil,
		})
	}
}

// ExtendTimeout moves the attempt's deadline to at least by from now, for a day at most. It has no
// effect once the attempt is abandoned or the job is cancelled.
func (t Attempt) ExtendTimeout(by time.Duration) {
	if t.a != nil {
		t.post(delivery.ExtendTimeout{Run: t.a.run, By: by})
	}
}

// RestartTimeout is delivery.RestartTimeout for this attempt.
func (t Attempt) RestartTimeout() {
	if t.a != nil {
		t.post(delivery.RestartTimeout{Run: t.a.run})
	}
}

// DeclareLimits applies the limits of the job's task to this attempt, and returns once they hold. The
// results are those of delivery.ConsumerGroup.DeclareLimits. The worker also logs the warning.
func (t Attempt) DeclareLimits(limits delivery.TaskLimits) (warning string, ok bool) {
	if t.a == nil {
		return "", false
	}
	w := t.a.host
	_ = w.loop.call(context.Background(), func() { // ok stays false if the worker has stopped
		warning, ok = w.group.DeclareLimits(w.loop.last, t.a.run, limits)
		if warning != "" && w.timeoutLog.due(w.options.Clock.Now()) {
			w.log.Error(errors.New(warning), "a task can outlast a drain")
		}
		w.act()
	})
	return warning, ok
}

func (t Attempt) post(event delivery.ConsumerEvent) {
	w := t.a.host
	w.loop.post(func() { w.step(event) })
}

// SaveCheckpoint replaces the job's checkpoint, which its next attempt receives, and returns when
// that is durable. Empty data removes it. The error is that of ctx or a *RefusedError, whose code is
// RefusedFenced, RefusedUnsupported, RefusedQueueFull, RefusedInvalid or RefusedUnavailable. After
// the last, the checkpoint may have been stored.
func (t Attempt) SaveCheckpoint(ctx context.Context, data []byte) error {
	_, err := t.sendCheckpoint(ctx, data, false, 0)
	return err
}

// QueueCheckpoint is like SaveCheckpoint, but the worker keeps the newest checkpoint and stores it
// when it can. The call returns false and no error if there is no producer, or once the attempt's
// checkpoints have been unstored for wait, at most 30 s. An outage therefore delays only one call.
func (t Attempt) QueueCheckpoint(ctx context.Context, data []byte, wait time.Duration) (durable bool, err error) {
	return t.sendCheckpoint(ctx, data, true, wait)
}

// checkpointPending stands for delivery.CheckpointPending among the answers to a checkpointCaller.
const checkpointPending protocol.RefusalCode = "pending"

// checkpointCaller waits in SaveCheckpoint or, if queued, in QueueCheckpoint.
type checkpointCaller struct {
	answer chan<- protocol.RefusalCode
	queued bool
}

func (w *Worker) answerCheckpoints(run delivery.RunID, code protocol.RefusalCode) {
	callers := w.checkpoints[run]
	delete(w.checkpoints, run)
	for _, caller := range callers {
		if code == checkpointPending && !caller.queued {
			w.checkpoints[run] = append(w.checkpoints[run], caller)
		} else {
			caller.answer <- code
		}
	}
}

func (t Attempt) sendCheckpoint(ctx context.Context, data []byte, queued bool, wait time.Duration) (durable bool, err error) {
	switch {
	case len(data) > protocol.MaxCheckpointBytes:
		return false, checkpointError(protocol.RefusedInvalid)
	case t.a == nil:
		return false, checkpointError(protocol.RefusedFenced)
	}
	w, run, answer := t.a.host, t.a.run, make(chan protocol.RefusalCode, 1)
	data = bytes.Clone(data) // it may still be on its way when the call returns
	w.loop.post(func() {
		w.checkpoints[run] = append(w.checkpoints[run], checkpointCaller{answer, queued})
		if queued {
			w.step(delivery.QueueCheckpoint{Run: run, Data: data, Wait: wait})
		} else {
			w.step(delivery.SaveCheckpoint{Run: run, Data: data})
		}
	})
	select {
	case code := <-answer:
		return code == "", checkpointError(code)
	case <-w.loop.done:
	case <-ctx.Done():
		if t.a.workerCtx.Err() == nil {
			return false, context.Cause(ctx)
		}
	}
	return false, errors.Join(context.Cause(ctx), &RefusedError{
		Code:   protocol.RefusedUnavailable,
		Reason: "the worker has stopped; save checkpoints earlier, or raise its drain timeout",
	})
}

func checkpointError(code protocol.RefusalCode) error {
	reason := "the producer has not stored the checkpoint in time; it may be restarting"
	switch code {
	case "", checkpointPending:
		return nil
	case protocol.RefusedFenced:
		reason = "this attempt no longer holds its job; stop working on it"
	case protocol.RefusedUnsupported:
		reason = "the flow's producer or queue does not store checkpoints; upgrade it"
	case protocol.RefusedQueueFull:
		reason = "the flow's queue has no room for the checkpoint"
	case protocol.RefusedInvalid:
		reason = fmt.Sprintf("a checkpoint has at most %d bytes, or %d if the flow's producer is older than 0.9",
			protocol.MaxCheckpointBytes, protocol.BaseCheckpointBytes)
	default:
		code = protocol.RefusedUnavailable
	}
	return &RefusedError{Code: code, Reason: reason}
}
