// Package outbox reads jobs from a PostgreSQL table, and acknowledges them by deleting their rows.
//
// Invariants:
//   - Each query starts at the oldest row. A cursor would skip a transaction that commits late.
//   - A row is identified by its random id, because a truncated or restored table repeats positions.
//   - No lock or transaction is held between calls. Two readers see the same rows in the same
//     order, and the queue stores each row once.
package outbox

import (
	"cmp"
	"context"
	_ "embed" // for Table
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

// Table is the SQL with which users create an outbox.
//
//go:embed table.sql
var Table string

const (
	// An empty table is polled at growing intervals. LISTEN would need a trigger, which serializes
	// the app's commits, and does not work through a transaction pooler.
	firstPoll = 5 * time.Millisecond
	lastPoll  = 100 * time.Millisecond
	// maxDepth bounds the cost of counting.
	maxDepth = 100_000
	// maxExtraBytes bounds a row's key, content type and attributes together.
	maxExtraBytes = 1 << 20
)

// due selects the rows o that may be read. $1 has the ids that the reader holds. If $2 is true, a row
// stays behind an earlier one of its key that is set aside.
const due = `FROM {table} o WHERE o.id NOT IN (SELECT unnest($1::text[])::uuid) AND (o.retry_at IS NULL OR o.retry_at <= now())
	AND NOT ($2 AND EXISTS (SELECT FROM {table} a WHERE a.retry_at > now() AND a.position < o.position
		AND coalesce(nullif(a.key, ''), a.attributes->>'workpulling-key') = coalesce(nullif(o.key, ''), o.attributes->>'workpulling-key')))`

const (
	// selectRows returns $3 rows or $4 bytes. It leaves out the content of rows above $5 or $6 bytes.
	selectRows = `SELECT position, id::text, CASE WHEN fits THEN 0 WHEN size > $5 THEN size ELSE bytes END,
		CASE WHEN fits THEN payload END, CASE WHEN fits THEN content_type END, left(key, 1024), CASE WHEN fits THEN attributes::text END
	FROM (SELECT *, sum(CASE WHEN fits THEN bytes ELSE 0 END) OVER (ORDER BY position) AS total, row_number() OVER (ORDER BY position) AS number
		FROM (SELECT *, size + extra AS bytes, size <= $5 AND extra <= $6 AS fits
			FROM (SELECT position, id, payload, content_type, key, attributes, coalesce(octet_length(payload), 0)::bigint AS size,
					octet_length(concat(content_type, key, attributes))::bigint AS extra
				` + due + ` ORDER BY position LIMIT $3) batch) sized) summed
	WHERE number = 1 OR total <= $4::bigint ORDER BY position`
	countRows  = `SELECT (SELECT count(*) FROM (SELECT ` + due + ` LIMIT $3) waiting), (SELECT count(*) FROM {table} WHERE retry_at IS NOT NULL)`
	deleteRows = `DELETE FROM {table} WHERE (position, id) IN (SELECT p, i::uuid FROM unnest($1::bigint[], $2::text[]) AS acked (p, i))`
	setAside   = `UPDATE {table} SET retry_at = now() + $3 * interval '1 second', error = $4 WHERE position = $1 AND id = $2::text::uuid`
)

// New returns the adapter for a table.
func New(config runtimeconfig.PostgreSQLSource) source.Open {
	table := pgx.Identifier{cmp.Or(config.Table, "workpulling_outbox")}
	if config.Schema != "" {
		table = slices.Insert(table, 0, config.Schema)
	}
	return func(ctx context.Context, settings source.Settings) (source.Reader, error) {
		poolConfig, err := configOf(settings.Files)
		if err != nil {
			return nil, err
		}
		pool, err := pgxpool.NewWithConfig(context.WithoutCancel(ctx), poolConfig)
		if err != nil {
			return nil, classify(err)
		}
		r := &reader{pool: pool, table: table.Sanitize(), settings: settings, held: map[string]bool{}}
		// A missing right must show before a row is stored that cannot be deleted.
		if _, err = pool.Exec(ctx, r.sql(deleteRows), nil, nil); err == nil {
			_, err = pool.Exec(ctx, r.sql(setAside), nil, nil, 0, "")
		}
		if err != nil {
			r.Close()
			return nil, classify(err)
		}
		return r, nil
	}
}

func configOf(files source.Files) (*pgxpool.Config, error) {
	url, urlErr := files.Secret("url")
	user, userErr := files.Secret("username")
	password, passwordErr := files.Secret("password")
	secure, tlsErr := files.TLS()
	if err := errors.Join(urlErr, userErr, passwordErr, tlsErr); err != nil {
		return nil, err
	}
	if url == "" {
		return nil, fmt.Errorf("%w: put the connection string under the key url of the source's Secret", source.ErrMisconfigured)
	}
	config, err := pgxpool.ParseConfig(url)
	if err != nil { // its text may quote the password
		return nil, fmt.Errorf("%w: the Secret's key url is no PostgreSQL connection string, or names a missing file", source.ErrMisconfigured)
	}
	conn := config.ConnConfig
	conn.User, conn.Password = cmp.Or(user, conn.User), cmp.Or(password, conn.Password)
	conn.RuntimeParams["application_name"] = cmp.Or(conn.RuntimeParams["application_name"], "workpulling-source")
	conn.RuntimeParams["client_encoding"] = "UTF8"
	// Unnamed statements work through poolers, and are planned for the table's current size.
	conn.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	config.MaxConns = 3
	if secure != nil {
		conn.TLSConfig = secure.Clone()
		conn.TLSConfig.ServerName = conn.Host
		for _, fallback := range conn.Fallbacks {
			fallback.TLSConfig = secure.Clone()
			fallback.TLSConfig.ServerName = fallback.Host
		}
	}
	return config, nil
}

type reader struct {
	pool     *pgxpool.Pool
	table    string // quoted
	settings source.Settings

	mu   sync.Mutex
	held map[string]bool // by id
}

func (r *reader) sql(statement string) string {
	return strings.ReplaceAll(statement, "{table}", r.table)
}

func (r *reader) heldIDs() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.AppendSeq(make([]string, 0, len(r.held)), maps.Keys(r.held))
}

func (r *reader) hold(messages []source.Message, held bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range messages {
		if r.held[m.ID] = held; !held {
			delete(r.held, m.ID)
		}
	}
}

// Receive implements source.Reader.
func (r *reader) Receive(ctx context.Context, limit source.Limit) ([]source.Message, error) {
	giveUp := time.After(time.Second) // the limit may have changed
	for pause := firstPoll; ; pause = min(2*pause, lastPoll) {
		rows, _ := r.pool.Query(ctx, r.sql(selectRows), // CollectRows returns the error
			r.heldIDs(), r.settings.Strict, limit.Messages, limit.Bytes, r.settings.MaxPayload, maxExtraBytes)
		messages, err := pgx.CollectRows(rows, scanMessage)
		if err != nil || len(messages) > 0 {
			r.hold(messages, true)
			if len(messages) == 1 && len(messages[0].Body) > limit.Bytes {
				r.pool.Reset() // a connection keeps the buffer of its last row
			}
			return messages, classify(err)
		}
		select {
		case <-time.After(pause):
		case <-giveUp:
			return nil, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func scanMessage(row pgx.CollectableRow) (m source.Message, err error) {
	var position int64
	var contentType, key, attributes []byte
	if err := row.Scan(&position, &m.ID, &m.OmittedBytes, &m.Body, &contentType, &key, &attributes); err != nil {
		return m, fmt.Errorf("%w: give the table the documented columns: %w", source.ErrMisconfigured, err)
	}
	m.Handle, m.ContentType, m.Key, m.Attributes = strconv.FormatInt(position, 10), string(contentType), string(key), attributesOf(attributes)
	return m, nil
}

// attributesOf returns the members of a JSON object. A value that is no string keeps its JSON text.
func attributesOf(object []byte) map[string]string {
	if len(object) == 0 {
		return nil
	}
	var members map[string]json.RawMessage
	if json.Unmarshal(object, &members) != nil {
		return map[string]string{"attributes": string(object)}
	}
	attributes := make(map[string]string, len(members))
	for name, raw := range members {
		var text *string
		if json.Unmarshal(raw, &text) != nil {
			attributes[name] = string(raw)
		} else if text != nil {
			attributes[name] = *text
		}
	}
	return attributes
}

// Ack implements source.Reader.
func (r *reader) Ack(ctx context.Context, messages []source.Message) error {
	positions, ids := make([]int64, len(messages)), make([]string, len(messages))
	for i, m := range messages {
		positions[i], ids[i] = positionOf(m), m.ID
	}
	if _, err := r.pool.Exec(ctx, r.sql(deleteRows), positions, ids); err != nil {
		return classify(err)
	}
	r.hold(messages, false)
	return nil
}

func positionOf(m source.Message) int64 {
	position, _ := strconv.ParseInt(m.Handle, 10, 64) // scanMessage wrote it
	return position
}

// Keep implements source.Reader. Rows have no timeout.
func (*reader) Keep(context.Context, []source.Message) error { return nil }

// SetAside implements source.Reader.
func (r *reader) SetAside(ctx context.Context, m source.Message, reason string) error {
	if _, err := r.pool.Exec(ctx, r.sql(setAside), positionOf(m), m.ID, source.RetryAsideAfter.Seconds(), reason); err != nil {
		return classify(err)
	}
	r.hold([]source.Message{m}, false)
	if r.settings.Strict && cmp.Or(m.Key, m.Attributes["workpulling-key"]) != "" {
		return source.ErrReopen
	}
	return nil
}

// Depth implements source.Reader.
func (r *reader) Depth(ctx context.Context) (source.Depth, error) {
	depth := source.Depth{Known: true, CountsAside: true}
	err := r.pool.QueryRow(ctx, r.sql(countRows), r.heldIDs(), r.settings.Strict, maxDepth).Scan(&depth.Waiting, &depth.SetAside)
	return depth, classify(err)
}

// Close implements source.Reader.
func (r *reader) Close() { r.pool.Close() }

// classify wraps the error of package source that fits a server's SQLSTATE.
func classify(err error) error {
	server, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return err
	}
	switch server.Code {
	case "28000", "28P01", "42501": // invalid authorization, invalid password, insufficient privilege
		return fmt.Errorf("%w: %w", source.ErrCredentials, server)
	case "3D000", "3F000", "42P01": // no such database, schema or table
		return fmt.Errorf("%w: %w", source.ErrNotFound, server)
	case "42703", "42804", "42883": // no such column, wrong type, no such function for a type
		return fmt.Errorf("%w: %w; give the table the documented columns", source.ErrMisconfigured, server)
	case "25006": // read-only transaction
		return fmt.Errorf("%w: %w; connect to the primary", source.ErrMisconfigured, server)
	}
	return err
}
