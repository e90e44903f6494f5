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

// transactionTimeout bounds a transaction of the committer where its callers set no bound.
const transactionTimeout = time.Minute

// operationBody is what one operation does in a transaction, and what has to be fetched for it.
type operationBody struct {
	ids  []string       // to fetch by id
	refs []queue.JobRef // to fetch by sequence, and by id where that leads elsewhere
	do   func(t *transaction, now time.Time) error
	// cacheable says that it may rest on what is remembered. It must bear to be done again.
	cacheable bool
}

// operation is one write. The flow's row would let one transaction in at a time anyway.
type operation = groupcommit.Operation[operationBody]

func (q *Queue) write(op *operation) error { return q.classifyError(op.Ctx, q.committer.Do(op)) }

func (q *Queue) runGroup(group []*operation) ([]error, error) {
	ctx, cancel := groupContext(group)
	defer cancel()
	return q.transact(ctx, group)
}

// isServerError says that the server itself refused a transaction. Each operation then gets one of its own, so that one that the server cannot
// take does not take the others down with it.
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
