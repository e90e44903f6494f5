package rabbitmq

import (
	"errors"
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/workpulling/workpulling/internal/source"
)

// checkQueue refuses a queue that loses messages when each batch has its own consumer. AMQP reveals
// a queue's properties only in the text of a refusal, so the check makes requests that fail.
func (r *reader) checkQueue() error {
	const remedy = "use a quorum queue, or a durable classic queue without auto-delete"
	declared, err := r.redeclare(true)
	if err == nil && differsIn(declared, "durable") {
		declared, err = r.redeclare(false)
	}
	if err != nil {
		return err
	}
	if differsIn(declared, "auto_delete") {
		return fmt.Errorf("%w: the queue is auto-delete, so RabbitMQ would delete it and its messages after the first batch; %s",
			source.ErrMisconfigured, remedy)
	}
	// Only a stream accepts an offset. Other queues name their type, and start no consumer.
	consumed, err := r.refusalOf(func(channel *amqp.Channel) error {
		if err := channel.Qos(1, 0, false); err != nil {
			return err
		}
		_, err := channel.Consume(r.main.name, "", false, false, false, false, amqp.Table{"x-stream-offset": "next"})
		return err
	})
	switch {
	case err != nil:
		return err
	case consumed.Code == 0:
		return fmt.Errorf("%w: the queue is a stream, whose messages the source would skip; %s", source.ErrMisconfigured, remedy)
	case consumed.Code == amqp.AccessRefused:
		return &consumed
	case declared.Code == amqp.AccessRefused && !strings.HasSuffix(consumed.Reason, "rabbit_quorum_queue"): // never auto-delete
		return fmt.Errorf("%w: the source cannot check that the queue is not auto-delete, which would lose its messages; "+
			"give the user the configure permission for the queue, or use a quorum queue", source.ErrMisconfigured)
	}
	r.main.classic = strings.HasSuffix(consumed.Reason, "rabbit_classic_queue")
	return nil
}

// redeclare makes the broker compare the queue's durability, and then its auto-delete flag. The
// invalid argument keeps the broker from creating a queue that was deleted in the meantime.
func (r *reader) redeclare(durable bool) (amqp.Error, error) {
	return r.refusalOf(func(channel *amqp.Channel) error {
		_, err := channel.QueueDeclare(r.main.name, durable, false, false, false, amqp.Table{"x-message-ttl": int32(-1)})
		return err
	})
}

func differsIn(refusal amqp.Error, property string) bool {
	return strings.HasPrefix(refusal.Reason, "PRECONDITION_FAILED - inequivalent arg '"+property+"'")
}

// refusalOf runs requests on a new channel, because a refusal closes it. The code is 0 if they succeed.
func (r *reader) refusalOf(requests func(*amqp.Channel) error) (amqp.Error, error) {
	channel, err := r.conn.Channel()
	if err != nil {
		return amqp.Error{}, err
	}
	defer channel.Close()
	err = requests(channel)
	if reply := new(amqp.Error); errors.As(err, &reply) && (reply.Code == amqp.PreconditionFailed || reply.Code == amqp.AccessRefused) {
		return *reply, nil
	}
	return amqp.Error{}, err
}
