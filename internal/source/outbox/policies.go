package outbox

import (
	"context"
	"fmt"

	"github.com/workpulling/workpulling/internal/source"
)

// selectPolicies tells whether row-level security applies to this user in the table $1, whether any
// policy lets it select and delete, whether it may select every row, and about how many rows exist.
const selectPolicies = `SELECT row_security_active($1::text),
		(bool_or(polpermissive AND reads) AND bool_or(polpermissive AND deletes)) IS TRUE,
		(bool_or(polpermissive AND reads AND always) AND bool_and(polpermissive OR NOT reads OR always)) IS TRUE,
		pg_stat_get_live_tuples($1::text::regclass)
	FROM (SELECT polpermissive, polcmd IN ('r', '*') AS reads, polcmd IN ('d', '*') AS deletes, pg_get_expr(polqual, polrelid) = 'true' AS always
		FROM pg_policy WHERE polrelid = $1::text::regclass AND polqual IS NOT NULL
			AND EXISTS (SELECT FROM unnest(polroles) AS role WHERE CASE WHEN role = 0 THEN true ELSE pg_has_role(role, 'USAGE') END)) policies`

// hiddenAfter is how many calls of Depth in a row must miss rows that the server's statistics have.
// Those lag by about ten seconds.
const hiddenAfter = 15

// checkPolicies fails if row-level security lets no row through, for which the server raises no
// error. Otherwise it returns whether a policy can hide rows, and an estimate that includes those.
func (r *reader) checkPolicies(ctx context.Context) (filtered bool, rows int64, err error) {
	var active, some, all bool
	if err := r.pool.QueryRow(ctx, selectPolicies, r.table).Scan(&active, &some, &all, &rows); err != nil {
		return false, 0, classify(err)
	}
	if active && !some {
		return false, 0, r.policyError("the table has row-level security, and the source's user lacks a policy for SELECT or DELETE")
	}
	return active && !all, rows, nil
}

func (r *reader) policyError(cause string) error {
	return source.WithRemedy(fmt.Errorf("%w: %s", source.ErrMisconfigured, cause), r.policyRemedy())
}

func (r *reader) policyRemedy() string {
	return "run CREATE POLICY workpulling ON " + r.table + " TO <the source's user> USING (true), and exempt that user from restrictive policies"
}

// change deletes rows or sets them aside, and fails if the server has silently skipped one. A row
// that somebody else has removed is no error.
func (r *reader) change(ctx context.Context, statement string, messages []source.Message, more ...any) error {
	positions, ids := make([]int64, len(messages)), make([]string, len(messages))
	for i, m := range messages {
		positions[i], ids[i] = positionOf(m), m.ID
	}
	tag, err := r.pool.Exec(ctx, r.sql(statement), append([]any{positions, ids}, more...)...)
	if err != nil || tag.RowsAffected() >= int64(len(messages)) {
		return classify(err)
	}
	var remain bool
	if err := r.pool.QueryRow(ctx, r.sql(rowsRemain), positions, ids).Scan(&remain); err != nil {
		return classify(err)
	}
	filtered, _, err := r.checkPolicies(ctx)
	if remain || filtered {
		return r.policyError("row-level security or a trigger made the server skip a row")
	}
	return err
}
