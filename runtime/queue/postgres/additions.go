package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/internal/base/backoff"
)

// addition is a change of the schema that keeps its format, so that producers which do not know it
// can share the tables. A flow cannot be loaded without it.
type addition struct {
	sql    string
	tables []string // that sql creates; it runs in one transaction, so the first stands for all of it
	what   string   // for the error that says that it is missing
}

// errOutdated is retriable: a person can remove what prevents an addition.
var errOutdated = errors.New("the tables must be extended")

// selectAccess returns the statements that give the tables $2 the grants and the owner of the table
// $1. Otherwise only the role that created them could use them.
const selectAccess = `
	SELECT format('GRANT %s ON %s TO %s', a.privilege_type, t, CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END)
	FROM pg_class AS c, aclexplode(c.relacl) AS a, unnest($2::text[]) AS t WHERE c.oid = $1::text::regclass AND a.grantee <> c.relowner
	UNION ALL
	SELECT format('ALTER TABLE %s OWNER TO %s', t, c.relowner::regrole)
	FROM pg_class AS c, unnest($2::text[]) AS t WHERE c.oid = $1::text::regclass`

const (
	additionTries = 4
	// additionPause lets the writers that queued behind a failed attempt catch up.
	additionPause = 300 * time.Millisecond
)

func (a addition) exists(ctx context.Context, db querier, schema string) (bool, error) {
	return hasTable(ctx, db, schema, a.tables[0])
}

// ensureAdditions adds what the schema lacks.
func (q *Queue) ensureAdditions(ctx context.Context) error {
	for _, a := range []addition{featuresAddition, metadataAddition, outcomesAddition} {
		if err := q.ensure(ctx, a); err != nil {
			return err
		}
	}
	q.outdated.Store(nil)
	return nil
}

// ensure makes an addition. If rights, room or locks are missing, the error wraps errOutdated and has
// a remedy.
func (q *Queue) ensure(ctx context.Context, a addition) error {
	for try := 1; ; try++ {
		if exists, err := a.exists(ctx, q.pool, q.sql.schema); exists || err != nil {
			return err
		}
		err := inTransaction(ctx, q.pool, func(tx pgx.Tx) error { return q.sql.add(ctx, tx, a) })
		code := sqlState(err)
		blocked := code == lockTimeout || code == deadlock
		switch {
		case blocked && try < additionTries:
			if !backoff.Sleep(ctx, additionPause) {
				return ctx.Err()
			}
		case blocked:
			return q.recordOutdated(a, "wait until no dump, export or other long transaction uses them", err)
		case code == insufficientPrivilege:
			return q.recordOutdated(a, "start a producer once with a role that owns them and may create tables there", err)
		case code == diskFull || code == readOnly:
			return q.recordOutdated(a, "make the database take writes again", err)
		default:
			return err
		}
	}
}

func (s *statements) add(ctx context.Context, tx pgx.Tx, a addition) error {
	if err := lockSchema(ctx, tx, s.schema); err != nil {
		return err
	}
	if exists, err := a.exists(ctx, tx, s.schema); exists || err != nil {
		return err
	}
	if _, err := tx.Conn().PgConn().Exec(ctx, s.inSchema(a.sql)).ReadAll(); err != nil {
		return err
	}
	tables := make([]string, len(a.tables))
	for i, table := range a.tables {
		tables[i] = s.inSchema("$S." + table)
	}
	rows, err := tx.Query(ctx, selectAccess, s.inSchema("$S.jobs"), tables)
	if err != nil {
		return err
	}
	access, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return err
	}
	_, err = tx.Conn().PgConn().Exec(ctx, strings.Join(access, ";")).ReadAll()
	return err
}

// recordOutdated keeps only the text of cause, which must not make the error a queue.ErrFull.
func (q *Queue) recordOutdated(a addition, remedy string, cause error) error {
	err := fmt.Errorf("%w: those in schema %s lack %s (%s); %s", errOutdated, q.sql.schema, a.what, q.redactor.redact(cause).Error(), remedy)
	q.outdated.Store(&err)
	return err
}
