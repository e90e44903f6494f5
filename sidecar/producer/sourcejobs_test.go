package producer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/sidecar/producer/internal/sourcejobs"
)

// randomWrites changes a queue in every way that can add or remove a source's job.
type randomWrites struct {
	t      *testing.T
	random *rand.Rand
	back   queue.FeatureQueue
	lazy   *lazyQueue
	epoch  queue.Epoch
	refs   []queue.JobRef
}

func (w *randomWrites) load() {
	var err error
	if _, w.epoch, err = w.lazy.Load(w.t.Context(), "owner", func(queue.Row) error { return nil }); err != nil {
		w.t.Fatal(err)
	}
}

// write makes one change. Half of them are first made behind the tally, as if the answer were lost.
func (w *randomWrites) write() {
	ctx, batch := w.t.Context(), queue.Batch{Cursor: int64(len(w.refs))}
	ref, kind := queue.JobRef{}, 0
	if len(w.refs) > 0 {
		ref, kind = w.refs[w.random.IntN(len(w.refs))], w.random.IntN(9)
	}
	change := func(q queue.FeatureQueue) (err error) { _, err = q.Apply(ctx, w.epoch, batch); return err }
	switch kind {
	case 0, 1:
		id := fmt.Sprintf([]string{"inbox|7|%024x", "inbox|a|b|%024x+", "other|7|%024x", "direct-%d"}[w.random.IntN(4)], len(w.refs))
		batch.Stores = []queue.StoreRequest{{Job: protocol.Job{MessageID: id, Payload: []byte("x")}}}
		w.refs = append(w.refs, queue.JobRef{MessageID: id, StoreSeq: batch.Cursor + 1})
	case 2:
		batch.Confirms = []queue.JobRef{ref}
	case 3:
		batch.Cancels = []queue.Cancel{{JobRef: ref, Final: w.random.IntN(2) == 0}}
	case 4:
		change = func(q queue.FeatureQueue) error { return q.Drop(ctx, w.epoch, ref, "test") }
	case 5:
		change = func(q queue.FeatureQueue) (err error) { _, err = q.Redrive(ctx, w.epoch, ref, "test"); return err }
	default:
		batch.DeadLetters = []queue.DeadLetterRequest{{JobRef: ref, Reason: "test"}}
	}
	for _, q := range []queue.FeatureQueue{w.back, w.lazy}[w.random.IntN(2):] {
		if err := change(q); err != nil && !errors.Is(err, queue.ErrNotFound) {
			w.t.Fatal(err)
		}
	}
}

// counts asks the queue about each job of the source inbox.
func (w *randomWrites) counts() (counts sourcejobs.Counts) {
	for _, ref := range w.refs {
		switch state, _, err := w.back.Lookup(w.t.Context(), ref.MessageID); {
		case err != nil:
			w.t.Fatal(err)
		case !strings.HasPrefix(ref.MessageID, "inbox|"):
		case state.Status == queue.StatusStored:
			counts.Unfinished++
		case state.Status == queue.StatusDeadLettered:
			counts.DeadLetters++
		}
	}
	return counts
}

func TestASourcesJobsAreCountedAsTheQueueHasThem(t *testing.T) {
	for seed := range uint64(50) {
		back, err := memory.New(memory.Options{})
		if err != nil {
			t.Fatal(err)
		}
		w := &randomWrites{t: t, random: rand.New(rand.NewPCG(seed, 0)), back: back}
		w.lazy = newLazyQueue(func(context.Context, time.Duration) (queue.FeatureQueue, error) { return back, nil })
		for round := range 8 {
			w.load()
			err := w.lazy.currentTally().ReadDeadLetters(func(after int64) ([]queue.DeadLetter, error) {
				w.write()
				defer w.write() // the page is out of date when it arrives
				return back.ListDeadLetters(t.Context(), after, 2)
			})
			for range 30 {
				w.write()
			}
			if diff := cmp.Diff(w.counts(), w.lazy.currentTally().Of("inbox")); diff != "" || err != nil {
				t.Fatalf("seed %d, round %d: error %v, counts (-want +got):\n%s", seed, round, err, diff)
			}
		}
	}
}
