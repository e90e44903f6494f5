// Package groupcommit gathers the writes of a queue's callers into groups and commits one group at
// a time: the slower the medium is, the larger the groups.
//
// Invariants:
//   - Operations run in the order in which they came.
//   - A caller leaves at the end of its context, whatever the medium does. What it asked for may still happen.
//   - While somebody holds the committer, no group runs.
package groupcommit

import (
	"context"
	"sync"

	"github.com/workpulling/workpulling/runtime/queue"
)

// maxGroupBytes bounds the payloads of one group; a single larger operation is a group of its own.
const maxGroupBytes = 16 << 20

// Operation is one write that waits for its place in a group. Nothing in it belongs to the caller.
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
	// Transact does a group of at least one in one transaction, with Each. The first result holds an error for each operation; the second
	// voids them all.
	Transact func(group []*Operation[B]) ([]error, error)
	// Apart says after a failure of several that each may pass by itself, so that one does not take the others down with it.
	Apart func(failure error) bool
}

// Each does the operations of a group, and returns how each ended: one whose caller has left does not happen.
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

// New returns a Committer. ended is what operations of a closed committer get.
func New[B any](errClosed error, backend Backend[B]) *Committer[B] {
	return &Committer[B]{backend: backend, errClosed: errClosed, holder: make(chan struct{}, 1)}
}

// Do hands an operation to the next group and waits for its end or its context's. After the context's end it may still happen, so what
// it finds out may be read only if Do returns nil.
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

// flush runs what is pending, group by group, until nothing is.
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

// run commits a group and answers its callers. If that fails, nothing that was said inside it counts, not even a refusal: it may have
// rested on a neighbour that did not happen after all.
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

// takeGroup takes the head of the line; with nothing in it, it ends the flusher.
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

// Close waits for a group that runs and for who holds the committer; what waits behind it ends with an error. It returns false where the committer
// was closed before.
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
