package batches

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// stopTimeout bounds how long a cancellation waits for its batches. Larger ones end after its answer.
	stopTimeout = 5 * time.Second
	// stopsAtOnce lets the cancellations of many batches share their writes.
	stopsAtOnce = 32
)

// Canceller is the sender of a cancellation, with its rights at that time.
type Canceller struct {
	Audit string `json:"audit,omitempty"`
	// Owners are those whose batches it may cancel, unless AnyOwner is set.
	Owners   []string `json:"owners,omitempty"`
	AnyOwner bool     `json:"anyOwner,omitzero"`
}

func (c Canceller) mayCancel(b *Batch) bool { return c.AnyOwner || slices.Contains(c.Owners, b.Owner) }

// stop is the stored order to cancel a batch, because its parent is cancelled.
type stop struct {
	By Canceller `json:"by"`
	// Parent has no sequence if it needs no cancellation.
	Parent queue.JobRef `json:"parent"`
}

// Stopped counts the unfinished batches of cancelled jobs.
type Stopped struct {
	Batches int
	// Forbidden counts those that go on, because the canceller may not cancel them.
	Forbidden int
}

// CancelParents calls cancel, which must cancel those of the jobs that have a sequence, and stops the batches that
// descend from any of them. Both are durable on return. by is called only if there is such a batch.
func (t *Tracker) CancelParents(ctx context.Context, jobs []queue.JobRef, by func() Canceller, cancel func() error) (Stopped, error) {
	stopped, err := t.cancelParents(ctx, jobs, by, cancel)
	if stopped.Batches > 0 {
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		defer cancel()
		t.awaitStops(ctx)
		stopped.Forbidden = max(stopped.Forbidden, t.countForbidden(ctx, jobs, by()))
	}
	return stopped, err
}

func (t *Tracker) cancelParents(ctx context.Context, jobs []queue.JobRef, by func() Canceller, cancel func() error) (Stopped, error) {
	// The first orders precede the cancellation, because a repeat after a crash would not list the cancelled jobs.
	// After an error, the jobs are still cancelled, and the second search reports it.
	ordered := map[string]bool{}
	_, _ = t.orderStops(ctx, jobs, by, ordered)
	if err := cancel(); err != nil {
		return Stopped{}, err
	}
	// A transaction that has seen a parent before its cancellation ends before this one. Later ones refuse its jobs.
	if err := t.removeWith(ctx, func(*transaction) {}); err != nil {
		return Stopped{}, err
	}
	forbidden, err := t.orderStops(ctx, jobs, by, ordered)
	return Stopped{Batches: len(ordered), Forbidden: forbidden}, err
}

// CancelDescendants stops the batches that descend from the jobs of a batch, whether or not those have ended.
func (t *Tracker) CancelDescendants(ctx context.Context, b *Batch, by func() Canceller) error {
	if !t.hasParents() {
		return nil
	}
	ordered := map[string]bool{}
	err := t.eachPageOfJobs(ctx, b, by(), func(jobs []queue.JobRef) error {
		_, err := t.orderStops(ctx, jobs, by, ordered)
		return err
	})
	if len(ordered) > 0 {
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		defer cancel()
		t.awaitStops(ctx)
	}
	return err
}

// orderStops stores an order for each unfinished batch below the jobs that ordered lacks, and adds it there.
func (t *Tracker) orderStops(ctx context.Context, jobs []queue.JobRef, by func() Canceller, ordered map[string]bool) (forbidden int, err error) {
	if err := t.load(ctx); errors.Is(err, errors.ErrUnsupported) {
		return 0, nil
	} else if err != nil || !t.anyIsParent(jobs) {
		return 0, err
	}
	_ = t.Flush(ctx) // on a full queue the counts lag, but err towards unfinished
	s := t.newSearch(by())
	s.ordered = ordered
	if err := s.below(ctx, jobs); err != nil {
		return 0, err
	}
	orders := map[string]*stop{}
	for id, parent := range s.found {
		orders[id] = &stop{By: s.by, Parent: parent}
	}
	if err := t.storeStops(ctx, orders); err != nil {
		return 0, err
	}
	for id := range orders {
		ordered[id] = true
	}
	return s.forbidden, nil
}

// storeStops carries the orders out even if it cannot store them. A full queue needs that to make room.
func (t *Tracker) storeStops(ctx context.Context, orders map[string]*stop) error {
	if len(orders) == 0 {
		return nil
	}
	t.mu.Lock()
	maps.Copy(t.stops, orders)
	t.mu.Unlock()
	defer signal(t.stopsDue)
	_, err := t.update(ctx, len(orders), func(x *transaction) *Batch {
		for id, order := range orders {
			if t.stopOf(id) == order { // otherwise it has been carried out, or replaced
				x.written[stopKey(id)] = encode(order)
			}
		}
		return nil
	})
	if errors.Is(err, queue.ErrFull) {
		return nil
	}
	return err
}

// stopOf returns the pending order for the batch with an id, or nil.
func (t *Tracker) stopOf(id string) *stop {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stops[id]
}

// swapStop replaces the order for a batch if that is still old. Either can be nil.
func (t *Tracker) swapStop(id string, old, next *stop) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stops[id] != old {
		return false
	}
	delete(t.stops, id)
	if next != nil {
		t.stops[id] = next
	}
	return true
}

// loadStops takes over the orders that an earlier producer has left.
func (t *Tracker) loadStops(ctx context.Context) error {
	records, err := t.listRecords(ctx, firstStopKey, lastStopKey, math.MaxInt32)
	for _, record := range records {
		t.swapStop(strings.TrimPrefix(record.Key, firstStopKey), nil, decodeStop(record.Value))
		signal(t.stopsDue)
	}
	return err
}

// awaitStops returns when no order is left, or the context has ended.
func (t *Tracker) awaitStops(ctx context.Context) {
	for {
		t.mu.Lock()
		pending, roundEnded := len(t.stops), t.stopRound
		t.mu.Unlock()
		if pending == 0 {
			return
		}
		select {
		case <-roundEnded:
		case <-t.stopped:
			return
		case <-ctx.Done():
			return
		}
	}
}

// stopBatches carries out the pending orders once. Those that they lead to are left for the next round.
func (t *Tracker) stopBatches(ctx context.Context) error {
	t.mu.Lock()
	orders := maps.Clone(t.stops)
	t.mu.Unlock()
	var group errgroup.Group
	group.SetLimit(stopsAtOnce)
	for id, order := range orders {
		group.Go(func() error {
			if err := t.stopBatch(ctx, id, order); err != nil {
				signal(t.stopsDue)
				return fmt.Errorf("batch %q: %w", id, err)
			}
			return nil
		})
	}
	err := group.Wait()
	t.mu.Lock()
	defer t.mu.Unlock()
	close(t.stopRound)
	t.stopRound = make(chan struct{})
	return err
}

func (t *Tracker) stopBatch(ctx context.Context, id string, order *stop) error {
	// The parent goes first, or the refusal of its next members would make it a dead letter.
	if err := t.cancelJobs(ctx, order.By, order.Parent); err != nil {
		return err
	}
	// The members are cancelled in any case, because that may make the room for the others to join.
	joinErr := t.StopSubmitters(ctx, id)
	b, err := t.Get(ctx, id)
	if b != nil {
		err = t.eachPageOfJobs(ctx, b, order.By, func(jobs []queue.JobRef) error {
			by := func() Canceller { return order.By }
			_, err := t.cancelParents(ctx, jobs, by, func() error { return t.cancelJobs(ctx, order.By, jobs...) })
			return err
		})
	}
	if err := cmp.Or(err, joinErr); err != nil {
		return err
	}
	err = t.removeWith(ctx, func(x *transaction) {
		if t.swapStop(id, order, nil) {
			x.written[stopKey(id)] = nil
		}
	})
	if err != nil {
		t.swapStop(id, nil, order)
	}
	return err
}

// cancelJobs cancels those of the jobs that have a sequence.
func (t *Tracker) cancelJobs(ctx context.Context, by Canceller, jobs ...queue.JobRef) error {
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(job queue.JobRef) bool { return job.StoreSeq == 0 })
	if len(jobs) == 0 {
		return nil
	}
	return t.options.Cancel(ctx, jobs, by.Audit)
}
