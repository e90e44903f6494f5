// Package store gives every queue.WorkQueue the same methods, and bounds their time.
package store

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// errPlain is the error of a job feature on a queue that is no queue.FeatureQueue.
var errPlain = fmt.Errorf("%w: the flow's queue keeps only plain jobs", errors.ErrUnsupported)

// Adapter has the methods of a queue.FeatureQueue, whatever its back-end has. A method that the
// back-end lacks returns an errors.ErrUnsupported, or the zero value if it has no error result.
type Adapter struct {
	queue.BuiltIn

	backend     func() (queue.WorkQueue, error)
	hasFeatures bool
	timeout     atomic.Int64 // time.Duration
}

var _ interface {
	queue.FeatureQueue
	queue.BulkLookup
	queue.Immediate
	queue.InputScanner
	queue.Roomy
	queue.Shared
} = (*Adapter)(nil)

// From adapts q.
func From(q queue.WorkQueue) *Adapter {
	_, hasFeatures := q.(queue.FeatureQueue)
	return &Adapter{backend: func() (queue.WorkQueue, error) { return q, nil }, hasFeatures: hasFeatures}
}

// FromFunc adapts a back-end that can change. Each operation calls backend, and fails if that does.
func FromFunc(backend func() (queue.FeatureQueue, error)) *Adapter {
	return &Adapter{backend: func() (queue.WorkQueue, error) { return backend() }, hasFeatures: true}
}

// HasFeatures reports whether the back-end is a queue.FeatureQueue.
func (a *Adapter) HasFeatures() bool { return a.hasFeatures }

// SetTimeout bounds each later operation, except Load and Apply. The default, 0, is no bound.
func (a *Adapter) SetTimeout(d time.Duration) { a.timeout.Store(int64(d)) }

// Timeout returns the value of SetTimeout.
func (a *Adapter) Timeout() time.Duration { return time.Duration(a.timeout.Load()) }

// WithTimeout applies the timeout to ctx. Callers use it to give several steps one deadline.
func (a *Adapter) WithTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if timeout := a.Timeout(); timeout > 0 {
		return context.WithTimeout(ctx, timeout)
	}
	return ctx, func() {}
}

// As returns the back-end as the interface Q, or an errors.ErrUnsupported.
func As[Q any](a *Adapter) (q Q, err error) {
	backend, err := a.backend()
	if err != nil {
		return q, err
	}
	q, ok := backend.(Q)
	switch {
	case ok:
		return q, nil
	case a.hasFeatures:
		return q, errors.ErrUnsupported
	}
	return q, errPlain
}

// call runs an operation of the interface Q under the timeout.
func call[Q any](ctx context.Context, a *Adapter, operation func(context.Context, Q) error) error {
	q, err := As[Q](a)
	if err != nil {
		return err
	}
	ctx, cancel := a.WithTimeout(ctx)
	defer cancel()
	return operation(ctx, q)
}

// get is call for an operation with one result.
func get[Q, T any](ctx context.Context, a *Adapter, operation func(context.Context, Q) (T, error)) (result T, err error) {
	err = call(ctx, a, func(ctx context.Context, q Q) error {
		result, err = operation(ctx, q)
		return err
	})
	return result, err
}
