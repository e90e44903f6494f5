//go:build crash && linux

package crash

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit/migrationtest"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
	"github.com/workpulling/workpulling/runtime/store"
	"github.com/workpulling/workpulling/test/seeds"
)

// poweredQueue is a Local queue on a disk whose power can be cut.
type poweredQueue struct {
	*local.Queue
	t      *testing.T
	disk   *loopDisk
	random *rand.Rand
}

func newPoweredQueue(t *testing.T) *poweredQueue {
	t.Helper()
	q := &poweredQueue{t: t, disk: newLoopDisk(t), random: rand.New(rand.NewPCG(seeds.New(t), 0))}
	q.disk.mountAt(t, filepath.Join(t.TempDir(), "volume"))
	q.open()
	t.Cleanup(func() { _ = q.Close() })
	return q
}

func (q *poweredQueue) must(err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q *poweredQueue) open() {
	var err error
	q.Queue, err = local.Open(q.t.Context(), local.Options{Dir: filepath.Join(q.disk.dir, "queue"), FlowUID: "flow", DeduplicationWindow: time.Hour})
	q.must(err)
}

func (q *poweredQueue) load(ctx context.Context) (queue.State, queue.Epoch, error) {
	return q.Load(ctx, "owner", func(queue.Row) error { return nil })
}

// losePowerDuring cuts the power at a random moment within limit, and opens the queue again once work has returned.
func (q *poweredQueue) losePowerDuring(limit time.Duration, work func()) {
	cut := make(chan error, 1)
	time.AfterFunc(time.Duration(q.random.Int64N(int64(limit))), func() { cut <- q.disk.shutDown() })
	work()
	q.must(<-cut)
	_ = q.Close()
	q.must(q.disk.unmount(q.t.Context()))
	q.must(q.disk.mount())
	_, err := checkTree(filepath.Join(q.disk.dir, "queue", "queue.db"))
	q.must(err)
	q.open()
}

func TestEachAcknowledgedResultSurvivesPowerLoss(t *testing.T) {
	const losses, maxJobs, jobsPerCommit = 20, 1000, 10
	q := newPoweredQueue(t)
	bodyOf := func(seq int64) []byte { return bytes.Repeat([]byte{byte(seq)}, 1+int(seq%8)*400) } // in the entry, or apart
	var acknowledged []queue.JobRef
	for range losses {
		state, epoch, err := q.load(t.Context())
		q.must(err)
		q.losePowerDuring(150*time.Millisecond, func() {
			for cursor := state.Cursor; err == nil && cursor < state.Cursor+maxJobs; cursor += jobsPerCommit {
				batch := queue.Batch{Cursor: cursor}
				for seq := cursor + 1; seq <= cursor+jobsPerCommit; seq++ {
					ref := queue.JobRef{MessageID: fmt.Sprint(seq), StoreSeq: seq}
					batch.Stores = append(batch.Stores, queue.StoreRequest{Job: protocol.Job{MessageID: ref.MessageID, Payload: []byte("x")}})
					batch.Confirms = append(batch.Confirms, ref)
					batch.Results = append(batch.Results, queue.JobResult{JobRef: ref, Body: bodyOf(seq)})
				}
				if _, err = q.Apply(t.Context(), epoch, batch); err == nil {
					acknowledged = append(acknowledged, batch.Confirms...)
				}
			}
		})
	}
	for _, ref := range acknowledged {
		result, _, err := q.ReadResult(t.Context(), ref.MessageID)
		if err != nil || result.JobRef != ref || !bytes.Equal(result.Body, bodyOf(ref.StoreSeq)) {
			t.Fatalf("the result of %v is %v with %d bytes, error %v", ref, result.JobRef, len(result.Body), err)
		}
	}
	t.Logf("%d results survived %d power losses", len(acknowledged), losses)
	if len(acknowledged) < losses*jobsPerCommit {
		t.Error("hardly any job was confirmed")
	}
}

func TestAMigrationSurvivesPowerLoss(t *testing.T) {
	q := newPoweredQueue(t)
	before, after := migrationtest.Jobs(40_000)
	q.must(q.Import(t.Context(), before.Snapshot(), nil))
	interrupted := 0
	for limit, migrated := 100*time.Millisecond, false; !migrated; limit += 20 * time.Millisecond {
		q.losePowerDuring(limit, func() {
			progressed := false
			_, _, err := q.load(store.WithProgress(t.Context(), func(string) { progressed = true }))
			migrated = err == nil
			if progressed && !migrated {
				interrupted++
			}
		})
	}
	var got migrationtest.Contents
	q.must(q.Export(t.Context(), got.Read))
	if diff := cmp.Diff(after, got, cmp.Comparer(bytes.Equal)); diff != "" {
		t.Errorf("the export (-want +got):\n%.3000s", diff)
	}
	t.Logf("the migration was interrupted %d times", interrupted)
	if interrupted == 0 {
		t.Error("no power loss hit the migration")
	}
}
