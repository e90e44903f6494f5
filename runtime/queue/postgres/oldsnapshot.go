package postgres

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

// snapshotCheckCommits is the number of commits between two checks for an old snapshot. That many
// dead versions of the flow's row about double the pages that a job reads.
const snapshotCheckCommits = 2500

// selectOldestSnapshot finds what keeps the server from removing dead rows. An open write
// transaction ranks first, because every later snapshot has its id. The server hides xact_start
// of other roles.
const selectOldestSnapshot = `SELECT id::text, holder, coalesce(began, now()), now() FROM (
		SELECT backend_xid, 0, 'server process ' || pid, xact_start FROM pg_stat_activity
		UNION ALL SELECT transaction, 0, 'prepared transaction ' || transaction::text, prepared FROM pg_prepared_xacts
		UNION ALL SELECT xmin, 1, 'replication slot ' || slot_name, NULL FROM pg_replication_slots
		UNION ALL SELECT backend_xmin, 1, 'server process ' || pid, xact_start FROM pg_stat_activity
			WHERE (datname IS NULL OR datname = current_database()) AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum)
	) AS s (id, rank, holder, began) WHERE id IS NOT NULL ORDER BY age(id) DESC, rank LIMIT 1`

type heldSnapshot struct {
	XID, Holder string
	Began, Seen time.Time
}

// snapshotWatch is the state of Queue.OldSnapshot.
type snapshotWatch struct {
	commits atomic.Int64 // since the last check

	mu     sync.Mutex
	oldest heldSnapshot
	old    bool // two checks have found oldest
}

// OldSnapshot returns the holder of a snapshot that slows this process's writes, or "", and a lower
// bound of its age. Call it regularly; it rarely asks the server unless there is such a snapshot.
func (q *Queue) OldSnapshot(ctx context.Context) (holder string, age time.Duration, err error) {
	w := &q.snapshots
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.old && w.commits.Load() < snapshotCheckCommits {
		return "", 0, nil
	}
	w.commits.Store(0)
	found, err := collect(ctx, q, pgx.RowToStructByPos[heldSnapshot], selectOldestSnapshot)
	if err != nil || len(found) == 0 {
		return "", 0, err
	}
	w.old = found[0].XID == w.oldest.XID
	if !w.old {
		w.oldest = found[0]
		return "", 0, nil
	}
	return found[0].Holder, found[0].Seen.Sub(w.oldest.Began), nil
}
