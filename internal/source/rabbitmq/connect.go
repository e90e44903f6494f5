// Package rabbitmq reads a quorum or classic queue of RabbitMQ 3.10 or later over AMQP 0-9-1.
//
// Invariants:
//   - The broker is asked only for messages that the loop wants now. A message that waited in a
//     prefetch buffer would run into the consumer timeout.
//   - A quorum queue drops a message that was requeued more often than its delivery limit, which
//     AMQP does not reveal. So no message is rejected, and Close requeues none a second time.
//   - A message that moves to another queue is acknowledged only after its copy is confirmed.
//   - No queue expires while a reader is open, whether or not it reads.
package rabbitmq

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

// closeTimeout bounds the closing of a connection whose broker does not answer.
const closeTimeout = time.Second

const connectionName = "workpulling-source"

// New returns the adapter for a queue.
func New(config runtimeconfig.RabbitMQSource) source.Open {
	return func(ctx context.Context, settings source.Settings) (source.Reader, error) {
		broker, err := brokerOf(config, settings.Files)
		if err != nil {
			return nil, err
		}
		conn, err := broker.dial(ctx)
		if err != nil {
			return nil, classify(err)
		}
		r := newReader(broker, conn, config, settings)
		if err := r.open(ctx); err != nil {
			hangUp(conn)
			return nil, err
		}
		return r, nil
	}
}

// broker is an address with its credentials.
type broker struct {
	url    string
	uri    amqp.URI // with the credentials in effect
	config amqp.Config
}

func brokerOf(config runtimeconfig.RabbitMQSource, files source.Files) (broker, error) {
	url, urlErr := files.Secret("url")
	username, usernameErr := files.Secret("username")
	password, passwordErr := files.Secret("password")
	tlsConfig, tlsErr := files.TLS()
	if err := errors.Join(urlErr, usernameErr, passwordErr, tlsErr); err != nil {
		return broker{}, err
	}
	url = cmp.Or(url, config.URL)
	uri, err := amqp.ParseURI(url)
	if err != nil { // its text may quote the password
		return broker{}, fmt.Errorf("%w: set the Secret's key url or spec.rabbitMQ.url to amqp[s]://host[:port][/vhost], "+
			"and percent-encode special characters", source.ErrMisconfigured)
	}
	if tlsConfig != nil && uri.Scheme != "amqps" {
		return broker{}, fmt.Errorf("%w: the source has TLS certificates, so its URL must begin with amqps://", source.ErrMisconfigured)
	}
	uri.Username, uri.Password = cmp.Or(username, uri.Username), cmp.Or(password, uri.Password)
	b := broker{url: url, uri: uri, config: amqp.Config{TLSClientConfig: tlsConfig}}
	if username != "" || password != "" {
		b.config.SASL = []amqp.Authentication{&amqp.PlainAuth{Username: uri.Username, Password: uri.Password}}
	}
	return b, nil
}

func (b broker) dial(ctx context.Context) (*amqp.Connection, error) {
	config := b.config
	config.TLSClientConfig = config.TLSClientConfig.Clone()
	config.Properties = amqp.NewConnectionProperties()
	config.Properties.SetClientConnectionName(connectionName)
	stop := func() bool { return false }
	defer func() { stop() }() //nolint:gocritic // Dial replaces stop
	config.Dial = func(network, address string) (net.Conn, error) {
		socket, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			stop = context.AfterFunc(ctx, func() { _ = socket.Close() })
		}
		return socket, err
	}
	return amqp.DialConfig(b.url, config)
}

// dial10 connects with AMQP 1.0, and with the TLS settings and the mechanism that dial arrived at.
func (b broker) dial10(ctx context.Context, negotiated amqp.Config) (*amqp10.Conn, error) {
	sasl := amqp10.SASLTypePlain(b.uri.Username, b.uri.Password)
	if negotiated.SASL[0].Mechanism() == "EXTERNAL" {
		sasl = amqp10.SASLTypeExternal("")
	}
	return amqp10.Dial(ctx, b.uri.Scheme+"://"+net.JoinHostPort(b.uri.Host, strconv.Itoa(b.uri.Port)), &amqp10.ConnOptions{
		HostName: "vhost:" + b.uri.Vhost, SASLType: sasl, TLSConfig: negotiated.TLSClientConfig,
		Properties: amqp.Table{"connection_name": connectionName},
	})
}

func hangUp(conn *amqp.Connection) {
	_ = conn.CloseDeadline(time.Now().Add(closeTimeout)) //nolint:forbidigo // a socket's deadline
}

// classify wraps the error of package source that fits a reply of the broker.
func classify(err error) error {
	var reply *amqp.Error
	if !errors.As(err, &reply) {
		return err
	}
	switch {
	case errors.Is(err, amqp.ErrVhost):
		return fmt.Errorf("%w: the virtual host does not exist, or the user has no access to it", source.ErrCredentials)
	case reply.Code == amqp.AccessRefused && strings.HasSuffix(reply.Reason, "in exclusive use"):
		return fmt.Errorf("%w: another client is the queue's exclusive consumer; stop that consumer", source.ErrMisconfigured)
	case reply.Code == amqp.AccessRefused:
		return fmt.Errorf("%w: %s", source.ErrCredentials, reply.Reason)
	case reply.Code == amqp.NotFound:
		return fmt.Errorf("%w: %s", source.ErrNotFound, reply.Reason)
	case reply.Code == amqp.ResourceLocked:
		return fmt.Errorf("%w: the queue is exclusive to another connection; use a durable queue", source.ErrMisconfigured)
	}
	return err
}

// ownQueue names a queue that the source keeps for the given one. The common prefix lets one
// permission cover these queues, and keeps them out of the policies for the given one.
func ownQueue(purpose, queue string) string {
	name := "workpulling." + purpose + "." + queue
	if len(name) > math.MaxUint8 {
		return fmt.Sprintf("workpulling.%s.%x", purpose, sha256.Sum256([]byte(queue)))
	}
	return name
}

// declareOwnQueues runs before the first delivery, so that a missing right shows while no message
// depends on it.
func (r *reader) declareOwnQueues() error {
	// RabbitMQ 4 has a delivery limit by default, and RabbitMQ 3 has no value for "none".
	const noLimit = int32(math.MaxInt32)
	for name, arguments := range map[string]amqp.Table{
		r.returned.name: {"x-queue-type": "quorum", "x-delivery-limit": noLimit},
		r.aside.name: {
			"x-queue-type": "quorum", "x-delivery-limit": noLimit, "x-message-ttl": source.RetryAsideAfter.Milliseconds(),
			"x-dead-letter-exchange": "", "x-dead-letter-routing-key": r.main.name,
			"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
		},
	} {
		_, err := r.channel.QueueDeclare(name, true, false, false, false, arguments)
		if reply := new(amqp.Error); errors.As(err, &reply) && reply.Code == amqp.PreconditionFailed {
			return fmt.Errorf("%w: %s; use RabbitMQ 3.10 or later, and let the source create the queue %s", source.ErrMisconfigured, reply.Reason, name)
		}
		if err != nil {
			return err
		}
	}
	r.queues = append(r.queues, &r.returned, &r.aside)
	return nil
}

// findOwnQueues replaces declareOwnQueues on standby. A pod that creates them later also renews them.
func (r *reader) findOwnQueues() error {
	for _, q := range []*queue{&r.returned, &r.aside} {
		_, err := r.refusalOf(func(channel *amqp.Channel) error {
			_, err := channel.QueueDeclarePassive(q.name, true, false, false, false, nil)
			return err
		})
		if err == nil {
			r.queues = append(r.queues, q)
		} else if !errors.Is(classify(err), source.ErrNotFound) {
			return err
		}
	}
	return nil
}
