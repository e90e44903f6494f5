//go:build sources

package sources

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/test/rabbitserver"
)

// rabbitExpiry is in milliseconds, and leaves a busy machine time for the renewals.
const rabbitExpiry = 20_000

func (b *rabbitBroker) declareExpiring(t *testing.T, name, kind string) {
	b.declare(t, name, amqp.Table{"x-queue-type": kind, "x-expires": rabbitExpiry})
}

func (b *rabbitBroker) declare(t *testing.T, name string, arguments amqp.Table) {
	must(t, b.use(func(channel *amqp.Channel) error {
		_, err := channel.QueueDeclare(name, true, false, false, false, arguments)
		return err
	}))
}

func (b *bed) openRabbit(standby bool) source.Reader {
	loop := b.newLoop("direct")
	reader, err := loop.Open(b.t.Context(), source.Settings{
		Files: loop.Files, Log: loop.Log, Strict: b.flow.StrictKeys, MaxPayload: maxPayload, Standby: standby,
	})
	must(b.t, err)
	b.t.Cleanup(reader.Close)
	return reader
}

// untilDepth calls Depth as often as the loop does. That fails if one of the queues is gone.
func (b *bed) untilDepth(reader source.Reader, what string, condition func(source.Depth) bool) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	b.until(what, func() bool {
		<-ticker.C
		depth, err := reader.Depth(b.t.Context())
		must(b.t, err)
		return condition(depth)
	})
}

// outlastExpiry returns when a younger queue with a longer expiry has been deleted.
func (b *bed) outlastExpiry(broker *rabbitBroker, reader source.Reader) {
	unused := rand.Text()
	broker.declare(b.t, unused, amqp.Table{"x-queue-type": "quorum", "x-expires": rabbitExpiry * 3 / 2})
	b.untilDepth(reader, "the expiry of an unused queue", func(depth source.Depth) bool {
		if trouble := depth.Blocked.Cause + depth.Unapplied.Cause; trouble != "" {
			b.t.Error(trouble)
		}
		return broker.ready(unused) == -1
	})
}

func rabbitKeepsUnreadQueuesFromExpiring(t *testing.T, broker *rabbitBroker) {
	const limited = "renewer"
	must(t, broker.Control(t.Context(), "add_user", limited, rabbitserver.Password))
	must(t, broker.Control(t.Context(), "set_permissions", limited, `^workpulling\.`, `^amq\.default$`, `^(expiring|workpulling\.)`))
	must(t, broker.Control(t.Context(), "set_policy", "expiry", "expiring", fmt.Sprintf(`{"expires":%d}`, rabbitExpiry)))
	for name, c := range map[string]struct {
		user, kind            string
		singleActive, standby bool
	}{
		"quorum":             {limited, "quorum", false, false},
		"quorum on standby":  {limited, "quorum", false, true},
		"single active":      {limited, "quorum", true, false},
		"classic on standby": {rabbitserver.Username, "classic", false, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, broker.newQueue(t, nil), false)
			b.mount(runtimeconfig.SourceSecretDir, map[string]string{"username": c.user})
			b.queue.Document.RabbitMQ.Queue = "expiring/+%:é " + name
			broker.declare(t, b.rabbitQueue(), amqp.Table{"x-queue-type": c.kind, "x-single-active-consumer": c.singleActive})
			b.openRabbit(false).Close() // creates the source's own queues, which the policy also covers
			idle := b.openRabbit(c.standby)
			must(t, broker.publish(b.rabbitQueue(), amqp.Publishing{MessageId: "a", Body: []byte("0")}, amqp.Publishing{MessageId: "b", Body: []byte("1")}))
			b.outlastExpiry(broker, idle)

			messages := b.receive(b.openRabbit(false), 2, 2)
			checkInOrder(t, messages)
			if !messages[0].FirstDelivery {
				t.Error("a renewal used up a delivery")
			}
		})
	}
}

func rabbitReportsAFailingRenewal(t *testing.T, broker *rabbitBroker) {
	const vhost = "shop/eu"
	b := newBed(t, broker.newQueue(t, nil), false)
	b.queue.Document.RabbitMQ.URL += "/shop%2Feu"
	allowReading := func(pattern string) {
		must(t, broker.Control(t.Context(), "set_permissions", "-p", vhost, rabbitserver.Username, ".*", ".*", pattern))
	}
	must(t, broker.Control(t.Context(), "add_vhost", vhost))
	allowReading(`^(workpulling\.set-aside\.)?` + b.rabbitQueue())
	conn, err := amqp.DialConfig(broker.URL(), amqp.Config{Vhost: vhost})
	must(t, err)
	defer conn.Close()
	channel, err := conn.Channel()
	must(t, err)
	_, err = channel.QueueDeclare(b.rabbitQueue(), true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	must(t, err)

	reader := b.openRabbit(false)
	b.untilDepth(reader, "the report", func(d source.Depth) bool { return strings.Contains(d.Unapplied.Cause, "workpulling.returned.") })
	allowReading(".*")
	b.untilDepth(reader, "the end of the report", func(d source.Depth) bool { return d.Unapplied.Cause == "" })
}

func rabbitStandsByWithoutDisturbing(t *testing.T, broker *rabbitBroker) {
	b := newBed(t, broker.newQueue(t, amqp.Table{"x-queue-type": "quorum", "x-single-active-consumer": true}), true)
	b.publish(numbered(0, 200, 1)...)
	b.untilDepth(b.openRabbit(true), "the depth", func(d source.Depth) bool { return d.Waiting == 200 })
	for _, own := range []string{"workpulling.returned.", "workpulling.set-aside."} {
		if broker.ready(own+b.rabbitQueue()) != -1 {
			t.Errorf("a reader on standby created the queue %s*", own)
		}
	}
	b.startAll()
	checkNumbered(t, b.awaitJobs(200), 200, 1)
	b.openRabbit(true) // does not wait for the consumer of the strict source
}
