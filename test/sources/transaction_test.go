//go:build sources

package sources

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/runtest"
)

const transactionManifests = `apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: shop}
spec: {results: {}}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: shop}
spec:
  flows: [shop]
  handler: {command: {argv: [cat]}}
  template: {spec: {containers: [{name: app, image: example.test/app}]}}
---
apiVersion: workpulling.dev/v1alpha1
kind: JobSource
metadata: {name: shop}
spec: {flow: shop, postgreSQL: {table: %q}, credentialsSecretRef: {name: db}}
---
apiVersion: v1
kind: Secret
metadata: {name: db}
stringData: {url: %q}
`

// transaction is an open transaction of either driver.
type transaction struct {
	workpulling.Tx

	commit, rollback func() error
}

func beginPgx(t *testing.T, url string, outbox workpulling.Outbox) transaction {
	tx, err := connect(t, url).Begin(t.Context())
	must(t, err)
	return transaction{
		Tx:       workpulling.InTx(outbox, tx.Exec),
		commit:   func() error { return tx.Commit(t.Context()) },
		rollback: func() error { return tx.Rollback(t.Context()) },
	}
}

func beginSQL(t *testing.T, url string, outbox workpulling.Outbox) transaction {
	config, err := pgx.ParseConfig(url)
	must(t, err)
	config.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol // as behind a pooler
	db := sql.OpenDB(stdlib.GetConnector(*config))
	t.Cleanup(func() { must(t, db.Close()) })
	tx, err := db.BeginTx(t.Context(), nil)
	must(t, err)
	return transaction{Tx: workpulling.InTx(outbox, tx.ExecContext), commit: tx.Commit, rollback: tx.Rollback}
}

func TestPostgreSQLOutboxRunsTheCommittedTasks(t *testing.T) {
	queue := startPostgreSQL(t).NewQueue(t, false)
	url, data := queue.Secret["url"], filepath.Join(t.TempDir(), "d")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	t.Setenv("WORKPULLING_INTAKE_SOCKET", runtest.Socket(data))
	client, err := workpulling.Connect(ctx, "shop")
	must(t, err)
	defer client.Close()
	outbox := workpulling.Outbox{Flow: "shop", Table: "public." + tableName, Client: client}
	echo := workpulling.NewTask[string, string]("echo", nil, workpulling.TaskOptions{Transactional: true})
	submit := func(tx transaction, task workpulling.Task[string, string], text string, o workpulling.JobOptions) workpulling.Handle[string] {
		handle, err := task.Submit(ctx, tx.Tx, text, o)
		must(t, err)
		return handle
	}

	tx := beginPgx(t, url, outbox)
	if _, err := echo.Submit(ctx, tx, ""); err == nil || !strings.Contains(err.Error(), "no JobSource reads this outbox") {
		t.Errorf("without a source: %v", err)
	}
	must(t, tx.rollback())
	_, err = connect(t, url).Exec(ctx, "INSERT INTO "+pgx.Identifier{tableName + "_flows"}.Sanitize()+" VALUES ('shop')")
	must(t, err)

	// The flow starts only after these transactions.
	unique := workpulling.JobOptions{UniqueName: "é %41", Delay: time.Hour}
	results := map[string]workpulling.Handle[string]{}
	var rolledBack, delayed []string
	for driver, begin := range map[string]func(*testing.T, string, workpulling.Outbox) transaction{"pgx": beginPgx, "sql": beginSQL} {
		tx := begin(t, url, outbox)
		rolledBack = append(rolledBack, submit(tx, echo, "rolled back", workpulling.JobOptions{}).ID)
		must(t, tx.rollback())

		tx = begin(t, url, outbox)
		delayed = append(delayed, submit(tx, echo, "later", workpulling.JobOptions{Delay: time.Hour}).ID)
		text := driver + ": 100% größer, it's $1"
		results[text] = submit(tx, echo, text, workpulling.JobOptions{Key: "é", Priority: workpulling.PriorityHigh})
		submit(tx, echo, driver, unique)
		results["same"] = submit(tx, echo.WithID("order-17"), "same", workpulling.JobOptions{})
		must(t, tx.commit())

		tx = begin(t, url, workpulling.Outbox{Flow: "shop"})
		if _, err := echo.Submit(ctx, tx, ""); err == nil || !strings.Contains(err.Error(), "workpulling outbox shop") {
			t.Errorf("%s, without the table: %v", driver, err)
		}
		must(t, tx.rollback())
	}
	file := filepath.Join(t.TempDir(), "flow.yaml")
	must(t, os.WriteFile(file, fmt.Appendf(nil, transactionManifests, tableName, url), 0o600))
	startProcess(t, nil, program(t, "workpulling"), "run", "-f", file, "--data", data, "--listen", "none")

	for text, handle := range results {
		result, err := handle.Result(ctx)
		must(t, err)
		if diff := cmp.Diff(`"`+text+`"`, result); diff != "" {
			t.Error(diff)
		}
	}
	tx = beginPgx(t, url, outbox)
	if _, err := submit(tx, echo.WithID("order-17"), "other", workpulling.JobOptions{}).Result(ctx); !errors.Is(err, workpulling.ErrConflict) {
		t.Errorf("the handle of a reused ID: %v", err)
	}
	must(t, tx.rollback())
	_, err = echo.WithID("order-17").Submit(ctx, client, "same")
	must(t, err)
	if _, err = echo.Submit(ctx, client, "direct", unique); !errors.Is(err, workpulling.ErrInvalid) {
		t.Errorf("a direct call of a transactional name: %v", err)
	}
	_, err = workpulling.NewTask[string, string]("echo", nil).Submit(ctx, client, "of another program", unique)
	must(t, err)
	for driver, begin := range map[string]func(*testing.T, string, workpulling.Outbox) transaction{"pgx": beginPgx, "sql": beginSQL} {
		tx = begin(t, url, outbox)
		_, err = tx.Cancel(ctx, delayed[0], "rolled back")
		must(t, err)
		must(t, tx.rollback())

		tx = begin(t, url, outbox)
		reminder := submit(tx, echo.WithID(driver), "reminder", workpulling.JobOptions{Delay: time.Hour})
		_, err = tx.Cancel(ctx, reminder.ID, "it's paid\x00")
		must(t, err)
		_, err = echo.WithID(driver).Replace(ctx, tx, "replaced")
		must(t, err)
		must(t, tx.commit())
		testkit.EventuallySucceeds(t, func() error { _, err := client.Result(ctx, driver); return err })
	}
	counts, err := client.Counts(ctx, "echo")
	must(t, err)
	if want := int64(len(delayed) + 1); counts.Scheduled != want {
		t.Errorf("%d jobs are scheduled, want %d: the delayed ones and one for all unique calls", counts.Scheduled, want)
	}
	for _, id := range delayed {
		if _, err := client.Result(ctx, id); !errors.Is(err, workpulling.ErrNotFinished) {
			t.Errorf("a delayed job: %v", err)
		}
	}
	for _, id := range rolledBack {
		if _, err := client.Result(ctx, id); !errors.Is(err, workpulling.ErrUnknown) {
			t.Errorf("a job that was rolled back: %v", err)
		}
	}
}
