package endpoint

import (
	"context"
	"sync/atomic"
)

// sharedRead lets concurrent callers share one read. Unlike with singleflight, a caller never gets
// the answer of a read that began before its call.
type sharedRead[V any] struct {
	turn  chan struct{} // semaphore of one, which guards answered and value
	begun atomic.Uint64
	// answered is the number of the read that returned value.
	answered uint64
	value    V
}

func newSharedRead[V any]() *sharedRead[V] { return &sharedRead[V]{turn: make(chan struct{}, 1)} }

func (s *sharedRead[V]) get(ctx context.Context, read func(context.Context) (V, error)) (value V, err error) {
	tooEarly := s.begun.Load()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return value, ctx.Err()
	}
	if s.answered > tooEarly {
		return s.value, nil
	}
	number := s.begun.Add(1)
	if value, err = read(ctx); err == nil {
		s.answered, s.value = number, value
	}
	return value, err
}
