package sources

import (
	"context"
	"errors"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/runtime/sharedsecret"
	"github.com/workpulling/workpulling/runtime/transport"
)

// memoryQueue is a broker and its only Reader.
type memoryQueue struct {
	mu            sync.Mutex
	waiting, held []source.Message
	next, opened  int
	failAcks      int
	hidesDepth    bool
}

func newMemoryBed(t *testing.T, strict bool) (*bed, *memoryQueue) {
	t.Parallel()
	q := &memoryQueue{}
	b := newBed(t, brokerQueue{Publish: q.publish}, strict)
	b.open = func(_ context.Context, settings source.Settings) (source.Reader, error) {
		if !settings.Standby {
			q.locked(func() { q.opened++ })
		}
		return q, nil
	}
	return b, q
}

func (q *memoryQueue) locked(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f()
}

func (q *memoryQueue) counts() (waiting, opened int) {
	q.locked(func() { waiting, opened = len(q.waiting), q.opened })
	return waiting, opened
}

func (q *memoryQueue) publish(messages []outgoing) error {
	q.locked(func() {
		for _, m := range messages {
			q.next++
			q.waiting = append(q.waiting, source.Message{ID: strconv.Itoa(q.next), Key: m.Key, Attributes: m.Attributes, Body: m.Body})
		}
	})
	return nil
}

func (q *memoryQueue) Receive(_ context.Context, limit source.Limit) (messages []source.Message, _ error) {
	q.locked(func() {
		n := min(limit.Messages, len(q.waiting))
		messages, q.waiting = q.waiting[:n:n], q.waiting[n:]
		q.held = append(q.held, messages...)
	})
	if len(messages) == 0 {
		<-time.After(20 * time.Millisecond)
	}
	return messages, nil
}

func (q *memoryQueue) Ack(_ context.Context, messages []source.Message) (err error) {
	q.locked(func() {
		if q.failAcks--; q.failAcks >= 0 {
			err = errors.New("the connection broke")
			return
		}
		for _, m := range messages {
			q.held = slices.DeleteFunc(q.held, func(held source.Message) bool { return held.ID == m.ID })
		}
	})
	return err
}

func (*memoryQueue) Keep(context.Context, []source.Message) error { return nil }

func (*memoryQueue) SetAside(context.Context, source.Message, string) error { return nil }

func (q *memoryQueue) Depth(context.Context) (source.Depth, error) {
	waiting, _ := q.counts()
	return source.Depth{Known: !q.hidesDepth, Waiting: int64(waiting)}, nil
}

func (q *memoryQueue) Close() {
	q.locked(func() { q.waiting, q.held = append(q.held, q.waiting...), nil })
}

func TestFailedAcknowledgementStoresNothingTwice(t *testing.T) {
	b, q := newMemoryBed(t, true)
	q.failAcks = 2
	// Without a window, the queue remembers an id only until its StoredAck.
	b.configure(func(d *runtimeconfig.Producer) { d.DeduplicationSec = 0 })
	b.publish(numbered(0, 40, 3)...)
	b.startAll()
	b.awaitDepth(0)
	checkNumbered(t, b.awaitJobs(40), 40, 3)
}

func TestSourceReadsTwoJobsAheadForEachSlot(t *testing.T) {
	b, _ := newMemoryBed(t, false)
	b.publish(numbered(0, 100, 0)...)
	b.startProducer()
	b.startWorker(3, func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	})
	b.startSource("first")
	b.awaitDepth(100 - 3 - 6)
	b.configure(func(d *runtimeconfig.Producer) { d.MaxConcurrency = 20 })
	b.until("as many slots as the limit allows", func() bool { return b.stats().WantedSlots == 20 })
	if n := b.stats().Accepted; n != 9 {
		t.Errorf("%d jobs are stored, want 9", n)
	}
}

func TestSourceReadsPastJobsThatCannotStart(t *testing.T) {
	b, _ := newMemoryBed(t, true)
	messages := numbered(0, 41, 0)
	for i := range 20 {
		messages[i].Attributes = map[string]string{"workpulling-delay": "1h"}
		messages[20+i].Key = "behind-a-scheduled-job"
	}
	messages[19].Key = messages[20].Key
	b.publish(messages...)
	b.startAll()
	if job := b.awaitJobs(1)[0]; string(job.Payload) != "40" {
		t.Errorf("message %s ran, want the last", job.Payload)
	}
}

func TestSourceReadsNothingWhileItMayNot(t *testing.T) {
	for name, c := range map[string]struct {
		edit   func(*bed)
		reason string
	}{
		"Memory flow":      {func(b *bed) { b.flow.QueueType = "Memory" }, runtimeconfig.SourceFlowNotDurable},
		"suspended flow":   {func(b *bed) { b.flow.Intake = runtimeconfig.IntakeSuspended }, runtimeconfig.SourcePaused},
		"draining flow":    {func(b *bed) { b.flow.Intake = runtimeconfig.IntakeDraining }, runtimeconfig.SourcePaused},
		"suspended source": {func(b *bed) { b.queue.Document.Suspended = true }, runtimeconfig.SourcePaused},
		"missing Secret":   {func(b *bed) { b.queue.Document.CASecret = "broker-ca" }, runtimeconfig.SourceSecretMissing},
	} {
		t.Run(name, func(t *testing.T) {
			b, q := newMemoryBed(t, false)
			b.configure(func(*runtimeconfig.Producer) { c.edit(b) })
			b.publish(numbered(0, 5, 0)...)
			b.startAll()
			b.awaitReason(c.reason)
			if waiting, _ := q.counts(); waiting != 5 || b.stats().WantedSlots != 0 {
				t.Errorf("%d of 5 messages are left, and the flow wants %d slots", waiting, b.stats().WantedSlots)
			}
		})
	}
}

func TestUnknownDepthIsNotZero(t *testing.T) {
	b, q := newMemoryBed(t, false)
	q.hidesDepth = true
	b.publish(numbered(0, 5, 0)...)
	b.startProducer()
	b.startSource("first")
	b.awaitReason(runtimeconfig.SourceReading)
	b.until("a job that wakes the pool", func() bool { return b.stats().WantedSlots == 1 })
	if status := b.status(); status.Depth != nil {
		t.Errorf("the depth is %d, want unknown", status.GetDepth())
	}
}

func TestSourceReconnectsWhenItsSecretChanges(t *testing.T) {
	b, q := newMemoryBed(t, false)
	b.startAll()
	b.awaitReason(runtimeconfig.SourceReading)
	b.mount(runtimeconfig.SourceSecretDir, map[string]string{"password": "rotated"})
	b.until("a second connection", func() bool {
		_, opened := q.counts()
		return opened == 2
	})
}

func TestSourceReadsNothingWithoutAGrant(t *testing.T) {
	b, q := newMemoryBed(t, false)
	secure, err := sharedsecret.Dir(identityDir(b.dir)).ServerTLS()
	must(t, err)
	listener, err := net.Listen("tcp", b.address)
	must(t, err)
	server := transport.NewServer(secure) // without the service Sources
	defer server.Stop()
	go func() { _ = server.Serve(listener) }()
	loop := b.newLoop("first")
	b.start(loop.Run)
	b.until("the reason", func() bool { return loop.Status().GetReason() == runtimeconfig.SourceProducerUnreachable })
	if _, opened := q.counts(); opened > 0 {
		t.Error("the source connected to the broker in order to read")
	}
}

func TestOnlySourcesLinkBrokerClients(t *testing.T) {
	const module = "github.com/workpulling/workpulling"
	out, err := exec.Command("go", "list", "-deps", module, module+"/client",
		module+"/cmd/sidecar", module+"/cmd/operator", module+"/cmd/scaler", module+"/cmd/prestop").Output()
	must(t, err)
	for linked := range strings.FieldsSeq(string(out)) {
		for _, client := range []string{"github.com/nats-io/", "github.com/rabbitmq/", "github.com/Azure/go-amqp", "github.com/aws/", module + "/internal/source/"} {
			if strings.HasPrefix(linked, client) {
				t.Errorf("%s is linked", linked)
			}
		}
	}
}
