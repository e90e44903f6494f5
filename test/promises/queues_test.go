package promises

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/queue/postgres"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

// backend is a type of queue.
type backend struct {
	name string
	// sample is how many scripts are played without flags, and long leaves them out of `make test`.
	sample    uint64
	long      bool
	hasOutbox bool
	// prepare runs before each script, on the real clock.
	prepare func(*testing.T) store
}

// store is the data of one script.
type store struct {
	// open is called at each start of the producer.
	open   func(context.Context) (queue.FeatureQueue, error)
	remove func()
	// outboxURL is empty without an outbox.
	outboxURL string
}

var backends = []backend{
	{name: "memory", sample: 150, prepare: prepareMemory},
	{name: "local", sample: 5, long: true, prepare: prepareLocal},
	{name: "postgres", sample: 2, long: true, hasOutbox: true, prepare: preparePostgres()},
}

// keptQueue lets a Memory queue outlive its producer.
type keptQueue struct{ queue.FeatureQueue }

func (keptQueue) Close() error { return nil }

func prepareMemory(*testing.T) store {
	var kept keptQueue
	open := func(context.Context) (_ queue.FeatureQueue, err error) {
		if kept.FeatureQueue == nil {
			kept.FeatureQueue, err = memory.New(memory.Options{DeduplicationWindow: idWindow})
		}
		return kept, err
	}
	return store{open: open, remove: func() {}}
}

func prepareLocal(t *testing.T) store {
	dir := t.TempDir()
	open := func(ctx context.Context) (queue.FeatureQueue, error) {
		return local.Open(ctx, local.Options{Dir: dir, FlowUID: flowName, DeduplicationWindow: idWindow})
	}
	return store{open: open, remove: func() { must(t, os.RemoveAll(dir)) }}
}

// preparePostgres gives the scripts of a test one database. The fake clock stands still while a
// goroutine waits for the server, so a slow server causes no timeout.
func preparePostgres() func(*testing.T) store {
	urls := map[*testing.T]string{}
	return func(t *testing.T) store {
		if urls[t] == "" {
			server := postgrestest.Shared(t)
			database := server.Database(t)
			urls[t] = server.URL(database)
			createOutbox(t, server, database)
		}
		options := postgres.Options{ConnString: urls[t], FlowUID: rand.Text(), DeduplicationWindow: idWindow, Clock: time.Now}
		open := func(ctx context.Context) (queue.FeatureQueue, error) { return postgres.New(ctx, options) }
		return store{open: open, remove: func() {}, outboxURL: urls[t]}
	}
}

// queueFaults are set by steps.
type queueFaults struct {
	// loseAnswer fails the next write after it has taken effect.
	loseAnswer atomic.Bool
	// full refuses what needs room, as a full volume does.
	full atomic.Bool
}

// watchedQueue injects the faults, and notes each job that is stored.
type watchedQueue struct {
	queue.FeatureQueue
	faults  *queueFaults
	history *history
}

func (q watchedQueue) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	if len(batch.Stores) > 0 && q.faults.full.Load() {
		return queue.Result{}, queue.ErrFull
	}
	result, err := q.FeatureQueue.Apply(ctx, epoch, batch)
	for i, stored := range result.Stores {
		if stored.Verdict == protocol.StoredNew {
			q.history.noteWrite(batch.Stores[i].Job, batch.Stores[i].Schedule)
		}
	}
	if q.faults.loseAnswer.Swap(false) {
		return queue.Result{}, errors.New("the answer was lost")
	}
	return result, err
}

func (q watchedQueue) WriteMetadata(ctx context.Context, epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error {
	for _, change := range changes {
		if len(change.Value) > 0 && q.faults.full.Load() {
			return queue.ErrFull
		}
	}
	return q.FeatureQueue.WriteMetadata(ctx, epoch, changes, callbacks)
}

// HasRoom implements queue.Roomy.
func (q watchedQueue) HasRoom(context.Context, queue.Epoch) error {
	if q.faults.full.Load() {
		return queue.ErrFull
	}
	return nil
}
