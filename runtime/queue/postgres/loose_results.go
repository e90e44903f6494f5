package postgres

import (
	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// Before format 6, a result was a loose one: a row of the table results. An import still writes them, and
// a load moves them into the table done.

const (
	insertLooseResults = `INSERT INTO $S.results (flow, turn, place, stored_at, bytes, body_sum, message_id, head, body)
		SELECT $1::integer, 0, $2::bigint + u.place, u.at, u.bytes, u.sum, u.id, u.head, coalesce(u.body, '')
		FROM unnest($3::bigint[], $4::bigint[], $5::bigint[], $6::bytea[], $7::bytea[], $8::bytea[])
			WITH ORDINALITY AS u (at, bytes, sum, id, head, body, place)`
	// selectLooseResults returns those after a key, until they have $5 bytes.
	selectLooseResults = `SELECT head, body, body_sum, turn, place, bytes FROM (
		SELECT *, sum(bytes) OVER (ORDER BY flow, turn, place ROWS UNBOUNDED PRECEDING) - bytes AS older FROM $S.results
		WHERE flow = $1 AND (turn, place) > ($2, $3) ORDER BY flow, turn, place LIMIT $4) AS r WHERE older < $5::bigint`
	deleteLooseResults = `DELETE FROM $S.results WHERE ctid = ANY(ARRAY(
		SELECT ctid FROM $S.results WHERE flow = $1 AND (turn, place) > ($2, $3) ORDER BY flow, turn, place LIMIT $4))`
)

// resultKey orders the loose results of a flow.
type resultKey struct{ turn, place int64 }

var beforeAllResults = resultKey{turn: -1}

// looseResults inserts results after so many others, and returns their size for the flow's limit.
func (w *writer) looseResults(results []queue.StoredResult, after int64) (total int64) {
	n := len(results)
	times, sizes, sums := make([]int64, n), make([]int64, n), make([]int64, n)
	ids, heads, bodies := make([][]byte, n), make([][]byte, n), make([][]byte, n)
	for i, r := range results {
		times[i], sizes[i], ids[i], bodies[i] = r.StoredAt.UnixNano(), queue.ResultOverhead+int64(len(r.Body)), []byte(r.MessageID), r.Body
		r.Body = nil
		heads[i] = seal(ledger.AppendResult(nil, &r), 0, 0)
		sums[i] = int64(codec.Checksum(heads[i], bodies[i]))
		total += sizes[i]
	}
	w.expectRows(n, w.sql.inSchema(insertLooseResults), w.flow, after, times, sizes, sums, ids, heads, bodies)
	return total
}

// scanLooseResult reads a row of selectLooseResults. It also sets key, and adds to bytes.
func scanLooseResult(row pgx.CollectableRow, key *resultKey, bytes *int64) (queue.StoredResult, error) {
	var (
		head, body []byte
		sum, size  int64
	)
	if err := row.Scan(&head, &body, &sum, &key.turn, &key.place, &size); err != nil {
		return queue.StoredResult{}, err
	}
	*bytes += size
	result, err := decodeSealed(head, 0, "a result", ledger.DecodeResult)
	if sum != int64(codec.Checksum(head, body)) {
		result.Omitted = queue.OmittedDamaged
	} else if len(body) > 0 {
		result.Body = body
	}
	return result, err
}
