package postgres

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

var featuresAddition = addition{sql: addFeatures, tables: []string{"results", "callbacks"}, what: "the columns for scheduling, cancelling and results"}
