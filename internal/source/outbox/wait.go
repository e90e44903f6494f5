package outbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/workpulling/workpulling/internal/source"
)

// An idle reader waits for a row inside the server. LISTEN would need a notification, which serializes
// the app's commits, and does not work through a transaction pooler.
const (
	// waitAfter is the idle time from which polls would be rarer than the checks of a wait.
	waitAfter = 80 * time.Millisecond
	// A wait lasts twice the idle time so far, but at least minWait, because Depth is stale until it ends.
	minWait = time.Second
	// retryWaitAfter is how long a reader polls after the server has refused a wait.
	retryWaitAfter = time.Minute
)

// waitForRow ends when a row is due, after some milliseconds, or before the server's statement_timeout.
// Its commits release the snapshot and the table's lock. If two checks in a row are slow, it sleeps
// longer, which keeps them to 2% of its time.
const waitForRow = `-- waiting for a row of the outbox
DECLARE
	stop timestamptz := clock_timestamp() + least(%d * interval '1 ms', 0.8 * nullif(current_setting('statement_timeout')::interval, '0'));
	took interval := '0';
	earlier interval;
BEGIN
	WHILE clock_timestamp() < stop LOOP
		SET LOCAL jit = off;
		PERFORM FROM (` + withHolds + `SELECT FROM {table} o WHERE ` + due + ` ORDER BY position LIMIT 1) first;
		EXIT WHEN found;
		earlier := took;
		took := clock_timestamp() - now();
		COMMIT;
		PERFORM pg_sleep(extract(epoch FROM greatest('20 ms', least(50 * took, 50 * earlier, stop - clock_timestamp()))));
		COMMIT;
	END LOOP;
END
`

// mayWait is false while rows are held, which a wait would find, and while scans are slow, because a wait
// has no watermark. It is also false while rows seem hidden, which only regular measurements can confirm.
func (r *reader) mayWait() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.idle >= waitAfter && len(r.held) == 0 && r.pollCost.backoff() == 0 && r.mark.start == 0 && r.missed == 0
}

// wait returns when a row may be due.
func (r *reader) wait(ctx context.Context) error {
	r.measuring.Lock()
	defer r.measuring.Unlock()
	if _, err := r.measure(ctx); err != nil || !r.mayWait() {
		return err
	}
	limit := min(max(minWait, 2*r.idle), source.MaxReceiveWait)
	began := time.Now() //nolint:forbidigo // paces the queries
	// A statement without arguments uses the simple protocol, outside a transaction block.
	_, err := r.pool.Exec(ctx, doBlock(r.sql(fmt.Sprintf(waitForRow, limit.Milliseconds()))))
	took := time.Since(began) //nolint:forbidigo // paces the queries
	r.idle += took
	r.quiet = took >= limit
	server, refused := errors.AsType[*pgconn.PgError](err)
	if !refused {
		return classify(err)
	}
	if server.Code != "57014" { // query canceled; if the cause is not the wait's alone, the next poll reports it
		r.settings.Log.V(1).Info("The database refused the wait for a row, so the source polls", "cause", err.Error())
		r.nextWait = time.After(retryWaitAfter)
	}
	return nil
}

func fired(timer <-chan time.Time) bool {
	select {
	case <-timer:
		return true
	default:
		return false
	}
}
