package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// removeChunk is how many rows one transaction of Remove deletes.
const removeChunk = 10_000

// Remove deletes all rows of a deleted flow, including jobs and tombstones. It first fences any
// remaining writer. It is safe to repeat, also after an interruption, and returns false if the flow
// has no rows. A queue that records a flow is removed only if Options.Flow names it. Errors are as
// those of New.
func Remove(ctx context.Context, options Options) (found bool, err error) {
	if err := protocol.CheckID("flow UID", options.FlowUID); err != nil {
		return false, err
	}
	q, err := connect(ctx, options)
	if err != nil {
		return false, err
	}
	defer q.pool.Close()
	version, err := formatOf(ctx, q.pool, q.sql.schema)
	if err == nil && version > 0 {
		found, err = q.remove(ctx, options)
	}
	if err != nil {
		return found, fmt.Errorf("removing the queue from PostgreSQL: %w", q.classifyError(ctx, err))
	}
	return found, nil
}

// remove does not migrate the tables: other flows' writers may not support a newer format.
func (q *Queue) remove(ctx context.Context, options Options) (found bool, err error) {
	drops := []string{q.sql.dropJobs, q.sql.dropIDs, q.sql.dropSettlements}
	for _, added := range []struct {
		addition
		drops []string
	}{
		{featuresAddition, []string{q.sql.dropResults, q.sql.dropCallbacks}},
		{metadataAddition, []string{q.sql.dropMetadata}},
		{outcomesAddition, []string{q.sql.dropOutcomes}},
	} {
		if exists, err := added.exists(ctx, q.pool, q.sql.schema); err != nil {
			return false, err
		} else if exists {
			drops = append(drops, added.drops...)
		}
	}
	var recorded queue.FlowName
	if err := inTransaction(ctx, q.pool, func(tx pgx.Tx) error {
		row, err := q.findQueue(ctx, tx, options.FlowUID)
		if err != nil {
			return err
		}
		if recorded, err = q.recordedName(ctx, tx); err != nil {
			return err
		}
		if !recorded.IsZero() && recorded != options.Flow {
			return &queue.ForeignError{Summary: row.Summary, Flow: recorded}
		}
		return tx.QueryRow(ctx, q.sql.fenceAll, options.FlowUID).Scan(&q.flow)
	}); err != nil {
		if errors.Is(err, pgx.ErrNoRows) {
			return false, nil
		}
		return false, err
	}
	for _, sql := range drops {
		if err := removeAll(ctx, q.pool, sql, q.flow); err != nil {
			return true, err
		}
	}
	b := &pgx.Batch{} // one implicit transaction
	queueSettings(b)
	if !recorded.IsZero() {
		b.Queue(q.sql.dropName, q.flow)
	}
	for _, sql := range []string{q.sql.dropWorkers, q.sql.dropAudit, q.sql.dropFlow} {
		b.Queue(sql, q.flow)
	}
	return true, q.pool.SendBatch(ctx, b).Close()
}

func removeAll(ctx context.Context, pool *pgxpool.Pool, sql string, flow int32) error {
	for {
		var tag pgconn.CommandTag
		err := inTransaction(ctx, pool, func(tx pgx.Tx) (err error) {
			tag, err = tx.Exec(ctx, sql, flow, removeChunk)
			return err
		})
		if err != nil || tag.RowsAffected() == 0 {
			return err
		}
	}
}
