package endpoint

import (
	"context"

	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// checkEveryBytes is how much a producer stream may submit between two checks for congestion.
const checkEveryBytes = 256 << 10

// backpressure stops reading a producer stream while its submissions would exceed the Controller's
// memory. The submitter then waits in gRPC's flow control.
type backpressure struct {
	producer  *Producer
	unchecked int // bytes
}

// wait counts a frame that was handed to the loop, and returns when the next may be read.
func (b *backpressure) wait(ctx context.Context, frame *pb.ProducerFrame) error {
	b.unchecked += frame.SizeVT()
	if b.unchecked < checkEveryBytes {
		return nil
	}
	b.unchecked = 0
	for p := b.producer; ; {
		var written <-chan struct{}
		if err := p.loop.call(ctx, func() {
			if p.live() && p.controller.Congested(p.submitterConn) {
				written = p.queueChanged.wait()
			}
		}); err != nil || written == nil {
			return err
		}
		select {
		case <-written:
		case <-p.loop.done:
			return ErrUnavailable
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// resultWaiters are the callers of AwaitStoredResults. They belong to the worker's loop.
type resultWaiters struct {
	signal
	bytes int64 // the highest bound among them
}

// AwaitStoredResults returns when the results that no producer has stored take at most bytes, or when
// ctx or the worker ends. It calls onWait each time that it has to wait.
func (w *Worker) AwaitStoredResults(ctx context.Context, bytes int64, onWait func()) {
	for {
		var stored <-chan struct{}
		if err := w.loop.call(ctx, func() {
			if w.group.OutputBytes() > bytes {
				stored, w.unstored.bytes = w.unstored.wait(), max(w.unstored.bytes, bytes)
			}
		}); err != nil || stored == nil {
			return
		}
		onWait()
		select {
		case <-stored:
		case <-w.loop.done:
		case <-ctx.Done():
		}
	}
}

func (w *Worker) wakeResultWaiters() {
	if u := &w.unstored; u.next != nil && w.group.OutputBytes() <= u.bytes {
		u.raise()
		u.bytes = 0
	}
}
