//go:build sources

package sources

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source/outbox"
	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

var (
	cancellation = texts{"@action": "cancel"}
	replacement  = texts{"@action": "replace"}
)

// awaitPayloadsAside waits until the table has only these rows, all set aside.
func (b appBed) awaitPayloadsAside(want string) {
	b.t.Helper()
	b.awaitText("SELECT coalesce(string_agg(CASE WHEN error IS NULL THEN 'due' ELSE payload END, ' ' ORDER BY position), '') FROM "+outbox.DefaultTable, want)
}

func outboxFollowsTheOrderOfAnID(t *testing.T, server *postgreSQL) {
	b := newAppBed(t, server, false, outbox.SQL("", ""))
	b.configure(func(d *runtimeconfig.Producer) { d.Sources[0].MinJobs = 100 })
	long := strings.Repeat("long", 100)
	b.insert("unknown", "", "", cancellation)
	b.insert(long, "cancelled", "", replacement)
	b.insert(jobid.OfApp(long), "by its handle", "", cancellation)
	b.insert("again", "again", "", nil)
	b.insert("again", "", "", cancellation)
	b.insert("again", "again", "", nil)
	b.insert("replaced", "draft", "", nil)
	b.insert("replaced", "", "", cancellation)
	b.insert("replaced", "better", "", replacement)
	b.insert("replaced", "final", "", replacement)
	b.insert("misspelt", "misspelt", "", texts{"@action": "delete"})
	b.startProducer()
	b.startSource("first")
	b.awaitPayloadsAside("again misspelt")
	b.awaitText("SELECT concat(retry_at, ' ', error LIKE '%was cancelled%') FROM "+outbox.DefaultTable+" WHERE payload = 'again'", "infinity t")

	b.exec("UPDATE " + outbox.DefaultTable + ` SET attributes = attributes || '{"@action": "replace"}', retry_at = NULL WHERE payload = 'again'`)
	b.awaitPayloadsAside("misspelt")
	if waiting := b.stats().BacklogJobs; waiting != 2 {
		t.Errorf("%d jobs wait, want 2", waiting)
	}
	b.startWorker(1, nil)
	b.checkPayloads("final", "again")

	b.insert("replaced", "late", "", replacement)
	b.insert("again", "", "", cancellation)
	b.awaitPayloadsAside("misspelt late")
}

func outboxKeepsARowWhoseJobIsBeingCancelled(t *testing.T, server *postgreSQL) {
	b := newAppBed(t, server, false, outbox.SQL("", ""))
	b.configure(func(d *runtimeconfig.Producer) { d.Sources[0].MinJobs = 100 })
	id, release := strings.Repeat("long", 100), make(chan struct{})
	b.insert(id, "running", "", nil)
	b.startProducer()
	b.startSource("first")
	b.startWorker(1, func(context.Context) error {
		<-release
		return errors.New("cancelled")
	})
	end := sync.OnceFunc(func() { close(release) })
	defer end()
	b.awaitJobs(1)
	b.insert(id, "running", "", nil)
	b.awaitRows(0)

	b.insert(id, "", "", cancellation)
	b.insert(id, "running", "", nil)
	b.awaitPayloadsAside("running")
	// While the source holds that row, it deletes it only with the replacement's row.
	b.until("the source to let the row go", func() bool { return strings.Contains(b.status().GetSetAsideMessage(), "was cancelled") })
	b.insert(id, "replaced", "", replacement)
	b.awaitText("SELECT string_agg(payload, ' ') FROM "+outbox.DefaultTable, "replaced")
	end()
	b.checkPayloads("running", "replaced")
}

func outboxDeletesRowsThatWereOvertaken(t *testing.T, server *postgreSQL) {
	b := newAppBed(t, server, true, outbox.SQL("", ""))
	b.configure(func(d *runtimeconfig.Producer) { d.Sources[0].MinJobs = 100 })
	invalid := texts{"workpulling-priority": "urgent"}
	named := func(name, task, priority string) texts {
		return texts{"workpulling-unique": "name=" + name, "ce-type": task, "workpulling-priority": priority}
	}
	b.insert("holds", "holds", "ana", invalid)
	for _, id := range []string{"withheld", "|like|a full id", strings.Repeat("é", 200)} {
		b.insert(id, "withheld", "ana", nil)
		b.insert(jobid.OfApp(id), "", "", cancellation)
	}
	b.insert("edited", "draft", "", invalid)
	b.insert("edited", "final", "", replacement)
	b.insert("1", "older", "", named("a", "index", "urgent"))
	b.insert("2", "other-task", "", named("a", "mail", "urgent"))
	b.insert("3", "other-key", "bob", named("a", "index", "urgent"))
	b.insert("4", "newer", "", named("a", "index", "normal"))
	b.insert("edited", "other-flow", "", texts{"workpulling-flow": "mail"})
	b.insert("edited", "last", "", replacement)
	b.startProducer()
	b.startSource("first")
	b.awaitPayloadsAside("holds other-task other-key other-flow")
	if waiting := b.stats().BacklogJobs; waiting != 2 {
		t.Errorf("%d jobs wait, want the last of the id and of the name", waiting)
	}
}

func outboxRecordsItsLevel(t *testing.T, server *postgreSQL) {
	b := newAppBed(t, server, false, outbox.SQL("", "")+"DROP TABLE workpulling_outbox.levels") // as 0.8 has created it
	must(t, server.Exec(t.Context(), b.database, fmt.Sprintf("CREATE ROLE relay LOGIN PASSWORD '%s'", postgrestest.Password)))
	b.exec(`GRANT USAGE ON SCHEMA workpulling_outbox TO relay; GRANT SELECT, UPDATE, DELETE ON workpulling_outbox.jobs TO relay;
		GRANT SELECT, INSERT ON workpulling_outbox.flows TO relay`)
	b.mount(runtimeconfig.SourceSecretDir, texts{"url": strings.Replace(server.URL(b.database), "//"+postgrestest.User, "//relay", 1)})
	cancel := func() error {
		return pgx.BeginFunc(t.Context(), b.owner, func(tx pgx.Tx) error {
			_, err := workpulling.InTx(workpulling.Outbox{Flow: flowName}, tx.Exec).Cancel(t.Context(), "a", "")
			return err
		})
	}
	checkRefused := func() {
		t.Helper()
		if err := cancel(); err == nil || !strings.Contains(err.Error(), "a source and a producer of 0.9") {
			t.Errorf("a cancellation without a level: %v", err)
		}
	}
	b.insert("a", "plain", "", nil)
	b.startProducer()
	b.startWorker(1, nil)
	stop := b.startSource("first")
	b.checkPayloads("plain")
	checkRefused()
	b.insert("a", "by hand", "", cancellation)
	b.awaitPayloadsAside("by hand")
	stop()

	b.exec(outbox.SQL("", ""))
	b.exec("UPDATE " + outbox.DefaultTable + " SET retry_at = NULL")
	checkRefused()
	b.startSource("second")
	b.until("a cancellation is inserted", func() bool { return cancel() == nil })
	b.awaitRows(0)

	b.exec("REVOKE INSERT ON workpulling_outbox.levels FROM relay")
	b.until("a warning", func() bool { return strings.Contains(b.status().GetUnappliedCause(), "cannot write to") })
}
