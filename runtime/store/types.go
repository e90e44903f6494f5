package store

import (
	"context"
	"errors"
	"slices"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/queue"
)

// typePage bounds the headers that one read holds in memory.
const typePage = 250

// TypeReader reads the CloudEvents types of jobs without their payloads.
type TypeReader interface {
	// ReadTypes returns the type of each sequence, in order. It is empty for a job that has none of
	// its own, and for one that is settled, unknown or unreadable.
	ReadTypes(ctx context.Context, seqs []int64) ([]string, error)
}

// ReadTypes implements TypeReader in pages, for any back-end.
func (a *Adapter) ReadTypes(ctx context.Context, seqs []int64) (types []string, _ error) {
	for page := range slices.Chunk(seqs, typePage) {
		err := call(ctx, a, func(ctx context.Context, q TypeReader) error {
			found, err := q.ReadTypes(ctx, page)
			types = append(types, found...)
			return err
		})
		if errors.Is(err, ErrNotImplemented) {
			return a.readEachType(ctx, seqs)
		} else if err != nil {
			return nil, err
		}
	}
	return types, nil
}

// readEachType holds one payload at a time.
func (a *Adapter) readEachType(ctx context.Context, seqs []int64) ([]string, error) {
	types := make([]string, len(seqs))
	for i := range seqs {
		jobs, err := a.ReadJobs(ctx, seqs[i:i+1])
		if err != nil && !errors.As(err, new(*queue.DamagedError)) {
			return nil, err
		}
		if len(jobs) > 0 {
			types[i] = cloudevents.TypeOf(jobs[0].Headers)
		}
	}
	return types, nil
}
