//go:build sources

package sources

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/internal/source/outbox"
	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

// appBed is a bed whose source names no table.
type appBed struct {
	*bed
	database string
	owner    *pgxpool.Pool
}

type texts = map[string]string

func TestPostgreSQLOutboxOfAnApp(t *testing.T) {
	t.Parallel()
	runWith(t, startPostgreSQL(t), map[string]func(*testing.T, *postgreSQL){
		"MakesOneJobOfARowAndADirectCall":   outboxMakesOneJobOfARowAndADirectCall,
		"KeepsAConflictForAPerson":          outboxKeepsAConflictForAPerson,
		"FollowsTheOrderOfAnID":             outboxFollowsTheOrderOfAnID,
		"DeletesRowsThatWereOvertaken":      outboxDeletesRowsThatWereOvertaken,
		"KeepsARowWhoseJobIsBeingCancelled": outboxKeepsARowWhoseJobIsBeingCancelled,
		"RecordsItsLevel":                   outboxRecordsItsLevel,
		"MergesUniqueRows":                  outboxMergesUniqueRows,
		"IsSharedByFlows":                   outboxIsSharedByFlows,
		"MovesWhileItIsRead":                outboxMovesWhileItIsRead,
		"PrefersATableThatWasNotMoved":      outboxPrefersATableThatWasNotMoved,
		"WaitsInTheServer":                  outboxWaitsInTheServer,
		"IsMissedByItsFlow":                 outboxIsMissedByItsFlow,
		"HasSQLForAnyName":                  outboxHasSQLForAnyName,
	})
}

func newAppBed(t *testing.T, server *postgreSQL, strict bool, sql string) appBed {
	database := server.Database(t)
	owner := connect(t, server.URL(database))
	flow := newBed(t, brokerQueue{
		Document: runtimeconfig.Source{PostgreSQL: &runtimeconfig.PostgreSQLSource{}}, Secret: texts{"url": server.URL(database)},
	}, strict)
	b := appBed{bed: flow, database: database, owner: owner}
	b.exec(sql)
	return b
}

func (b appBed) exec(sql string, arguments ...any) {
	b.t.Helper()
	_, err := b.owner.Exec(b.t.Context(), sql, arguments...)
	must(b.t, err)
}

// awaitText waits until a query returns a text.
func (b appBed) awaitText(query, want string) {
	b.t.Helper()
	b.until(want+" from "+query, func() bool {
		var got string
		return b.owner.QueryRow(b.t.Context(), query).Scan(&got) == nil && got == want
	})
}

func (b appBed) awaitRows(n int) {
	b.t.Helper()
	b.awaitText("SELECT count(*)::text FROM "+outbox.DefaultTable, fmt.Sprint(n))
}

// insert writes a row as the SDKs do.
func (b appBed) insert(id, payload, key string, more texts) {
	b.t.Helper()
	attributes := texts{"workpulling-flow": b.queue.Document.Flow, "workpulling-id": id}
	maps.Copy(attributes, more)
	b.exec("INSERT INTO "+outbox.DefaultTable+" (payload, content_type, key, attributes) VALUES ($1, 'text/plain', nullif($2, ''), $3)", payload, key, attributes)
}

func (b appBed) dial() *workpulling.Client {
	client, err := workpulling.Dial(workpulling.Flow{Address: b.address}, workpulling.ClientOptions{
		Identity: workpulling.SharedSecret(identityDir(b.dir), "web"), StopGrace: time.Millisecond,
	})
	must(b.t, err)
	b.start(func(ctx context.Context) { _ = client.Run(ctx) })
	return client
}

func (b appBed) submit(client *workpulling.Client, id, payload string, headers texts, options workpulling.JobOptions) workpulling.Receipt {
	b.t.Helper()
	all := texts{"content-type": "text/plain"}
	maps.Copy(all, headers)
	receipt, err := client.Submit(b.t.Context(), workpulling.Job{ID: id, Payload: []byte(payload), Headers: all, Options: options})
	must(b.t, err)
	return receipt
}

// checkPayloads waits for jobs, and compares their payloads in store order.
func (b appBed) checkPayloads(want ...string) {
	b.t.Helper()
	var got []string
	for _, job := range b.awaitJobs(len(want)) {
		got = append(got, string(job.Payload))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		b.t.Error(diff)
	}
}

func outboxMakesOneJobOfARowAndADirectCall(t *testing.T, server *postgreSQL) {
	b := newAppBed(t, server, false, outbox.SQL("", ""))
	b.startAll()
	client, headers := b.dial(), texts{"ce-type": "charge", "tenant-id": "4"}
	options := workpulling.JobOptions{Key: "50% é", Priority: workpulling.PriorityHigh}
	attributes := texts{"workpulling-priority": "high", "workpulling-not-before": "2020-01-01T00:00:00Z"}
	maps.Copy(attributes, headers)

	b.submit(client, "direct first", "0", headers, options)
	b.insert("direct first", "0", options.Key, attributes)
	ids := []string{"direct first", "row first", "|alice|b", strings.Repeat("long", 100)}
	for i, id := range ids[1:] {
		b.insert(id, fmt.Sprint(i+1), options.Key, attributes)
		b.insert(id, fmt.Sprint(i+1), options.Key, attributes)
	}
	b.awaitRows(0)
	b.submit(client, "row first", "1", headers, options)
	b.insert("last", "4", "", nil)

	b.checkPayloads("0", "1", "2", "3", "4")
	jobs := b.awaitJobs(len(ids))
	for i, id := range ids {
		if _, hasKey := jobs[i].Headers[jobid.KeyHeader]; hasKey || jobs[i].ID != jobid.OfApp(id) {
			t.Errorf("%s became %s with %v", id, jobs[i].ID, jobs[i].Headers)
		}
	}
}

func outboxKeepsAConflictForAPerson(t *testing.T, server *postgreSQL) {
	b := newAppBed(t, server, true, outbox.SQL("", ""))
	b.insert("charge-17", "first", "ana", nil)
	b.insert("charge-17", "other", "ana", nil)
	b.insert("charge-18", "behind", "ana", nil)
	b.insert("charge-19", "free", "bob", nil)
	b.startProducer()
	b.startWorker(1, nil)
	stop := b.startSource("first")
	b.awaitText("SELECT string_agg(concat(payload, retry_at), ' ' ORDER BY position) FROM "+outbox.DefaultTable, "otherinfinity behind")
	stop()

	b.startSource("second")
	b.until("the cause from another pod", func() bool {
		status := b.status()
		text := status.GetSetAsideMessage()
		return status.GetPodName() == "second" && strings.Contains(text, `"charge-17" with other content`) && strings.Contains(text, `key "ana"`)
	})
	b.exec("UPDATE " + outbox.DefaultTable + ` SET attributes = attributes || '{"workpulling-id": "charge-17b"}', retry_at = NULL WHERE error IS NOT NULL`)
	b.checkPayloads("first", "free", "other", "behind")
}

func outboxMergesUniqueRows(t *testing.T, server *postgreSQL) {
	b := newAppBed(t, server, false, outbox.SQL("", ""))
	b.configure(func(d *runtimeconfig.Producer) { d.Sources[0].MinJobs = 100 })
	b.startProducer()
	const name = "article:7 100%"
	b.submit(b.dial(), "direct", "edit 0", nil, workpulling.JobOptions{UniqueName: name})
	for i := range 5 {
		b.insert(fmt.Sprint("named", i), fmt.Sprint("edit ", i+1), "", texts{"workpulling-unique": "name=" + url.PathEscape(name)})
		b.insert(fmt.Sprint("equal", i), "equal", "", texts{"workpulling-unique": "true"})
	}
	b.insert("invalid", "invalid", "", texts{"workpulling-unique": "true", "workpulling-expires": "1h"})
	b.startSource("first")
	b.awaitText("SELECT string_agg(concat(payload, error IS NULL), ' ') FROM "+outbox.DefaultTable, "invalidf")
	if waiting := b.stats().BacklogJobs; waiting != 2 {
		t.Errorf("%d jobs wait, want 2", waiting)
	}
	b.startWorker(1, nil)
	for _, job := range b.awaitJobs(2) {
		if payload := string(job.Payload); payload != "edit 5" && payload != "equal" {
			t.Errorf("%s ran", payload)
		}
	}
}

func outboxIsSharedByFlows(t *testing.T, server *postgreSQL) {
	orders := newAppBed(t, server, true, outbox.SQL("", ""))
	mail := orders
	mail.bed = newBed(t, orders.queue, true)
	mail.queue.Document.Flow = "mail"
	mail.insert("1", "early", "key", nil)
	orders.startAll()
	orders.until("the row of an unregistered flow", func() bool { return strings.Contains(orders.status().GetSetAsideMessage(), "not registered") })

	mail.startProducer()
	mail.startWorker(1, nil)
	stop := mail.startSource("first")
	mail.checkPayloads("early")
	stop()
	mail.insert("2", "late", "key", nil)
	orders.insert("2", "order", "key", nil)
	orders.exec("INSERT INTO " + outbox.DefaultTable + " (payload) VALUES ('nameless')")
	orders.until("only the row without a flow", func() bool {
		status := orders.status()
		return status.GetSetAside() == 1 && status.GetDepth() == 0 && strings.Contains(status.GetSetAsideMessage(), "names no flow")
	})
	mail.startSource("second")
	mail.checkPayloads("early", "late")
	orders.checkPayloads("order")
}

const tableOf07 = `CREATE TABLE workpulling_outbox (
	position bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, id uuid NOT NULL DEFAULT gen_random_uuid(), payload text NOT NULL,
	content_type text, key text, attributes jsonb CHECK (jsonb_typeof(attributes) = 'object'), retry_at timestamptz, error text);
CREATE INDEX ON workpulling_outbox (position) WHERE retry_at IS NOT NULL`

func outboxMovesWhileItIsRead(t *testing.T, server *postgreSQL) {
	g, b := gomega.NewWithT(t), newAppBed(t, server, false, tableOf07)
	urlOf := func(role string) string {
		must(t, server.Exec(t.Context(), b.database, fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD '%s'", role, postgrestest.Password)))
		return strings.Replace(server.URL(b.database), "//"+postgrestest.User, "//"+role, 1)
	}
	readerURL := urlOf("reader")
	reader, web := connect(t, readerURL), connect(t, urlOf("web"))
	b.exec("GRANT SELECT, UPDATE, DELETE ON workpulling_outbox TO reader; GRANT INSERT (id, payload, attributes) ON workpulling_outbox TO web")
	b.mount(runtimeconfig.SourceSecretDir, texts{"url": readerURL})
	b.queue.Document.PostgreSQL.Table = "workpulling_outbox" // as 0.7 stored it
	try := func(pool *pgxpool.Pool, sql string) error {
		_, err := pool.Exec(t.Context(), sql)
		return err
	}
	b.startProducer()
	b.startWorker(1, nil)
	stop := b.startSource("first")
	must(t, try(web, "INSERT INTO workpulling_outbox (payload) VALUES ('before')"))
	b.awaitJobs(1)

	b.exec(outbox.SQL("", ""))
	b.exec(outbox.SQL("", ""))
	must(t, try(web, "INSERT INTO workpulling_outbox (payload) VALUES ('through the view')"))
	b.awaitText("SELECT name FROM workpulling_outbox.flows", flowName)
	b.awaitRows(0)
	stop()
	const asSource = "UPDATE workpulling_outbox SET error = NULL; SELECT * FROM workpulling_outbox; DELETE FROM workpulling_outbox WHERE payload = 'read'"
	must(t, try(web, "INSERT INTO workpulling_outbox (payload) VALUES ('read')"))
	must(t, try(reader, asSource))
	g.Expect(try(web, "SELECT FROM workpulling_outbox")).To(gomega.MatchError(gomega.ContainSubstring("permission denied")))

	must(t, try(web, `INSERT INTO workpulling_outbox.jobs (payload, attributes)
		SELECT 'new', jsonb_build_object('workpulling-flow', name, 'workpulling-id', 'a') FROM workpulling_outbox.flows`))
	g.Expect(try(reader, asSource)).To(gomega.MatchError(gomega.ContainSubstring("needs a source of 0.8")))
	b.startSource("second")
	b.checkPayloads("before", "through the view", "new")
}

func outboxPrefersATableThatWasNotMoved(t *testing.T, server *postgreSQL) {
	b := newAppBed(t, server, false, outbox.SQL("", "")+tableOf07)
	b.exec("INSERT INTO workpulling_outbox (payload) VALUES ('old')")
	b.startAll()
	b.checkPayloads("old")
	b.until("a warning", func() bool { return strings.Contains(b.status().GetUnappliedCause(), "exists too") })
	b.awaitText("SELECT count(*)::text FROM workpulling_outbox.flows", "0")
}

func outboxWaitsInTheServer(t *testing.T, server *postgreSQL) {
	for name, c := range map[string]struct {
		pooled  bool
		setting string
	}{
		"directly":                 {},
		"through a pooler":         {pooled: true},
		"with a statement timeout": {setting: "statement_timeout = '900ms'"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newAppBed(t, server, true, outbox.SQL("", ""))
			if c.setting != "" {
				b.exec("ALTER DATABASE " + b.database + " SET " + c.setting)
			}
			if c.pooled {
				b.mount(runtimeconfig.SourceSecretDir, texts{"url": postgrestest.URLAt(server.Pooler(t, 1), b.database)})
			}
			b.startAll()
			// The second condition holds only if the wait begins new transactions.
			b.awaitText(`SELECT wait_event FROM pg_stat_activity WHERE datname = current_database()
				AND query LIKE 'DO %waiting for a row%' AND xact_start > query_start + interval '100 ms'`, "PgSleep")
			b.exec("ALTER TABLE " + outbox.DefaultTable + " ADD note text")
			b.insert("a", "woken", "key", nil)
			b.checkPayloads("woken")
			b.awaitRows(0)
		})
	}
}

func outboxIsMissedByItsFlow(t *testing.T, server *postgreSQL) {
	b := newAppBed(t, server, false, outbox.SQL("", ""))
	lost := func() bool {
		report, err := b.producer.Report(t.Context())
		return err == nil && report.GetLostOutbox() != ""
	}
	stop := b.startProducer()
	b.startSource("first")
	b.awaitReason(runtimeconfig.SourceReading)
	if lost() {
		t.Error("a flow with an outbox source misses one")
	}
	b.configure(func(d *runtimeconfig.Producer) { d.Sources[0].Outbox = false })
	b.until("the warning", lost)
	stop()
	b.startProducer()
	b.until("the warning after a restart", lost)
}

func outboxHasSQLForAnyName(t *testing.T, server *postgreSQL) {
	b := newAppBed(t, server, true, "CREATE SCHEMA existing")
	for _, name := range []runtimeconfig.PostgreSQLSource{
		{Table: "Jobs"}, {Schema: "existing", Table: "jobs"}, {Schema: `a'"\`, Table: `$workpulling$'%d{key}\`},
	} {
		b.exec(outbox.SQL(name.Schema, name.Table))
		b.exec(outbox.SQL(name.Schema, name.Table))
		loop := b.newLoop("direct")
		reader, err := outbox.New(name, flowName)(t.Context(), source.Settings{Files: loop.Files, Log: loop.Log, App: true})
		must(t, err)
		reader.Close()
	}
	b.awaitText(`SELECT concat((SELECT name FROM "Jobs_flows"), (SELECT name FROM existing.jobs_flows), (SELECT name FROM "a'""\"."$workpulling$'%d{key}\_flows"))`,
		strings.Repeat(flowName, 3))
}
