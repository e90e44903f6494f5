package local

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

func (read attachmentReader) callback(n int64) (queue.Callback, error) {
	value, err := read(kindCallback.key(n))
	if errors.Is(err, errRecord) {
		return queue.Callback{}, fmt.Errorf("%w: callback %d: %w", queue.ErrConflict, n, err)
	} else if err != nil {
		return queue.Callback{}, err
	}
	return ledger.DecodeCallback(value)
}

// ListCallbacks implements queue.FeatureQueue.
func (q *Queue) ListCallbacks(ctx context.Context, after int64, limit int) ([]queue.Callback, int64, error) {
	var pending int64
	callbacks, err := readView(ctx, q, func(v *view) (callbacks []queue.Callback, err error) {
		v = v.locked()
		o := &v.memtables[0].state.outcomes
		for pending = o.callbacks.count; len(callbacks) < limit; {
			after, err = v.nextNumber(kindCallback, o, after)
			if after == 0 {
				break
			}
			callback, err := attachmentReader(v.attachment).callback(after)
			if err != nil {
				return nil, err
			}
			callbacks = append(callbacks, callback)
		}
		return callbacks, err
	})
	if err != nil {
		return nil, 0, err
	}
	return callbacks, pending, nil
}

// RemoveCallbacks implements queue.FeatureQueue.
func (q *Queue) RemoveCallbacks(ctx context.Context, epoch queue.Epoch, numbers []int64) error {
	numbers = slices.Clone(numbers)
	return q.write(ctx, epoch, 0, func(d *draft, _ time.Time) error {
		return d.atomically(func() error { return d.removeCallbacks(numbers) })
	})
}

func (d *draft) removeCallbacks(numbers []int64) error {
	o := &d.state.outcomes
	for _, n := range numbers {
		switch value, err := d.attachment(kindCallback.key(n)); {
		case value != nil || errors.Is(err, errRecord):
			d.attach(attachment{attachmentKey: kindCallback.key(n)})
			o.callbacks.count--
		case err != nil:
			return err
		}
	}
	oldest, err := d.nextNumber(kindCallback, o, 0)
	o.callbacks.floor = o.callbacks.last
	if oldest > 0 {
		o.callbacks.floor = oldest - 1
	}
	return err
}
