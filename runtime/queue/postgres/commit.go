package postgres

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/groupcommit"
)

// transactionTimeout bounds a group's transaction if its callers set no deadline.
const transactionTimeout = time.Minute

// operationBody is what one operation does in a transaction, and what has to be fetched for it.
type operationBody struct {
	ids  []string       // to fetch by id
	refs []queue.JobRef // to fetch by sequence, or else by id
	do   func(t *transaction, now time.Time) error
	// cacheable means that do may run on cached rows. It runs again after a cache miss.
	cacheable bool
}

// operation is one write. Writes commit in groups, as the flow's row lock serializes them anyway.
type operation = groupcommit.Operation[operationBody]

func (q *Queue) write(op *operation) error { return q.classifyError(op.Ctx, q.committer.Do(op)) }

func (q *Queue) runGroup(group []*operation) ([]error, error) {
	ctx, cancel := groupContext(group)
	defer cancel()
	return q.transact(ctx, group)
}

// isServerError reports whether the server rejected a transaction. Each operation is then retried in
// its own, so that a bad one does not fail the others.
func isServerError(failure error) bool {
	_, ok := errors.AsType[*pgconn.PgError](failure)
	return ok
}

// groupContext ends when every operation's context has ended, and after transactionTimeout at the latest.
func groupContext(group []*operation) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), transactionTimeout)
	waiting := new(atomic.Int32)
	waiting.Store(int32(len(group)))
	stops := make([]func() bool, len(group))
	for i, op := range group {
		stops[i] = context.AfterFunc(op.Ctx, func() {
			if waiting.Add(-1) == 0 {
				cancel()
			}
		})
	}
	return ctx, func() {
		for _, stop := range stops {
			stop()
		}
		cancel()
	}
}
