package store

import (
	"context"
	"errors"

	"github.com/workpulling/workpulling/runtime/queue"
)

// WithoutBodies is the maxBytes of a ReadResults that needs no bodies.
const WithoutBodies = 0

// ResultReader reads many results at once.
type ResultReader interface {
	// ReadResults returns one element for each id, in order. An id without a result has the zero
	// value. The list ends early, after the result with which the bodies reach maxBytes.
	//
	// WithoutBodies covers every id, and need not notice that a body is damaged.
	ReadResults(ctx context.Context, ids []string, maxBytes int64) ([]queue.StoredResult, error)
}

// ReadResults implements ResultReader, also for a back-end that is only a queue.ResultKeeper.
func (a *Adapter) ReadResults(ctx context.Context, ids []string, maxBytes int64) (results []queue.StoredResult, err error) {
	err = call(ctx, a, func(ctx context.Context, q ResultReader) error {
		results, err = q.ReadResults(ctx, ids, maxBytes)
		return err
	})
	if !errors.Is(err, ErrNotImplemented) {
		return results, err
	}
	return ReadEachResult(ids, maxBytes, func(id string) (queue.StoredResult, bool, error) { return a.ReadResult(ctx, id) })
}

// ReadEachResult does what ResultReader asks for, with a function that reads one result.
func ReadEachResult(ids []string, maxBytes int64, read func(id string) (queue.StoredResult, bool, error)) (results []queue.StoredResult, _ error) {
	var bytes int64
	for _, id := range ids {
		result, ok, err := read(id)
		switch {
		case err != nil:
			return nil, err
		case !ok:
			result = queue.StoredResult{}
		case maxBytes == WithoutBodies:
			result.Body = nil
		}
		results, bytes = append(results, result), bytes+int64(len(result.Body))
		if maxBytes != WithoutBodies && bytes >= maxBytes {
			break
		}
	}
	return results, nil
}
