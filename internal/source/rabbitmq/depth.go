package rabbitmq

import (
	"context"

	"github.com/workpulling/workpulling/internal/source"
)

const (
	// maxStuck is how many calls of Depth in a row, about one a second, may find the reader stuck. It
	// is far below any usual consumer timeout.
	maxStuck = 15
	// maxWithheld is how many calls of Depth without a delivery may find an obstacle unreported.
	maxWithheld = 5
)

// Depth implements source.Reader.
func (r *reader) Depth(ctx context.Context) (source.Depth, error) {
	var depth source.Depth
	err := r.call(ctx, func() error {
		for _, q := range r.queues {
			if _, err := r.count(q); err != nil {
				return err
			}
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.stuck++; !r.isStuck() {
			r.stuck = 0
		}
		if r.stuck > maxStuck {
			return source.ErrReopen
		}
		depth = source.Depth{
			// A quorum queue whose leader does not answer reports no messages and no consumers.
			Known:   r.consumer == nil || r.consumer.from.consumers > 0,
			Waiting: int64(r.main.ready + r.returned.ready + len(r.buffer)),
			// CountsAside is false, because the count misses messages that wait for their move.
			SetAside:  int64(r.aside.ready),
			Unapplied: r.notRenewed,
		}
		r.withheld++
		if obstacle := r.obstacle(); obstacle.Cause == "" {
			r.withheld = 0
		} else if r.withheld > maxWithheld {
			depth.Blocked = obstacle
		}
		return r.failure
	})
	if err != nil {
		return source.Depth{}, err
	}
	return depth, nil
}

// isStuck says whether a consumer that kept its credit has left deliveries that no Receive wants, or
// waits at an empty queue while the other has messages. Both take a competing client.
func (r *reader) isStuck() bool {
	return len(r.buffer) > 0 || r.consumer != nil && r.consumer.credit > 0 && r.consumer.from.ready == 0 && r.main.ready+r.returned.ready > 0
}

// obstacle says why the reader gets no message now. Each cause can also last just a moment.
func (r *reader) obstacle() source.Trouble {
	b := r.consumer
	switch expecting := b != nil && b.credit > 0; {
	case expecting && b.from.consumers == 0:
		return source.Trouble{
			Cause:  "the queue " + b.from.name + " does not answer",
			Remedy: "make sure that most of its replicas run, which rabbitmq-queues quorum_status shows",
		}
	case expecting && b.from.ready > 0:
		return source.Trouble{
			Cause:  "the queue " + b.from.name + " has messages but delivers none, as when another client is its single active consumer",
			Remedy: "stop the queue's other consumers, which rabbitmqctl list_consumers shows",
		}
	case r.main.ready+r.returned.ready > 0 && r.asideBytes() > 0 && !r.hasRoom():
		return source.Trouble{
			Cause:  "too many messages that cannot become jobs wait for their move to the queue " + r.aside.name,
			Remedy: "end RabbitMQ's memory or disk alarm, give the user the write permission for amq.default, or remove that queue's length limit",
		}
	}
	return source.Trouble{}
}
