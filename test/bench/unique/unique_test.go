package unique

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/testkit/testpostgres"
)

var (
	callers = flag.Int("callers", 32, "callers that submit at once")
	calls   = flag.Int("calls", 4000, "submissions of a round")
	names   = flag.Int("names", 8, "names that the callers share")
	rounds  = flag.Int("rounds", 3, "rounds of each system")
)

type args struct{ Number int }

func (args) Kind() string { return "index" }

type system struct {
	name   string
	submit func(args) error
	count  func() (int, error)
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// background runs a function until the benchmark ends.
func background(b *testing.B, run func(context.Context) error) {
	b.Helper()
	var group sync.WaitGroup
	group.Go(func() {
		if err := run(b.Context()); err != nil && b.Context().Err() == nil {
			b.Error(err)
		}
	})
	b.Cleanup(group.Wait)
}

// startFlow submits through a client, because only one process can be the producer, and any can insert into River.
func startFlow(b *testing.B, url string) system {
	b.Helper()
	secret := filepath.Join(b.TempDir(), "secret")
	producer, err := workpulling.NewProducer(workpulling.ProducerOptions{
		Flow: "bench", Queue: workpulling.PostgreSQL(url), Listen: "127.0.0.1:0", SharedSecret: secret,
	})
	must(b, err)
	background(b, producer.Run)
	client, err := workpulling.Dial(workpulling.Flow{Name: "bench", Address: producer.Address()},
		workpulling.ClientOptions{Identity: workpulling.SharedSecret(secret, "client")})
	must(b, err)
	background(b, client.Run)
	task := workpulling.NewTask("index", func(context.Context, args) (struct{}, error) { return struct{}{}, nil })
	return system{
		name: "the flow",
		submit: func(a args) error {
			_, err := task.Submit(b.Context(), client, a, workpulling.JobOptions{Unique: true})
			return err
		},
		count: func() (int, error) {
			stats, err := producer.Stats(b.Context())
			return stats.Backlog, err
		},
	}
}

func startRiver(b *testing.B, url string) system {
	b.Helper()
	config, err := pgxpool.ParseConfig(url)
	must(b, err)
	config.MaxConns = int32(*callers) // the default would make callers wait for each other's commits
	pool, err := pgxpool.NewWithConfig(b.Context(), config)
	must(b, err)
	b.Cleanup(pool.Close)
	driver, silent := riverpgxv5.New(pool), slog.New(slog.DiscardHandler)
	migrator, err := rivermigrate.New(driver, &rivermigrate.Config{Logger: silent})
	must(b, err)
	_, err = migrator.Migrate(b.Context(), rivermigrate.DirectionUp, nil)
	must(b, err)
	client, err := river.NewClient(driver, &river.Config{Logger: silent})
	must(b, err)
	return system{
		name: "River",
		submit: func(a args) error {
			_, err := client.Insert(b.Context(), a, &river.InsertOpts{UniqueOpts: river.UniqueOpts{ByArgs: true}})
			return err
		},
		count: func() (jobs int, err error) {
			err = pool.QueryRow(b.Context(), "SELECT count(*) FROM river_job").Scan(&jobs)
			return jobs, err
		},
	}
}

// measure returns the submissions a second of one round, whose arguments take turns among a number of values.
func (s system) measure(b *testing.B, round, values int) float64 {
	b.Helper()
	before, err := s.count()
	must(b, err)
	var next atomic.Int64
	var group sync.WaitGroup
	errs := make([]error, *callers)
	began := time.Now()
	for caller := range errs {
		group.Go(func() {
			for call := int(next.Add(1)); call <= *calls && errs[caller] == nil; call = int(next.Add(1)) {
				errs[caller] = s.submit(args{round*values + call%values})
			}
		})
	}
	group.Wait()
	rate := float64(*calls) / time.Since(began).Seconds()
	must(b, errors.Join(errs...))
	after, err := s.count()
	must(b, err)
	if want := min(values, *calls); after-before != want {
		b.Fatalf("%s stored %d jobs, want %d", s.name, after-before, want)
	}
	return rate
}

func spread(values []float64, digits int) string {
	slices.Sort(values)
	median := (values[len(values)/2] + values[(len(values)-1)/2]) / 2
	return fmt.Sprintf("%.*f (%.*f to %.*f)", digits, median, digits, values[0], digits, values[len(values)-1])
}

// compare returns the cells of a row: each system's rate, and their ratio.
func compare(b *testing.B, systems [2]system, values int) string {
	b.Helper()
	for _, s := range systems {
		s.measure(b, 0, values) // opens the connections
	}
	var rates [2][]float64
	var ratios []float64
	for round := range *rounds {
		for _, i := range []int{round % 2, 1 - round%2} {
			rates[i] = append(rates[i], systems[i].measure(b, round+1, values))
		}
		ratios = append(ratios, rates[0][round]/rates[1][round])
	}
	return fmt.Sprintf("%s | %s | %s", spread(rates[0], 0), spread(rates[1], 0), spread(ratios, 2))
}

func BenchmarkUniqueSubmissions(b *testing.B) {
	if min(*callers, *calls, *names, *rounds) < 1 {
		b.Fatal("-callers, -calls, -names and -rounds must be at least 1")
	}
	server := testpostgres.Start(b, "fsync=on", "synchronous_commit=on", fmt.Sprintf("max_connections=%d", 2**callers+50))
	start := func() [2]system {
		return [2]system{startFlow(b, server.URL(server.Database(b))), startRiver(b, server.URL(server.Database(b)))}
	}
	distinct, shared := compare(b, start(), *calls), compare(b, start(), *names)
	fmt.Printf(`| Unique submissions a second | Go API | River | Ratio |
|---|---|---|---|
| Distinct names | %s |
| %d names, equal arguments | %s |

`, distinct, *names, shared)
}
