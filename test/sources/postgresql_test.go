//go:build sources

package sources

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/internal/source/outbox"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

// The table's name needs quoting.
const (
	tableName   = `Out"box; --`
	quotedTable = `"Out""box; --"`
)

type postgreSQL struct {
	*postgrestest.Server
	ca string
}

func readFile(t *testing.T, path string) []byte {
	content, err := os.ReadFile(path)
	must(t, err)
	return content
}

func startPostgreSQL(t *testing.T) *postgreSQL {
	authority := transporttest.NewAuthority(t)
	certificate, key := authority.Issue(t, "localhost")
	server := postgrestest.Start(t)
	server.EnableTLS(t, readFile(t, certificate), readFile(t, key))
	return &postgreSQL{Server: server, ca: string(readFile(t, authority.CAFile()))}
}

func (p *postgreSQL) Crash(t *testing.T) bool {
	must(t, p.Kill())
	must(t, p.Run())
	return true
}

func connect(t *testing.T, url string) *pgxpool.Pool {
	pool, err := pgxpool.New(context.Background(), url)
	must(t, err)
	t.Cleanup(pool.Close)
	return pool
}

func (p *postgreSQL) NewQueue(t *testing.T, _ bool) brokerQueue {
	url := strings.Replace(p.URL(p.Database(t)), "127.0.0.1", "localhost", 1)
	pool, ctx := connect(t, url), context.Background()
	exec := func(sql string) func() error {
		return func() error {
			_, err := pool.Exec(ctx, sql)
			return err
		}
	}
	queue := brokerQueue{
		Document: runtimeconfig.Source{PostgreSQL: &runtimeconfig.PostgreSQLSource{Schema: "public", Table: tableName}},
		Secret:   map[string]string{"url": url}, TLS: map[string]string{"ca.crt": p.ca}, EmptyBodies: true,
		WrongSecret: map[string]string{"url": strings.Replace(url, postgrestest.Password, "wrong", 1)},
		Create:      exec(outbox.SQL("public", tableName)),
		Delete:      exec("DROP TABLE " + quotedTable),
		// Like an app, it writes its own row in the same transaction. That makes a retry harmless.
		Publish: func(messages []outgoing) error {
			var batch pgx.Batch
			for _, m := range messages {
				batch.Queue(`WITH new AS (INSERT INTO orders VALUES (nullif($1, '')) ON CONFLICT DO NOTHING RETURNING 1)
					INSERT INTO `+quotedTable+` (payload, content_type, key, attributes) SELECT $2, nullif($3, ''), nullif($4, ''), $5 FROM new`,
					m.ID, string(m.Body), m.ContentType, m.Key, m.Attributes)
			}
			return pool.SendBatch(ctx, &batch).Close()
		},
		Count: func() int {
			n := -1
			_ = pool.QueryRow(ctx, "SELECT count(*) FROM "+quotedTable).Scan(&n) // -1 tells
			return n
		},
	}
	must(t, queue.Create())
	must(t, exec("CREATE TABLE orders (id text UNIQUE)")())
	return queue
}

func TestPostgreSQLConforms(t *testing.T) { conform(t, startPostgreSQL(t)) }

func TestPostgreSQLSurvivesKills(t *testing.T) {
	server := startPostgreSQL(t)
	t.Run("Plain", func(t *testing.T) { survive(t, server, false) })
	t.Run("Ordered", func(t *testing.T) { survive(t, server, true) })
}

func TestPostgreSQLStaysWithinMemory(t *testing.T) {
	server := startPostgreSQL(t)
	stayWithinMemory(t, server, 1<<20, 100)
	stayWithinMemory(t, server, 16<<20, 6)
}

// mustOpen returns a Reader that is closed with the test.
func (b *bed) mustOpen() source.Reader {
	reader, err := b.openReader()
	must(b.t, err)
	b.t.Cleanup(reader.Close)
	return reader
}

func TestPostgreSQLOutbox(t *testing.T) {
	t.Parallel()
	server := startPostgreSQL(t)
	const insert = "INSERT INTO " + quotedTable + " (payload) VALUES ($1)"
	run := func(name string, strict bool, test func(*testing.T, *bed, func(string, ...any))) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, server.NewQueue(t, strict), strict)
			pool := connect(t, b.queue.Secret["url"])
			test(t, b, func(sql string, arguments ...any) {
				_, err := pool.Exec(t.Context(), sql, arguments...)
				must(t, err)
			})
		})
	}
	run("ReadsTransactionsThatCommitOutOfOrder", false, func(t *testing.T, b *bed, exec func(string, ...any)) {
		b.startAll()
		pool := connect(t, b.queue.Secret["url"])
		begin := func(payload string) pgx.Tx {
			tx, err := pool.Begin(t.Context())
			must(t, err)
			t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
			_, err = tx.Exec(t.Context(), insert, payload)
			must(t, err)
			return tx
		}
		late, failed := begin("0"), begin("rolled back")
		exec(insert, "1")
		b.awaitJobs(1)
		must(t, failed.Rollback(t.Context()))
		must(t, late.Commit(t.Context()))
		checkNumbered(t, b.awaitJobs(2), 2, 0)
	})
	run("DeletesNoNewRowAfterATruncation", false, func(t *testing.T, b *bed, exec func(string, ...any)) {
		exec(insert, "same")
		loop := b.newLoop("first")
		reader, err := loop.Open(t.Context(), source.Settings{Files: loop.Files, MaxPayload: maxPayload})
		must(t, err)
		defer reader.Close()
		old, err := reader.Receive(t.Context(), source.Limit{Messages: 1, Bytes: 1})
		must(t, err)
		exec("TRUNCATE " + quotedTable + " RESTART IDENTITY")
		exec(insert, "same")
		must(t, reader.Ack(t.Context(), old))
		fresh, err := reader.Receive(t.Context(), source.Limit{Messages: 1, Bytes: 1})
		must(t, err)
		if len(old) != 1 || len(fresh) != 1 || old[0].ID == fresh[0].ID {
			t.Errorf("received %v and then %v, want two rows with different ids", old, fresh)
		}
	})
	run("ReadsBinaryPayloadsAndAttributesOfAnyType", false, func(t *testing.T, b *bed, exec func(string, ...any)) {
		exec("ALTER TABLE " + quotedTable + " ALTER payload TYPE bytea USING payload::bytea")
		exec("INSERT INTO "+quotedTable+` (payload, attributes) VALUES ($1, '{"n": 1.50, "list": [true], "none": null}')`, []byte{0, 0xff})
		b.startAll()
		job := b.awaitJobs(1)[0]
		if h := job.Headers; string(job.Payload) != "\x00\xff" || h["ce-n"] != "1.50" || h["ce-list"] != "[true]" || len(h) != 2 {
			t.Errorf("the job has the payload %q and the headers %v", job.Payload, h)
		}
	})
	run("KeepsAKeyBehindARowThatIsSetAside", true, func(t *testing.T, b *bed, exec func(string, ...any)) {
		messages := numbered(0, 6, 2)
		messages[2].Attributes = map[string]string{"workpulling-priority": "urgent"}
		b.publish(messages...)
		b.startAll()
		b.awaitJobs(4)
		b.checkLeft(2)
		b.awaitDepth(0)
		exec("UPDATE " + quotedTable + " SET attributes = NULL, retry_at = NULL")
		checkNumbered(t, b.awaitJobs(6), 6, 2)
		b.until("nothing set aside", func() bool { return b.status().GetSetAside() == 0 })
	})
	for name, edit := range map[string]func(url string) string{
		"Parameters": func(url string) string { return " " + url + "&allow_fsync_off=true&pool_min_conns=8 \n" },
		"Files": func(url string) string {
			address, _, _ := strings.Cut(url, "?")
			return address + "?sslmode=verify-full&sslrootcert=" + runtimeconfig.QueueDir + "/ca.crt"
		},
	} {
		run("AcceptsTheQueuesConnectionString/"+name, false, func(t *testing.T, b *bed, exec func(string, ...any)) {
			exec(insert, "0")
			b.mount(runtimeconfig.SourceSecretDir, map[string]string{"url": edit(b.queue.Secret["url"]), "ca.crt": server.ca})
			b.receive(b.mustOpen(), 1, 1)
		})
	}
	run("ReadsThroughAPooler", true, func(t *testing.T, b *bed, _ func(string, ...any)) {
		direct := strings.Replace(b.queue.Secret["url"], "localhost", "127.0.0.1", 1)
		b.mount(runtimeconfig.SourceSecretDir, map[string]string{"url": strings.Replace(direct, server.Address(), server.Pooler(t, 2), 1)})
		must(t, os.RemoveAll(b.pod.Path(runtimeconfig.SourceTLSDir)))
		b.publish(numbered(0, 50, 3)...)
		b.startAll()
		checkNumbered(t, b.awaitJobs(50), 50, 3)
		b.awaitDepth(0)
	})
	run("HoldsAKeyInEverySpelling", true, func(t *testing.T, b *bed, exec func(string, ...any)) {
		const add = "INSERT INTO " + quotedTable + " (payload, key, attributes) VALUES ($1, $2, $3::text::jsonb)"
		spellings := []string{
			`"workpulling-key": "%d"`, `"Workpulling_Key": %d`, `"ce-workpullingkey": "%d"`, `"CE_workpulling.key": "%d"`,
			`"cloudEvents:workpullingKey": "%d"`, `"cloudevents_ workpull\u0130ngé\u212aey!": "%d"`,
			`"WORKPULLINGKEY": null, "Workpulling-Key": "%d", "workpullingkey": "key-0"`,
			`"-ce-workpullingkey": "key-0", "workpulling-key": "%d"`,
		}
		key := 0
		for _, spelling := range spellings {
			for _, bad := range []struct{ payload, more string }{
				{strings.Repeat("x", maxPayload+1), ""}, {"x", `, "workpulling-delay": "soon"`}, {"x", `, "large": "` + strings.Repeat("x", 1<<20) + `"`},
			} {
				key++
				member := fmt.Sprintf(spelling, key)
				exec(add, bad.payload, "", "{"+member+bad.more+"}")
				exec(add, "behind", fmt.Sprint(key), nil)
				exec(add, "behind", nil, "{"+member+"}")
			}
		}
		b.publish(numbered(0, 5, 1)...)
		b.startAll()
		b.until("all keys held", func() bool { return b.status().GetSetAside() == int64(key) })
		b.awaitDepth(0)
		checkNumbered(t, b.awaitJobs(5), 5, 1)
		b.checkLeft(3 * key)
		exec("DELETE FROM " + quotedTable + " WHERE error IS NOT NULL")
		b.awaitJobs(5 + 2*key)
	})
	run("KeepsOrderBehindManyWithheldRows", true, func(t *testing.T, b *bed, exec func(string, ...any)) {
		const add = "INSERT INTO " + quotedTable + " (payload, key) VALUES ($1, $2)"
		exec("INSERT INTO " + quotedTable + ` (payload, key, retry_at)
			SELECT i, 'held', CASE WHEN i = 0 THEN now() + interval '1 hour' END FROM generate_series(0, 50000) i`)
		late, err := connect(t, b.queue.Secret["url"]).Begin(t.Context())
		must(t, err)
		defer func() { _ = late.Rollback(t.Context()) }()
		reader := b.mustOpen()
		// recount lets three counts pass, each of which sees one more row, and then takes those rows.
		recount := func() {
			for n := range int64(3) {
				exec(insert, "other")
				b.until("a count", func() bool {
					depth, err := reader.Depth(t.Context())
					must(t, err)
					return depth.Waiting == n+1
				})
			}
			must(t, reader.Ack(t.Context(), b.receive(reader, 3, 3)))
		}
		recount()
		_, err = late.Exec(t.Context(), add, "0", "late")
		must(t, err)
		recount()
		must(t, late.Commit(t.Context()))
		exec(add, "1", "late")
		checkInOrder(t, b.receive(reader, 2, 2))
		exec(add, "newest", "held")
		exec("UPDATE " + quotedTable + " SET retry_at = NULL WHERE retry_at IS NOT NULL")
		checkInOrder(t, b.receive(reader, 3, 3))
	})
	for name, c := range map[string]struct {
		policies []string
		reason   string
	}{
		"None":          {nil, runtimeconfig.SourceMisconfigured},
		"OtherRole":     {[]string{"TO pg_monitor USING (true)"}, runtimeconfig.SourceMisconfigured},
		"OnlySelect":    {[]string{"FOR SELECT USING (true)"}, runtimeconfig.SourceMisconfigured},
		"NoUpdate":      {[]string{"FOR SELECT USING (true)", "FOR DELETE USING (true)"}, runtimeconfig.SourceMisconfigured},
		"SkippedDelete": {[]string{"USING (true)", "AS RESTRICTIVE FOR DELETE USING (false)"}, runtimeconfig.SourceMisconfigured},
		"HiddenRows":    {[]string{"USING (key = 'mine')"}, runtimeconfig.SourceBlocked},
		"AllRows":       {[]string{"TO current_user USING (true)"}, runtimeconfig.SourceReading},
		"MatchingRows":  {[]string{"USING (key IS NULL)"}, runtimeconfig.SourceReading},
	} {
		run("RowSecurity/"+name, false, func(t *testing.T, b *bed, exec func(string, ...any)) {
			b.startAll()
			b.awaitReason(runtimeconfig.SourceReading)
			script := []string{
				"ALTER TABLE " + quotedTable + " ENABLE ROW LEVEL SECURITY",
				"INSERT INTO " + quotedTable + " (payload) VALUES ('0'), (repeat('x', 5000))",
				"ALTER TABLE " + quotedTable + " FORCE ROW LEVEL SECURITY", // the source's user is the owner
			}
			for i, policy := range c.policies {
				script = append(script, fmt.Sprintf("CREATE POLICY p%d ON %s %s", i, quotedTable, policy))
			}
			exec(strings.Join(script, ";"))
			if c.reason != runtimeconfig.SourceReading {
				b.until("the report", func() bool {
					status := b.status()
					return status.GetReason() == c.reason && strings.Contains(status.GetRemedy(), "CREATE POLICY")
				})
				exec("ALTER TABLE " + quotedTable + " DISABLE ROW LEVEL SECURITY")
			}
			b.until("one row set aside", func() bool { return b.status().GetSetAside() == 1 })
			b.checkLeft(1)
			b.awaitReason(runtimeconfig.SourceReading)
			checkNumbered(t, b.awaitJobs(1), 1, 0)
		})
	}
	run("ReadsNothingWithoutTheRightToDelete", false, func(t *testing.T, b *bed, exec func(string, ...any)) {
		exec(insert, "0")
		exec("REVOKE DELETE ON " + quotedTable + " FROM current_user")
		b.startAll()
		b.awaitReason(runtimeconfig.SourceCredentialsRefused)
		if n := b.stats().Accepted; n != 0 {
			t.Errorf("%d jobs were stored", n)
		}
		exec("GRANT DELETE ON " + quotedTable + " TO current_user")
		b.awaitJobs(1)
	})
}
