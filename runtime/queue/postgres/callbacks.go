package postgres

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// sealCallback leaves out the number, which the server assigns.
func sealCallback(c queue.Callback) []byte {
	c.Number = 0
	return seal(ledger.AppendCallback(nil, &c), 0, 0)
}

func unsealCallback(number int64, sealed []byte) (queue.Callback, error) {
	c, err := decodeSealed(sealed, 0, "a callback", ledger.DecodeCallback)
	c.Number = number
	return c, err
}

func (w *writer) callbacks(added []queue.Callback, delivered []int64) {
	if len(added) > 0 {
		outcomes := make([][]byte, len(added))
		for i, c := range added {
			outcomes[i] = sealCallback(c)
		}
		w.expectRows(len(added), w.sql.addCallbacks, w.flow, outcomes, len(added))
	}
	if len(delivered) > 0 {
		w.expectRows(1, w.sql.removeCallbacks, w.flow, delivered)
	}
}

// ListCallbacks implements queue.FeatureQueue.
func (q *Queue) ListCallbacks(ctx context.Context, after int64, limit int) ([]queue.Callback, int64, error) {
	var pending int64
	found, err := collect(ctx, q, func(row pgx.CollectableRow) (queue.Callback, error) { return scanCallback(row, &pending) },
		q.sql.callbacks, q.flow, after, max(limit, 0))
	if err != nil {
		return nil, 0, err
	}
	return slices.DeleteFunc(found, noCallback), pending, nil
}

// scanCallback reads a row of statements.callbacks. A page without callbacks has one row, for pending.
func scanCallback(row pgx.CollectableRow, pending *int64) (queue.Callback, error) {
	var (
		number *int64
		sealed []byte
	)
	if err := row.Scan(pending, &number, &sealed); err != nil || number == nil {
		return queue.Callback{}, err
	}
	return unsealCallback(*number, sealed)
}

func noCallback(c queue.Callback) bool { return c.Number == 0 }

// RemoveCallbacks implements queue.FeatureQueue.
func (q *Queue) RemoveCallbacks(ctx context.Context, epoch queue.Epoch, numbers []int64) error {
	numbers = slices.Clone(numbers)
	do := func(t *transaction, _ time.Time) error {
		t.delivered = append(t.delivered, numbers...)
		return nil
	}
	return q.write(&operation{Ctx: ctx, Epoch: epoch, Body: operationBody{do: do, cacheable: true}})
}
