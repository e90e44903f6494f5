// Package groupcommit batches concurrent writes into groups and commits one group at a time. Slower
// storage leads to larger groups.
//
// Invariants:
//   - Operations run in arrival order.
//   - A call returns when its context ends, even if the storage hangs. Its write may still happen.
//   - No group runs between Hold and Release.
package groupcommit

import (
	"context"
	"sync"

	"github.com/workpulling/workpulling/runtime/queue"
)

// maxGroupBytes bounds the payloads of one group; a single larger operation is a group of its own.
const maxGroupBytes = 16 << 20

// Operation is one queued write. It must not refer to memory that the caller may reuse.
type Operation[B any] struct {
	// Ctx is the caller's.
	Ctx context.Context
	// Epoch is that under which the caller writes.
	Epoch queue.Epoch
	// Bytes is the size of its payloads.
	Bytes int
	// Alone says that it shares its group with no other.
	Alone bool
	// Body is what the back-end is to do.
	Body B

	done chan error // buffered: the answer never waits for a caller that gave up
}

// Backend commits groups.
type Backend[B any] struct {
	// Transact runs a non-empty group in one transaction, using Each. It returns an error for each
	// operation, and the transaction's error, which overrides them.
	Transact func(group []*Operation[B]) ([]error, error)
	// Apart reports whether the operations of a failed group should be retried one by one, so that one
	// operation cannot fail the others.
	Apart func(failure error) bool
}

// Each runs a group's operations and returns their errors. It skips those whose context has ended.
func Each[B any](group []*Operation[B], do func(*Operation[B]) error) []error {
	errs := make([]error, len(group))
	for i, op := range group {
		if errs[i] = op.Ctx.Err(); errs[i] == nil {
			errs[i] = do(op)
		}
	}
	return errs
}

// Committer commits a queue's writes in groups. It is safe for concurrent use.
type Committer[B any] struct {
	backend   Backend[B]
	errClosed error
	holder    chan struct{} // semaphore of one

	mu      sync.Mutex // guards what follows
	pending []*Operation[B]
	closed  bool
	running bool // a flusher takes what is pending
	flusher sync.WaitGroup
}

// New returns a Committer. After Close, its operations fail with errClosed.
func New[B any](errClosed error, backend Backend[B]) *Committer[B] {
	return &Committer[B]{backend: backend, errClosed: errClosed, holder: make(chan struct{}, 1)}
}

// Do queues op and waits until it is committed or its context ends. In the latter case op may still
// run, so its outputs may be read only if Do returns nil.
func (c *Committer[B]) Do(op *Operation[B]) error {
	if err := op.Ctx.Err(); err != nil {
		return err
	}
	op.done = make(chan error, 1)
	if err := c.enqueue(op); err != nil {
		return err
	}
	select {
	case err := <-op.done:
		return err
	case <-op.Ctx.Done():
		return op.Ctx.Err()
	}
}

func (c *Committer[B]) enqueue(op *Operation[B]) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return c.errClosed
	}
	c.pending = append(c.pending, op)
	if !c.running {
		c.running = true
		c.flusher.Go(c.flush)
	}
	return nil
}

// flush commits groups until no operation is pending.
func (c *Committer[B]) flush() {
	for {
		c.holder <- struct{}{}
		group := c.takeGroup()
		if group != nil {
			c.run(group)
		}
		c.Release()
		if group == nil {
			return
		}
	}
}

// run commits a group and answers its callers. A failed transaction overrides even the operations'
// own errors, which may have depended on a write that was rolled back.
func (c *Committer[B]) run(group []*Operation[B]) {
	errs, failure := c.backend.Transact(group)
	if failure != nil && len(group) > 1 && c.backend.Apart(failure) {
		for i := range group {
			c.run(group[i : i+1])
		}
		return
	}
	for i, op := range group {
		if failure != nil {
			op.done <- failure
		} else {
			op.done <- errs[i]
		}
	}
}

// takeGroup dequeues the next group. If there is none, it marks the flusher as stopped.
func (c *Committer[B]) takeGroup() []*Operation[B] {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, bytes := 0, 0
	for n < len(c.pending) && (n == 0 || bytes+c.pending[n].Bytes <= maxGroupBytes && !c.pending[n].Alone && !c.pending[0].Alone) {
		bytes += c.pending[n].Bytes
		n++
	}
	group := c.pending[:n:n]
	c.pending = c.pending[n:]
	if n == 0 {
		c.running, c.pending, group = false, nil, nil
	}
	return group
}

// Hold waits until no group runs and keeps it so until Release. An error is the context's.
func (c *Committer[B]) Hold(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case c.holder <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Release ends a Hold; another goroutine may do it.
func (c *Committer[B]) Release() { <-c.holder }

// Closed says whether Close was called.
func (c *Committer[B]) Closed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed
}

// Waiting is how many operations wait for a group that has not started.
func (c *Committer[B]) Waiting() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending)
}

// Close waits for the running group or Hold, and fails the queued operations. It returns false if
// the committer was already closed.
func (c *Committer[B]) Close() bool {
	c.mu.Lock()
	before := c.closed
	c.closed = true
	c.mu.Unlock()
	if before {
		return false
	}
	c.holder <- struct{}{}
	c.mu.Lock()
	rest := c.pending
	c.pending = nil
	c.mu.Unlock()
	for _, op := range rest {
		op.done <- c.errClosed
	}
	c.Release()
	c.flusher.Wait()
	return true
}
