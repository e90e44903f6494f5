package postgres

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// scanEntry scans the columns of entryOfJob and verifies the row's checksum and values.
func scanEntry(row pgx.CollectableRow) (ledger.Entry, error) { return scanEntryAnd(row) }

// scanEntryAnd reads the columns that follow those of an entry into rest.
func scanEntryAnd(row pgx.CollectableRow, rest ...any) (ledger.Entry, error) {
	e, sum, err := readEntry(row, rest...)
	if err == nil && (sum != checksum(e) || e.StoreSeq < 1 || e.MessageID == "" || e.Settled() != (e.PayloadBytes == 0) ||
		min(e.Attempts, e.Uncounted, e.PayloadBytes) < 0) {
		err = fmt.Errorf("%w: the row of sequence %d is damaged", queue.ErrConflict, e.StoreSeq)
	}
	return e, err
}

// readEntry scans an entry and its stored checksum, without comparing them.
func readEntry(row pgx.CollectableRow, rest ...any) (e ledger.Entry, sum int64, err error) {
	var (
		status                  int16
		attempts, uncounted, at int64
		since                   *int64
		id, digest, reason      []byte
		details, outcome        []byte
	)
	targets := append([]any{
		&e.StoreSeq, &status, &e.Accepted, &attempts, &uncounted, &e.PayloadBytes, &at, &since, &sum, &id, &digest, &reason, &details, &outcome,
	}, rest...)
	if err := row.Scan(targets...); err != nil {
		return ledger.Entry{}, 0, err
	}
	if len(digest) != len(e.Digest) || status < int16(ledger.Stored) || status > int16(ledger.Cancelled) {
		return ledger.Entry{}, 0, fmt.Errorf("%w: the row of sequence %d is damaged", queue.ErrConflict, e.StoreSeq)
	}
	e.Status, e.Digest = ledger.Status(status), queue.Digest(digest)
	e.MessageID, e.Reason, e.StoredAt = string(id), string(reason), fromNanos(at)
	e.Attempts, e.Uncounted = int(attempts), int(uncounted)
	if since != nil {
		e.Since = fromNanos(*since)
	}
	if e.Details, err = decodeSealed(details, e.StoreSeq, "its details", ledger.DecodeDetails); err != nil {
		return ledger.Entry{}, 0, fmt.Errorf("the row of sequence %d is damaged: %w", e.StoreSeq, err)
	}
	if e.Outcome, err = decodeSealed(outcome, e.StoreSeq, "its outcome", ledger.DecodeOutcome); err != nil {
		return ledger.Entry{}, 0, fmt.Errorf("the row of sequence %d is damaged: %w", e.StoreSeq, err)
	}
	return e, sum, nil
}

// checksum covers all of an entry but its details and its outcome.
func checksum(e ledger.Entry) int64 { return checksumOf(appendEntry(nil, e)) }

func checksumOf(b []byte) int64 { return int64(codec.Checksum(b, nil)) }

// appendEntry appends what the checksum of an entry covers.
func appendEntry(b []byte, e ledger.Entry) []byte {
	b = slices.Grow(b, 128+len(e.MessageID)+len(e.Reason))
	accepted, since := uint64(0), uint64(0)
	if e.Accepted {
		accepted = 1
	}
	if !e.Since.IsZero() {
		since = uint64(e.Since.UnixNano()) ^ (1 << 63)
	}
	for _, n := range [...]uint64{
		uint64(e.StoreSeq), uint64(e.Status), accepted, uint64(e.Attempts), uint64(e.Uncounted), uint64(e.PayloadBytes),
		uint64(e.StoredAt.UnixNano()), since, uint64(len(e.MessageID)),
	} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return append(append(append(b, e.Digest[:]...), e.MessageID...), e.Reason...)
}

func fromNanos(n int64) time.Time { return time.Unix(0, n).UTC() }

// sinceOf returns the value of the column since: NULL for the zero time.
func sinceOf(e ledger.Entry) *int64 {
	if e.Since.IsZero() {
		return nil
	}
	n := e.Since.UnixNano()
	return &n
}

// body holds the columns headers and payload of a job.
type body struct{ headers, payload []byte }

// bodyOf copies a job. Headers are encoded as sorted pairs of length-prefixed strings.
func bodyOf(job protocol.Job) body {
	b := make([]byte, 0, codec.HeadersSize(job.Headers)+len(job.Payload)) // the column of headers is never null
	b = codec.AppendHeaders(b, job.Headers)
	end := len(b)
	b = append(b, job.Payload...)
	return body{headers: b[:end:end], payload: b[end:]}
}

func (b body) checksum(ref queue.JobRef) int64 { return b.checksumAfter(b.appendHead(nil, ref)) }

// appendHead appends what the checksum of a job covers before its payload.
func (b body) appendHead(head []byte, ref queue.JobRef) []byte {
	head = binary.BigEndian.AppendUint64(head, uint64(ref.StoreSeq))
	head = append(codec.AppendText(head, ref.MessageID), b.headers...)
	return binary.BigEndian.AppendUint64(head, uint64(len(b.headers)))
}

func (b body) checksumAfter(head []byte) int64 {
	return int64(codec.Checksum(head, b.payload))
}

// scanJob reads sequence, id, headers, payload, checksum and checkpoint.
func scanJob(row pgx.CollectableRow) (jobRow, error) {
	var (
		seq, sum       int64
		id, checkpoint []byte
		b              body
	)
	if err := row.Scan(&seq, &id, &b.headers, &b.payload, &sum, &checkpoint); err != nil {
		return jobRow{}, err
	}
	j := jobRow{seq: seq, job: protocol.Job{MessageID: string(id), Payload: b.payload}, checkpointBytes: len(checkpoint)}
	headers, err := b.decodeHeaders()
	if err != nil || len(b.payload) == 0 || sum != b.checksum(queue.JobRef{MessageID: j.job.MessageID, StoreSeq: seq}) {
		return jobRow{}, &queue.DamagedError{StoreSeq: seq, MessageID: j.job.MessageID, Err: errors.New("wrong checksum")}
	}
	j.job.Headers = headers
	j.job.Checkpoint, _ = unseal(checkpoint, seq) // after damage the job starts from its beginning
	return j, nil
}

type jobRow struct {
	seq int64
	job protocol.Job
	// checkpointBytes is the stored length, also of a damaged checkpoint.
	checkpointBytes int
}

func (b body) decodeHeaders() (map[string]string, error) {
	if len(b.headers) == 0 {
		return nil, nil
	}
	headers, r := map[string]string{}, codec.Reader{Rest: b.headers}
	for len(r.Rest) > 0 {
		r.Header(headers)
	}
	if r.Failed {
		return nil, errors.New("malformed headers")
	}
	return headers, nil
}
