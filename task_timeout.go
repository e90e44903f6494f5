package workpulling

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/workpulling/workpulling/runtime/endpoint"
)

// timeoutContext is an attempt's context whose Err is context.DeadlineExceeded after a timeout.
// It has no timer or deadline, because the worker keeps the time and ExtendTimeout can move it.
type timeoutContext struct {
	context.Context
	// child supplies a Done channel that is not the attempt's. With the same channel, derived
	// contexts would attach directly to the attempt and copy its context.Canceled. It is made on
	// first use, because making it counts as watching the attempt's context.
	child func() context.Context
}

func withTimeoutError(attempt context.Context) context.Context {
	return &timeoutContext{Context: attempt, child: sync.OnceValue(func() context.Context {
		child, cancel := context.WithCancel(attempt)
		_ = cancel // the end of the attempt releases child, and gives it the right cause
		return child
	})}
}

func (c *timeoutContext) Done() <-chan struct{} { return c.child().Done() }

func (c *timeoutContext) Err() error {
	if c.Context.Err() == nil {
		return nil
	}
	err := c.child().Err()
	if err != nil && errors.Is(context.Cause(c.child()), endpoint.ErrAbandoned) {
		return context.DeadlineExceeded
	}
	return err
}

// watchedContext is a handler's context that notes whether the handler can have learnt of its end.
type watchedContext struct {
	context.Context
	watched atomic.Bool
}

type watchedKey struct{}

// Done counts whenever it is called, because a receive from the channel cannot be seen. Deriving a
// context that can be cancelled calls it too.
func (c *watchedContext) Done() <-chan struct{} {
	c.watched.Store(true)
	return c.Context.Done()
}

func (c *watchedContext) Err() error {
	err := c.Context.Err()
	if err != nil {
		c.watched.Store(true)
	}
	return err
}

func (c *watchedContext) Value(key any) any {
	if key == (watchedKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// uninterrupted reports whether a handler that has returned was never told to stop.
func (c *watchedContext) uninterrupted() bool { return !c.watched.Load() || c.Context.Err() == nil }

// noteToldToStop records that a handler has learnt of its attempt's end without asking its context.
func noteToldToStop(ctx context.Context) {
	if c, ok := ctx.Value(watchedKey{}).(*watchedContext); ok {
		c.watched.Store(true)
	}
}
