package postgres

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/workpulling/workpulling/runtime/queue/internal/groupcommit"
)

const (
	// maxCachedEntries bounds the entries that are remembered, to some 20 MiB.
	maxCachedEntries = 1 << 16
	// maxServerTimeAge is how long the server's time is told from a measurement of our own.
	maxServerTimeAge = time.Minute
	// lookupsAfterConflict is how many transactions look for the ids that they store, after one found an id that it took for new.
	lookupsAfterConflict = 32
)

// rowCache is what the last transaction of this process left. The next one may take it for the truth without reading it again: the turn of
// the flow's row, which each transaction of whomsoever raises, proves it or ends that transaction. The holder of the committer uses it.
type rowCache struct {
	sql               *statements // with which the entries were read
	flow              flowRow
	acceptedOrSettled ranges                   // sequences that are accepted or settled, also those that the flow's row has no room for
	entries           map[string]*trackedEntry // some of the jobs, and of the tombstones that wait for their accept
	serverTime        time.Time                // the server's time
	receivedAt        time.Time                // when it said so, by our clock
}

// now is the server's time, and whether it can be told.
func (c *rowCache) now(clock func() time.Time) (time.Time, bool) {
	if clock != nil {
		return clock(), true
	}
	passed := time.Since(c.receivedAt) //nolint:forbidigo // a measurement, by the clock that nobody sets
	return c.serverTime.Add(passed), passed < maxServerTimeAge
}

// matches tells whether what is remembered is what the flow's row stands for.
func (c *rowCache) matches(flow flowRow) bool {
	return c != nil && c.flow.turn == flow.turn && c.flow.epoch == flow.epoch && c.flow.writer == flow.writer
}

// put remembers an entry as it is now, if anybody may name it again.
func (c *rowCache) put(h *trackedEntry) {
	switch {
	case h.after.Aging():
		delete(c.entries, h.after.MessageID)
		return
	case len(c.entries) >= maxCachedEntries && c.entries[h.after.MessageID] == nil:
		clear(c.entries) // what is needed comes back
	}
	h.body = body{}
	c.entries[h.after.MessageID] = h
}

// updateCache takes over what a committed transaction leaves.
func (q *Queue) updateCache(t *transaction) {
	c := q.cache
	if !c.matches(t.before) || c.sql != t.sql {
		c = &rowCache{sql: t.sql, entries: map[string]*trackedEntry{}}
		q.cache = c
	}
	q.recordCommit(t.flow)
	q.snapshots.commits.Add(1)
	q.format.Store(t.flow.format)
	c.flow, c.acceptedOrSettled, c.serverTime, c.receivedAt = t.flow, t.acceptedOrSettled, t.serverTime, t.receivedAt
	for _, h := range t.view.order {
		c.put(h)
	}
}

var errCacheMiss = errors.New("postgres queue: the cached rows are incomplete or stale")

// commitFromCache runs a group on what the last transaction left, in one round trip. It says no, and has changed nothing, where that is not enough,
// turns out to be no longer true, or leads to an error: what is wrong is then for a look at the tables to say.
func (q *Queue) commitFromCache(ctx context.Context, conn *pgxpool.Conn, group []*operation) (errs []error, err error) {
	c := q.cache
	if c == nil || c.sql != q.statements() || slices.ContainsFunc(group, func(op *operation) bool { return !op.Body.cacheable || q.forcedLookups > 0 && len(op.Body.ids) > 0 }) {
		return nil, errCacheMiss
	}
	now, ok := c.now(q.clock)
	if !ok {
		return nil, errCacheMiss
	}
	t := &transaction{q: q, sql: q.statements(), conn: conn, now: now, flow: c.flow, before: c.flow, view: cachedView(c.entries, sizeOfGroup(group))}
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
	case uniqueViolation, diskFull: // an id that was taken for new may be a known one, which needs no room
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
