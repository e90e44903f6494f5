package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

const (
	// idleWait is how long Receive waits for a first message, and batchWait for the rest of a batch.
	idleWait  = 5 * time.Second
	batchWait = 50 * time.Millisecond
	// maxOrderedBatches bounds the unacknowledged batches of a strict flow. A quorum queue requeues
	// the messages of a lost connection consumer by consumer, in their order only up to 32 consumers.
	maxOrderedBatches = 24
	// takeoverWait is how long a strict source waits for the consumers of its predecessor to end.
	takeoverWait = 5 * time.Second
)

// queue is a queue's name and an estimate of its ready messages and its consumers.
type queue struct {
	name             string
	classic          bool
	ready, consumers int
}

// batch is one AMQP consumer. A quorum queue fixes the prefetch when a consumer starts, and each
// acknowledgement makes it send another message. So a batch's consumer is cancelled before its
// messages are acknowledged, but only without credit: a delivery that crosses the cancellation is
// requeued or never arrives.
type batch struct {
	tag  string
	from *queue
	// credit is how many more messages the broker may send.
	credit int
}

type delivery struct {
	amqp.Delivery
	batch *batch
	// aside is true while the message waits for its move to the set-aside queue.
	aside bool
}

type reader struct {
	broker     broker
	settings   source.Settings
	runRepeats bool
	conn       *amqp.Connection
	// queues are those of main, returned and aside that exist.
	queues []*queue
	// changed wakes Receive, and toMove the goroutine of moveAside.
	changed, toMove chan struct{}
	stopBackground  func()

	// calling is held during each use of channel, whose replies carry no reference to their request.
	calling sync.Mutex
	channel *amqp.Channel
	batches int

	mu sync.Mutex
	// main is the user's queue. returned has the messages that Close took out of it, and is read first.
	main, returned, aside queue
	consumer              *batch // nil if there is none
	held                  map[uint64]*delivery
	buffer                []*delivery // the held messages that Receive has not returned yet
	stuck, withheld       int         // calls of Depth in a row
	notRenewed            source.Trouble
	largest               int // the size to expect of the next bodies
	failure               error
}

func newReader(broker broker, conn *amqp.Connection, config runtimeconfig.RabbitMQSource, settings source.Settings) *reader {
	name := config.Queue
	return &reader{
		broker: broker, settings: settings, conn: conn, changed: make(chan struct{}, 1), toMove: make(chan struct{}, 1),
		main: queue{name: name}, returned: queue{name: ownQueue("returned", name)}, aside: queue{name: ownQueue("set-aside", name)},
		held: map[uint64]*delivery{}, largest: settings.MaxPayload, runRepeats: config.RunRepeatedIDs,
	}
}

func (r *reader) open(ctx context.Context) error {
	err := r.call(ctx, func() (err error) {
		if r.channel, err = r.conn.Channel(); err != nil {
			return err
		}
		if _, err := r.count(&r.main); err != nil {
			return err
		}
		if err := r.checkQueue(); err != nil {
			return err
		}
		r.queues = []*queue{&r.main}
		if r.settings.Standby {
			return r.findOwnQueues()
		}
		return r.declareOwnQueues()
	})
	if err == nil && !r.settings.Standby {
		err = r.awaitTurn(ctx)
	}
	if err != nil {
		return err
	}
	go r.watch(r.channel.NotifyClose(make(chan *amqp.Error, 1)), r.channel.NotifyCancel(make(chan string, 1)))
	background, cancel := context.WithCancel(context.WithoutCancel(ctx))
	go r.renewQueues(background) // not awaited, because a request may end only with the connection
	var mover sync.WaitGroup
	mover.Go(func() { r.moveAside(background) })
	r.stopBackground = func() {
		cancel()
		mover.Wait()
	}
	return nil
}

// awaitTurn keeps a strict source from overtaking messages that another connection holds, such as
// that of a killed pod which the broker has not noticed yet.
func (r *reader) awaitTurn(ctx context.Context) error {
	for giveUp := time.After(takeoverWait); ; {
		var main, returned amqp.Queue
		err := r.call(ctx, func() (err error) {
			if returned, err = r.count(&r.returned); err == nil {
				main, err = r.count(&r.main)
			}
			return err
		})
		if err != nil || !r.settings.Strict || main.Consumers+returned.Consumers == 0 {
			return err
		}
		select {
		case <-time.After(batchWait):
		case <-giveUp:
			return fmt.Errorf("%w: the queue has another consumer, which would break the order of keys; stop that consumer", source.ErrMisconfigured)
		}
	}
}

// watch notes why the broker ends the channel or a consumer.
func (r *reader) watch(closed <-chan *amqp.Error, cancelled <-chan string) {
	for range cancelled {
		r.fail(errors.New("the broker cancelled the consumer, because the queue was deleted or its node is down"))
	}
	if reply := <-closed; reply != nil {
		r.fail(classify(reply))
	}
	r.fail(amqp.ErrClosed)
}

func (r *reader) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure == nil {
		r.failure = err
	}
	wake(r.changed)
}

func wake(waiter chan<- struct{}) {
	select {
	case waiter <- struct{}{}:
	default:
	}
}

// call runs requests on the channel. The client takes no context, so they go on after ctx has ended.
func (r *reader) call(ctx context.Context, requests func() error) error {
	done := make(chan error, 1)
	go func() {
		r.calling.Lock()
		defer r.calling.Unlock()
		done <- requests()
	}()
	select {
	case err := <-done:
		r.mu.Lock()
		defer r.mu.Unlock()
		if errors.Is(err, amqp.ErrClosed) && r.failure != nil {
			return r.failure
		}
		return classify(err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// count needs no management plugin.
func (r *reader) count(q *queue) (amqp.Queue, error) {
	state, err := r.channel.QueueDeclarePassive(q.name, true, false, false, false, nil)
	r.mu.Lock()
	defer r.mu.Unlock()
	q.ready, q.consumers = state.Messages, state.Consumers
	return state, err
}

// Receive implements source.Reader.
func (r *reader) Receive(ctx context.Context, limit source.Limit) ([]source.Message, error) {
	timeout := time.NewTimer(idleWait)
	defer timeout.Stop()
	for arrived, late := false, false; ; {
		r.mu.Lock()
		buffered, failure := len(r.buffer), r.failure
		expecting := r.consumer != nil && r.consumer.credit > 0
		start := buffered == 0 && !expecting && r.hasRoom()
		r.mu.Unlock()
		switch {
		case failure != nil:
			return nil, failure
		case late || buffered >= limit.Messages || buffered > 0 && !expecting:
			return r.take(limit), nil
		case start:
			if err := r.call(ctx, func() error { return r.startBatch(limit) }); err != nil {
				return nil, err
			}
		case buffered > 0 && !arrived:
			arrived = true
			timeout.Reset(batchWait)
		}
		select {
		case <-r.changed:
		case <-timeout.C:
			late = true
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// hasRoom says whether another batch may start.
func (r *reader) hasRoom() bool {
	batches := map[*batch]bool{}
	for _, d := range r.held {
		batches[d.batch] = true
	}
	return r.asideBytes() < maxAsideBytes && (!r.settings.Strict || len(batches) < maxOrderedBatches)
}

func (r *reader) asideBytes() (sum int) {
	for _, d := range r.held {
		if d.aside {
			sum += len(d.Body) + deliveryOverhead
		}
	}
	return sum
}

// startBatch starts a consumer for no more messages than are ready, so that it uses up its credit.
// On an empty queue it waits for one message.
func (r *reader) startBatch(limit source.Limit) error {
	if open, err := r.endBatch(); open || err != nil {
		return err
	}
	r.mu.Lock()
	size := min(limit.Messages, limit.Bytes/max(r.largest, 1))
	returned, ready := r.returned.ready, r.main.ready
	r.mu.Unlock()
	from := &r.main
	if returned > 0 {
		state, err := r.count(&r.returned)
		if err != nil {
			return err
		}
		if state.Messages > 0 {
			from, ready = &r.returned, state.Messages
		}
	}
	if from == &r.main && ready < size {
		state, err := r.count(from)
		if err != nil {
			return err
		}
		ready = state.Messages
	}
	return r.consume(from, max(min(size, ready), 1))
}

func (r *reader) consume(from *queue, size int) error {
	r.batches++
	b := &batch{tag: fmt.Sprintf("workpulling-%016d", r.batches), from: from, credit: size}
	if err := r.channel.Qos(size, 0, false); err != nil {
		return err
	}
	deliveries, err := r.channel.Consume(from.name, b.tag, false, false, false, false, nil)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.consumer = b
	go r.collect(b, deliveries)
	return nil
}

// endBatch cancels the consumer, unless it has credit and so stays open.
func (r *reader) endBatch() (open bool, err error) {
	r.mu.Lock()
	b := r.consumer
	if b == nil || b.credit > 0 {
		r.mu.Unlock()
		return b != nil, nil
	}
	r.consumer = nil
	r.mu.Unlock()
	return false, r.channel.Cancel(b.tag, true)
}

func (r *reader) collect(b *batch, deliveries <-chan amqp.Delivery) {
	for d := range deliveries {
		held := &delivery{Delivery: d, batch: b}
		r.mu.Lock()
		r.held[d.DeliveryTag] = held
		r.buffer = append(r.buffer, held)
		r.withheld = 0
		b.credit--
		b.from.ready = max(b.from.ready-1, 0)
		r.mu.Unlock()
		wake(r.changed)
	}
}

func (r *reader) take(limit source.Limit) (messages []source.Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	bytes, largest := 0, 0
	for i, d := range r.buffer {
		if bytes += len(d.Body); i == limit.Messages || i > 0 && bytes > limit.Bytes {
			break
		}
		largest = max(largest, len(d.Body))
		r.largest, r.buffer[i] = largest, nil
		messages = append(messages, messageOf(&d.Delivery, r.broker.uri.Vhost+"\x00"+r.main.name, r.runRepeats))
	}
	if r.buffer = r.buffer[len(messages):]; len(r.buffer) == 0 && len(messages) > 0 {
		r.stuck = 0
	}
	return messages
}

func tagOf(m source.Message) uint64 {
	tag, _ := strconv.ParseUint(m.Handle, 10, 64) // messageOf wrote it
	return tag
}

// Ack implements source.Reader.
func (r *reader) Ack(ctx context.Context, messages []source.Message) error {
	tags := make([]uint64, len(messages))
	for i, m := range messages {
		tags[i] = tagOf(m)
	}
	return r.call(ctx, func() error { return r.acknowledge(tags) })
}

// acknowledge returns when the broker has processed the acknowledgements. AMQP does not confirm
// them, but a channel answers its requests in order.
func (r *reader) acknowledge(tags []uint64) error {
	if _, err := r.endBatch(); err != nil {
		return err
	}
	defer wake(r.changed)
	upTo, singles := r.forget(tags)
	if upTo > 0 {
		if err := r.channel.Ack(upTo, true); err != nil {
			return err
		}
	}
	for _, tag := range singles {
		if err := r.channel.Ack(tag, false); err != nil {
			return err
		}
	}
	return r.channel.Qos(1, 0, false)
}

// forget removes held messages. One acknowledgement of upTo covers those that are older than every
// message that is still held; singles are the others.
func (r *reader) forget(tags []uint64) (upTo uint64, singles []uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var known []uint64
	for _, tag := range tags {
		if d := r.held[tag]; d != nil {
			d.batch.credit++
			delete(r.held, tag)
			known = append(known, tag)
		}
	}
	oldest := ^uint64(0)
	for tag := range r.held {
		oldest = min(oldest, tag)
	}
	for _, tag := range known {
		if tag < oldest {
			upTo = max(upTo, tag)
		} else {
			singles = append(singles, tag)
		}
	}
	return upTo, singles
}

// Keep implements source.Reader. A delivery lasts until the consumer timeout, and cannot be extended.
func (r *reader) Keep(context.Context, []source.Message) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failure
}
