package workpulling

import (
	"context"
	"errors"

	"github.com/workpulling/workpulling/runtime/endpoint"
)

// timeoutContext is an attempt's context whose Err is context.DeadlineExceeded after a timeout.
// It has no timer or deadline, because the worker keeps the time and ExtendTimeout can move it.
type timeoutContext struct {
	context.Context
	// child supplies a Done channel that is not the attempt's. With the same channel, derived
	// contexts would attach directly to the attempt and copy its context.Canceled.
	child context.Context
}

func withTimeoutError(attempt context.Context) context.Context {
	child, cancel := context.WithCancel(attempt)
	_ = cancel // the end of the attempt releases child, and gives it the right cause
	return &timeoutContext{Context: attempt, child: child}
}

func (c *timeoutContext) Done() <-chan struct{} { return c.child.Done() }

func (c *timeoutContext) Err() error {
	err := c.child.Err()
	if err != nil && errors.Is(context.Cause(c.child), endpoint.ErrAbandoned) {
		return context.DeadlineExceeded
	}
	return err
}
