package endpoint

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// attempt is the context of one invocation of a handler. A cancelable context costs a map entry,
// memory and a lock that all handlers share, and many handlers never use it. So it is created on
// first use.
type attempt struct {
	workerCtx context.Context //nolint:containedctx // the parent of inner
	host      *Worker
	run       delivery.RunID
	messageID string
	log       *history.Log
	onEnd     func() // from a Starter; belongs to the loop

	progressWarning sync.Once

	mu    sync.Mutex
	inner context.Context //nolint:containedctx // nil until first use
	stop  context.CancelCauseFunc
	ended bool
	cause error
	// forced is set if a forced cancellation has abandoned the attempt.
	forced bool
	// afterCancel is the context that AfterCancel returns. It is nil until the job is cancelled.
	afterCancel *attempt
	output      *protocol.Output
}

// attemptKey finds the attempt in a context that is derived from it.
type attemptKey struct{}

// Deadline implements context.Context.
func (a *attempt) Deadline() (time.Time, bool) { return a.workerCtx.Deadline() }

// Done implements context.Context.
func (a *attempt) Done() <-chan struct{} { return a.cancelable().Done() }

// Value implements context.Context. context.Cause also uses it to find the inner context.
func (a *attempt) Value(key any) any {
	if key == (attemptKey{}) {
		return a
	}
	return a.cancelable().Value(key)
}

// Err implements context.Context.
func (a *attempt) Err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.inner != nil:
		return a.inner.Err()
	case a.ended:
		return context.Canceled
	}
	return a.workerCtx.Err()
}

func (a *attempt) cancelable() context.Context {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.inner == nil {
		a.inner, a.stop = context.WithCancelCause(a.workerCtx)
		if a.ended {
			a.stop(a.cause)
		}
	}
	return a.inner
}

// end cancels the context. The first cause wins, and nil means context.Canceled.
func (a *attempt) end(cause error) {
	a.mu.Lock()
	if !a.ended {
		a.ended, a.cause = true, cause
	}
	stop, first, rest := a.stop, a.cause, a.afterCancel
	a.mu.Unlock()
	if stop != nil {
		stop(first)
	}
	if rest != nil {
		rest.end(cause)
	}
}

// abandon ends the context because the worker has given the attempt up.
func (a *attempt) abandon(forced bool) {
	a.mu.Lock()
	a.forced = forced
	a.mu.Unlock()
	a.end(ErrAbandoned)
}

// notify tells a Starter that the context has ended.
func (a *attempt) notify() {
	if a.onEnd != nil {
		a.onEnd()
	}
}

// outputOr returns the output of a handler's result, or else the one from SetOutput.
func (a *attempt) outputOr(returned *protocol.Output) *protocol.Output {
	a.mu.Lock()
	defer a.mu.Unlock()
	return cmp.Or(returned, a.output)
}

// cancel ends the context because the job is cancelled, unless it has ended.
func (a *attempt) cancel() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended {
		return
	}
	a.ended, a.cause, a.afterCancel = true, ErrCancelRequested, &attempt{workerCtx: a.workerCtx}
	if a.stop != nil {
		a.stop(a.cause)
	}
}
