package local

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

var (
	errSnapshotSpace   = errors.New("the export was ended because the flow needs the space that it holds; suspend the flow or enlarge its volume, and export again")
	errSnapshotMapping = errors.New("the export was ended because the queue's file has to grow; export again, or suspend the flow first")
)

var _ queue.Exporter = (*Queue)(nil)

// Export implements queue.Exporter. While it runs, the tree cannot reuse the pages of finished
// jobs. If the writer needs them, the export fails and the writer goes on.
func (q *Queue) Export(ctx context.Context, read func(queue.Snapshot) error) error {
	s := &snapshot{}
	defer q.snapshots.remove(s)
	if err := catchCorruption(func() error { return s.open(q) }); err != nil {
		return err
	}
	return read(queue.Snapshot{
		Cursor: s.state.cursor, Audit: s.audit, LastCallback: s.state.callbacks.last,
		Records: readAll(ctx, s, s.nextRecord), Metadata: readAll(ctx, s, s.nextMetadata),
		Results: readAll(ctx, s, s.nextResult), Callbacks: readAll(ctx, s, s.nextCallback),
	})
}

// readAll yields the values of next, which returns false at the end.
func readAll[T any](ctx context.Context, s *snapshot, next func(*T) (bool, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for {
			var value T
			var ok bool
			err := catchCorruption(func() (err error) {
				s.mu.Lock()
				defer s.mu.Unlock()
				if err = errors.Join(s.closed, ctx.Err()); err == nil {
					ok, err = next(&value)
				}
				return err
			})
			if !ok && err == nil || !yield(value, err) || err != nil {
				return
			}
		}
	}
}

// snapshot is a read transaction of the tree and a copy of the memtables at the same moment.
type snapshot struct {
	mu     sync.Mutex // held while tx is used, but never while the caller handles a record
	tx     *bolt.Tx
	closed error

	table    *table
	changed  []row
	state    state
	audit    []queue.AuditLine
	view     *view // has only the attachments of the memtables
	entries  *mergedScan
	settled  *mergedScan // for the results
	metadata *metadataScan
	pages    pageBudget

	result, callback int64 // the numbers that were read last
}

func (s *snapshot) open(q *Queue) (err error) {
	q.mu.RLock()
	defer q.mu.RUnlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tx, err = q.db.Begin(false); err != nil {
		return err
	}
	if err := q.snapshots.add(s); err != nil {
		return err
	}
	if s.table, err = openTable(s.tx); err != nil {
		return err
	}
	v := &view{memtables: q.memtables(), tree: func() (*table, error) { return s.table, nil }}
	s.state, s.changed = q.active.state, v.changed()
	for i := range s.changed {
		s.changed[i].job, _ = v.job(s.changed[i].StoreSeq)
	}
	if s.audit, err = v.auditAfter(0, queue.MaxAuditLines); err != nil {
		return err
	}
	copied := &memtable{attachments: map[attachmentKey][]byte{}, initialOutcomes: v.memtables[len(v.memtables)-1].initialOutcomes}
	for _, l := range slices.Backward(v.memtables) {
		for key, value := range l.attachments {
			copied.attach(attachment{key, value})
		}
	}
	v.memtables, s.view = []*memtable{copied}, v // the writer changes the others from now on
	if s.metadata, err = v.scanMetadata("", aboveAllKeys); err != nil {
		return err
	}
	if s.settled, err = v.merge([]bucket{tombs}, s.changed, 0); err != nil {
		return err
	}
	s.entries, err = v.merge([]bucket{rows, tombs, dead}, s.changed, 0)
	return err
}

func (s *snapshot) nextRecord(record *queue.Record) (bool, error) {
	e, err := s.entries.next()
	if err != nil {
		return false, err
	}
	if e.StoreSeq == 0 {
		return false, ledger.CheckTotals(s.entries[rows].taken, s.entries[dead].taken, s.state.stored, s.state.dead)
	}
	*record = attachmentReader(s.view.attachment).record(&e, s.job(e))
	s.pages.spend(s.tx, e.PayloadBytes+len(record.Checkpoint))
	return true, nil
}

func (read attachmentReader) record(e *ledger.Entry, job protocol.Job) queue.Record {
	job.Checkpoint = read.checkpoint(e)
	record := e.Record(job)
	record.History = e.History(read.history(e.StoreSeq))
	return record
}

func (s *snapshot) nextMetadata(m *queue.Metadata) (bool, error) {
	ok := s.metadata.next(m)
	s.pages.spend(s.tx, len(m.Value))
	return ok, nil
}

// nextResult yields the results of the entries, and then the loose ones.
func (s *snapshot) nextResult(result *queue.StoredResult) (bool, error) {
	read := attachmentReader(s.view.attachment)
	for s.state.results.count > 0 {
		e, err := s.settled.next()
		if err != nil {
			return false, err
		}
		if e.StoreSeq == 0 {
			break
		}
		s.pages.spend(s.tx, int(e.ResultInfo().Bytes))
		if e.Outcome.HasResult() {
			*result, err = read.result(&e, true)
			return true, err
		}
	}
	for {
		n, err := s.view.nextNumber(kindResult, &s.state.outcomes, s.result)
		if n == 0 {
			return false, err
		}
		s.result = n
		head, err := read.indexedHead(n)
		if err != nil {
			return false, err
		}
		s.pages.spend(s.tx, head.bodyBytes)
		if head.MessageID != "" {
			*result, err = read.looseResult(n, head)
			return true, err
		}
	}
}

func (s *snapshot) nextCallback(callback *queue.Callback) (bool, error) {
	n, err := s.view.nextNumber(kindCallback, &s.state.outcomes, s.callback)
	if n == 0 {
		return false, err
	}
	s.pages.spend(s.tx, 0)
	s.callback = n
	*callback, err = attachmentReader(s.view.attachment).callback(n)
	return true, err
}

// job returns an empty job if the entry is settled or its bytes are damaged.
func (s *snapshot) job(e ledger.Entry) (job protocol.Job) {
	if e.Settled() {
		return job
	}
	_ = catchCorruption(func() (err error) {
		if i, found := slices.BinarySearchFunc(s.changed, e.StoreSeq, bySeq); found && s.changed[i].job != nil {
			job, err = decodeJob(s.changed[i].job)
		} else {
			job, err = s.table.job(e.StoreSeq)
		}
		return err
	})
	return job
}

func (s *snapshot) close(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed != nil || s.tx == nil {
		return
	}
	s.closed = cause
	for _, scan := range []*mergedScan{s.entries, s.settled} {
		if scan != nil {
			scan.stop()
		}
	}
	_ = s.tx.Rollback()
}

// snapshots are the open snapshots of a Queue.
type snapshots struct {
	mu     sync.Mutex
	open   []*snapshot
	closed bool
}

func (all *snapshots) add(s *snapshot) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.closed {
		return errClosed
	}
	all.open = append(all.open, s)
	return nil
}

func (all *snapshots) remove(s *snapshot) {
	s.close(fmt.Errorf("%w: the export has returned", errClosed))
	all.mu.Lock()
	defer all.mu.Unlock()
	all.open = slices.DeleteFunc(all.open, func(other *snapshot) bool { return other == s })
}

// cancel ends all open snapshots.
func (all *snapshots) cancel(cause error) {
	all.mu.Lock()
	open := all.open
	all.open = nil
	all.mu.Unlock()
	for _, s := range open {
		s.close(cause)
	}
}

func (all *snapshots) close() {
	all.mu.Lock()
	all.closed = true
	all.mu.Unlock()
	all.cancel(errClosed)
}

// commit commits a write, and ends the snapshots if they are in its way.
func (all *snapshots) commit(tx *bolt.Tx) error {
	const largestWrite, remapTimeout = 1 << 30, time.Second
	if tx.Size()+largestWrite > mappedBytes() {
		defer time.AfterFunc(remapTimeout, func() { all.cancel(errSnapshotMapping) }).Stop()
	}
	err := tx.Commit()
	if outOfSpace(err) {
		all.cancel(errSnapshotSpace)
	}
	return err
}
