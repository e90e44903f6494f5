//go:build sources

package sources

import (
	"context"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

func TestPostgreSQLOutboxReadsAheadOfASleepingPool(t *testing.T) {
	const backlog, first = 10_000, 20
	b := newBed(t, startPostgreSQL(t).NewQueue(t, false), false)
	b.configure(func(d *runtimeconfig.Producer) { // as init --tasks and outbox print
		d.KeyByType, d.BacklogJobs, d.Sources[0].MinJobs = true, 1_000_000, 50_000
	})
	_, err := connect(t, b.queue.Secret["url"]).Exec(t.Context(), fmt.Sprintf(`
		INSERT INTO %[1]s (payload, attributes) SELECT 'bulk', '{"ce-type": "import"}' FROM generate_series(3, %d);
		INSERT INTO %[1]s (payload, attributes) VALUES
			('urgent', '{"ce-type": "import", "workpulling-priority": "high"}'), ('other', '{"ce-type": "send", "workpulling-flow": "orders"}')`,
		quotedTable, backlog))
	must(t, err)
	b.startProducer()
	b.startSource("first")

	most := 0
	b.until("a slot for each job, and no depth", func() bool {
		stats := b.stats()
		most = max(most, stats.WantedSlots)
		return stats.BacklogJobs == backlog && stats.WantedSlots == backlog && b.status().GetDepth() == 0
	})
	// Jobs count twice only between their storing and the source's next report.
	if most > backlog+8*source.MaxBatch {
		t.Errorf("the flow wanted %d slots for %d jobs", most, backlog)
	}

	var started atomic.Int64
	b.startWorker(1, func(ctx context.Context) error {
		if started.Add(1) == first {
			<-ctx.Done()
		}
		return nil
	})
	ran := map[string]int{}
	for _, job := range b.awaitJobs(first) {
		ran[string(job.Payload)]++
	}
	if ran["urgent"] != 1 || ran["other"] != 1 {
		t.Errorf("the first jobs were %v", ran)
	}
}

func TestPostgreSQLOutboxRunsAsPrinted(t *testing.T) {
	g, dir, server := gomega.NewWithT(t), t.TempDir(), startPostgreSQL(t)
	url, data := server.URL(server.Database(t)), filepath.Join(dir, "d")
	cli := func(args ...string) (string, error) {
		out, err := exec.CommandContext(t.Context(), program(t, "workpulling"), args...).CombinedOutput()
		return string(out), err
	}
	sql, err := cli("outbox", "shop", "--table", "public.Jobs", "--sql")
	must(t, err)
	printed, err := cli("outbox", "shop", "--table", "public.Jobs")
	must(t, err)
	_, secret, _ := strings.Cut(printed, "#   {")
	secret, _, _ = strings.Cut("{"+secret, "\n")
	flowAndPool := strings.SplitAfter(transactionManifests, "---\n")[:2]
	file := filepath.Join(dir, "flow.yaml")
	text := strings.Join(flowAndPool, "") + printed + "---\n" + strings.Replace(secret, "postgres://USER:PASSWORD@HOST/DATABASE", url, 1)
	must(t, os.WriteFile(file, []byte(text), 0o600))
	pool := connect(t, url)
	insert := func(row string) {
		_, err := pool.Exec(t.Context(), `INSERT INTO "Jobs" (payload, attributes) VALUES (`+row+`)`)
		must(t, err)
	}
	_, err = pool.Exec(t.Context(), sql)
	must(t, err)

	insert(`'1', '{"workpulling-flow": "shop"}'`)
	out, err := cli("run", "-f", file, "--data", data, "--listen", "none", "--exit-when-empty=1s")
	g.Expect(out, err).To(gomega.ContainSubstring("1 succeeded"))
	g.Expect(out).NotTo(gomega.MatchRegexp(`(?i)note:|warning|skipped`))

	startProcess(t, nil, program(t, "workpulling"), "run", "-f", file, "--data", data, "--listen", "none")
	for i, c := range []struct{ row, cause string }{
		{`repeat('x', 20000000), NULL`, "spec.payload.maxBytes"},
		{`'1', '{"workpulling-flow": "mail"}'`, `meant for the flow "mail", which is not registered`},
	} {
		insert(c.row)
		g.Eventually(cli, patience, 100*time.Millisecond).WithArguments("status", "shop", "--data", data, "--interval", "0").Should(gomega.ContainSubstring(c.cause))
		var waiting int
		must(t, pool.QueryRow(t.Context(), `SELECT count(error) FROM "Jobs"`).Scan(&waiting))
		g.Expect(waiting).To(gomega.Equal(i + 1))
	}
}

func TestPostgreSQLOutboxConnections(t *testing.T) {
	authority, err := testkit.NewCA("database", time.Now())
	must(t, err)
	certificate, key, err := authority.Issue("instance.invalid", "192.0.2.1", x509.ExtKeyUsageServerAuth) // neither is the server's
	must(t, err)
	server := &postgreSQL{Server: postgrestest.Start(t), ca: string(authority.PEM())}
	server.EnableTLS(t, certificate, key)
	otherCA := string(readFile(t, transporttest.NewAuthority(t).CAFile()))
	const (
		wrongName = "sslmode=verify-ca" // in the remedy
		rootFile  = "&sslrootcert=" + runtimeconfig.QueueDir + "/root.crt"
	)
	for name, c := range map[string]struct {
		key, parameters, ca string
		// reason is empty if the source connects.
		reason, remedy string
	}{
		"verify-ca":                  {key: "url", parameters: "sslmode=verify-ca", ca: server.ca},
		"the key uri":                {key: "uri", parameters: "sslmode=verify-ca", ca: server.ca},
		"verify-ca with another CA":  {"url", "sslmode=verify-ca", otherCA, runtimeconfig.SourceTLSFailed, "CA"},
		"the string's CA is ignored": {"url", "sslmode=verify-ca" + rootFile, otherCA, runtimeconfig.SourceTLSFailed, "CA"},
		"verify-full":                {"url", "sslmode=verify-full", server.ca, runtimeconfig.SourceTLSFailed, wrongName},
		"require":                    {"url", "sslmode=require", server.ca, runtimeconfig.SourceTLSFailed, wrongName},
		"require with a CA":          {"url", "sslmode=require" + rootFile, server.ca, runtimeconfig.SourceTLSFailed, wrongName},
		"prefer":                     {"url", "sslmode=prefer", server.ca, runtimeconfig.SourceTLSFailed, wrongName},
		"allow":                      {"url", "sslmode=allow", server.ca, runtimeconfig.SourceTLSFailed, wrongName},
		"disable":                    {"url", "sslmode=disable", server.ca, runtimeconfig.SourceTLSFailed, wrongName},
		"a parameter of Prisma":      {"url", "sslmode=verify-ca&schema=public", server.ca, runtimeconfig.SourceMisconfigured, "remove that parameter"},
	} {
		t.Run(name, func(t *testing.T) {
			queue := server.NewQueue(t, false)
			address, _, _ := strings.Cut(queue.Secret["url"], "?")
			queue.Secret = map[string]string{c.key: address + "?" + c.parameters, "root.crt": server.ca}
			queue.TLS = map[string]string{"ca.crt": c.ca}
			var reason, remedy string
			reader, err := newBed(t, queue, false).openReader()
			if err == nil {
				reader.Close()
			} else {
				reason, _, remedy = source.Diagnose(err)
			}
			if reason != c.reason || !strings.Contains(remedy, c.remedy) {
				t.Errorf("got %q and %q for %v, want %q and %q", reason, remedy, err, c.reason, c.remedy)
			}
		})
	}
}
