package sources

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

func TestTheBacklogStaysInTheBroker(t *testing.T) {
	for name, c := range map[string]struct {
		attributes map[string]string
		outcome    error
	}{
		"delayed jobs":                 {attributes: map[string]string{"workpulling-delay": "1h"}},
		"dead letters":                 {outcome: workpulling.Reject(errors.New("bad"))},
		"a key behind its dead letter": {map[string]string{"workpulling-key": "a"}, workpulling.Reject(errors.New("bad"))},
	} {
		t.Run(name, func(t *testing.T) {
			b, q := newMemoryBed(t, true)
			messages := numbered(0, 100, 0)
			for i := range messages {
				messages[i].Attributes = c.attributes
			}
			b.publish(messages...)
			loop := b.newLoop("first")
			b.start(loop.Run)
			b.startWorker(2, func(context.Context) error { return c.outcome })
			for _, limit := range []int{20, 30} { // the second producer must count what the first has stored
				b.configure(func(d *runtimeconfig.Producer) { d.Sources[0].MaxJobs = limit })
				stop := b.startProducer()
				b.awaitDepth(int64(100 - limit))
				b.until("a blocked source that asks for no slot", func() bool {
					return flowstate.Flow{}.ReadAheadBlocked(b.status()).Found() && loop.Status().GetJobs().GetReadAheadBlocked() && b.stats().WantedSlots == 0
				})
				stop()
				if waiting, _ := q.counts(); waiting != 100-limit {
					t.Errorf("with a limit of %d, the broker has %d messages", limit, waiting)
				}
			}
		})
	}
}

func TestASourceWithoutAProducerStaysConnected(t *testing.T) {
	b, q := newMemoryBed(t, false)
	b.publish(numbered(0, 5, 0)...)
	loop := b.newLoop("first")
	b.start(loop.Run)
	b.until("a depth from the standby connection", func() bool { return loop.Status().GetDepth() == 5 })
	if _, opened := q.counts(); opened > 0 {
		t.Error("the source reads without a producer")
	}
	b.startProducer()
	b.startWorker(1, nil)
	b.awaitJobs(5)
}

func TestEachConnectionKnowsTheConsumerOfThePrevious(t *testing.T) {
	b, _ := newMemoryBed(t, false)
	b.queue.Document.UsedConsumer = "S/old"
	var knewOld atomic.Bool
	b.open = func(_ context.Context, settings source.Settings) (source.Reader, error) {
		if settings.Standby || settings.UsedConsumer == "S/new" {
			return nil, source.ErrConsumerLost
		}
		knewOld.Store(settings.UsedConsumer == "S/old")
		settings.NoteConsumer(source.Consumer{Name: "S/new", Created: true, Pending: 7})
		return nil, source.ErrReopen
	}
	b.startAll()
	b.awaitReason(runtimeconfig.SourceConsumerLost)
	if c := b.status().GetConsumer(); !knewOld.Load() || c.GetName() != "S/new" || c.GetInitialMessages() != 7 {
		t.Errorf("the consumer is %v; the first connection knew the document's: %t", c, knewOld.Load())
	}
}

func TestASourceSharesAFullBacklogWithDirectJobs(t *testing.T) {
	b, _ := newMemoryBed(t, false)
	b.configure(func(d *runtimeconfig.Producer) { d.BacklogJobs = 20 })
	b.startProducer()
	client, err := workpulling.Dial(workpulling.Flow{Address: b.address}, workpulling.ClientOptions{
		Identity: workpulling.SharedSecret(identityDir(b.dir), "batch"), StopGrace: time.Millisecond,
	})
	must(t, err)
	b.start(func(ctx context.Context) { _ = client.Run(ctx) })
	b.start(func(ctx context.Context) {
		for n := 0; ctx.Err() == nil; n++ {
			_, _ = client.SubmitAsync(ctx, workpulling.Job{ID: strconv.Itoa(n), Payload: []byte("direct")})
		}
	})
	b.until("a full backlog", func() bool { return b.stats().BacklogFull })
	b.publish(numbered(0, 6, 0)...)
	b.startSource("first")
	b.startWorker(2, func(context.Context) error {
		<-time.After(20 * time.Millisecond)
		return nil
	})
	b.until("all messages stored", func() bool { return b.status().GetStoredTotal() == 6 })
}
