package transport

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"sync"
	"time"
)

// OutboxDepth is how many messages may wait for one peer. Deliveries are bounded by demand long before that; a peer that lets
// this many pile up does not read.
const OutboxDepth = 4096

// ErrSlowPeer ends the stream of a peer that does not read.
var ErrSlowPeer = errors.New("the peer does not read what it is sent")

// Bounds of what is sent together.
const (
	gathered = 512
	// company is how long a message that is in no hurry waits for one that is.
	company = 5 * time.Millisecond
)

// Outbox is the send queue of one stream. Offer never blocks, so that one slow peer cannot hold up its host.
type Outbox[M any] struct {
	// Unhurried, where it is set before Run, tells which messages may wait a few milliseconds for others to go with: to send one alone costs
	// both ends more than the message.
	Unhurried func(M) bool

	changed chan struct{} // holds a token if messages or closed may have changed
	aborted chan struct{} // nothing goes out any more
	abort   sync.Once
	err     error

	mu       sync.Mutex
	messages []M
	closed   bool // no more messages; what is queued still goes out
}

// NewOutbox returns an empty queue.
func NewOutbox[M any]() *Outbox[M] {
	return &Outbox[M]{changed: make(chan struct{}, 1), aborted: make(chan struct{})}
}

// Offer queues one message. A message that finds no room is lost, and the stream with it.
func (o *Outbox[M]) Offer(message M) {
	o.mu.Lock()
	waiting, closed := len(o.messages), o.closed
	if !closed && waiting < OutboxDepth {
		o.messages = append(o.messages, message)
	}
	o.mu.Unlock()
	switch {
	case closed:
	case waiting == OutboxDepth:
		o.Abort(ErrSlowPeer)
	case waiting == 0:
		o.signal()
	}
}

func (o *Outbox[M]) signal() {
	select {
	case o.changed <- struct{}{}:
	default:
	}
}

// Close ends the stream after the messages before it.
func (o *Outbox[M]) Close() {
	o.mu.Lock()
	o.closed = true
	o.mu.Unlock()
	o.signal()
}

// Abort ends the stream at once.
func (o *Outbox[M]) Abort(err error) {
	o.abort.Do(func() {
		o.err = err
		close(o.aborted)
	})
	o.Close()
}

// Err says why the queue was aborted, once Aborted is closed.
func (o *Outbox[M]) Err() error { return o.err }

// Aborted is closed by Abort.
func (o *Outbox[M]) Aborted() <-chan struct{} { return o.aborted }

// Run sends until the queue is closed and empty (nil), aborted, or send fails. It is called once. send gets all that waits, in order, and
// must not keep the slice.
func (o *Outbox[M]) Run(ctx context.Context, send func(...M) error) error {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	var batch []M
	for {
		var err error
		if batch, err = o.receive(ctx, batch[:0], gathered, nil); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if len(batch) == 1 { // let a goroutine run that is about to offer another
			runtime.Gosched()
			batch, _ = o.take(batch, gathered)
		}
		if o.unhurried(batch) {
			timer.Reset(company)
			for err == nil && o.unhurried(batch) {
				batch, err = o.receive(ctx, batch, gathered, timer.C)
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
		if err := send(batch...); err != nil {
			return err
		}
		clear(batch)
	}
}

func (o *Outbox[M]) unhurried(batch []M) bool {
	if o.Unhurried == nil || len(batch) >= gathered {
		return false
	}
	for _, message := range batch {
		if !o.Unhurried(message) {
			return false
		}
	}
	return true
}

// Next waits for the next message, for a peer in this process that takes them itself: it calls Next in place of Run. io.EOF means that
// the queue is closed and empty.
func (o *Outbox[M]) Next(ctx context.Context) (M, error) {
	var one [1]M
	_, err := o.receive(ctx, one[:0], 1, nil)
	return one[0], err
}

// receive waits until it can add messages to batch, up to a length of limit. It returns io.EOF if
// the queue is closed and empty, or when timeout fires.
func (o *Outbox[M]) receive(ctx context.Context, batch []M, limit int, timeout <-chan time.Time) ([]M, error) {
	for {
		longer, closed := o.take(batch, limit)
		select { // after take, because Abort also closes the queue
		case <-o.aborted:
			return batch, o.err
		default:
		}
		switch {
		case len(longer) > len(batch):
			return longer, nil
		case closed:
			return batch, io.EOF
		}
		select {
		case <-o.changed:
		case <-timeout:
			return batch, io.EOF
		case <-ctx.Done():
			return batch, ctx.Err()
		}
	}
}

// take moves waiting messages to batch, up to a length of limit.
func (o *Outbox[M]) take(batch []M, limit int) (_ []M, closed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := min(len(o.messages), limit-len(batch))
	batch = append(batch, o.messages[:n]...)
	o.messages = slices.Delete(o.messages, 0, n)
	return batch, o.closed
}
