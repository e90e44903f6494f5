package postgres

import (
	"context"
	"fmt"
	"io"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// loadIdleTimeout raises the idle timeout during Load: the server sends its last row long before the
// visitor has processed it.
const loadIdleTimeout = `SET LOCAL idle_in_transaction_session_timeout = '60s'`

// Load implements queue.WorkQueue. It holds the flow's row lock from before the first row until the
// new epoch commits, so no process can write in between. Rows are verified as they stream. It returns
// a retriable error while the schema lacks an addition that this process cannot make.
func (q *Queue) Load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	if err := q.committer.Hold(ctx); err != nil {
		return queue.State{}, 0, err
	}
	defer q.committer.Release()
	state, m, err := q.load(ctx, owner, visit)
	if err != nil {
		return queue.State{}, 0, q.classifyError(ctx, err)
	}
	q.mu.Lock()
	q.ownership = m
	q.mu.Unlock()
	return state, m.epoch, nil
}

func (q *Queue) load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, ownership, error) {
	if q.committer.Closed() {
		return queue.State{}, ownership{}, errClosed
	}
	if err := q.ensureAdditions(ctx); err != nil {
		return queue.State{}, ownership{}, err
	}
	conn, err := q.pool.Acquire(ctx)
	if err != nil {
		return queue.State{}, ownership{}, fmt.Errorf("connecting: %w", err)
	}
	defer conn.Release() // without a commit this closes the connection, which ends the transaction
	t, err := q.lockMigrated(ctx, conn, owner)
	if err != nil {
		return queue.State{}, ownership{}, err
	}
	deadKeys, err := t.visitAll(ctx, visit)
	if err == nil {
		err = q.admit(t.flow)
	}
	if err != nil {
		_, _ = conn.Exec(ctx, "ROLLBACK") // if this fails the connection is closed
		return queue.State{}, ownership{}, err
	}
	return t.takeOwnership(ctx, owner, deadKeys)
}

// visitAll passes each stored job to visit, and checks the numbers of jobs and dead letters against
// the flow's row. It returns the keys of the dead letters.
func (t *transaction) visitAll(ctx context.Context, visit func(queue.Row) error) (deadKeys []queue.DeadKey, _ error) {
	rows, err := t.conn.Query(ctx, t.sql.allJobs, t.q.flow)
	if err != nil {
		return nil, fmt.Errorf("reading: %w", err)
	}
	defer rows.Close()
	counts := map[ledger.Status]int64{}
	for rows.Next() {
		e, err := scanEntry(rows)
		switch {
		case err != nil:
			return nil, err
		case e.StoreSeq > t.flow.cursor:
			return nil, aboveCursor(e, t.flow.cursor)
		case e.Settled():
			return nil, fmt.Errorf("%w: sequence %d, %s, is out of place", queue.ErrConflict, e.StoreSeq, e.Status)
		}
		e = t.flow.withAccepted(e)
		counts[e.Status]++
		t.cacheLoaded(e)
		if key, ok := e.DeadKey(); ok {
			deadKeys = append(deadKeys, key)
		}
		if e.Status != ledger.Stored {
			continue
		}
		if err := visit(e.Row()); err != nil {
			return nil, err
		}
	}
	if err := rows.Err(); err != nil {
		return nil, fmt.Errorf("reading: %w", err)
	}
	if counts[ledger.Stored] != t.flow.stored || counts[ledger.DeadLettered] != t.flow.dead {
		return nil, fmt.Errorf("%w: %d rows and %d dead letters, but the store accounts for %d and %d",
			queue.ErrConflict, counts[ledger.Stored], counts[ledger.DeadLettered], t.flow.stored, t.flow.dead)
	}
	return deadKeys, nil
}

// cacheLoaded keeps the oldest entries for the cache, because they will be needed first.
func (t *transaction) cacheLoaded(e ledger.Entry) {
	if len(t.view.order) < maxCachedEntries/2 {
		t.view.order = append(t.view.order, &trackedEntry{after: e})
	}
}

// takeOwnership issues the next epoch and commits.
func (t *transaction) takeOwnership(ctx context.Context, owner string, deadKeys []queue.DeadKey) (queue.State, ownership, error) {
	var random [16]byte
	if _, err := io.ReadFull(t.q.random, random[:]); err != nil {
		return queue.State{}, ownership{}, fmt.Errorf("making a mark: %w", err)
	}
	m := ownership{epoch: t.flow.epoch + 1, writer: string(random[:]), owner: owner}
	state := queue.State{Cursor: t.flow.cursor, DeadLetters: t.flow.dead, Format: FlowFormat, Secret: queue.Secret(t.flow.secret)}
	state.DeadKeys = deadKeys
	b := &pgx.Batch{}
	b.Queue(t.sql.workers, t.q.flow).Query(func(rows pgx.Rows) (err error) {
		state.Workers, err = pgx.CollectRows(rows, scanWorker)
		return err
	})
	w := writer{b: b, sql: t.sql, flow: t.q.flow}
	w.expectRows(1, t.sql.takeOwnership, t.q.flow, int64(m.epoch), []byte(m.writer), []byte(owner))
	if t.flow.format < FlowFormat {
		w.raiseFormat()
		t.flow.format = FlowFormat
	}
	w.commit(t)
	if err := t.conn.SendBatch(ctx, b).Close(); err != nil {
		return queue.State{}, ownership{}, fmt.Errorf("taking over: %w", err)
	}
	t.flow.turn++
	t.flow.epoch, t.flow.writer, t.acceptedOrSettled = m.epoch, m.writer, t.flow.accepted
	t.q.updateCache(t)
	return state, m, nil
}

func scanWorker(row pgx.CollectableRow) (protocol.Incarnation, error) {
	var pod, boot []byte
	err := row.Scan(&pod, &boot)
	return protocol.Incarnation{PodUID: string(pod), BootNonce: string(boot)}, err
}
