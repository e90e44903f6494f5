//go:build sources

package sources

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"os"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
	"github.com/workpulling/workpulling/test/rabbitserver"
)

// rabbitBroker is one node of RabbitMQ with TLS, and without the management plugin.
type rabbitBroker struct {
	*rabbitserver.Server
	ca string
}

func startRabbitMQ(t *testing.T) *rabbitBroker {
	authority := transporttest.NewAuthority(t)
	certificateFile, keyFile := authority.Issue(t, "localhost")
	ca, caErr := os.ReadFile(authority.CAFile())
	certificate, certificateErr := os.ReadFile(certificateFile)
	key, keyErr := os.ReadFile(keyFile)
	must(t, errors.Join(caErr, certificateErr, keyErr))
	server, err := rabbitserver.Start(t.Context(), rabbitserver.Options{Dir: t.TempDir(), Certificate: certificate, Key: key})
	must(t, err)
	t.Cleanup(server.Stop)
	return &rabbitBroker{Server: server, ca: string(ca)}
}

func (b *rabbitBroker) Crash(t *testing.T) bool {
	must(t, b.Restart(t.Context()))
	return true
}

// use runs requests on a new connection.
func (b *rabbitBroker) use(requests func(*amqp.Channel) error) error {
	conn, err := amqp.Dial(b.URL())
	if err != nil {
		return err
	}
	defer conn.Close()
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	return requests(channel)
}

func (b *rabbitBroker) publish(queue string, messages ...amqp.Publishing) error {
	return b.use(func(channel *amqp.Channel) (err error) {
		if err := channel.Confirm(false); err != nil {
			return err
		}
		confirmations := make([]*amqp.DeferredConfirmation, len(messages))
		for i, m := range messages {
			m.DeliveryMode = amqp.Persistent
			if confirmations[i], err = channel.PublishWithDeferredConfirmWithContext(context.Background(), "", queue, false, false, m); err != nil {
				return err
			}
		}
		for _, confirmation := range confirmations {
			if !confirmation.Wait() {
				return errors.New("a message was not confirmed")
			}
		}
		return nil
	})
}

// ready counts the messages of some queues but for the unacknowledged ones, or returns -1.
func (b *rabbitBroker) ready(queues ...string) (count int) {
	err := b.use(func(channel *amqp.Channel) error {
		for _, queue := range queues {
			state, err := channel.QueueDeclarePassive(queue, true, false, false, false, nil)
			if err != nil {
				return err
			}
			count += state.Messages
		}
		return nil
	})
	if err != nil {
		return -1
	}
	return count
}

func (b *rabbitBroker) NewQueue(t *testing.T, _ bool) brokerQueue {
	return b.newQueue(t, amqp.Table{"x-queue-type": "quorum"})
}

func (b *rabbitBroker) newQueue(t *testing.T, arguments amqp.Table) brokerQueue {
	name := rand.Text()
	_, port, _ := net.SplitHostPort(b.TLSAddress)
	q := brokerQueue{
		Document:    runtimeconfig.Source{RabbitMQ: &runtimeconfig.RabbitMQSource{URL: "amqps://localhost:" + port, Queue: name}},
		Secret:      map[string]string{"username": rabbitserver.Username, "password": rabbitserver.Password},
		WrongSecret: map[string]string{"username": rabbitserver.Username, "password": "outdated-password"},
		TLS:         map[string]string{"ca.crt": b.ca},
		EmptyBodies: true,
		Create: func() error {
			return b.use(func(channel *amqp.Channel) error {
				_, err := channel.QueueDeclare(name, true, false, false, false, arguments)
				return err
			})
		},
		Delete: func() error {
			return b.use(func(channel *amqp.Channel) error {
				_, err := channel.QueueDelete(name, false, false, false)
				return err
			})
		},
		Count: func() int { return b.ready(name, "workpulling.returned."+name, "workpulling.set-aside."+name) },
		Publish: func(messages []outgoing) error {
			publishings := make([]amqp.Publishing, len(messages))
			for i, m := range messages {
				headers := amqp.Table{}
				for name, value := range m.Attributes {
					headers[name] = value
				}
				if m.Key != "" {
					headers["workpulling-key"] = m.Key
				}
				publishings[i] = amqp.Publishing{MessageId: m.ID, ContentType: m.ContentType, Headers: headers, Body: m.Body}
			}
			return b.publish(name, publishings...)
		},
	}
	must(t, q.Create())
	return q
}
