package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/internal/base/backoff"
)

// addition is a change of the schema that earlier releases ignore and that a flow can run without,
// and what one Queue knows of it.
type addition struct {
	sql    string
	tables []string  // that sql creates; it runs in one transaction, so the first stands for all of it
	what   string    // for the error that says that it is missing
	needs  *addition // may be nil

	present       atomic.Bool
	missingReason atomic.Pointer[string] // why it could not be added
}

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

// detect starts to use an addition, and the one that it needs, if the schema has them.
func (q *Queue) detect(ctx context.Context, db querier, a *addition) (bool, error) {
	if a == nil || a.present.Load() {
		return true, nil
	}
	if exists, err := q.detect(ctx, db, a.needs); !exists {
		return false, err
	}
	exists, err := hasTable(ctx, db, q.sql.schema, a.tables[0])
	if exists {
		a.present.Store(true)
	}
	return exists, err
}

// ensureAdditions adds what the schema lacks.
func (q *Queue) ensureAdditions(ctx context.Context) error {
	if err := q.ensure(ctx, q.features); err != nil || !q.features.present.Load() {
		return err
	}
	return q.ensure(ctx, q.metadata)
}

// ensure makes an addition. If rights, room or locks are missing it only records why, because a flow
// that ran on an earlier release must keep running.
func (q *Queue) ensure(ctx context.Context, a *addition) error {
	for try := 1; ; try++ {
		if exists, err := q.detect(ctx, q.pool, a); exists || err != nil {
			return err
		}
		err := inTransaction(ctx, q.pool, func(tx pgx.Tx) error { return q.sql.add(ctx, tx, a) })
		switch code := sqlState(err); {
		case err == nil:
		case (code == lockTimeout || code == deadlock) && try < additionTries:
			if !backoff.Sleep(ctx, additionPause) {
				return ctx.Err()
			}
		case code == lockTimeout || code == deadlock:
			q.recordMissing(a, "restart the producer when no dump, export or other long transaction uses them", err)
			return nil
		case code == insufficientPrivilege:
			q.recordMissing(a, "start a producer once with a role that owns them and may create tables there", err)
			return nil
		case code == diskFull || code == readOnly:
			q.recordMissing(a, "restart the producer when the database takes writes again", err)
			return nil
		default:
			return err
		}
	}
}

func (s *statements) add(ctx context.Context, tx pgx.Tx, a *addition) error {
	if err := lockSchema(ctx, tx, s.schema); err != nil {
		return err
	}
	if exists, err := hasTable(ctx, tx, s.schema, a.tables[0]); exists || err != nil {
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

func (q *Queue) recordMissing(a *addition, remedy string, cause error) {
	a.missingReason.Store(new(fmt.Sprintf("; %s (%v)", remedy, q.redactor.redact(cause))))
}

// missing returns why the schema lacks an addition, or nil. The error wraps errors.ErrUnsupported.
func (q *Queue) missing(a *addition) error {
	if a == nil || a.present.Load() {
		return nil
	}
	if err := q.missing(a.needs); err != nil {
		return err
	}
	reason := "; restart the producer to add what is missing"
	if recorded := a.missingReason.Load(); recorded != nil {
		reason = *recorded
	}
	return fmt.Errorf("%w: the tables in schema %s lack %s%s", errors.ErrUnsupported, q.sql.schema, a.what, reason)
}

// require is missing after another look at the schema, because another process may have made the
// addition since this queue last loaded.
func (q *Queue) require(ctx context.Context, a *addition) error {
	if _, err := q.detect(ctx, q.pool, a); err != nil {
		return q.classifyError(ctx, err)
	}
	return q.missing(a)
}
