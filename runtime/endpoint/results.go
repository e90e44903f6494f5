package endpoint

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// ErrResultsOff is the answer about a result in a flow that keeps none.
var ErrResultsOff = errors.New("endpoint: the flow keeps no results")

// resultBudget follows the size of the stored results between two trims.
type resultBudget struct {
	trim chan struct{} // holds a token when a trim is due before its time

	mu      sync.Mutex // guards all below
	bounds  queue.ResultBounds
	counted queue.ResultTotals // by the last trim
	added   int64              // bytes, since that trim began
}

func (b *resultBudget) get() (queue.ResultBounds, queue.ResultTotals) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bounds, b.counted
}

// update changes the budget, and asks for a trim if the results may exceed their bound.
func (b *resultBudget) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if change(); b.counted.Bytes+b.added > b.bounds.MaxBytes {
		select {
		case b.trim <- struct{}{}:
		default:
		}
	}
}

// SetResultBounds replaces ProducerOptions.Results.
func (p *Producer) SetResultBounds(bounds queue.ResultBounds) {
	p.results.update(func() { p.results.bounds = bounds })
}

// KeepsResults reports whether the flow is configured to keep results.
func (p *Producer) KeepsResults() bool {
	bounds, _ := p.results.get()
	return bounds != queue.ResultBounds{}
}

// Result returns the result of a job. ErrNotFound: the job has not succeeded, or its result is past
// its retention or was removed to make room. ErrResultsOff: the flow keeps no results.
func (p *Producer) Result(ctx context.Context, messageID string) (queue.StoredResult, error) {
	if !p.KeepsResults() {
		return queue.StoredResult{}, ErrResultsOff
	}
	keeper, err := queueAs[queue.ResultKeeper](ctx, p, protocol.CanKeepResults)
	if err != nil {
		return queue.StoredResult{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, p.operationTimeout())
	defer cancel()
	result, ok, err := keeper.ReadResult(ctx, messageID)
	if err != nil {
		return queue.StoredResult{}, queueError("reading a result", err)
	}
	if bounds, _ := p.results.get(); !ok || p.options.Clock.Since(result.StoredAt) > bounds.MaxAge {
		return queue.StoredResult{}, ErrNotFound
	}
	// A result outlives its job's id, which a newer job may have by now.
	switch state, err := p.Lookup(ctx, messageID); {
	case errors.Is(err, ErrNotFound):
	case err != nil:
		return queue.StoredResult{}, err
	case state.StoreSeq != result.StoreSeq:
		return queue.StoredResult{}, ErrNotFound
	}
	return result, nil
}

// trimPause keeps a flow whose results are at their bound from following each write with a trim.
const trimPause = 100 * time.Millisecond

// trimResults keeps the stored results within their bounds, until ctx ends.
func (p *Producer) trimResults(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.options.Clock.After(p.options.CompactEvery):
		case <-p.results.trim:
		}
		keeper, err := queueAs[queue.ResultKeeper](ctx, p, protocol.CanKeepResults)
		for removed := compactLimit; err == nil && removed == compactLimit; {
			if removed, err = p.trimOnce(ctx, keeper); err != nil {
				p.log.V(1).Info("trimming the results failed", "cause", err.Error())
			}
		}
		select {
		case <-ctx.Done():
		case <-p.options.Clock.After(trimPause):
		}
	}
}

func (p *Producer) trimOnce(ctx context.Context, keeper queue.ResultKeeper) (int, error) {
	b := &p.results
	b.mu.Lock()
	bounds, added := b.bounds, b.added
	b.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, p.operationTimeout())
	defer cancel()
	removed, totals, err := keeper.TrimResults(ctx, queue.Epoch(p.epoch.Load()), bounds, compactLimit)
	if err == nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.counted, b.added = totals, b.added-added
	}
	return removed, err
}

// noteOutcomes takes note of the results and callbacks of a batch that may have been written.
func (p *Producer) noteOutcomes(batch *queue.Batch) {
	if len(batch.Results) > 0 {
		p.results.update(func() {
			for i := range batch.Results {
				p.results.added += int64(len(batch.Results[i].Body)) + queue.ResultOverhead
			}
		})
	}
	if batch.Callbacks {
		p.wakeCallbacks()
	}
}

func (p *Producer) wakeCallbacks() {
	if p.options.OnCallbacks != nil {
		p.options.OnCallbacks()
	}
}

// ListCallbacks returns at most limit undelivered outcomes with a number above after, ascending, and
// how many there are in all.
func (p *Producer) ListCallbacks(ctx context.Context, after int64, limit int) ([]queue.Callback, int64, error) {
	keeper, err := queueAs[queue.CallbackKeeper](ctx, p, protocol.CanCallBack)
	if err != nil {
		return nil, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, p.operationTimeout())
	defer cancel()
	callbacks, pending, err := keeper.ListCallbacks(ctx, after, limit)
	return callbacks, pending, queueError("listing callbacks", err)
}

// RemoveCallbacks forgets outcomes that have been delivered.
func (p *Producer) RemoveCallbacks(ctx context.Context, numbers []int64) error {
	keeper, err := queueAs[queue.CallbackKeeper](ctx, p, protocol.CanCallBack)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, p.operationTimeout())
	defer cancel()
	return queueError("removing callbacks", keeper.RemoveCallbacks(ctx, queue.Epoch(p.epoch.Load()), numbers))
}
