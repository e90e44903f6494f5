package outbox

import (
	"slices"
	"time"
)

// A query is slow if it passes over many rows: deleted ones that an old snapshot keeps from being
// vacuumed, or those that are set aside or wait behind one.
const (
	slowQuery = 5 * time.Millisecond
	// backoffFactor gives a slow query about 1% of the time of one server process.
	backoffFactor   = 100
	maxPollBackoff  = 5 * time.Second
	maxCountBackoff = 15 * time.Second
)

// cost has the server's time for the last two runs of a query, because one can be slow by chance.
type cost [2]time.Duration

// backoff returns how long to wait before the next run, or 0 if the query is not slow.
func (c cost) backoff() time.Duration {
	if took := min(c[0], c[1]); took >= slowQuery {
		return backoffFactor * took
	}
	return 0
}

// An empty table is polled at growing intervals while the reader cannot wait in the server.
const (
	minPollDelay = 5 * time.Millisecond
	// maxPollDelay keeps an idle outbox within the traffic quotas of hosted databases.
	maxPollDelay = time.Second
	// idleDivisor makes a row wait at most a quarter of the pause before it.
	idleDivisor = 4
)

// pollDelay returns the wait after an empty poll, if the table has been empty for the time idle.
func pollDelay(idle time.Duration, polls cost) time.Duration {
	return max(minPollDelay, min(idle/idleDivisor, maxPollDelay), min(polls.backoff(), maxPollBackoff))
}

// count is the result of a scan from the oldest row.
type count struct {
	version string
	// shared says that other flows are registered.
	shared         bool
	waiting, aside int64
	// asideID and asideReason are those of the last row that is set aside.
	asideID, asideReason string
	// first is the position of the first row that is due, even if the reader holds it, or else the
	// largest integer. last is that of the last row, or 0.
	first, last int64
}

// selectWriters lists the open transactions that may have taken a position in the table $1: an
// insert locks the table first. It has unknownWriter for a prepared transaction, whose id may have
// changed, and for a view or a parent table, which an insert need not lock.
const (
	selectWriters = `SELECT CASE WHEN pid IS NULL THEN '' ELSE virtualtransaction END FROM pg_locks
		WHERE relation = $1::text::regclass AND mode = 'RowExclusiveLock'
		UNION SELECT '' FROM pg_class WHERE oid = $1::text::regclass AND (relkind <> 'r' OR relhassubclass)`
	unknownWriter = ""
)

// watermark finds the position below which Receive need not look. It does no I/O.
type watermark struct {
	// No row below start is due while the table has this version. A start of 0 means unknown.
	start   int64
	version string
	// seen is the highest position of any row so far. No open transaction has a position up to settled,
	// and only writers can have one up to pending.
	seen, pending, settled int64
	writers                []string
}

// noteWriters takes the writers that were listed after the position seen was read.
func (w *watermark) noteWriters(seen int64, writers []string) {
	if slices.ContainsFunc(writers, func(id string) bool { return id == unknownWriter || slices.Contains(w.writers, id) }) {
		return
	}
	w.settled, w.pending, w.writers = w.pending, seen, writers
	if len(writers) == 0 {
		w.settled = seen
	}
}

// noteCount takes a count that began after the last noteWriters.
func (w *watermark) noteCount(c count) {
	if c.version != w.version || c.first < w.start { // the positions may have started over
		*w = watermark{version: c.version}
	}
	w.seen, w.start = max(w.seen, c.last), min(c.first, w.settled)
}
