package postgres

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/workpulling/workpulling/runtime/queue/internal/groupcommit"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

const (
	// maxCachedEntries bounds the cache to about 20 MiB.
	maxCachedEntries = 1 << 16
	// maxServerTimeAge is how long the server's time may be extrapolated with the local clock.
	maxServerTimeAge = time.Minute
	// lookupsAfterConflict is how many transactions look up the ids that they store, after one has
	// wrongly assumed that an id was new.
	lookupsAfterConflict = 32
)

// rowCache holds the rows as this process last committed them, so that the next transaction need not
// read them. Every writer increases flows.turn, and statements.updateFlow aborts a transaction whose
// cached turn is stale. Only the holder of the committer uses the cache.
type rowCache struct {
	flow              flowRow
	acceptedOrSettled ranges                   // includes those that do not fit in flows.accepted
	entries           map[string]*trackedEntry // some of the jobs, and of the tombstones that wait for their accept
	serverTime        time.Time                // the server's time
	receivedAt        time.Time                // when serverTime arrived, on the local clock
}

// now estimates the server's time. It returns false if the last reading is too old.
func (c *rowCache) now(clock func() time.Time) (time.Time, bool) {
	if clock != nil {
		return clock(), true
	}
	passed := time.Since(c.receivedAt) //nolint:forbidigo // measures elapsed time on the monotonic clock
	return c.serverTime.Add(passed), passed < maxServerTimeAge
}

// matches reports whether the cache is of this version of the flow's row.
func (c *rowCache) matches(flow flowRow) bool {
	return c != nil && c.flow.turn == flow.turn && c.flow.epoch == flow.epoch && c.flow.writer == flow.writer
}

// put caches an entry, or evicts it if it is removed or only waits to expire.
func (c *rowCache) put(h *trackedEntry) {
	switch {
	case h.removed || h.after.Settled() && h.after.Accepted:
		delete(c.entries, h.after.MessageID)
		return
	case len(c.entries) >= maxCachedEntries && c.entries[h.after.MessageID] == nil:
		clear(c.entries) // entries are fetched again on demand
	}
	h.before, h.body = ledger.Entry{}, body{}
	if o := h.after.Outcome; o != nil && o.BodyNumber != 0 {
		o.Result.Body = nil // it is stored now
	}
	c.entries[h.after.MessageID] = h
}

// updateCache records the state after a committed transaction.
func (q *Queue) updateCache(t *transaction) {
	c := q.cache
	if !c.matches(t.before) {
		c = &rowCache{entries: map[string]*trackedEntry{}}
		q.cache = c
	}
	q.recordCommit(t.flow)
	q.snapshots.commits.Add(1)
	c.flow, c.acceptedOrSettled, c.serverTime, c.receivedAt = t.flow, t.acceptedOrSettled, t.serverTime, t.receivedAt
	for _, h := range t.view.order {
		c.put(h)
	}
}

var errCacheMiss = errors.New("postgres queue: the cached rows are incomplete or stale")

// commitFromCache commits the group in one round trip, using the cached rows. It returns errCacheMiss,
// with nothing written, if the cache is incomplete or stale or an operation fails. The caller then
// locks and reads the rows.
func (q *Queue) commitFromCache(ctx context.Context, conn *pgxpool.Conn, group []*operation) (errs []error, err error) {
	c := q.cache
	if c == nil || slices.ContainsFunc(group, func(op *operation) bool { return !op.Body.cacheable || q.forcedLookups > 0 && len(op.Body.ids) > 0 }) {
		return nil, errCacheMiss
	}
	now, ok := c.now(q.clock)
	if !ok {
		return nil, errCacheMiss
	}
	t := &transaction{q: q, sql: q.sql, conn: conn, now: now, flow: c.flow, before: c.flow, view: cachedView(c.entries, sizeOfGroup(group))}
	failed := false
	errs = groupcommit.Each(group, func(op *operation) error {
		err := q.checkEpoch(op.Epoch, t.flow)
		if err == nil {
			err = op.Body.do(t, now)
		}
		failed = failed || err != nil
		return err
	})
	if failed {
		return nil, errCacheMiss
	}
	if !slices.Contains(errs, nil) {
		return errs, nil
	}
	if err = t.commit(ctx, true); err == nil {
		q.cacheHits++
		return errs, nil
	}
	switch sqlState(err) {
	case divisionByZero:
	case uniqueViolation, diskFull: // the id may already be stored, and then needs no space
		q.forcedLookups = lookupsAfterConflict
	default:
		return nil, err
	}
	if _, err := conn.Exec(ctx, "ROLLBACK"); err != nil {
		return nil, err
	}
	return nil, errCacheMiss
}

func sizeOfGroup(group []*operation) (n int) {
	for _, op := range group {
		n += len(op.Body.ids) + len(op.Body.refs)
	}
	return n
}
