package workpulling

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

var (
	errSecondRun  = errors.New("workpulling: Run was already called; to start again, make a new Producer, Worker or Client")
	errNotStarted = fmt.Errorf("%w: Run has not been called", ErrUnavailable)
)

// minStartWait keeps a short CreditWait from failing the call that follows "go Run(ctx)".
const minStartWait = 5 * time.Second

// lifecycle admits one Run, and ends the calls that wait for a Run that does not come.
type lifecycle struct {
	started   atomic.Bool
	startWait time.Duration
}

func (l *lifecycle) start() error {
	if l.started.Swap(true) {
		return errSecondRun
	}
	return nil
}

// timeout is how long a call waits for Run.
func (l *lifecycle) timeout() time.Duration { return max(l.startWait, minStartWait) }

// bound returns a context that also ends if Run is not called in time. Once it is, the endpoint's
// own timers end the calls. A nil lifecycle is that of calls that need no Run.
func (l *lifecycle) bound(ctx context.Context) (_ context.Context, release func()) {
	if l == nil || l.started.Load() {
		return ctx, func() {}
	}
	bounded, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(l.timeout(), func() {
		if !l.started.Load() {
			cancel(errNotStarted)
		}
	})
	return bounded, func() {
		timer.Stop()
		cancel(nil)
	}
}

// orNotStarted replaces the error of a call that bound has ended.
func orNotStarted(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), errNotStarted) {
		return errNotStarted
	}
	return err
}

// interrupted returns the error of a call whose context has ended.
func interrupted(ctx context.Context) error {
	return orNotStarted(ctx, fmt.Errorf("%w: %w", ErrUnavailable, contextError(ctx)))
}

// contextError is ctx.Err, but does not wait for the timer of a deadline that has passed. gRPC gives
// the producer the same deadline, and its answer can arrive before that timer fires.
func contextError(ctx context.Context) error {
	err := ctx.Err()
	if deadline, ok := ctx.Deadline(); err == nil && ok && !time.Now().Before(deadline) { //nolint:forbidigo // a context uses the real clock
		return context.DeadlineExceeded
	}
	return err
}
