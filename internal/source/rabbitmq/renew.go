package rabbitmq

import (
	"context"
	"net/url"
	"strings"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/source"
)

const (
	// renewEvery is a compromise: AMQP does not reveal a queue's expiry, and each renewal adds two
	// entries to the queue's Raft log.
	renewEvery   = 2 * time.Second
	renewTimeout = 10 * time.Second
)

// renewQueues keeps queues without a consumer from expiring. Counting its messages renews a classic
// queue, but a quorum queue takes only consumers for activity. So a consumer without credit, which
// gets no message, starts and ends at once. If it stayed, it would hold up the other clients of a
// queue with a single active consumer, and the next pod of a strict source.
func (r *reader) renewQueues(ctx context.Context) {
	n := renewer{broker: r.broker, conn: r.conn}
	defer n.close()
	for failedBefore := false; ; {
		var trouble source.Trouble
		err := n.renew(ctx, r.unusedQueues())
		if err != nil {
			n.close()
		}
		if err != nil && failedBefore {
			trouble = source.Trouble{
				Cause: "the source cannot keep its queues from expiring while it does not read: " + err.Error(),
				Remedy: "check that the queue and its workpulling.* queues run and that the user may read them; " +
					"on RabbitMQ 4, allow a second connection with AMQP 1.0",
			}
		}
		failedBefore = err != nil
		r.mu.Lock()
		r.notRenewed = trouble
		r.mu.Unlock()
		if !backoff.Sleep(ctx, renewEvery) {
			return
		}
	}
}

func (r *reader) unusedQueues() (names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, q := range r.queues {
		inUse := q.consumers > 0 || r.consumer != nil && r.consumer.from == q
		if !q.classic && !inUse {
			names = append(names, q.name)
		}
	}
	return names
}

// renewer starts consumers without credit. RabbitMQ 3 has the argument x-credit for them. RabbitMQ 4
// would ignore it and deliver messages, but has AMQP 1.0 built in, whose links begin without credit.
type renewer struct {
	broker  broker
	conn    *amqp.Connection
	channel *amqp.Channel
	conn10  *amqp10.Conn
	session *amqp10.Session
}

func (n *renewer) renew(ctx context.Context, queues []string) (err error) {
	version, _ := n.conn.Properties["version"].(string)
	for _, name := range queues {
		if strings.HasPrefix(version, "3.") {
			err = n.consume(name)
		} else {
			err = n.attach(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (n *renewer) consume(queue string) (err error) {
	if n.channel == nil {
		if n.channel, err = n.conn.Channel(); err != nil {
			return err
		}
	}
	const tag = "workpulling-renewal"
	noCredit := amqp.Table{"x-credit": amqp.Table{"credit": int64(0), "drain": false}} // ignored with other types
	if _, err := n.channel.Consume(queue, tag, false, false, false, false, noCredit); err != nil {
		return err
	}
	return n.channel.Cancel(tag, false)
}

func (n *renewer) attach(ctx context.Context, queue string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	if n.conn10 == nil {
		if n.conn10, err = n.broker.dial10(ctx, n.conn.Config); err != nil {
			return err
		}
		if n.session, err = n.conn10.NewSession(ctx, nil); err != nil {
			return err
		}
	}
	address := "/queues/" + strings.ReplaceAll(url.QueryEscape(queue), "+", "%20")
	link, err := n.session.NewReceiver(ctx, address, &amqp10.ReceiverOptions{Credit: -1}) // 0 means 1
	if err != nil {
		return err
	}
	return link.Close(ctx)
}

func (n *renewer) close() {
	if n.channel != nil {
		_ = n.channel.Close()
	}
	if n.conn10 != nil {
		_ = n.conn10.Close()
	}
	n.channel, n.conn10 = nil, nil
}
