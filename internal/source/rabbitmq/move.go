package rabbitmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/source"
)

const (
	// maxAsideBytes of messages that wait for their move stop the reading. Each also counts as
	// deliveryOverhead.
	maxAsideBytes    = 8 << 20
	deliveryOverhead = 1 << 10
	// movePause lies between two moves, and moveRetry after a failed one.
	movePause = 200 * time.Millisecond
	moveRetry = 10 * time.Second
	// releaseTimeout bounds the moves of Close.
	releaseTimeout = 4 * time.Second
	takeBatch      = 16
)

// SetAside implements source.Reader. The move runs in the background: a broker with a memory or disk
// alarm blocks publishers, and only further reading ends the alarm.
func (r *reader) SetAside(_ context.Context, message source.Message, _ string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d := r.held[tagOf(message)]; d != nil {
		d.aside = true
	}
	wake(r.toMove)
	return r.failure
}

func (r *reader) moveAside(ctx context.Context) {
	for {
		select {
		case <-r.toMove:
		case <-ctx.Done():
			return
		}
		// A move that Close interrupted would leave two copies, so it gets time to finish.
		move, cancel := context.WithCancel(context.WithoutCancel(ctx))
		stop := context.AfterFunc(ctx, func() { time.AfterFunc(releaseTimeout/2, cancel) })
		err := r.move(move, r.aside.name, r.selectHeld(isAside))
		stop()
		cancel()
		pause := movePause
		if err != nil {
			r.settings.Log.Error(err, "Messages that are set aside stay unacknowledged until they can be moved", "queue", r.aside.name)
			pause = moveRetry
			wake(r.toMove)
		}
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

func isAside(d *delivery) bool { return d.aside }

// selectHeld returns held messages in the order of their delivery.
func (r *reader) selectHeld(wanted func(*delivery) bool) (deliveries []*delivery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range r.held {
		if wanted(d) {
			deliveries = append(deliveries, d)
		}
	}
	slices.SortFunc(deliveries, func(a, b *delivery) int { return cmp.Compare(a.DeliveryTag, b.DeliveryTag) })
	return deliveries
}

// Close implements source.Reader. If a quorum queue has counted a requeueing of one of the held
// messages, they all move to the queue of returned messages, which keeps their order.
func (r *reader) Close() {
	defer hangUp(r.conn)
	ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
	defer cancel()
	r.stopBackground()
	if r.channel.IsClosed() {
		return
	}
	err := r.move(ctx, r.aside.name, r.selectHeld(isAside))
	if r.settings.Strict {
		err = errors.Join(err, r.takeRequeued(ctx, &r.returned), r.takeRequeued(ctx, &r.main))
	}
	if held := r.heldOf(&r.main); slices.ContainsFunc(held, wasRequeued) {
		err = errors.Join(err, r.move(ctx, r.returned.name, held))
	}
	if err != nil {
		r.settings.Log.Error(err, "Messages could not be moved and are requeued, which counts towards the queue's delivery limit")
	}
}

func (r *reader) heldOf(q *queue) []*delivery {
	return r.selectHeld(func(d *delivery) bool { return d.batch.from == q })
}

func wasRequeued(d *delivery) bool { return d.Redelivered && d.Headers[headerDeliveryCount] != nil }

// takeRequeued receives the rest of a run of requeued messages, if the reader holds its beginning. A
// quorum queue puts a message that is requeued behind those that were requeued before.
func (r *reader) takeRequeued(ctx context.Context, q *queue) error {
	for {
		held := r.heldOf(q)
		if len(held) == 0 || !wasRequeued(held[len(held)-1]) {
			return nil
		}
		exhausted := false
		err := r.call(ctx, func() error {
			if open, err := r.endBatch(); open || err != nil {
				return err
			}
			state, err := r.count(q)
			if exhausted = state.Messages == 0; exhausted || err != nil {
				return err
			}
			if q == &r.main { // what follows the run may be of any size
				return r.consume(q, min(state.Messages, takeBatch))
			}
			return r.consume(q, min(state.Messages, math.MaxUint16))
		})
		if err != nil || exhausted || !r.awaitBatch(ctx) {
			return cmp.Or(err, ctx.Err())
		}
	}
}

// awaitBatch returns false if the consumer keeps some of its credit.
func (r *reader) awaitBatch(ctx context.Context) bool {
	for {
		r.mu.Lock()
		b := r.consumer
		complete, empty := b == nil || b.credit == 0, b != nil && b.from.ready == 0
		r.mu.Unlock()
		if complete || empty {
			return complete
		}
		select {
		case <-r.changed:
		case <-ctx.Done():
			return false
		}
	}
}

// move publishes copies to a queue and then acknowledges the originals.
func (r *reader) move(ctx context.Context, to string, deliveries []*delivery) error {
	if len(deliveries) == 0 {
		return nil
	}
	if err := r.broker.publish(ctx, to, deliveries); err != nil {
		return classify(err)
	}
	tags := make([]uint64, len(deliveries))
	for i, d := range deliveries {
		tags[i] = d.DeliveryTag
	}
	return r.call(ctx, func() error { return r.acknowledge(tags) })
}

// publish has a connection of its own, because the broker stops reading from one that it blocks.
func (b broker) publish(ctx context.Context, to string, deliveries []*delivery) error {
	conn, err := b.dial(ctx)
	if err != nil {
		return err
	}
	defer hangUp(conn)
	defer context.AfterFunc(ctx, func() { hangUp(conn) })()
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := channel.Confirm(false); err != nil {
		return err
	}
	closed := channel.NotifyClose(make(chan *amqp.Error, 1))
	unroutable := channel.NotifyReturn(make(chan amqp.Return, len(deliveries)))
	confirmations := make([]*amqp.DeferredConfirmation, len(deliveries))
	for i, d := range deliveries {
		if confirmations[i], err = channel.PublishWithDeferredConfirm("", to, true, false, copyOf(&d.Delivery)); err != nil {
			return err
		}
	}
	for _, confirmation := range confirmations {
		if confirmation.Wait() {
			continue
		}
		if len(closed) > 0 {
			return <-closed
		}
		return fmt.Errorf("the queue %s did not confirm a message", to)
	}
	if len(unroutable) > 0 { // the broker confirms these too, after it has returned them
		return fmt.Errorf("%w: %s", source.ErrNotFound, to)
	}
	return nil
}
