package postgres

import "strings"

// featureStatements need the additions of addFeatures, addMetadata and addOutcomes.
type featureStatements struct {
	setCheckpoints, addAttempts    string
	clearHistories                 string
	inspect, describe, scanInputs  string
	scanIDs, scanJobs, scanDead    string
	insertOutcomes, updateOutcomes string
	deleteOutcomes, withResults    string
	readResults, listResults       string
	addCallbacks, removeCallbacks  string
	callbacks                      string
	dropResults, dropCallbacks     string
	dropOutcomes                   string

	setMetadata, removeMetadata string
	readMetadata, listMetadata  string
	dropMetadata                string
}

// current selects the job with the sequence u.n, or else its tombstone. isAccepted tests whether
// flows.accepted contains that entry.
const (
	currentEntry = `((SELECT $JOB FROM $S.jobs WHERE $BY_SEQ)
		UNION ALL (SELECT $ENTRY FROM $S.ids WHERE NOT EXISTS (SELECT FROM $S.jobs WHERE $BY_SEQ) AND $BY_SEQ) LIMIT 1) AS e`
	isAccepted = `e.seq <@ (SELECT accepted FROM $S.flows WHERE ` + isFlow + `)`
)

// outcomeColumns has the arguments of outcomeArgs.
const outcomeColumns = `unnest($2::bigint[], $3::bigint[], $4::bigint[], $5::bytea[], $6::bytea[]) AS u (n, at, bytes, outcome, body)`

// byKey is bySeqOf for the table metadata.
const byKey = `flow = $1 AND key BETWEEN u.key AND u.key ORDER BY key OFFSET 0`

// inPage selects the rows of one call of ScanInputs.
const inPage = `flow = $1 AND seq >= (SELECT lowest FROM page) AND seq < $2`

// scanRows examines at most $6 rows above the sequence $2. It returns at most $5 of those that have
// the status $3 and whose details begin with $4, where the last examined row always counts.
const scanRows = `SELECT e.*, ` + isAccepted + `, u.last FROM (
		SELECT seq AS n, row_number() OVER (ORDER BY flow, seq ROWS UNBOUNDED PRECEDING) = $6 AS last,
			$3::smallint IN (0, status) AND substring(coalesce(details, '') FOR octet_length($4::bytea)) = $4 AS wanted
		FROM $ROWS flow = $1 AND seq > $2 ORDER BY flow, seq LIMIT $6) AS u
	CROSS JOIN LATERAL ` + currentEntry + `
	WHERE (u.last OR u.wanted) AND (u.last OR $3 IN (0, e.status)) ORDER BY u.n LIMIT $5`

func featureStatementsOf(in func(string) string) featureStatements {
	scan := func(rows string) string { return in(strings.Replace(scanRows, "$ROWS", rows, 1)) }
	return featureStatements{
		setCheckpoints: in(`UPDATE $S.jobs AS j SET checkpoint = u.checkpoint FROM unnest($2::bigint[], $3::bytea[]) AS u (n, checkpoint)
			CROSS JOIN LATERAL (SELECT ctid FROM $S.jobs WHERE $BY_SEQ) AS at WHERE j.ctid = at.ctid`),
		// This is ledger.MergeHistory for one attempt of each job, by the first $4 bytes of each. Merging
		// in the producer would need a round trip to read the history. Most jobs have none, and skip the subqueries.
		addAttempts: in(`UPDATE $S.ids AS i SET history = CASE WHEN i.history IS NULL THEN ARRAY[u.attempt] ELSE (
				ARRAY(SELECT a FROM unnest(i.history) AS a WHERE substring(a FOR $4::integer) > substring(u.attempt FOR $4))
				|| coalesce((SELECT a FROM unnest(i.history) AS a WHERE substring(a FOR $4) = substring(u.attempt FOR $4) LIMIT 1), u.attempt)
				|| ARRAY(SELECT a FROM unnest(i.history) AS a WHERE substring(a FOR $4) < substring(u.attempt FOR $4)))[1:$5::integer] END
			FROM unnest($2::bigint[], $3::bytea[]) AS u (n, attempt)
			CROSS JOIN LATERAL (SELECT ctid FROM $S.ids WHERE $BY_SEQ) AS at WHERE i.ctid = at.ctid`),
		clearHistories: in(`UPDATE $S.ids AS i SET history = NULL FROM unnest($2::bigint[]) AS u (n)
			CROSS JOIN LATERAL (SELECT ctid FROM $S.ids WHERE $BY_SEQ) AS at WHERE i.ctid = at.ctid AND i.history IS NOT NULL`),

		inspect: in(`SELECT e.*, ` + isAccepted + `, u.history, coalesce((SELECT octet_length(checkpoint) - 4 FROM $S.jobs WHERE $BY_SEQ), 0)
			FROM (SELECT i.* FROM (SELECT $2::bytea) AS u (id)
				CROSS JOIN LATERAL (SELECT seq AS n, history FROM $S.ids WHERE $BY_ID) AS i) AS u
			CROSS JOIN LATERAL ` + currentEntry),
		describe: in(`SELECT e.*, ` + isAccepted + ` FROM unnest($2::bigint[]) AS u (n) CROSS JOIN LATERAL ` + currentEntry),
		// Every job has a tombstone, so those choose the range. An unsettled job's own row replaces it.
		scanInputs: in(`WITH page AS MATERIALIZED (
				SELECT min(seq) AS lowest FROM (SELECT seq FROM $S.ids WHERE flow = $1 AND seq < $2 ORDER BY flow DESC, seq DESC LIMIT $3) AS newest),
			unsettled AS MATERIALIZED (
				SELECT $JOB, NULL::bytea[] FROM $S.jobs WHERE ` + inPage + ` ORDER BY flow DESC, seq DESC)
			SELECT * FROM unsettled UNION ALL (
				SELECT $ENTRY, history[1:1] FROM $S.ids WHERE ` + inPage + ` AND seq NOT IN (SELECT seq FROM unsettled) ORDER BY flow DESC, seq DESC)`),
		scanIDs:  scan(`$S.ids WHERE`),
		scanJobs: scan(`$S.jobs WHERE`),
		scanDead: scan(`$S.jobs WHERE status = 2 AND`),

		insertOutcomes: in(`INSERT INTO $S.done (flow, seq, result_at, result_bytes, outcome, body)
			SELECT $1::integer, u.n, u.at, u.bytes, u.outcome, nullif(u.body, '') FROM ` + outcomeColumns),
		updateOutcomes: in(`UPDATE $S.done AS d SET result_at = u.at, result_bytes = u.bytes, outcome = u.outcome,
				body = CASE WHEN u.bytes > 0 THEN coalesce(nullif(u.body, ''), d.body) END
			FROM ` + outcomeColumns + ` CROSS JOIN LATERAL (SELECT ctid FROM $S.done WHERE $BY_SEQ) AS at WHERE d.ctid = at.ctid`),
		deleteOutcomes: in(`DELETE FROM $S.done WHERE ctid = ANY(ARRAY(
			SELECT at.ctid FROM unnest($2::int8multirange) AS u (r)
			CROSS JOIN LATERAL (SELECT ctid FROM $S.done WHERE $IN_RANGE) AS at))`),
		withResults: in(`SELECT e.* FROM (SELECT d.seq AS n FROM unnest($2::int8multirange) AS u (r)
				CROSS JOIN LATERAL (SELECT seq, result_bytes FROM $S.done WHERE $IN_RANGE) AS d WHERE d.result_bytes > 0) AS u
			CROSS JOIN LATERAL (SELECT $ENTRY FROM $S.ids WHERE $BY_SEQ) AS e`),
		// The server fetches a large body only if it sends it.
		readResults: in(`SELECT place, seq, outcome, CASE WHEN $3::bigint > 0 THEN body END, total FROM (
				SELECT u.place, d.*, sum(d.result_bytes - $4) OVER (ORDER BY u.place ROWS UNBOUNDED PRECEDING) AS total
				FROM (SELECT u.place, i.seq AS n FROM unnest($2::bytea[]) WITH ORDINALITY AS u (id, place)
					CROSS JOIN LATERAL (SELECT seq FROM $S.ids WHERE $BY_ID) AS i) AS u
				CROSS JOIN LATERAL (SELECT seq, result_bytes, outcome, body FROM $S.done WHERE $BY_SEQ) AS d WHERE d.result_bytes > 0) AS found
			WHERE $3 = 0 OR total - (result_bytes - $4) < $3`),
		listResults: in(`SELECT f.results, f.result_bytes, coalesce(u.n, 0), coalesce(u.result_at, 0), coalesce(u.result_bytes, 0),
				(SELECT message_id FROM $S.ids WHERE $BY_SEQ)
			FROM $S.flows AS f LEFT JOIN LATERAL (
				SELECT seq AS n, result_at, result_bytes FROM $S.done WHERE flow = $1 AND result_bytes > 0 AND (result_at, seq) > ($2, $3)
				ORDER BY flow, result_at, seq LIMIT $4) AS u ON true
			WHERE f.` + isFlow),

		addCallbacks: in(`WITH f AS (
				UPDATE $S.flows SET callbacks = callbacks + $3, last_callback = last_callback + $3 WHERE ` + isFlow + ` RETURNING last_callback)
			INSERT INTO $S.callbacks (flow, number, outcome)
			SELECT $1, f.last_callback - $3 + u.place, u.outcome FROM f, unnest($2::bytea[]) WITH ORDINALITY AS u (outcome, place)`),
		removeCallbacks: in(`WITH gone AS (DELETE FROM $S.callbacks WHERE ctid = ANY(ARRAY(
				SELECT at.ctid FROM unnest($2::bigint[]) AS u (n) CROSS JOIN LATERAL (
					SELECT ctid FROM $S.callbacks WHERE flow = $1 AND number BETWEEN u.n AND u.n ORDER BY number OFFSET 0) AS at))
				RETURNING number)
			UPDATE $S.flows SET callbacks = callbacks - (SELECT count(*) FROM gone) WHERE ` + isFlow),
		callbacks: in(`SELECT f.callbacks, c.number, c.outcome FROM $S.flows AS f LEFT JOIN LATERAL (
				SELECT number, outcome FROM $S.callbacks WHERE flow = $1 AND number > $2 ORDER BY flow, number LIMIT $3) AS c ON true
			WHERE f.` + isFlow),

		dropResults: in(`DELETE FROM $S.results WHERE ctid = ANY(ARRAY(
			SELECT ctid FROM $S.results WHERE flow = $1 ORDER BY flow, turn, place LIMIT $2))`),
		dropOutcomes: in(`DELETE FROM $S.done WHERE ctid = ANY(ARRAY(SELECT ctid FROM $S.done WHERE flow = $1 ORDER BY flow, seq LIMIT $2))`),
		dropCallbacks: in(`DELETE FROM $S.callbacks WHERE ctid = ANY(ARRAY(
			SELECT ctid FROM $S.callbacks WHERE flow = $1 ORDER BY flow, number LIMIT $2))`),

		setMetadata: in(`INSERT INTO $S.metadata (flow, key, value) SELECT $1::integer, * FROM unnest($2::bytea[], $3::bytea[])
			ON CONFLICT (flow, key) DO UPDATE SET value = excluded.value`),
		removeMetadata: in(`DELETE FROM $S.metadata WHERE ctid = ANY(ARRAY(
			SELECT at.ctid FROM unnest($2::bytea[]) AS u (key) CROSS JOIN LATERAL (SELECT ctid FROM $S.metadata WHERE ` + byKey + `) AS at))`),
		readMetadata: in(`SELECT u.key, (SELECT value FROM $S.metadata WHERE ` + byKey + `)
			FROM unnest($2::bytea[]) WITH ORDINALITY AS u (key, place) ORDER BY u.place`),
		listMetadata: in(`SELECT key, value FROM $S.metadata WHERE flow = $1 AND key > $2 AND key < $3 ORDER BY flow, key LIMIT $4`),
		dropMetadata: in(`DELETE FROM $S.metadata WHERE ctid = ANY(ARRAY(
			SELECT ctid FROM $S.metadata WHERE flow = $1 ORDER BY flow, key LIMIT $2))`),
	}
}
