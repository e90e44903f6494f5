package outbox

import "strings"

// ignored matches what package source drops from an attribute's name. The lower case of U+0130 and
// U+212A is i and k.
const ignored = `[^a-z0-9\u0130\u212a]*`

// keyName matches, without regard to case, each name of an attribute that sets a job's key.
var keyName = `^(ce[-_]|cloudevents[_:])?` + ignored +
	strings.Join(strings.Fields(`w o r [k\u212a] p u l l [i\u0130] n g [k\u212a] e y $`), ignored)

// rowKey is source.Message.JobKey for the row o, or NULL.
var rowKey = `left(CASE WHEN o.key <> '' THEN o.key WHEN jsonb_typeof(o.attributes::jsonb) = 'object' THEN
	(SELECT nullif(value, '') FROM jsonb_each_text(o.attributes::jsonb) AS a (name, value)
	WHERE value IS NOT NULL AND name COLLATE "C" ~* $re$` + keyName + `$re$ ORDER BY name COLLATE "C" LIMIT 1) END, 1024)`

// withoutJIT precedes a query with rowKey, which the planner overestimates and would compile for longer than it runs.
const withoutJIT = `SELECT set_config('jit', 'off', true)`

// In the queries below, {key} is rowKey if keys are strict and otherwise NULL, {others} is an array of the
// other registered flows, $1 has the ids that the reader holds, and $2 is the table's name.
const (
	// ours is true unless the row o is meant for another registered flow.
	ours = `CASE WHEN {others} = '{}' THEN true ELSE (o.attributes::jsonb ->> '` + flowAttribute + `' = ANY({others})) IS NOT TRUE END`
	// withHolds maps each strict key to the position of its first row that is set aside. It builds one
	// object, because a join planned from stale statistics compares each row with each of those.
	withHolds = `WITH holds AS (SELECT jsonb_object_agg(key, position) AS keys FROM
		(SELECT {key} AS key, min(position) AS position FROM {table} o WHERE retry_at > now() AND ` + ours + ` GROUP BY 1) aside WHERE key IS NOT NULL) `
	// due is true if the row o is ours, and neither set aside nor behind such a row of its key.
	due = ours + ` AND CASE WHEN o.retry_at > now() THEN false WHEN (SELECT keys IS NULL FROM holds) THEN true
		ELSE coalesce(((SELECT keys FROM holds) ->> {key})::bigint > o.position, true) END`
	notHeld = `id NOT IN (SELECT unnest($1::text[])::uuid)`
	// version changes when a key is held or freed, and when the table is truncated or replaced.
	version = `(SELECT concat(pg_relation_filenode($2::text::regclass), ' ', jsonb_hash_extended(keys, 0)) FROM holds)`
	shared  = `{others} <> '{}'`

	// selectRows returns $3 rows or $4 bytes from position $7 on. Of a row above $5 or $6 bytes, it
	// returns only the key.
	selectRows = withHolds + `SELECT ` + version + `, ` + shared + `, position, id::text, CASE WHEN fits THEN 0 WHEN size > $5 THEN size ELSE bytes END,
		CASE WHEN fits THEN payload END, CASE WHEN fits THEN content_type END,
		CASE WHEN fits THEN left(key, 1024) ELSE {key} END, CASE WHEN fits THEN attributes::text END
	FROM (SELECT *, sum(CASE WHEN fits THEN bytes ELSE 0 END) OVER (ORDER BY position) AS total, row_number() OVER (ORDER BY position) AS number
		FROM (SELECT *, size + extra AS bytes, size <= $5 AND extra <= $6 AS fits
			FROM (SELECT position, id, payload, content_type, key, attributes, coalesce(octet_length(payload), 0)::bigint AS size,
					octet_length(concat(content_type, key, attributes))::bigint AS extra
				FROM {table} o WHERE position >= $7::bigint AND ` + notHeld + ` AND ` + due + ` ORDER BY position LIMIT $3) batch) sized) o
	WHERE number = 1 OR total <= $4::bigint ORDER BY position`
	// countRows returns a count of up to $3 rows. It looks for the last row only if some may be set aside or
	// another flow's, because in an empty table that would pass over all dead rows again.
	countRows = withHolds + `SELECT ` + version + `, ` + shared + `, waiting, aside, coalesce(first, 9223372036854775807),
		CASE WHEN aside > 0 OR ` + shared + ` THEN coalesce((SELECT max(position) FROM {table}), 0) ELSE 0 END,
		coalesce(id::text, ''), coalesce(left(error, 1024), '')
	FROM (SELECT count(*) FILTER (WHERE ` + notHeld + `) AS waiting, min(position) AS first
			FROM (SELECT position, id FROM {table} o WHERE ` + due + ` ORDER BY position LIMIT $3) oldest) w,
		(SELECT count(*) AS aside, max(position) AS latest FROM {table} o WHERE retry_at IS NOT NULL AND ` + ours + `) a
		LEFT JOIN {table} ON position = latest`
)

// These statements concern the rows with the positions $1 and the ids $2.
const (
	givenRows  = ` WHERE position = ANY($1::bigint[]) AND id = ANY($2::text[]::uuid[])`
	deleteRows = `DELETE FROM {table}` + givenRows
	setAside   = `UPDATE {table} SET retry_at = CASE WHEN $5 THEN 'infinity' ELSE now() + $3 * interval '1 second' END, error = $4` + givenRows
	rowsRemain = `SELECT EXISTS (SELECT FROM {table}` + givenRows + ` AND (retry_at IS NULL OR retry_at <= now()))`
)
