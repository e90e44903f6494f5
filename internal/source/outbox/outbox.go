// Package outbox reads jobs from a PostgreSQL table, and acknowledges them by deleting their rows.
//
// Invariants:
//   - No row is skipped. Each count starts at the oldest row, and Receive starts later only where a
//     count has found nothing due and no open transaction can add a row.
//   - A flow is registered only by a source whose producer gives its jobs to the app.
//   - A row that is set aside or withheld never undoes a later cancellation, replacement or call of its name.
//   - A row is identified by its random id, because a truncated or restored table repeats positions.
//   - No lock or transaction is held between calls, or for long by a wait. Two readers see the same rows in the same
//     order, and the queue stores each row once.
package outbox

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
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
	"github.com/workpulling/workpulling/runtime/jobid"
)

const (
	// flowAttribute and idAttribute are where the SDKs write the flow that a row is meant for, and the app's id.
	flowAttribute = "workpulling-flow"
	idAttribute   = jobid.KeyHeader
	// maxDepth bounds the cost of counting.
	maxDepth = 100_000
	// maxExtraBytes bounds a row's key, content type and attributes together.
	maxExtraBytes = 1 << 20
)

// New returns the adapter for a flow's table.
func New(config runtimeconfig.PostgreSQLSource, flow string) source.Open {
	return func(ctx context.Context, settings source.Settings) (source.Reader, error) {
		poolConfig, err := configOf(settings.Files)
		if err != nil {
			return nil, err
		}
		pool, err := pgxpool.NewWithConfig(context.WithoutCancel(ctx), poolConfig)
		if err != nil {
			return nil, classify(err)
		}
		r := &reader{pool: pool, config: config, flow: flow, settings: settings, held: map[string]string{}}
		r.nextPoll, r.nextWait, r.nextCount = time.After(0), time.After(0), time.After(0)
		if err := r.open(ctx); err != nil {
			r.Close()
			return nil, err
		}
		return r, nil
	}
}

type reader struct {
	location
	pool     *pgxpool.Pool
	config   runtimeconfig.PostgreSQLSource
	flow     string
	settings source.Settings
	// sql fills in the placeholders of a statement.
	sql func(statement string) string

	// These belong to Receive.
	pollCost           cost
	idle               time.Duration // the sum of the delays and waits since the last row
	nextPoll, nextWait <-chan time.Time
	// quiet says that the last wait has run out, which makes a poll needless.
	quiet bool

	// measuring guards the counts. A wait holds it too, so that Depth causes no traffic meanwhile.
	measuring sync.Mutex
	countCost cost
	nextCount <-chan time.Time
	counted   count

	mu   sync.Mutex
	held map[string]string // the strict key, by id
	mark watermark
	// depth is the latest measurement, and missed counts those since the last row that suggest hidden rows.
	depth  source.Depth
	missed int
}

func (r *reader) open(ctx context.Context) (err error) {
	if r.location, err = r.locate(ctx); err != nil {
		return err
	}
	key, others := "NULL::text", "'{}'::text[]"
	if r.settings.Strict {
		key = rowKey
	}
	if r.registry != "" {
		others = "ARRAY(SELECT name FROM " + r.registry + " WHERE name <> " + literal(r.flow) + ")"
	}
	r.sql = strings.NewReplacer("{key}", key, "{others}", others, "{table}", r.table, "{registry}", r.registry, "{levels}", r.levels).Replace
	// A missing right must show before a row is stored that cannot be deleted.
	if _, err = r.pool.Exec(ctx, r.sql(deleteRows), nil, nil); err == nil {
		_, err = r.pool.Exec(ctx, r.sql(setAside), nil, nil, 0, "", false)
	}
	if err != nil {
		return classify(err)
	}
	if _, _, err = r.checkPolicies(ctx); err != nil {
		return err
	}
	if err := r.recordLevel(ctx); err != nil { // first, so that a registered flow takes every kind of row
		return err
	}
	return r.register(ctx)
}

// scan runs selectRows or countRows, and records the server's time, which leaves out the network's.
func (r *reader) scan(ctx context.Context, query string, took *cost, read func(pgx.Rows) error, more ...any) error {
	var batch pgx.Batch
	batch.Queue(withoutJIT)
	batch.Queue(r.sql(query), append([]any{r.heldIDs(), r.table}, more...)...).Query(read)
	batch.Queue(`SELECT clock_timestamp() - now()`).QueryRow(func(row pgx.Row) error {
		took[1] = took[0]
		return row.Scan(&took[0])
	})
	return classify(r.pool.SendBatch(ctx, &batch).Close())
}

func (r *reader) heldIDs() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.AppendSeq(make([]string, 0, len(r.held)), maps.Keys(r.held))
}

// Receive implements source.Reader.
func (r *reader) Receive(ctx context.Context, limit source.Limit) ([]source.Message, error) {
	giveUp := time.After(time.Second) // the limit may have changed
	for {
		select {
		case <-r.nextPoll:
		case <-giveUp:
			return nil, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if !r.quiet {
			messages, err := r.poll(ctx, limit)
			if err != nil || len(messages) > 0 {
				r.nextPoll, r.nextWait = time.After(0), time.After(0)
				r.pollCost, r.idle = cost{}, 0 // only polls that find nothing back off
				if len(messages) == 1 && len(messages[0].Body) > limit.Bytes {
					r.pool.Reset() // a connection keeps the buffer of its last row
				}
				return messages, err
			}
		}
		r.quiet = false
		delay := pollDelay(r.idle, r.pollCost)
		if r.mayWait() && fired(r.nextWait) {
			r.nextPoll, r.nextWait = time.After(0), time.After(delay) // bounds the rate of waits that end for nothing
			return nil, r.wait(ctx)
		}
		r.nextPoll, r.idle = time.After(delay), r.idle+delay
	}
}

// poll returns the first rows that are due, and holds them.
func (r *reader) poll(ctx context.Context, limit source.Limit) (messages []source.Message, err error) {
	mark := r.watermark()
	current, shared := mark.version, false
	err = r.scan(ctx, selectRows, &r.pollCost, func(rows pgx.Rows) (err error) {
		messages, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (source.Message, error) { return scanMessage(row, &current, &shared) })
		return err
	}, limit.Messages, limit.Bytes, r.settings.MaxPayload, maxExtraBytes, cmp.Or(mark.start, math.MinInt64))
	if err != nil {
		return nil, err
	}
	messages = r.hold(messages, mark, current, shared)
	return messages, r.supersede(ctx, messages)
}

// hold completes the messages of a poll that began at a watermark and found the table's version current.
func (r *reader) hold(messages []source.Message, mark watermark, current string, shared bool) []source.Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	if mark.start != 0 && current != mark.version { // earlier rows of their keys may be due
		r.mark.start, r.pollCost = 0, cost{}
		return nil
	}
	for i, m := range messages {
		messages[i].Invalid = r.checkRow(m, shared)
		if key := m.Attributes[idAttribute]; key != "" {
			messages[i].AppKey = key
			delete(m.Attributes, idAttribute)
			delete(m.Attributes, flowAttribute)
		}
		if messages[i].Invalid == nil {
			messages[i].Invalid = r.takeAction(&messages[i])
		}
		r.held[m.ID], r.mark.seen, r.missed = "", max(r.mark.seen, positionOf(m)), 0
		if r.settings.Strict {
			r.held[m.ID], messages[i].HoldsKey = messages[i].JobKey(), true
		}
	}
	return messages
}

// checkRow returns why a row must not become a job of this flow.
func (r *reader) checkRow(m source.Message, shared bool) error {
	switch flow := m.Attributes[flowAttribute]; {
	case flow != "" && flow != r.flow:
		return fmt.Errorf("it is meant for the flow %.40q, which is not registered for this table; give that flow a JobSource, and the table its registry with \"workpulling outbox FLOW --sql\"", flow)
	case flow == "" && shared:
		return fmt.Errorf("it names no flow, and %s lists several; give it the attribute %s, or delete the flows that are gone from that table", r.registry, flowAttribute)
	}
	return nil
}

func (r *reader) watermark() watermark {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mark
}

func scanMessage(row pgx.CollectableRow, version *string, shared *bool) (m source.Message, err error) {
	var position int64
	var contentType, key, attributes []byte
	if err := row.Scan(version, shared, &position, &m.ID, &m.OmittedBytes, &m.Body, &contentType, &key, &attributes); err != nil {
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
	// An earlier row that was held when these were received may have been set aside since.
	if err := r.supersede(ctx, messages); err != nil {
		return err
	}
	if err := r.change(ctx, deleteRows, messages); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range messages {
		delete(r.held, m.ID)
	}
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
	if err := r.change(ctx, setAside, []source.Message{m}, source.RetryAsideAfter.Seconds(), reason, m.Conflict); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	withheld := r.held[m.ID]
	maps.DeleteFunc(r.held, func(id, key string) bool { return id == m.ID || key != "" && key == withheld })
	return nil
}

// Depth implements source.Reader. During a wait, and while a slow count backs off, it repeats the last result.
func (r *reader) Depth(ctx context.Context) (source.Depth, error) {
	if r.measuring.TryLock() {
		defer r.measuring.Unlock()
		return r.measure(ctx)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	depth := r.depth
	depth.Repeated = true
	return depth, nil
}

func (r *reader) measure(ctx context.Context) (source.Depth, error) {
	if err := r.checkLocation(ctx); err != nil {
		return source.Depth{}, err
	}
	filtered, rows, err := r.checkPolicies(ctx)
	if err != nil {
		return source.Depth{}, err
	}
	repeated := !fired(r.nextCount)
	if !repeated {
		err = r.count(ctx, filtered)
		r.nextCount = time.After(min(r.countCost.backoff(), maxCountBackoff))
	}
	depth := source.Depth{Known: true, CountsAside: true, Waiting: r.counted.waiting, Repeated: repeated, SetAside: r.counted.aside}
	depth.AsideID, depth.AsideReason, depth.Unapplied = r.counted.asideID, r.counted.asideReason, r.warning()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.missed++
	if !filtered || rows == 0 || r.counted.shared || depth.Waiting+depth.SetAside > 0 || len(r.held) > 0 {
		r.missed = 0
	}
	if r.missed >= hiddenAfter {
		depth.Blocked = source.Trouble{
			Cause:  fmt.Sprintf("the table's statistics count %d rows, but row-level security shows the source none", rows),
			Remedy: r.policyRemedy() + ", or run ANALYZE if the table is empty",
		}
	}
	r.depth = depth
	return depth, err
}

// count counts the rows, and advances the watermark if that is slow. A filtered table has no
// watermark, because a policy can reveal an old row at any time.
func (r *reader) count(ctx context.Context, filtered bool) error {
	seen, advance := r.watermark().seen, r.countCost.backoff() > 0 && !filtered
	var writers []string
	if advance {
		rows, _ := r.pool.Query(ctx, selectWriters, r.table) // CollectRows returns the error
		listed, err := pgx.CollectRows(rows, pgx.RowTo[string])
		writers, advance = listed, err == nil // the user may have no right to pg_locks
	}
	c := &r.counted
	if err := r.scan(ctx, countRows, &r.countCost, func(rows pgx.Rows) error {
		_, err := pgx.ForEachRow(rows, []any{&c.version, &c.shared, &c.waiting, &c.aside, &c.first, &c.last, &c.asideID, &c.asideReason}, func() error { return nil })
		return err
	}, maxDepth); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if advance {
		r.mark.noteWriters(seen, writers)
	} else {
		r.mark.settled = 0
	}
	r.mark.noteCount(*c)
	return nil
}

// Close implements source.Reader.
func (r *reader) Close() { r.pool.Close() }

// classify wraps the error of package source that fits a server's SQLSTATE.
func classify(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return source.WithRemedy(err, "check that the source can reach the database, and in pg_stat_activity that it waits for no lock on the table or a row")
	}
	if errors.As(err, new(x509.HostnameError)) {
		return source.WithRemedy(err, "connect by a name in the certificate, or if it has none, set sslmode=verify-ca and give the CA in caSecretRef")
	}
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
		return fmt.Errorf("%w: %w; give the table the documented columns, with a payload of type text or bytea", source.ErrMisconfigured, server)
	case "42704": // undefined object
		return source.WithRemedy(fmt.Errorf("%w: %w", source.ErrMisconfigured, server), "remove that parameter from the connection string")
	case "25006": // read-only transaction
		return fmt.Errorf("%w: %w; connect to the primary", source.ErrMisconfigured, server)
	}
	return err
}
