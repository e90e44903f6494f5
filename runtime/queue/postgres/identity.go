package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/queue"
)

// namesTable records which flow each queue belongs to. It is an addition to format 2 that earlier
// builds ignore, and is created when first needed.
const namesTable = "flow_names"

// Claim records Options.Flow with an existing queue that names no flow, so that the flow may adopt
// it. It fences nobody. A queue that names another flow is a *queue.ForeignError.
func Claim(ctx context.Context, options Options) error {
	if options.Flow.IsZero() {
		return errors.New("postgres queue: Flow is required")
	}
	q, err := connect(ctx, options)
	if err != nil {
		return err
	}
	defer q.pool.Close()
	return q.classifyError(ctx, inTransaction(ctx, q.pool, func(tx pgx.Tx) error {
		if _, err := formatOf(ctx, tx, q.sql.schema); err != nil {
			return err
		}
		found, err := q.findQueue(ctx, tx, options.FlowUID)
		if err != nil {
			return err
		}
		return q.claim(ctx, tx, found, false)
	}))
}

// foundQueue is the row of a queue that is not loaded.
type foundQueue struct {
	queue.Summary
	epoch int64
}

// findQueue sets q.flow. The error wraps pgx.ErrNoRows if there is no such queue.
func (q *Queue) findQueue(ctx context.Context, tx pgx.Tx, id string) (found foundQueue, err error) {
	found.QueueID = id
	if err := tx.QueryRow(ctx, q.sql.findFlow, id).Scan(&q.flow, &found.epoch, &found.Jobs, &found.DeadLetters); err != nil {
		return found, fmt.Errorf("finding queue %q: %w", id, err)
	}
	return found, nil
}

// claim records q.name if the queue may be claimed, and refuses a queue that then has another name.
func (q *Queue) claim(ctx context.Context, tx pgx.Tx, found foundQueue, adopt bool) error {
	if err := lockSchema(ctx, tx, q.sql.schema); err != nil {
		return err
	}
	exists, err := hasTable(ctx, tx, q.sql.schema, namesTable)
	if err == nil && !exists {
		_, err = tx.Exec(ctx, q.sql.createNames)
	}
	if err == nil && (!adopt || found.epoch == 0) {
		_, err = tx.Exec(ctx, q.sql.addName, q.flow, q.name.Namespace, q.name.Name)
	}
	if err != nil {
		return err
	}
	recorded, err := q.recordedName(ctx, tx)
	if err == nil && recorded != q.name {
		return &queue.ForeignError{Summary: found.Summary, Flow: recorded}
	}
	return err
}

// recordedName returns the queue's flow, or the zero value if there is no record.
func (q *Queue) recordedName(ctx context.Context, tx pgx.Tx) (name queue.FlowName, err error) {
	if exists, err := hasTable(ctx, tx, q.sql.schema, namesTable); err != nil || !exists {
		return name, err
	}
	if err = tx.QueryRow(ctx, q.sql.findName, q.flow).Scan(&name.Namespace, &name.Name); errors.Is(err, pgx.ErrNoRows) {
		return name, nil
	}
	return name, err
}

// ListStranded implements queue.StrandedLister. It fails if New could not record the flow's name.
func (q *Queue) ListStranded(ctx context.Context) ([]queue.Summary, error) {
	if q.name.IsZero() || q.nameErr != nil {
		return nil, q.nameErr
	}
	return collect(ctx, q, pgx.RowToStructByPos[queue.Summary], q.sql.stranded, q.flow, q.name.Namespace, q.name.Name)
}
