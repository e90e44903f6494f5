package postgres_test

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit/migrationtest"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/postgres"
	progress "github.com/workpulling/workpulling/runtime/store"
)

func exports(t *testing.T, q *postgres.Queue, want migrationtest.Contents) {
	t.Helper()
	var got migrationtest.Contents
	must(t, q.Export(t.Context(), got.Read))
	if diff := cmp.Diff(want, got, cmp.Comparer(bytes.Equal)); diff != "" {
		t.Fatalf("the export (-want +got):\n%.3000s", diff)
	}
}

func TestAFlowMigratesAloneAndAnyProducerContinues(t *testing.T) {
	server := sharedServer(t)
	options := optionsAt(server.Address(), server.Database(t))
	otherOptions := options
	otherOptions.FlowUID = "other"
	before, after := migrationtest.Jobs(4800)
	other := opened(t, otherOptions)
	for _, q := range []*postgres.Queue{opened(t, options), other} {
		must(t, q.Import(t.Context(), before.Snapshot(), nil))
		must(t, postgres.MakeFormat5(t.Context(), q))
	}

	// Each producer dies in the second transaction that moves something.
	var rows []queue.Row
	var q *postgres.Queue
	var epoch queue.Epoch
	deaths := 0
	for ; epoch == 0; deaths++ {
		q = opened(t, options)
		ctx, cancel := context.WithCancel(t.Context())
		reports := 0
		ctx = progress.WithProgress(ctx, func(string) {
			if reports++; reports == 2 {
				cancel()
			}
		})
		var err error
		_, epoch, err = q.Load(ctx, "owner", func(row queue.Row) error { rows = append(rows, row); return nil })
		cancel()
		if !errors.Is(err, context.Canceled) {
			must(t, err)
		}
	}
	exports(t, q, after)
	exports(t, other, before)
	must(t, postgres.Exec(t.Context(), other, `SELECT 1 / count(*) FROM workpulling.flows WHERE uid = 'other' AND get_byte(secret, 32) = 5`))
	if _, totals, err := q.ListResults(t.Context(), queue.ResultInfo{}, 0); deaths < 4 || totals.Results != int64(len(after.Results)) || err != nil {
		t.Errorf("%d producers left %+v, error %v", deaths, totals, err)
	}

	apply(t, q, epoch, queue.Batch{Confirms: []queue.JobRef{rows[0].JobRef}})
	job, _, err := q.Inspect(t.Context(), rows[0].MessageID)
	if rows[0].Type != migrationtest.Type || job.Type != migrationtest.Type || err != nil {
		t.Errorf("a waiting job has the type %q, and %q once it is confirmed; error %v", rows[0].Type, job.Type, err)
	}
}

// BenchmarkMigration reports how long a million finished tasks keep a flow from loading. Run it with -benchtime 1x.
func BenchmarkMigration(b *testing.B) {
	server := ownServer(b)
	q := opened(b, optionsAt(server.Address(), server.Database(b)))
	before, _ := migrationtest.FinishedTasks(1_000_000)
	must(b, q.Import(b.Context(), before.Snapshot(), nil))
	must(b, postgres.MakeFormat5(b.Context(), q))
	logged := postgres.LoggedBytes(b.Context(), q)
	for b.Loop() {
		load(b, q)
	}
	b.ReportMetric(float64(postgres.LoggedBytes(b.Context(), q)-logged)/1e6, "WAL-MB")
}
