package postgres

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/queue"
)

// statements holds the SQL for one schema.
type statements struct {
	schema string
	additions
	featureStatements

	addFlow, findFlow, owner                         string
	begin, lock, now, byID, bySeq                    string
	createNames, addName, findName                   string
	dropName, stranded                               string
	updateFlow, takeOwnership, raiseFormat           string
	insertJobs, updateJobs, deleteJobs               string
	insertIDs, updateIDs, deleteIDs                  string
	insertSettlement, expiredIDs, expiredSettlements string
	deleteSettlement, shrinkSettlement               string
	deleteSettlements, shrinkSettlements             string
	deleteOtherWorkers, addWorkers, workers          string
	addAudit, trimAudit, audit                       string
	allJobs                                          string
	readJobs, lookup                                 string
	deadLetters, orphans                             string
	fenceAll, dropJobs, dropIDs                      string
	dropSettlements                                  string
	dropWorkers, dropAudit, dropFlow                 string
}

// additions say what a schema has besides the tables of createTables.
type additions struct{ features, outcomes bool }

// entryOfJob and entryOfID are the columns of an entry, in the order in which readEntry takes them.
const (
	entryOfJob = `seq, status, accepted, attempts, uncounted, payload_bytes, stored_at, since, sum, message_id, digest, reason, {{details|NULL::bytea}},
		NULL::bytea AS outcome`
	entryOfID = `seq, status, accepted, attempts, uncounted, 0, stored_at, since, sum, message_id, digest, ''::bytea, {{details|NULL::bytea}},
		$OUTCOME`
	outcomeOfID = `(SELECT outcome FROM $S.done AS d WHERE d.flow = $1 AND d.seq BETWEEN ids.seq AND ids.seq ORDER BY d.seq)`
)

// bySeqOf, byIDOf and inRange force an index scan on both key columns. If the statistics do not
// include a flow yet, the planner assumes that it is nearly empty, scans all its rows with any index
// on flow, and compares each row with each key. With enable_sort off, only the right index can return
// an ordered range, even of one value. OFFSET 0 prevents subquery pull-up. Updates and deletes find
// their rows by ctid for the same reason.
const (
	bySeqOf = `flow = $1 AND seq BETWEEN u.n AND u.n ORDER BY seq OFFSET 0`
	byIDOf  = `flow = $1 AND message_id BETWEEN u.id AND u.id ORDER BY message_id OFFSET 0`
	inRange = `flow = $1 AND seq BETWEEN lower(u.r) AND upper(u.r) - 1 ORDER BY seq OFFSET 0`

	// entriesOfID selects the tombstone of an id, and its job if that is unsettled.
	entriesOfID = `(SELECT seq AS n FROM $S.ids WHERE $BY_ID) AS k CROSS JOIN LATERAL (
		(SELECT $JOB FROM $S.jobs WHERE flow = $1 AND seq BETWEEN k.n AND k.n ORDER BY seq OFFSET 0)
		UNION ALL (SELECT $ENTRY FROM $S.ids WHERE $BY_ID)) AS e`
)

// hasUID guards against tables that were created again, where the flow's number may be another
// queue's. The concatenation keeps the planner from the index; see searchFlow.
const hasUID = `uid || '' = $2`

const selectLocked = `SELECT epoch, turn, last_seq, stored, dead, audited, accepted, writer, secret, results, result_bytes
	FROM $S.flows WHERE ` + hasUID + ` AND `

// insertIDs inserts the default tombstones of new jobs.
const insertIDs = `INSERT INTO $S.ids (flow, seq, status, accepted, attempts, uncounted, stored_at, sum, message_id, digest, details)
	SELECT $1::integer, u.seq, 3, true, 0, 0, u.at, u.sum, u.id, u.digest, nullif(u.details, '')
	FROM unnest($2::bigint[], $3::bigint[], $4::bigint[], $5::bytea[], $6::bytea[], $7::bytea[]) AS u (seq, at, sum, id, digest, details)`

// serverTime is the clock of all producers, so that clock skew cannot affect a deduplication window.
const serverTime = `SELECT (extract(epoch FROM clock_timestamp()) * 1000000000)::bigint`

// alternatives are written {{with|without}} the additions of addFeatures. Both forms of a statement
// have the same arguments and the same columns. An export needs the second, because it adds nothing.
var alternatives = regexp.MustCompile(`\{\{([^|]*)\|([^}]*)\}\}`)

// inSchema expands the abbreviations in a statement.
func (s *statements) inSchema(text string) string {
	variant, outcome := "$2", "NULL::bytea"
	if s.features {
		variant = "$1"
	}
	if s.outcomes {
		outcome = outcomeOfID
	}
	for _, name := range [...][2]string{
		{"$OF_ID", entriesOfID}, {"$ENTRY", entryOfID}, {"$JOB", entryOfJob}, {"$OUTCOME", outcome},
		{"$BY_SEQ", bySeqOf}, {"$BY_ID", byIDOf}, {"$IN_RANGE", inRange},
	} {
		text = strings.ReplaceAll(text, name[0], name[1])
	}
	return strings.ReplaceAll(alternatives.ReplaceAllString(text, variant), "$S", pgx.Identifier{s.schema}.Sanitize())
}

func statementsOf(schema string, has additions) *statements {
	in := (&statements{schema: schema, additions: has}).inSchema
	return &statements{
		schema: schema, additions: has, featureStatements: featureStatementsOf(in),

		addFlow:  in(`INSERT INTO $S.flows (uid, secret) VALUES ($1, $2) ON CONFLICT (uid) DO NOTHING`),
		findFlow: in(`SELECT flow, epoch, stored, dead FROM $S.flows WHERE uid = $1`),
		owner: in(`SELECT epoch, owner, pg_postmaster_start_time(), turn, last_seq, substring(secret FOR 32), ctid
			FROM $S.flows WHERE ` + isFlow + ` AND ` + hasUID),

		createNames: in(`CREATE TABLE $S.flow_names (flow integer PRIMARY KEY, namespace text NOT NULL, name text NOT NULL)`),
		addName:     in(`INSERT INTO $S.flow_names (flow, namespace, name) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`),
		findName:    in(`SELECT namespace, name FROM $S.flow_names WHERE flow = $1`),
		dropName:    in(`DELETE FROM $S.flow_names WHERE flow = $1`),
		stranded: in(`SELECT uid, stored, dead FROM $S.flow_names JOIN $S.flows USING (flow)
			WHERE flow <> $1 AND namespace = $2 AND name = $3 AND stored + dead > 0 ORDER BY flow DESC LIMIT 16`),

		begin: `BEGIN ISOLATION LEVEL READ COMMITTED`,
		// The server evaluates keyed only if searched is empty, as it can be after a wait for the lock.
		lock: in(`WITH searched AS (` + selectLocked + `ctid = ` + searchFlow + ` FOR UPDATE), keyed AS (` + selectLocked + `flow = $1 FOR UPDATE)
			SELECT *, (SELECT version FROM $S.format) FROM (TABLE searched UNION ALL TABLE keyed LIMIT 1) AS f`),
		now:  serverTime,
		byID: in(`SELECT e.* FROM unnest($2::bytea[]) AS u (id) CROSS JOIN LATERAL $OF_ID`),
		bySeq: in(`SELECT e.* FROM unnest($2::bigint[]) AS u (n) CROSS JOIN LATERAL (
			(SELECT $JOB FROM $S.jobs WHERE $BY_SEQ) UNION ALL (SELECT $ENTRY FROM $S.ids WHERE $BY_SEQ)) AS e`),

		// This locks and updates the flow's row if turn, epoch, writer and format are as expected.
		// Otherwise it divides by zero, which aborts the transaction.
		updateFlow: in(`WITH taken AS (
			UPDATE $S.flows SET turn = $11, last_seq = $2, stored = $3, dead = $4, audited = $5, accepted = $6, results = $12, result_bytes = $13
			WHERE ` + isFlow + ` AND turn = $7 AND epoch = $8 AND writer = $9 AND (SELECT version FROM $S.format) = $10 RETURNING ctid)
			SELECT 1 / count(*), max(ctid) FROM taken`),
		takeOwnership: in(`UPDATE $S.flows SET turn = turn + 1, epoch = $2, writer = $3, owner = $4 WHERE flow = $1`),
		// The format of one flow is a byte behind its secret: the only place in the flow's row that
		// makes a build which knows only format 2 refuse this flow and no other.
		raiseFormat: in(`UPDATE $S.flows SET secret = substring(secret FOR 32) || $2::bytea WHERE flow = $1`),

		insertJobs: in(`INSERT INTO $S.jobs (flow, seq, status, accepted, attempts, uncounted, payload_bytes, stored_at, sum, message_id, digest,
				reason, headers, payload, body_sum, details)
			SELECT $1::integer, u.seq, 1, false, 0, 0, octet_length(u.payload), u.at, u.sum, u.id, u.digest, '', u.headers, u.payload, u.body_sum,
				nullif(u.details, '')
			FROM unnest($2::bigint[], $3::bigint[], $4::bigint[], $5::bytea[], $6::bytea[], $7::bytea[], $8::bytea[], $9::bytea[], $10::bigint[])
				AS u (seq, at, sum, id, digest, details, headers, payload, body_sum)`),
		updateJobs: in(`UPDATE $S.jobs AS j SET status = u.status, accepted = u.accepted, attempts = u.attempts, uncounted = u.uncounted,
				since = u.since, sum = u.sum, reason = u.reason, details = nullif(u.details, '')
			FROM unnest($2::bigint[], $3::smallint[], $4::boolean[], $5::bigint[], $6::bigint[], $7::bigint[], $8::bigint[], $9::bytea[],
				$10::bytea[]) AS u (n, status, accepted, attempts, uncounted, since, sum, reason, details)
			CROSS JOIN LATERAL (SELECT ctid FROM $S.jobs WHERE $BY_SEQ) AS at
			WHERE j.ctid = at.ctid`),
		deleteJobs: in(`DELETE FROM $S.jobs WHERE ctid = ANY(ARRAY(
			SELECT at.ctid FROM unnest($2::int8multirange) AS u (r)
			CROSS JOIN LATERAL (SELECT ctid FROM $S.jobs WHERE $IN_RANGE) AS at))`),

		insertIDs: in(insertIDs),
		updateIDs: in(`UPDATE $S.ids AS i SET status = u.status, accepted = u.accepted, attempts = u.attempts, uncounted = u.uncounted,
				since = u.since, sum = u.sum, details = nullif(u.details, '')
			FROM unnest($2::bigint[], $3::smallint[], $4::boolean[], $5::bigint[], $6::bigint[], $7::bigint[], $8::bigint[], $9::bytea[])
				AS u (n, status, accepted, attempts, uncounted, since, sum, details)
			CROSS JOIN LATERAL (SELECT ctid FROM $S.ids WHERE $BY_SEQ) AS at
			WHERE i.ctid = at.ctid`),
		deleteIDs: in(`DELETE FROM $S.ids WHERE ctid = ANY(ARRAY(
			SELECT at.ctid FROM unnest($2::int8multirange) AS u (r)
			CROSS JOIN LATERAL (SELECT ctid FROM $S.ids WHERE $IN_RANGE) AS at))`),

		insertSettlement: in(`INSERT INTO $S.settlements (flow, since, turn, jobs, seqs) VALUES ($1, $2, $3, $4, $5)`),
		// These select the oldest expired tombstones: those with their own since, and the others.
		expiredIDs: in(`SELECT since, seq FROM $S.ids WHERE flow = $1 AND since IS NOT NULL AND since <= $2 ORDER BY flow, since, seq LIMIT $3`),
		expiredSettlements: in(`SELECT since, turn, seqs FROM (
				SELECT since, turn, seqs, sum(jobs) OVER (ORDER BY since, turn ROWS UNBOUNDED PRECEDING) - jobs AS older
				FROM $S.settlements WHERE flow = $1 AND since <= $2 ORDER BY since, turn LIMIT $3) AS s
			WHERE older < $3`),
		deleteSettlement: in(`DELETE FROM $S.settlements WHERE flow = $1 AND since = $2 AND turn = $3`),
		shrinkSettlement: in(`UPDATE $S.settlements SET seqs = seqs - $4::int8multirange, jobs = jobs - $5
			WHERE flow = $1 AND since = $2 AND turn = $3`),
		// These take the sequences $4 out of the settlements between two times.
		deleteSettlements: in(`DELETE FROM $S.settlements WHERE flow = $1 AND since BETWEEN $2 AND $3 AND seqs <@ $4::int8multirange`),
		shrinkSettlements: in(`UPDATE $S.settlements SET seqs = seqs - $4::int8multirange,
				jobs = (SELECT sum(upper(r) - lower(r)) FROM unnest(seqs - $4) AS r)
			WHERE flow = $1 AND since BETWEEN $2 AND $3 AND seqs && $4 AND NOT seqs <@ $4`),

		deleteOtherWorkers: in(`DELETE FROM $S.workers AS w WHERE flow = $1 AND NOT EXISTS (
			SELECT FROM unnest($2::bytea[], $3::bytea[]) AS u (pod_uid, boot_nonce)
			WHERE u.pod_uid = w.pod_uid AND u.boot_nonce = w.boot_nonce)`),
		addWorkers: in(`INSERT INTO $S.workers (flow, pod_uid, boot_nonce)
			SELECT $1::integer, * FROM unnest($2::bytea[], $3::bytea[]) ON CONFLICT DO NOTHING`),
		workers: in(`SELECT pod_uid, boot_nonce FROM $S.workers WHERE flow = $1`),

		addAudit: in(`INSERT INTO $S.audit (flow, number, at, action, seq, message_id, line)
			SELECT $1::integer, * FROM unnest($2::bigint[], $3::bigint[], $4::text[], $5::bigint[], $6::bytea[], $7::bytea[])`),
		trimAudit: in(`DELETE FROM $S.audit WHERE flow = $1 AND number <= $2`),
		audit: in(`SELECT number, at, action, seq, message_id, line FROM $S.audit
			WHERE flow = $1 AND number > $2 ORDER BY flow, number LIMIT $3`),

		allJobs: in(`SELECT $JOB FROM $S.jobs WHERE flow = $1 ORDER BY flow, seq`),

		// The server knows the length of a checkpoint without reading it.
		readJobs: in(`SELECT seq, message_id, headers, payload, body_sum, checkpoint FROM (
				SELECT j.*, sum(octet_length(j.checkpoint)) OVER (ORDER BY u.place ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS earlier
				FROM unnest($2::bigint[]) WITH ORDINALITY AS u (n, place) CROSS JOIN LATERAL (
					SELECT seq, message_id, headers, payload, body_sum, {{checkpoint|NULL::bytea}} AS checkpoint FROM $S.jobs WHERE $BY_SEQ) AS j) AS r
			WHERE coalesce(earlier, 0) < ` + strconv.Itoa(queue.ReadCheckpointBytes)),
		lookup:      in(`SELECT e.*, ` + isAccepted + ` FROM (SELECT $2::bytea) AS u (id) CROSS JOIN LATERAL $OF_ID`),
		deadLetters: in(`SELECT $JOB FROM $S.jobs WHERE flow = $1 AND seq > $2 AND status = 2 ORDER BY flow, seq LIMIT $3`),
		orphans: in(`(SELECT $JOB FROM $S.jobs WHERE flow = $1 AND seq > $2 AND NOT accepted AND stored_at < $3
				AND NOT seq <@ (SELECT accepted FROM $S.flows WHERE flow = $1) ORDER BY flow, seq LIMIT $4)
			UNION ALL
			(SELECT $ENTRY FROM $S.ids WHERE flow = $1 AND seq > $2 AND NOT accepted AND stored_at < $3 ORDER BY flow, seq LIMIT $4)`),

		fenceAll: in(`UPDATE $S.flows SET turn = turn + 1, epoch = epoch + 1, writer = '' WHERE uid = $1 RETURNING flow`),
		dropJobs: in(`DELETE FROM $S.jobs WHERE ctid = ANY(ARRAY(SELECT ctid FROM $S.jobs WHERE flow = $1 ORDER BY flow, seq LIMIT $2))`),
		dropIDs:  in(`DELETE FROM $S.ids WHERE ctid = ANY(ARRAY(SELECT ctid FROM $S.ids WHERE flow = $1 ORDER BY flow, seq LIMIT $2))`),
		dropSettlements: in(`DELETE FROM $S.settlements WHERE ctid = ANY(ARRAY(
			SELECT ctid FROM $S.settlements WHERE flow = $1 ORDER BY flow, since, turn LIMIT $2))`),
		dropWorkers: in(`DELETE FROM $S.workers WHERE flow = $1`),
		dropAudit:   in(`DELETE FROM $S.audit WHERE flow = $1`),
		dropFlow:    in(`DELETE FROM $S.flows WHERE flow = $1`),
	}
}
