package postgres

import (
	"context"
	"math"
	"strings"

	"github.com/jackc/pgx/v5"
)

// This file migrates and removes tables of format 1, which builds before the first release
// (6f75045) created.

const (
	fenceFormat1       = `UPDATE $S.flows SET epoch = epoch + 1, writer = '' WHERE uid = $1 RETURNING flow`
	dropSettledFormat1 = `DELETE FROM $S.settled WHERE ctid = ANY(ARRAY(SELECT ctid FROM $S.settled WHERE flow = $1 ORDER BY flow, seq LIMIT $2))`
)

// addTombstones inserts a row in ids for each job of format 1. It is written in Go because the rows
// have checksums. Its statements must remain those of format 2 in later builds.
func addTombstones(ctx context.Context, tx pgx.Tx, quoted string) error {
	const chunk = 10_000
	jobs := strings.ReplaceAll(`SELECT `+selectVariant(entryOfJob, false)+`, flow FROM $S.jobs WHERE (flow, seq) > ($1, $2) ORDER BY flow, seq LIMIT $3`, "$S", quoted)
	insert := strings.ReplaceAll(selectVariant(insertIDs, false), "$S", quoted)
	flow, seq := int32(math.MinInt32), int64(0)
	for {
		rows, err := tx.Query(ctx, jobs, flow, seq, chunk)
		if err != nil {
			return err
		}
		var flows []int32
		entries, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (*trackedEntry, error) {
			var rowFlow int32
			e, err := scanEntryAnd(row, &rowFlow)
			flows = append(flows, rowFlow)
			return &trackedEntry{after: e}, err
		})
		if err != nil || len(entries) == 0 {
			return err
		}
		for start := 0; start < len(entries); { // flow by flow
			end := start + 1
			for end < len(entries) && flows[end] == flows[start] {
				end++
			}
			if _, err := tx.Exec(ctx, insert, insertIDsArgs(flows[start], entries[start:end])...); err != nil {
				return err
			}
			start = end
		}
		flow, seq = flows[len(flows)-1], entries[len(entries)-1].after.StoreSeq
	}
}
