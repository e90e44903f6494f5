package queue

import (
	"context"
	"fmt"
)

// BuiltIn marks Workpulling's own queues. No other queue may embed it, because it would silently
// ignore what later releases add to a write.
type BuiltIn struct{}

func (BuiltIn) builtIn() {} //nolint:unused // only FeatureQueue's method set needs it

// featureImitation has methods that only job features need, and that have not changed since release 0.8.
type featureImitation interface {
	ListCallbacks(ctx context.Context, after int64, limit int) ([]Callback, int64, error)
	WriteMetadata(ctx context.Context, epoch Epoch, changes []Metadata, callbacks []Callback) error
}

// CheckImplementation refuses a queue that was written to have job features, but is no FeatureQueue.
// As a plain queue, it would run its stored jobs without their keys, delays and batches.
func CheckImplementation(q WorkQueue) error {
	_, hasFeatures := q.(FeatureQueue)
	if _, imitates := q.(featureImitation); hasFeatures || !imitates {
		return nil
	}
	return fmt.Errorf("the queue %T has methods of queue.FeatureQueue, but may ignore parts of this release's writes; "+
		"let it embed one of Workpulling's queues as a queue.FeatureQueue and update the methods that it overrides, "+
		"or give it only the methods of queue.WorkQueue", q)
}
