package transactions

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/source/outbox"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/runtest"
	"github.com/workpulling/workpulling/internal/testkit/testpostgres"
)

const (
	slots     = 8
	manifests = `apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: shop}
spec: {results: {}}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: shop}
spec:
  flows: [shop]
  concurrency: %d
  handler: {stream: {}}
  template: {spec: {containers: [{name: app, image: example.invalid/app, command: [%q, worker]}]}}
---
apiVersion: workpulling.dev/v1alpha1
kind: JobSource
metadata: {name: shop}
spec: {flow: shop, postgreSQL: {}, credentialsSecretRef: {name: db}}
---
apiVersion: v1
kind: Secret
metadata: {name: db}
stringData: {url: %q}
`
)

var startTime = workpulling.NewTask("start-time", func(context.Context, int) (time.Time, error) { return time.Now(), nil })

func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != "worker" {
		os.Exit(m.Run())
	}
	if err := workpulling.Serve(context.Background(), workpulling.Tasks(startTime)); err != nil {
		panic(err)
	}
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// system inserts a job in a transaction, and returns a function that waits for the time of its start.
type system struct {
	name   string
	pool   *pgxpool.Pool
	insert func(tx pgx.Tx) (started func() time.Time)
}

// commit submits one job, and returns a function that waits for its latency.
func (s system) commit(b *testing.B) func() time.Duration {
	b.Helper()
	tx, err := s.pool.Begin(b.Context())
	must(b, err)
	defer func() { _ = tx.Rollback(b.Context()) }() // after a failure, the pool could not close
	started := s.insert(tx)
	committing := time.Now()
	must(b, tx.Commit(b.Context()))
	return func() time.Duration { return started().Sub(committing) }
}

func connect(b *testing.B, url string) *pgxpool.Pool {
	b.Helper()
	pool, err := pgxpool.New(b.Context(), url)
	must(b, err)
	b.Cleanup(pool.Close)
	return pool
}

// startFlow starts a flow whose source connects to address, which leads to the server.
func startFlow(b *testing.B, name string, server *testpostgres.Server, address string) system {
	b.Helper()
	database := server.Database(b)
	pool, dir := connect(b, server.URL(database)), b.TempDir()
	_, err := pool.Exec(b.Context(), outbox.SQL("", ""))
	must(b, err)
	file, data := filepath.Join(dir, "flow.yaml"), filepath.Join(dir, "d")
	must(b, os.WriteFile(file, fmt.Appendf(nil, manifests, slots, os.Args[0], testpostgres.URLAt(address, database)), 0o600))
	run, err := testkit.StartLogged(exec.Command("../../../bin/workpulling", "run", "-f", file, "--data", data, "--listen", "none"), filepath.Join(dir, "log"))
	must(b, err)
	b.Cleanup(run.Kill)
	b.Setenv("WORKPULLING_INTAKE_SOCKET", runtest.Socket(data))
	client, err := workpulling.Connect(b.Context(), "shop")
	must(b, err)
	testkit.EventuallySucceeds(b, func() error { return pool.QueryRow(b.Context(), "SELECT FROM workpulling_outbox.flows").Scan() })
	return system{name: name, pool: pool, insert: func(tx pgx.Tx) func() time.Time {
		handle, err := startTime.Submit(b.Context(), workpulling.InTx(workpulling.Outbox{Flow: "shop", Client: client}, tx.Exec), 0)
		must(b, err)
		return func() time.Time {
			ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
			defer cancel()
			started, err := handle.Result(ctx)
			must(b, err)
			return started
		}
	}}
}

type riverArgs struct{ Number int }

func (riverArgs) Kind() string { return "start-time" }

func startRiver(b *testing.B, server *testpostgres.Server, address string) system {
	b.Helper()
	pool, silent := connect(b, testpostgres.URLAt(address, server.Database(b))), slog.New(slog.DiscardHandler)
	migrator, err := rivermigrate.New(riverpgxv5.New(pool), &rivermigrate.Config{Logger: silent})
	must(b, err)
	_, err = migrator.Migrate(b.Context(), rivermigrate.DirectionUp, nil)
	must(b, err)
	starts := make([]chan time.Time, 10_000)
	for i := range starts {
		starts[i] = make(chan time.Time, 1)
	}
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(_ context.Context, job *river.Job[riverArgs]) error {
		starts[job.Args.Number] <- time.Now()
		return nil
	}))
	client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{
		Logger: silent, Workers: workers, Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: slots}},
	})
	must(b, err)
	must(b, client.Start(b.Context()))
	b.Cleanup(func() { <-client.Stopped() })
	next := 0
	return system{name: "river", pool: pool, insert: func(tx pgx.Tx) func() time.Time {
		number := next
		next++
		_, err := client.InsertTx(b.Context(), tx, riverArgs{number}, nil)
		must(b, err)
		return func() time.Time { return <-starts[number] }
	}}
}

// measure commits a job to each system after each pause, and reports percentiles in milliseconds.
func measure(b *testing.B, systems []system, load string, jobs int, pause func() time.Duration) {
	b.Helper()
	pending := make([][]func() time.Duration, len(systems))
	for range jobs {
		<-time.After(pause())
		for i, s := range systems {
			pending[i] = append(pending[i], s.commit(b))
		}
	}
	for i, s := range systems {
		var latencies []time.Duration
		for _, latency := range pending[i] {
			latencies = append(latencies, latency())
		}
		slices.Sort(latencies)
		for _, percentile := range []int{50, 99} {
			b.ReportMetric(latencies[jobs*percentile/100].Seconds()*1000, load+"-"+s.name+"-p"+strconv.Itoa(percentile)+"-ms")
		}
	}
}

func BenchmarkCommitToStart(b *testing.B) {
	server := testpostgres.Start(b, "fsync=on", "synchronous_commit=on")
	systems := []system{
		startFlow(b, "ours", server, server.Address()), startFlow(b, "pooled", server, server.Pooler(b, 2)), startRiver(b, server, server.Address()),
	}
	for _, s := range systems {
		s.commit(b)() // waits until the system runs
	}
	// The pauses are random, so that no system's polling keeps in step with them.
	random := rand.New(rand.NewPCG(1, 1))
	measure(b, systems, "busy", 600, func() time.Duration { return time.Duration(random.ExpFloat64() * float64(100*time.Millisecond)) })
	measure(b, systems, "quiet", 7, func() time.Duration { return time.Minute + time.Duration(random.Int64N(int64(time.Second))) })
}
