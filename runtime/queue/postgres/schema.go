package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/workpulling/workpulling/runtime/queue"
)

// createTables makes the tables of Format. $S stands for the quoted schema.
//
// User-supplied strings are bytea, so that encodings and collations do not affect them. Times are Unix
// nanoseconds, because timestamptz has only microseconds.
const createTables = `
CREATE TABLE $S.format (
	one     boolean PRIMARY KEY DEFAULT true CHECK (one),
	version integer NOT NULL
);
INSERT INTO $S.format (version) VALUES (2);

-- One row a flow, locked and rewritten by every transaction: room for its versions in its page, and frequent vacuum.
CREATE TABLE $S.flows (
	flow     integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	uid      text    NOT NULL UNIQUE,
	epoch    bigint  NOT NULL DEFAULT 0,
	last_seq bigint  NOT NULL DEFAULT 0, -- the append cursor
	stored   bigint  NOT NULL DEFAULT 0, -- rows of jobs with status 1
	dead     bigint  NOT NULL DEFAULT 0, -- rows of jobs with status 2
	audited  bigint  NOT NULL DEFAULT 0, -- number of the last audit line
	writer   bytea   NOT NULL DEFAULT '', -- mark of the last load
	owner    bytea   NOT NULL DEFAULT '', -- address of the last load
	secret   bytea   NOT NULL,
	turn     bigint  NOT NULL DEFAULT 0, -- of the last transaction
	accepted int8multirange NOT NULL DEFAULT '{}' -- sequences of jobs that are accepted, whatever their rows say, or gone
) WITH (fillfactor = 25, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, vacuum_truncate = off);

-- Unsettled jobs: stored (1) and dead-lettered (2). Most rows are never updated, and accepts and attempts change no indexed column.
CREATE TABLE $S.jobs (
	flow          integer  NOT NULL,
	seq           bigint   NOT NULL,
	stored_at     bigint   NOT NULL,
	since         bigint,
	attempts      bigint   NOT NULL,
	uncounted     bigint   NOT NULL,
	sum           bigint   NOT NULL, -- CRC-32C of the row without its bytes
	body_sum      bigint   NOT NULL, -- CRC-32C of the bytes
	payload_bytes integer  NOT NULL,
	status        smallint NOT NULL,
	accepted      boolean  NOT NULL,
	message_id    bytea    NOT NULL,
	digest        bytea    NOT NULL,
	reason        bytea    NOT NULL,
	headers       bytea    NOT NULL,
	payload       bytea    NOT NULL,
	CONSTRAINT jobs_key PRIMARY KEY (flow, seq)
) WITH (fillfactor = 95, autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 5000, autovacuum_vacuum_cost_delay = 1);
ALTER TABLE $S.jobs ALTER COLUMN payload SET STORAGE EXTERNAL, ALTER COLUMN headers SET STORAGE EXTERNAL;
CREATE INDEX jobs_dead ON $S.jobs (flow, seq) WHERE status = 2;

-- One row for each id that is remembered: the tombstone that its job leaves. It counts where the job has no row any more. Nearly all are
-- never changed: confirmed, accepted, at the first attempt. The others bear the start of their window.
CREATE TABLE $S.ids (
	flow       integer  NOT NULL,
	seq        bigint   NOT NULL,
	stored_at  bigint   NOT NULL,
	since      bigint, -- start of the deduplication window
	attempts   bigint   NOT NULL,
	uncounted  bigint   NOT NULL,
	sum        bigint   NOT NULL,
	status     smallint NOT NULL,
	accepted   boolean  NOT NULL,
	message_id bytea    NOT NULL,
	digest     bytea    NOT NULL,
	CONSTRAINT ids_key PRIMARY KEY (flow, seq),
	CONSTRAINT ids_id UNIQUE (flow, message_id)
) WITH (fillfactor = 95, autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 5000, autovacuum_vacuum_cost_delay = 1);
CREATE INDEX ids_aging ON $S.ids (flow, since, seq) WHERE since IS NOT NULL;
CREATE INDEX ids_orphans ON $S.ids (flow, seq) WHERE NOT accepted;

CREATE TABLE $S.workers (
	flow       integer NOT NULL,
	pod_uid    bytea   NOT NULL,
	boot_nonce bytea   NOT NULL,
	PRIMARY KEY (flow, pod_uid, boot_nonce)
);

CREATE TABLE $S.audit (
	flow       integer NOT NULL,
	number     bigint  NOT NULL,
	at         bigint  NOT NULL,
	action     text    NOT NULL,
	seq        bigint  NOT NULL,
	message_id bytea   NOT NULL,
	line       bytea   NOT NULL,
	PRIMARY KEY (flow, number)
);

-- The jobs that one transaction settled without a change of their tombstones, and the start of their window.
CREATE TABLE $S.settlements (
	flow  integer        NOT NULL,
	since bigint         NOT NULL,
	turn  bigint         NOT NULL,
	jobs  bigint         NOT NULL, -- the number of seqs
	seqs  int8multirange NOT NULL,
	PRIMARY KEY (flow, since, turn)
);
`

// migrate creates the tables if there are none, and rejects another format without changing it. An advisory lock
// serializes concurrent processes.
func migrate(ctx context.Context, pool *pgxpool.Pool, schema string) error {
	version, err := formatOf(ctx, pool, schema)
	if err != nil || version == Format {
		return err // most starts end here, without asking for rights to create anything
	}
	return inTransaction(ctx, pool, func(tx pgx.Tx) error {
		if err := lockSchema(ctx, tx, schema); err != nil {
			return err
		}
		version, err := formatOf(ctx, tx, schema)
		if err != nil || version == Format {
			return err
		}
		if err := createSchema(ctx, tx, schema); err != nil {
			return fmt.Errorf("creating the tables: %w", err)
		}
		return nil
	})
}

func createSchema(ctx context.Context, tx pgx.Tx, schema string) error {
	quoted := pgx.Identifier{schema}.Sanitize()
	var exists bool
	if err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = $1)`, schema).Scan(&exists); err != nil {
		return err
	}
	if !exists { // IF NOT EXISTS would ask for the right to create schemas even where there is nothing to create
		if _, err := tx.Exec(ctx, "CREATE SCHEMA "+quoted); err != nil {
			return err
		}
	}
	_, err := tx.Conn().PgConn().Exec(ctx, strings.ReplaceAll(createTables, "$S", quoted)).ReadAll()
	return err
}

type querier interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// formatOf is the version of the tables, and 0 where there are none.
func formatOf(ctx context.Context, db querier, schema string) (version int, err error) {
	table := pgx.Identifier{schema, "format"}.Sanitize()
	if exists, err := hasTable(ctx, db, schema, "format"); err != nil || !exists {
		return 0, err
	}
	if err := db.QueryRow(ctx, "SELECT version FROM "+table).Scan(&version); err != nil {
		return 0, fmt.Errorf("reading the format: %w", err)
	}
	return version, checkFormat(version)
}

// hasTable reads the catalog. to_regclass would answer from a cache that does not know yet what
// another process created while this one waited in lockSchema.
func hasTable(ctx context.Context, db querier, schema, table string) (exists bool, err error) {
	err = db.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace
		WHERE n.nspname = $1 AND c.relname = $2)`, schema, table).Scan(&exists)
	return exists, err
}

// lockSchema serialises the transactions that change a schema.
func lockSchema(ctx context.Context, tx pgx.Tx, schema string) error {
	if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock(hashtextextended('workpulling queue ' || $1, 0))`, schema); err != nil {
		return fmt.Errorf("waiting for another migration: %w", err)
	}
	return nil
}

func checkFormat(version int) error {
	if version < Format {
		return fmt.Errorf("%w: the tables have format %d, from before release 0.1.0; start a producer of release 0.7 once",
			queue.ErrUnsupportedFormat, version)
	}
	if version > Format {
		return fmt.Errorf("%w: the tables have format %d, this build reads up to %d; use the newer build again or drain the queue with it",
			queue.ErrUnsupportedFormat, version, Format)
	}
	return nil
}
