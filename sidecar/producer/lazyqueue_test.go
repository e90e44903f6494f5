package producer

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/queue/queuetest"
	"github.com/workpulling/workpulling/runtime/store"
)

// busy is a back-end that has a slow operation under way: closing it takes until that ends.
type busy struct {
	queue.FeatureQueue
	closing, end chan struct{}
}

func (b *busy) Close() error {
	close(b.closing)
	<-b.end
	return b.FeatureQueue.Close()
}

// A connection string that changes while an operation hangs in the former database holds up nobody who goes to the new one.
func TestAFormerBackEndThatIsBusyHoldsUpNobody(t *testing.T) {
	former := &busy{closing: make(chan struct{}), end: make(chan struct{})}
	version := "1"
	q := newLazyQueue(func(context.Context, time.Duration) (queue.FeatureQueue, error) {
		back, err := memory.New(memory.Options{})
		if version == "1" {
			former.FeatureQueue = back
			return former, err
		}
		return back, err
	})
	q.version = func() string { return version }
	if _, err := q.ensureOpen(t.Context()); err != nil {
		t.Fatal(err)
	}
	version = "2"
	opened := make(chan error, 1)
	go func() {
		_, err := q.ensureOpen(t.Context())
		opened <- err
	}()
	<-former.closing
	looked := make(chan error, 1)
	go func() {
		_, _, err := q.Lookup(t.Context(), "a")
		looked <- err
	}()
	select {
	case err := <-looked:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Error("a look-up waits for the former back-end")
	}
	close(former.end)
	if err := <-opened; err != nil {
		t.Error(err)
	}
	if err := q.Close(); err != nil {
		t.Error(err)
	}
}

type fullQueue struct{ queue.FeatureQueue }

func (fullQueue) HasRoom(context.Context, queue.Epoch) error { return queue.ErrFull }

func TestVolumeForwardsHasRoom(t *testing.T) {
	for name, test := range map[string]struct {
		back queue.FeatureQueue
		want error
	}{
		"with the method": {fullQueue{}, queue.ErrFull},
		"without it":      {&busy{}, errors.ErrUnsupported},
		"not open":        {nil, errNotOpen},
	} {
		q := newLazyQueue(nil)
		q.back = test.back
		if err := q.HasRoom(t.Context(), 1); !errors.Is(err, test.want) {
			t.Errorf("%s: error %v, want %v", name, err, test.want)
		}
	}
}

// The layers are those of a running sidecar: the endpoint's adapter, boundedQueue and lazyQueue.
func TestContractThroughTheWrappers(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	t.Parallel()
	bounds := newMemoryBounds(Options{MemoryLimit: ample})
	queuetest.Run(t, queuetest.Backend{Volatile: true, New: func(t testing.TB, options queuetest.Options) queuetest.Place {
		return queuetest.Place{Open: func(string) (queue.WorkQueue, error) {
			lazy := newLazyQueue(func(_ context.Context, window time.Duration) (queue.FeatureQueue, error) {
				return memory.New(memory.Options{DeduplicationWindow: window, Clock: options.Clock})
			})
			q := store.From(bounds.bound(lazy, runtimeconfig.Producer{QueueType: queueMemory}, nil))
			q.SetTimeout(time.Minute)
			q.SetDeduplicationWindow(options.DeduplicationWindow)
			_, err := lazy.ensureOpen(t.Context())
			return struct{ queue.FeatureQueue }{q}, err // hides the methods of durable queues from the suite
		}}
	}})
}
