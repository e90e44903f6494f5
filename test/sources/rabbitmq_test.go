//go:build sources

package sources

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/test/rabbitserver"
)

func TestRabbitMQ(t *testing.T) {
	broker := startRabbitMQ(t)
	t.Run("Conformance", func(t *testing.T) { conform(t, broker) })
	t.Run("Queues", func(t *testing.T) {
		runWith(t, broker, map[string]func(*testing.T, *rabbitBroker){
			"OutlastsADeliveryLimit":           rabbitOutlastsADeliveryLimit,
			"FindsMessagesReturnedByAnother":   rabbitFindsMessagesReturnedByAnother,
			"RefusesToShareAStrictQueue":       rabbitRefusesToShareAStrictQueue,
			"RefusesQueuesThatLoseMessages":    rabbitRefusesQueuesThatLoseMessages,
			"SharesAQueueWithAnOldConsumer":    rabbitSharesAQueueWithAnOldConsumer,
			"ReadsAClassicQueueWithReusedIDs":  rabbitReadsAClassicQueueWithReusedIDs,
			"TriesASetAsideMessageAgain":       rabbitTriesASetAsideMessageAgain,
			"NeedsOnlyTheDocumentedPermission": rabbitNeedsOnlyTheDocumentedPermission,
			"KeepsUnreadQueuesFromExpiring":    rabbitKeepsUnreadQueuesFromExpiring,
			"ReportsAFailingRenewal":           rabbitReportsAFailingRenewal,
			"StandsByWithoutDisturbing":        rabbitStandsByWithoutDisturbing,
			"ReportsAPrivilegedConsumer":       rabbitReportsAPrivilegedConsumer,
			"RunsRepeatedIDs":                  rabbitRunsRepeatedIDs,
			"MarksOnlyFirstDeliveries":         rabbitMarksOnlyFirstDeliveries,
			"ReportsAQueueWithoutALeader":      rabbitReportsAQueueWithoutALeader,
		})
	})
	// These disturb the whole server.
	t.Run("AvoidsTheConsumerTimeout", func(t *testing.T) { rabbitAvoidsTheConsumerTimeout(t, broker) })
	t.Run("ReadsDuringAnAlarm", func(t *testing.T) { rabbitReadsDuringAnAlarm(t, broker) })
	t.Run("HealsAfterAnOutage", func(t *testing.T) { rabbitHealsAfterAnOutage(t, broker) })
	t.Run("Memory", func(t *testing.T) { stayWithinMemory(t, broker, 1<<20, 100) })
	t.Run("Kills", func(t *testing.T) { survive(t, broker, true) })
}

func (b *bed) rabbitQueue() string { return b.queue.Document.RabbitMQ.Queue }

func rabbitOutlastsADeliveryLimit(t *testing.T, broker *rabbitBroker) {
	b := newBed(t, broker.newQueue(t, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 1}), true)
	b.publish(numbered(0, 60, 1)...)
	// The queue of returned messages must also outlast RabbitMQ 4's default limit of 20.
	for _, held := range slices.Repeat([]int{40, 24, 48, 2, 60, 60}, 4) {
		reader, err := b.openReader()
		must(t, err)
		checkInOrder(t, b.receive(reader, held, 3))
		reader.Close()
	}
	b.startAll()
	checkNumbered(t, b.awaitJobs(60), 60, 1)
	b.checkLeft(0)
}

func rabbitFindsMessagesReturnedByAnother(t *testing.T, broker *rabbitBroker) {
	b := newBed(t, broker.NewQueue(t, false), false)
	b.startAll()
	b.awaitReason(runtimeconfig.SourceReading)
	must(t, broker.publish("workpulling.returned."+b.rabbitQueue(), amqp.Publishing{Body: []byte("0")}))
	b.awaitJobs(1)
}

func rabbitRefusesToShareAStrictQueue(t *testing.T, broker *rabbitBroker) {
	b := newBed(t, broker.NewQueue(t, true), true)
	b.publish(numbered(0, 5, 1)...)
	predecessor, err := b.openReader()
	must(t, err)
	b.receive(predecessor, 2, 1)
	b.startAll()
	b.awaitReason(runtimeconfig.SourceMisconfigured)
	predecessor.Close()
	checkNumbered(t, b.awaitJobs(5), 5, 1)
}

func rabbitRefusesQueuesThatLoseMessages(t *testing.T, broker *rabbitBroker) {
	const limited = "limited"
	must(t, broker.Control(t.Context(), "add_user", limited, rabbitserver.Password))
	must(t, broker.Control(t.Context(), "set_permissions", limited, `^workpulling\.`, `^amq\.default$`, ".*"))
	for name, c := range map[string]struct {
		user, kind          string
		durable, autoDelete bool
		refusal             string
	}{
		"auto-delete":               {rabbitserver.Username, "classic", true, true, "the queue is auto-delete"},
		"transient auto-delete":     {rabbitserver.Username, "classic", false, true, "the queue is auto-delete"},
		"stream":                    {rabbitserver.Username, "stream", true, false, "the queue is a stream"},
		"transient":                 {rabbitserver.Username, "classic", false, false, ""},
		"auto-delete, no configure": {limited, "classic", true, true, "the configure permission"},
		"stream, no configure":      {limited, "stream", true, false, "the queue is a stream"},
		"quorum, no configure":      {limited, "quorum", true, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBed(t, broker.newQueue(t, nil), false)
			must(t, b.queue.Delete())
			must(t, broker.use(func(channel *amqp.Channel) error {
				_, err := channel.QueueDeclare(b.rabbitQueue(), c.durable, c.autoDelete, false, false, amqp.Table{"x-queue-type": c.kind})
				return err
			}))
			b.mount(runtimeconfig.SourceSecretDir, map[string]string{"username": c.user})
			b.publish(numbered(0, 3, 0)...)
			b.startAll()
			if c.refusal == "" {
				checkNumbered(t, b.awaitJobs(3), 3, 0)
				return
			}
			b.awaitReason(runtimeconfig.SourceMisconfigured)
			if message := b.status().GetMessage(); !strings.Contains(message, c.refusal) {
				t.Errorf("the message is %q, want one with %q", message, c.refusal)
			}
			b.until("all messages in the queue", func() bool { return broker.ready(b.rabbitQueue()) == 3 })
		})
	}
	// The check relies on this to create no queue.
	err := broker.use(func(channel *amqp.Channel) error {
		_, err := channel.QueueDeclare("missing", true, false, false, false, amqp.Table{"x-message-ttl": int32(-1)})
		return err
	})
	if err == nil || broker.ready("missing") != -1 {
		t.Errorf("a declaration with an invalid argument created a queue, with the error %v", err)
	}
}

func rabbitSharesAQueueWithAnOldConsumer(t *testing.T, broker *rabbitBroker) {
	const total, batch = 1000, 20
	b := newBed(t, broker.NewQueue(t, false), false)
	b.startAll()
	b.awaitReason(runtimeconfig.SourceReading)
	must(t, broker.use(func(channel *amqp.Channel) error {
		must(t, channel.Qos(1, 0, false))
		deliveries, err := channel.Consume(b.rabbitQueue(), "", false, false, false, false, nil)
		var consumed atomic.Int64
		go func() {
			for d := range deliveries {
				consumed.Add(1)
				_ = d.Ack(false)
			}
		}()
		for next := 0; next < total; next += batch {
			b.publish(numbered(next, next+batch, 0)...)
		}
		b.until("each message with one of the two", func() bool { return b.count()+int(consumed.Load()) == total })
		return err
	}))
}

func rabbitReadsAClassicQueueWithReusedIDs(t *testing.T, broker *rabbitBroker) {
	b := newBed(t, broker.newQueue(t, nil), false)
	messages := numbered(0, 30, 0)
	for i := range messages {
		messages[i].ID = "constant"
	}
	b.publish(messages[0]) // a publisher's retry
	b.publish(messages...)
	b.startAll()
	checkNumbered(t, b.awaitJobs(30), 30, 0)
}

func rabbitRunsRepeatedIDs(t *testing.T, broker *rabbitBroker) {
	b := newBed(t, broker.NewQueue(t, false), false)
	b.queue.Document.RabbitMQ.RunRepeatedIDs = true
	repeat := outgoing{ID: "customer-17", Body: []byte("reindex")}
	b.publish(repeat, repeat, repeat, repeat)
	predecessor, err := b.openReader()
	must(t, err)
	b.receive(predecessor, 2, 2) // these are redelivered without having been stored
	predecessor.Close()
	b.startAll()
	b.awaitJobs(4)
	b.checkLeft(0)
}

func rabbitMarksOnlyFirstDeliveries(t *testing.T, broker *rabbitBroker) {
	b := newBed(t, broker.NewQueue(t, true), true)
	b.publish(outgoing{ID: "customer-17"})
	for _, delivery := range []string{"first", "requeued", "moved"} {
		reader, err := b.openReader()
		must(t, err)
		if got := b.receive(reader, 1, 1)[0].FirstDelivery; got != (delivery == "first") {
			t.Errorf("FirstDelivery of the %s message is %t", delivery, got)
		}
		reader.Close()
	}
}

func rabbitReportsAPrivilegedConsumer(t *testing.T, broker *rabbitBroker) {
	for name, c := range map[string]struct {
		kind          string
		exclusive     bool
		reason, cause string
	}{
		"single active, quorum":  {"quorum", false, runtimeconfig.SourceBlocked, "single active consumer"},
		"single active, classic": {"classic", false, runtimeconfig.SourceBlocked, "single active consumer"},
		"exclusive":              {"classic", true, runtimeconfig.SourceMisconfigured, "exclusive consumer"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBed(t, broker.newQueue(t, amqp.Table{"x-queue-type": c.kind, "x-single-active-consumer": !c.exclusive}), false)
			b.publish(numbered(0, 50, 0)...)
			must(t, broker.use(func(channel *amqp.Channel) error {
				must(t, channel.Qos(1, 0, false))
				_, err := channel.Consume(b.rabbitQueue(), "", false, c.exclusive, false, false, nil)
				must(t, err)
				b.startAll()
				b.awaitRabbitTrouble(c.reason, c.cause)
				return nil
			}))
			checkNumbered(t, b.awaitJobs(50), 50, 0)
			b.awaitReason(runtimeconfig.SourceReading)
		})
	}
}

func rabbitReportsAQueueWithoutALeader(t *testing.T, broker *rabbitBroker) {
	b := newBed(t, broker.NewQueue(t, false), false)
	b.startAll()
	b.publish(numbered(0, 1, 0)...)
	b.awaitJobs(1)
	b.awaitReason(runtimeconfig.SourceReading)
	leader := "'%2F_" + b.rabbitQueue() + "'"
	must(t, broker.Control(t.Context(), "eval", "sys:suspend("+leader+")."))
	b.awaitRabbitTrouble(runtimeconfig.SourceBlocked, "does not answer")
	must(t, broker.Control(t.Context(), "eval", "sys:resume("+leader+")."))
	b.publish(numbered(1, 2, 0)...)
	b.awaitJobs(2)
	b.awaitReason(runtimeconfig.SourceReading)
}

func (b *bed) awaitRabbitTrouble(reason, cause string) {
	b.t.Helper()
	b.until(reason+": "+cause, func() bool {
		status := b.status()
		return status.GetReason() == reason && strings.Contains(status.GetMessage(), cause)
	})
}

func rabbitTriesASetAsideMessageAgain(t *testing.T, broker *rabbitBroker) {
	b := newBed(t, broker.NewQueue(t, false), false)
	copied := broker.NewQueue(t, false).Document.RabbitMQ.Queue
	body := bytes.Repeat([]byte("x"), maxPayload+1)
	must(t, broker.Control(t.Context(), "set_policy", "sooner", `^workpulling\.set-aside\.`+b.rabbitQueue(), `{"message-ttl":500}`))
	must(t, broker.publish(b.rabbitQueue(), amqp.Publishing{Body: body, UserId: rabbitserver.Username, Headers: amqp.Table{
		"CC": []any{copied}, "count": uint32(7), "nested": amqp.Table{"list": []any{true, nil}}, "raw": []byte{0xff},
	}}))
	b.startAll()
	for range 3 { // the broker drops a message that it finds in a cycle of dead-lettering
		for _, count := range []int{1, 0} {
			b.until("a move", func() bool { return broker.ready("workpulling.set-aside."+b.rabbitQueue()) == count })
		}
	}
	b.configure(func(d *runtimeconfig.Producer) { d.PayloadMaxBytes = 2 * maxPayload })
	job := b.awaitJobs(1)[0]
	if !bytes.Equal(job.Payload, body) {
		t.Errorf("the payload has %d bytes, want %d", len(job.Payload), len(body))
	}
	for name, want := range map[string]string{"ce-count": "7", "ce-nested": `{"list":[true,null]}`, "ce-raw": "/w==", "ce-routingkey": b.rabbitQueue()} {
		if got := job.Headers[name]; got != want {
			t.Errorf("the header %s is %q, want %q", name, got, want)
		}
	}
	if got := broker.ready(copied); got != 1 {
		t.Errorf("the queue in CC has %d messages, want 1", got)
	}
}

func rabbitNeedsOnlyTheDocumentedPermission(t *testing.T, broker *rabbitBroker) {
	b := newBed(t, broker.NewQueue(t, false), false)
	b.mount(runtimeconfig.SourceSecretDir, map[string]string{"username": "reader", "password": "p@ss/word"})
	must(t, broker.Control(t.Context(), "add_user", "reader", "p@ss/word"))
	must(t, broker.Control(t.Context(), "set_permissions", "reader", "^$", "^$", ".*"))
	b.publish(append(numbered(0, 1, 0), outgoing{Body: make([]byte, maxPayload+1)})...)
	b.startAll()
	b.awaitReason(runtimeconfig.SourceCredentialsRefused)
	if message := b.status().GetMessage(); !strings.Contains(message, "workpulling.") {
		t.Errorf("the message does not name the queue: %s", message)
	}
	must(t, broker.Control(t.Context(), "set_permissions", "reader", `^workpulling\.`, `^amq\.default$`, `^(`+b.rabbitQueue()+`$|workpulling\.)`))
	b.awaitJobs(1)
	b.checkLeft(1)
}

func rabbitAvoidsTheConsumerTimeout(t *testing.T, broker *rabbitBroker) {
	setTimeout := func(milliseconds string) {
		must(t, broker.Control(t.Context(), "eval",
			"application:set_env(rabbit, channel_tick_interval, 200), application:set_env(rabbit, consumer_timeout, "+milliseconds+")."))
	}
	setTimeout("3000")
	defer setTimeout("1800000")
	b := newBed(t, broker.NewQueue(t, false), false)
	b.publish(numbered(0, 10, 0)...)
	idle, err := b.openReader()
	must(t, err)
	defer idle.Close()
	must(t, idle.Ack(t.Context(), b.receive(idle, 4, 4)))

	// A later reader that does hold a message shows when the timeout has passed.
	holding, err := b.openReader()
	must(t, err)
	defer holding.Close()
	held := b.receive(holding, 1, 1)
	b.until("the consumer timeout", func() bool { return holding.Keep(t.Context(), held) != nil })
	b.until("six messages, none of them held", func() bool {
		_, err := idle.Depth(t.Context())
		must(t, err)
		return broker.ready(b.rabbitQueue()) == 6
	})
}

func rabbitReadsDuringAnAlarm(t *testing.T, broker *rabbitBroker) {
	b := newBed(t, broker.NewQueue(t, false), false)
	b.publish(append([]outgoing{{Body: make([]byte, maxPayload+1)}}, numbered(0, 100, 0)...)...)
	clogged := newBed(t, broker.NewQueue(t, false), false)
	clogged.publish(append([]outgoing{{Body: make([]byte, 9<<20)}}, numbered(0, 1000, 0)...)...)
	expiring := newBed(t, broker.NewQueue(t, false), false)
	must(t, broker.Control(t.Context(), "set_vm_memory_high_watermark", "0"))
	clogged.startAll()
	b.startAll()
	checkNumbered(t, b.awaitJobs(100), 100, 0)
	b.checkLeft(0) // the large message cannot move yet
	clogged.awaitRabbitTrouble(runtimeconfig.SourceBlocked, "wait for their move")
	must(t, expiring.queue.Delete())
	broker.declareExpiring(t, expiring.rabbitQueue(), "quorum")
	expiring.outlastExpiry(broker, expiring.openRabbit(false))
	must(t, broker.Control(t.Context(), "set_vm_memory_high_watermark", "0.4"))
	b.checkLeft(1)
	clogged.awaitJobs(1000)
}

func rabbitHealsAfterAnOutage(t *testing.T, broker *rabbitBroker) {
	b := newBed(t, broker.NewQueue(t, true), true)
	b.publish(numbered(0, 60, 1)...)
	reader, err := b.openReader()
	must(t, err)
	defer reader.Close()
	held := b.receive(reader, 48, 2)
	broker.Kill()
	if err := reader.Ack(t.Context(), held); err == nil || errors.Is(err, source.ErrReopen) {
		t.Errorf("an acknowledgement without a broker returned %v", err)
	}
	b.startAll()
	b.awaitReason(runtimeconfig.SourceBrokerUnreachable)
	must(t, broker.Restart(t.Context()))
	checkNumbered(t, b.awaitJobs(60), 60, 1)
}
