package ledger

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Record returns the entry as a snapshot holds it. An unfinished entry whose job could not be read
// has an empty job here, and becomes a dead letter that says so. The caller adds the history.
func (e Entry) Record(job protocol.Job) queue.Record {
	d := e.Details.Value()
	if e.Status == Stored && len(job.Payload) == 0 {
		e.Status, e.Since, d.CancelRequested = DeadLettered, e.StoredAt, false
		e.Reason = "the stored job is damaged; drop it and submit it again under a new id"
	}
	if e.keptForResult() {
		e.Since = e.Outcome.Result.StoredAt
	}
	if !e.Settled() {
		d.Type = ""
	}
	return queue.Record{
		JobRef: e.JobRef, Status: e.Status.String(), Digest: e.Digest, Accepted: e.Accepted,
		Attempts: e.Attempts, Uncounted: e.Uncounted, Reason: e.Reason, StoredAt: e.StoredAt, Since: e.Since,
		Headers: job.Headers, Payload: job.Payload, Checkpoint: job.Checkpoint,
		Schedule: d.Schedule, Submitter: d.Submitter, CancelRequested: d.CancelRequested,
		Deaths: d.Deaths, EraseAtEnd: d.EraseAtEnd, Started: d.Started && e.Status == Stored, NameHasKey: d.NameHasKey,
		Type: d.Type, Completion: e.Outcome.completion(), Forgotten: e.Forgotten(),
	}
}

// Imported is one record of a snapshot as a store writes it. Job has no payload if the entry is
// settled or damaged.
type Imported struct {
	Entry
	Job     protocol.Job
	History []queue.Attempt
}

// ImportTotals describes the records of a snapshot.
type ImportTotals struct {
	Stored, Dead int64
}

const (
	importBatchBytes = 4 << 20
	// importEntryBytes estimates the memory of one record without its texts.
	importEntryBytes   = 512
	importAttemptBytes = protocol.MaxReasonBytes
)

// ImportBatches validates the records of a snapshot and passes them to write in batches of bounded
// size. write must not keep a batch.
func ImportBatches(ctx context.Context, s queue.Snapshot, write func([]Imported) error) (ImportTotals, error) {
	var (
		totals   ImportTotals
		batch    []Imported
		bytes    int
		previous int64
	)
	for r, err := range s.Records {
		if err != nil {
			return totals, err
		}
		if err := ctx.Err(); err != nil {
			return totals, err
		}
		if err := r.Validate(previous, s.Cursor); err != nil {
			return totals, err
		}
		previous = r.StoreSeq
		change := Change{After: entryOf(&r)}
		stored, dead := change.Growth()
		totals.Stored += stored
		totals.Dead += dead
		batch = append(batch, Imported{change.After, r.Job(), historyOf(&r)})
		bytes += importEntryBytes + len(r.MessageID) + len(r.Reason) + len(r.Payload) + len(r.Checkpoint) + len(r.Submitter) +
			len(r.History)*importAttemptBytes
		for i := range r.History {
			bytes += len(r.History[i].Output.Body) + r.History[i].Bytes()
		}
		for key, value := range r.Headers {
			bytes += len(key) + len(value)
		}
		if bytes >= importBatchBytes {
			if err := write(batch); err != nil {
				return totals, err
			}
			clear(batch)
			batch, bytes = batch[:0], 0
		}
	}
	return totals, write(batch)
}

func entryOf(r *queue.Record) Entry {
	e := Entry{
		JobRef: r.JobRef, Digest: r.Digest, Accepted: r.Accepted, Attempts: r.Attempts, Uncounted: r.Uncounted,
		PayloadBytes: len(r.Payload), Reason: r.Reason, StoredAt: r.StoredAt, Since: r.Since, Status: StatusOf(r.Status),
		Details: NewDetails(Details{
			Schedule: scheduleOf(r.Schedule), Type: cmp.Or(r.Type, typeOf(r.Headers)), Submitter: r.Submitter, CancelRequested: r.CancelRequested,
			Deaths: r.Deaths, EraseAtEnd: r.EraseAtEnd, Started: r.Started, NameHasKey: r.NameHasKey,
		}),
	}
	if r.Forgotten || !r.EndedAt.IsZero() {
		e.Outcome = &Outcome{Forgotten: r.Forgotten}
		e.Outcome.setCompletion(r.Completion)
	}
	if e.Settled() {
		e.Details = e.Details.Settled(e.Status)
	}
	if r.Damaged() {
		e.PayloadBytes = 1 // the stores reserve 0 for settled entries
	}
	return e
}

func historyOf(r *queue.Record) (history []queue.Attempt) {
	for _, a := range r.History {
		history = MergeHistory(history, cutAttempt(a))
	}
	return history
}

// ImportOutcomes is ImportBatches for the results and callbacks, and is called after it. The store
// refuses two results of one id. It keeps the results as format 5 did, and its next load migrates them.
func ImportOutcomes(
	ctx context.Context, s queue.Snapshot, writeResults func([]queue.StoredResult) error, writeCallbacks func([]queue.Callback) error,
) error {
	if s.LastCallback < 0 || s.LastCallback > protocol.MaxSequence/2 {
		return fmt.Errorf("%w: the number of the last callback is out of range", protocol.ErrInvalid)
	}
	if err := importAll(ctx, s.Results, writeResults, func(r *queue.StoredResult) (int, error) {
		return len(r.Body) + len(r.Submitter), r.Validate(s.Cursor)
	}); err != nil {
		return err
	}
	var previous int64
	return importAll(ctx, s.Callbacks, writeCallbacks, func(c *queue.Callback) (int, error) {
		err := c.Validate(previous, s.LastCallback, s.Cursor)
		previous = c.Number
		return len(c.Reason), err
	})
}

// importAll passes values to write in batches of bounded size. check returns a value's size.
func importAll[T any](ctx context.Context, values iter.Seq2[T, error], write func([]T) error, check func(*T) (int, error)) error {
	if values == nil {
		return nil
	}
	var (
		batch []T
		bytes int
	)
	for value, err := range values {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		size, err := check(&value)
		if err != nil {
			return err
		}
		batch, bytes = append(batch, value), bytes+importEntryBytes+size
		if bytes >= importBatchBytes {
			if err := write(batch); err != nil {
				return err
			}
			batch, bytes = nil, 0
		}
	}
	if len(batch) == 0 {
		return nil
	}
	return write(batch)
}

// CheckTotals compares the jobs that an export found with the counters of the store.
func CheckTotals(stored, dead, wantStored, wantDead int64) error {
	if stored == wantStored && dead == wantDead {
		return nil
	}
	return fmt.Errorf("%w: found %d pending jobs and %d dead letters, but the store accounts for %d and %d",
		queue.ErrConflict, stored, dead, wantStored, wantDead)
}
