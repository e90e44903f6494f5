package workpulling

import (
	"context"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

type plainWrapper struct{ queue.WorkQueue }

type featureWrapper struct{ queue.FeatureQueue }

// writtenFromScratch has the methods of job features itself.
type writtenFromScratch struct{ queue.WorkQueue }

func (writtenFromScratch) ListCallbacks(context.Context, int64, int) ([]queue.Callback, int64, error) {
	return nil, 0, nil
}

func (writtenFromScratch) WriteMetadata(context.Context, queue.Epoch, []queue.Metadata, []queue.Callback) error {
	return nil
}

// outdatedWrapper hides a method behind one with another signature.
type outdatedWrapper struct{ queue.FeatureQueue }

func (outdatedWrapper) Erase() {}

func TestAQueueThatMayIgnorePartsOfAWriteIsRefusedByName(t *testing.T) {
	for name, c := range map[string]struct {
		wrap    func(queue.FeatureQueue) queue.WorkQueue
		refused bool
	}{
		"plainWrapper":       {wrap: func(q queue.FeatureQueue) queue.WorkQueue { return plainWrapper{q} }},
		"featureWrapper":     {wrap: func(q queue.FeatureQueue) queue.WorkQueue { return featureWrapper{q} }},
		"writtenFromScratch": {wrap: func(q queue.FeatureQueue) queue.WorkQueue { return writtenFromScratch{q} }, refused: true},
		"outdatedWrapper":    {wrap: func(q queue.FeatureQueue) queue.WorkQueue { return outdatedWrapper{q} }, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			open := func(ctx context.Context, flow string, window time.Duration) (queue.WorkQueue, error) {
				q, err := Memory()(ctx, flow, window)
				wantError(t, err, nil)
				return c.wrap(q.(queue.FeatureQueue)), nil
			}
			p, err := NewProducer(ProducerOptions{Flow: "shop", Queue: open})
			equal(t, err != nil, c.refused)
			if err != nil {
				contains(t, err.Error(), "workpulling."+name)
				return
			}
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			_ = p.Run(ended) // which closes the queue
		})
	}
}
