package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// resultsTable shows that the schema has all of addFeatures, which is one transaction.
const resultsTable = "results"

// addFeatures holds the additions to format 2 for schedules, history, checkpoints and outcomes. The
// first release names its columns in every statement, so it runs beside them. What belongs to a job
// or an id is a column of its row, so that this release also deletes it.
//
// No table is rewritten, but writers queue up behind a statement that waits for an exclusive lock,
// so that wait is short. The first lock blocks no writer, and makes autovacuum yield.
const addFeatures = `
CREATE TABLE $S.results (
	flow       integer NOT NULL,
	turn       bigint  NOT NULL, -- of the transaction that stored it; 0 for an import
	place      bigint  NOT NULL, -- within that turn
	stored_at  bigint  NOT NULL,
	bytes      bigint  NOT NULL, -- what it counts against the flow's bound
	body_sum   bigint  NOT NULL,
	message_id bytea   NOT NULL,
	head       bytea   NOT NULL, -- the result without its body
	body       bytea   NOT NULL,
	CONSTRAINT results_key PRIMARY KEY (flow, turn, place),
	CONSTRAINT results_id UNIQUE (flow, message_id)
) WITH (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 5000, autovacuum_vacuum_cost_delay = 1);
ALTER TABLE $S.results ALTER COLUMN body SET STORAGE EXTERNAL;

CREATE TABLE $S.callbacks (
	flow    integer NOT NULL,
	number  bigint  NOT NULL,
	outcome bytea   NOT NULL,
	PRIMARY KEY (flow, number)
) WITH (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 5000, autovacuum_vacuum_cost_delay = 1);

SET LOCAL lock_timeout = '3s';
LOCK TABLE $S.flows, $S.ids, $S.jobs IN SHARE UPDATE EXCLUSIVE MODE;
SET LOCAL lock_timeout = '300ms';
ALTER TABLE $S.flows
	ADD COLUMN results       bigint NOT NULL DEFAULT 0,
	ADD COLUMN result_bytes  bigint NOT NULL DEFAULT 0,
	ADD COLUMN callbacks     bigint NOT NULL DEFAULT 0,
	ADD COLUMN last_callback bigint NOT NULL DEFAULT 0;
ALTER TABLE $S.ids ADD COLUMN details bytea, ADD COLUMN history bytea[];
ALTER TABLE $S.jobs ADD COLUMN details bytea, ADD COLUMN checkpoint bytea, ALTER COLUMN checkpoint SET STORAGE EXTERNAL;
`

// selectAccess returns the statements that give the tables $2 the grants and the owner of the table
// $1. Otherwise only the role that created them could use them.
const selectAccess = `
	SELECT format('GRANT %s ON %s TO %s', a.privilege_type, t, CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END)
	FROM pg_class AS c, aclexplode(c.relacl) AS a, unnest($2::text[]) AS t WHERE c.oid = $1::text::regclass AND a.grantee <> c.relowner
	UNION ALL
	SELECT format('ALTER TABLE %s OWNER TO %s', t, c.relowner::regrole)
	FROM pg_class AS c, unnest($2::text[]) AS t WHERE c.oid = $1::text::regclass`

const (
	addFeaturesTries = 4
	// addFeaturesPause lets the writers that queued behind a failed attempt catch up.
	addFeaturesPause = 300 * time.Millisecond
)

// statements returns the statements for the schema as it was last seen.
func (q *Queue) statements() *statements {
	if sql := q.featureSQL.Load(); sql != nil {
		return sql
	}
	return &q.sql
}

// detectFeatures starts to use the additions if the schema has them.
func (q *Queue) detectFeatures(ctx context.Context, db querier) (bool, error) {
	if q.featureSQL.Load() != nil {
		return true, nil
	}
	exists, err := hasTable(ctx, db, q.sql.schema, resultsTable)
	if exists {
		q.featureSQL.Store(new(statementsOf(q.sql.schema, true)))
	}
	return exists, err
}

// ensureFeatures adds what the schema lacks. If rights, room or locks are missing it only records why,
// because a flow that ran on the first release must keep running.
func (q *Queue) ensureFeatures(ctx context.Context) error {
	for try := 1; ; try++ {
		if exists, err := q.detectFeatures(ctx, q.pool); exists || err != nil {
			return err
		}
		err := inTransaction(ctx, q.pool, func(tx pgx.Tx) error { return q.sql.addFeatures(ctx, tx) })
		switch code := sqlState(err); {
		case err == nil:
		case (code == lockTimeout || code == deadlock) && try < addFeaturesTries:
			if !backoff.Sleep(ctx, addFeaturesPause) {
				return ctx.Err()
			}
		case code == lockTimeout || code == deadlock:
			q.recordMissingFeatures("restart the producer when no dump, export or other long transaction uses them", err)
			return nil
		case code == insufficientPrivilege:
			q.recordMissingFeatures("start a producer once with a role that owns them and may create tables there", err)
			return nil
		case code == diskFull || code == readOnly:
			q.recordMissingFeatures("restart the producer when the database takes writes again", err)
			return nil
		default:
			return err
		}
	}
}

func (s *statements) addFeatures(ctx context.Context, tx pgx.Tx) error {
	if err := lockSchema(ctx, tx, s.schema); err != nil {
		return err
	}
	if exists, err := hasTable(ctx, tx, s.schema, resultsTable); exists || err != nil {
		return err
	}
	if _, err := tx.Conn().PgConn().Exec(ctx, s.inSchema(addFeatures)).ReadAll(); err != nil {
		return err
	}
	rows, err := tx.Query(ctx, selectAccess, s.inSchema("$S.jobs"), []string{s.inSchema("$S.results"), s.inSchema("$S.callbacks")})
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

func (q *Queue) recordMissingFeatures(remedy string, cause error) {
	q.missingReason.Store(new(fmt.Sprintf("; %s (%v)", remedy, q.redactor.redact(cause))))
}

// MissingFeatures returns why Load announces no capabilities, or nil if it announces all. The error
// wraps errors.ErrUnsupported. Each Load tries again.
func (q *Queue) MissingFeatures() error {
	if q.featureSQL.Load() != nil {
		return nil
	}
	reason := ""
	if missing := q.missingReason.Load(); missing != nil {
		reason = *missing
	}
	return fmt.Errorf("%w: the tables in schema %s lack the columns for scheduling, cancelling and results%s",
		errors.ErrUnsupported, q.sql.schema, reason)
}

// requireFeatures checks the schema again and returns MissingFeatures. Another process may have added
// them since this queue last loaded.
func (q *Queue) requireFeatures(ctx context.Context) error {
	if _, err := q.detectFeatures(ctx, q.pool); err != nil {
		return q.classifyError(ctx, err)
	}
	return q.MissingFeatures()
}

func (s *statements) capabilities() protocol.Capabilities {
	if s.features {
		return protocol.AllCapabilities
	}
	return 0
}

// checkFeatures refuses to read or write a flow with statements that would ignore a part of it.
func (t *transaction) checkFeatures() error {
	if t.flow.format < FormatJobFeatures || t.sql.features {
		return nil
	}
	return cmp.Or(t.q.MissingFeatures(), errors.New("postgres queue: the tables changed during the transaction"))
}
