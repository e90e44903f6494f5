package postgres

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// Each read is one statement, and so sees one moment.

// ReadJobs implements queue.WorkQueue. It reads the asked jobs and nothing else.
func (q *Queue) ReadJobs(ctx context.Context, seqs []int64) ([]protocol.Job, error) {
	found, err := collect(ctx, q, scanJob, q.sql.readJobs, q.flow, seqs)
	if sqlState(err) == dataCorrupted {
		err = cmp.Or(q.findDamaged(ctx, seqs), err)
	}
	if err != nil {
		return nil, err
	}
	bySeq := make(map[int64]jobRow, len(found))
	for _, j := range found {
		bySeq[j.seq] = j
	}
	jobs := make([]protocol.Job, len(seqs))
	checkpointBytes := 0
	for i, seq := range seqs {
		jobs[i] = bySeq[seq].job // no job where there is none
		checkpointBytes += bySeq[seq].checkpointBytes
		if checkpointBytes >= queue.ReadCheckpointBytes { // the statement has ended here too
			return jobs[:i+1], nil
		}
	}
	return jobs, nil
}

// findDamaged reads jobs one by one, because the server's own report of damage names no row.
func (q *Queue) findDamaged(ctx context.Context, seqs []int64) error {
	for _, seq := range seqs {
		_, cause := collect(ctx, q, scanJob, q.sql.readJobs, q.flow, []int64{seq})
		if sqlState(cause) != dataCorrupted {
			continue
		}
		entries, err := collect(ctx, q, scanEntry, q.sql.bySeq, q.flow, []int64{seq})
		if err != nil || len(entries) == 0 {
			return err
		}
		return &queue.DamagedError{StoreSeq: seq, MessageID: entries[0].MessageID, Err: cause}
	}
	return nil
}

// Lookup implements queue.WorkQueue. The server shows nothing that is not flushed.
func (q *Queue) Lookup(ctx context.Context, messageID string) (queue.JobState, bool, error) {
	found, err := collect(ctx, q, scanOnlyAccepted, q.sql.lookup, q.flow, []byte(messageID))
	if err != nil || len(found) == 0 {
		return queue.JobState{}, false, err
	}
	// An unsettled job has two rows: one in jobs, which sorts first, and its tombstone in ids.
	slices.SortFunc(found, func(a, b ledger.Entry) int { return cmp.Compare(a.Status, b.Status) })
	if len(found) > 2 || found[0].JobRef != found[len(found)-1].JobRef || found[0].MessageID != messageID {
		return queue.JobState{}, false, fmt.Errorf("%w: message %q has several rows", queue.ErrConflict, messageID)
	}
	if found[0].Forgotten() {
		return queue.JobState{}, false, nil
	}
	return found[0].State(), true, nil
}

var _ queue.BulkLookup = (*Queue)(nil)

// KnowsIDs implements queue.BulkLookup.
func (q *Queue) KnowsIDs(ctx context.Context, ids []string) ([]bool, error) {
	asked := make([][]byte, len(ids))
	for i, id := range ids {
		asked[i] = []byte(id)
	}
	entries, err := collect(ctx, q, scanEntry, q.sql.byID, q.flow, asked)
	if err != nil {
		return nil, err
	}
	found := make(map[string]bool, len(entries))
	for _, e := range entries {
		found[e.MessageID] = found[e.MessageID] || !e.Forgotten()
	}
	known := make([]bool, len(ids))
	for i, id := range ids {
		known[i] = found[id]
	}
	return known, nil
}

// Owner implements queue.Shared.
func (q *Queue) Owner(ctx context.Context) (queue.Owner, error) {
	var flow flowRow
	owners, err := collect(ctx, q, func(row pgx.CollectableRow) (queue.Owner, error) {
		var epoch int64
		var address []byte
		var started time.Time
		err := row.Scan(&epoch, &address, &started, &flow.turn, &flow.cursor, &flow.secret, &q.flowPage)
		if err == nil {
			q.serverStart.Store(&started)
		}
		return queue.Owner{Epoch: queue.Epoch(epoch), Address: string(address)}, err
	}, q.sql.owner, q.flow, q.uid)
	if err == nil && len(owners) != 1 {
		err = errFlowGone
	}
	if err != nil {
		return queue.Owner{}, err
	}
	q.mu.Lock()
	standby := q.ownership.owner != owners[0].Address
	q.mu.Unlock()
	// The owner counts only acknowledged commits: a visible one may never have been replicated.
	if standby && q.guard != nil {
		q.guard.Observe(flow.position())
	}
	return owners[0], nil
}

// ServerStart returns the start time of the server that answered the latest call of Owner, or the
// zero time. It shows a restart or failover that the pool hid by reconnecting.
func (q *Queue) ServerStart() time.Time {
	if started := q.serverStart.Load(); started != nil {
		return *started
	}
	return time.Time{}
}

// ListDeadLetters implements queue.WorkQueue.
func (q *Queue) ListDeadLetters(ctx context.Context, after int64, limit int) ([]queue.DeadLetter, error) {
	found, err := collect(ctx, q, scanEntry, q.sql.deadLetters, q.flow, after, max(limit, 0))
	letters := make([]queue.DeadLetter, len(found))
	for i, e := range found {
		letters[i] = e.DeadLetter()
	}
	return letters, err
}

// ListOrphans implements queue.FeatureQueue.
func (q *Queue) ListOrphans(ctx context.Context, before time.Time, after int64, limit int) ([]queue.JobInfo, error) {
	found, err := collect(ctx, q, scanEntry, q.sql.orphans, q.flow, after, before.UnixNano(), max(limit, 0))
	slices.SortFunc(found, func(a, b ledger.Entry) int { return cmp.Compare(a.StoreSeq, b.StoreSeq) })
	orphans := make([]queue.JobInfo, min(len(found), max(limit, 0)))
	for i := range orphans {
		orphans[i] = infoOf(found[i])
	}
	return orphans, err
}

// ListAudit implements queue.FeatureQueue.
func (q *Queue) ListAudit(ctx context.Context, after uint64, limit int) ([]queue.AuditLine, error) {
	if after > math.MaxInt64 {
		return nil, ctx.Err()
	}
	return collect(ctx, q, scanAudit, q.sql.audit, q.flow, int64(after), max(limit, 0))
}

func scanAudit(row pgx.CollectableRow) (queue.AuditLine, error) {
	var (
		line       queue.AuditLine
		number, at int64
		id, text   []byte
	)
	err := row.Scan(&number, &at, &line.Action, &line.StoreSeq, &id, &text)
	line.Number, line.At, line.MessageID, line.Text = uint64(number), fromNanos(at), string(id), string(text)
	return line, err
}

// collect runs one statement and scans all its rows.
func collect[T any](ctx context.Context, q *Queue, scan pgx.RowToFunc[T], sql string, args ...any) ([]T, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if q.committer.Closed() {
		return nil, errClosed
	}
	var found []T
	b := &pgx.Batch{} // one implicit transaction
	q.queueSearchSettings(b)
	b.Queue(sql, args...).Query(func(rows pgx.Rows) (err error) {
		found, err = pgx.CollectRows(rows, scan)
		return err
	})
	if err := q.pool.SendBatch(ctx, b).Close(); err != nil {
		return nil, q.classifyError(ctx, fmt.Errorf("reading: %w", err))
	}
	return found, nil
}
