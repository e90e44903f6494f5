package goapi_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

// cutOffProducer has lost its database, but not its worker.
type cutOffProducer struct {
	*workpulling.Producer
	stop   func() error
	url    string // of the database, past the proxy
	proxy  *transporttest.Proxy
	starts atomic.Int64
}

const cutOffJobs = 5

// cutOff returns once the producer reports that it starts no job. Its worker has finished the first
// job since then, and had prefetched the others.
func cutOff(t *testing.T, server *postgrestest.Server) *cutOffProducer {
	t.Helper()
	database := server.Database(t)
	p := &cutOffProducer{url: server.URL(database), proxy: transporttest.NewProxy(t, server.Address())}
	options := quick(workpulling.PostgreSQL(postgrestest.URLAt(p.proxy.Address(), database)))
	options.Deadline = 2 * time.Second
	p.Producer, p.stop = newProducer(t, options)
	t.Cleanup(p.proxy.Thaw)
	for n := range cutOffJobs {
		store(t, p, fmt.Sprint(n))
	}
	finish := make(chan struct{})
	newWorker(t, func(ctx context.Context, _ workpulling.Delivery) error {
		p.starts.Add(1)
		select {
		case <-finish:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}, workpulling.WorkerOptions{
		Flows:        []workpulling.Flow{{Producer: p.Producer}},
		DrainTimeout: time.Millisecond, // a deposed producer never takes the outcome over
	})
	waitFor(t, "the worker holds every job", func() bool { return p.starts.Load() == 1 && stats(t, p.Producer).InFlight == cutOffJobs })

	p.proxy.Freeze()
	waitFor(t, "the producer says that it starts no job", func() bool {
		s := stats(t, p.Producer)
		return strings.Contains(s.QueueError, "no job starts") && s.InFlight == 1
	})
	close(finish)
	waitFor(t, "the running job has ended", func() bool { return stats(t, p.Producer).InFlight == 0 })
	equal(t, "waiting jobs", stats(t, p.Producer).Backlog, cutOffJobs-1)
	return p
}

func TestAProducerThatIsCutOffFromPostgreSQLStartsNoJob(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := postgrestest.Start(t)

	t.Run("until it learns that it is still the owner", func(t *testing.T) {
		t.Parallel()
		p := cutOff(t, server)
		p.proxy.Thaw()
		waitFor(t, "every job is confirmed", func() bool {
			s := stats(t, p.Producer)
			return s.Confirmed == cutOffJobs && s.QueueError == ""
		})
		equal(t, "starts", p.starts.Load(), cutOffJobs)
	})

	t.Run("while its successor runs them", func(t *testing.T) {
		t.Parallel()
		p := cutOff(t, server)
		successor, _ := newProducer(t, quick(workpulling.PostgreSQL(p.url)))
		newWorker(t, func(context.Context, workpulling.Delivery) error { return nil },
			workpulling.WorkerOptions{Flows: []workpulling.Flow{{Producer: successor}}})
		waitFor(t, "the successor has run every job", func() bool { return stats(t, successor).Confirmed == cutOffJobs })
		p.proxy.Thaw()
		waitFor(t, "the deposed producer has ended", func() bool {
			_, err := p.Stats(t.Context())
			return err != nil
		})
		wantError(t, p.stop(), queue.ErrFenced)
		equal(t, "starts", p.starts.Load(), 1)
	})
}
