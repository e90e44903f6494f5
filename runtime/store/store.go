// Package store gives every queue.WorkQueue the same methods. Its Adapter is the only product code
// that checks which optional interfaces a queue implements.
package store

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Store is what a producer needs of a queue. A wrapper implements it by embedding an Adapter, and
// so cannot hide a feature of its back-end.
type Store interface {
	queue.WorkQueue
	queue.Immediate
	queue.Deduplicating
	queue.Roomy
	queue.OrphanKeeper
	queue.Auditor
	queue.Eraser
	queue.Inspector
	queue.ResultKeeper
	queue.CallbackKeeper
	queue.MetadataKeeper
	ResultReader
	TypeReader
}

// ErrNotImplemented is the errors.ErrUnsupported of a method that the back-end lacks.
var ErrNotImplemented = fmt.Errorf("%w: this queue keeps no such record", errors.ErrUnsupported)

// Adapter makes any WorkQueue a Store. A method that the back-end lacks returns ErrNotImplemented,
// or the zero value if it has no error result.
type Adapter struct {
	backend func() (queue.WorkQueue, error)
	timeout atomic.Int64 // time.Duration
}

// From adapts q.
func From(q queue.WorkQueue) *Adapter {
	return FromFunc(func() (queue.WorkQueue, error) { return q, nil })
}

// FromFunc adapts a back-end that can change. Each operation calls backend, and fails if that does.
func FromFunc(backend func() (queue.WorkQueue, error)) *Adapter { return &Adapter{backend: backend} }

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

// Implements reports whether the back-end has the methods that one capability needs. A user's
// wrapper can announce a capability and still hide them.
func (a *Adapter) Implements(capability protocol.Capabilities) bool {
	var err error
	switch capability {
	case protocol.CanInspect:
		_, err = as[queue.Inspector](a)
	case protocol.CanKeepResults:
		_, err = as[queue.ResultKeeper](a)
	case protocol.CanCallBack:
		_, err = as[queue.CallbackKeeper](a)
	default: // the others only add parts to a batch
	}
	return err == nil
}

// KeepsMetadata reports whether the back-end has the methods for metadata, which no capability announces.
func (a *Adapter) KeepsMetadata() bool {
	_, err := as[queue.MetadataKeeper](a)
	return err == nil
}

// as returns the back-end as the interface T.
func as[T any](a *Adapter) (q T, err error) {
	backend, err := a.backend()
	if err != nil {
		return q, err
	}
	q, ok := backend.(T)
	if !ok {
		return q, ErrNotImplemented
	}
	return q, nil
}

// call runs an operation of the interface T under the timeout.
func call[T any](ctx context.Context, a *Adapter, operation func(context.Context, T) error) error {
	q, err := as[T](a)
	if err != nil {
		return err
	}
	ctx, cancel := a.WithTimeout(ctx)
	defer cancel()
	return operation(ctx, q)
}
