package console

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"k8s.io/utils/clock"
)

const (
	// refreshInterval is how long an answer is reused. The script polls at the same interval.
	refreshInterval = 2 * time.Second
	// pageTimeout is how long a page waits for answers. It shows the others as loading.
	pageTimeout = 200 * time.Millisecond
	// scanRestFactor keeps a flow busy with a scan for at most a fiftieth of the time.
	scanRestFactor = 50
	maxScanRest    = 10 * time.Minute
	reviewRest     = time.Minute
	// staleLimit is how long after its expiry an answer may stand in for one that is being loaded.
	staleLimit = 10 * time.Second
)

// errLoading means that the answer has not arrived yet.
var errLoading = errors.New("loading")

// cost says whether the work for an answer grows with the size of the flow.
type cost int

const (
	lookup cost = iota
	scan
	// review is a lookup of rights, which seldom change.
	review
)

func (c cost) timeout() time.Duration {
	if c == scan {
		return 5 * time.Minute
	}
	return 15 * time.Second
}

// cache shares answers among pages and tabs. A load outlives the page that started it.
type cache struct {
	clock clock.Clock
	ctx   context.Context // ends the loads
	close context.CancelFunc

	mu      sync.Mutex
	entries map[cacheKey]*cacheEntry
}

// cacheKey identifies an answer by its flow, its kind and the parameters of the question.
type cacheKey struct{ flow, kind, parameters string }

type cacheEntry struct {
	value   any
	err     error
	expires time.Time
	// loaded is closed at the end of the current load, and nil without one.
	loaded chan struct{}
}

func newCache(clock clock.Clock) *cache {
	ctx, cancel := context.WithCancel(context.Background())
	return &cache{clock: clock, ctx: ctx, close: cancel, entries: map[cacheKey]*cacheEntry{}}
}

// answer is a value for a template, or why there is none.
type answer[T any] struct {
	Value T
	Err   error
}

// cached returns the answer for a key, and loads it if it has expired. If ctx ends first, it returns
// the previous answer or errLoading.
func cached[T any](ctx context.Context, c *cache, key cacheKey, cost cost, load func(context.Context) (T, error)) answer[T] {
	entry, loaded := c.refresh(key, cost, func(ctx context.Context) (any, error) { return load(ctx) })
	if loaded != nil {
		select {
		case <-loaded:
		case <-ctx.Done():
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	value, _ := entry.value.(T)
	return answer[T]{value, entry.err}
}

// previous returns the value that a load is about to replace, or the zero value.
func previous[T any](c *cache, key cacheKey) (value T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if entry := c.entries[key]; entry != nil {
		value, _ = entry.value.(T)
	}
	return value
}

// refresh starts a load unless the entry is fresh or being loaded.
func (c *cache) refresh(key cacheKey, cost cost, load func(context.Context) (any, error)) (*cacheEntry, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	start := c.clock.Now()
	maps.DeleteFunc(c.entries, func(_ cacheKey, e *cacheEntry) bool { return e.loaded == nil && start.Sub(e.expires) > staleLimit })
	entry := c.entries[key]
	if entry == nil {
		entry = &cacheEntry{err: errLoading}
		c.entries[key] = entry
	}
	if entry.loaded != nil || start.Before(entry.expires) {
		return entry, entry.loaded
	}
	entry.loaded = make(chan struct{})
	go func() {
		ctx, cancel := context.WithTimeout(c.ctx, cost.timeout())
		defer cancel()
		value, err := load(ctx)
		rest := refreshInterval
		if cost == scan && err == nil {
			rest = min(max(rest, scanRestFactor*c.clock.Since(start)), maxScanRest)
		} else if cost == review {
			rest = reviewRest
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		close(entry.loaded)
		entry.value, entry.err, entry.expires, entry.loaded = value, err, c.clock.Now().Add(rest), nil
	}()
	return entry, entry.loaded
}

// expire makes the next page show the effect of an action on a flow.
func (c *cache) expire(flow string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, entry := range c.entries {
		if key.flow == flow || key.flow == "" {
			// A new entry, so that a load from before the action cannot fill it.
			c.entries[key] = &cacheEntry{value: entry.value, err: entry.err, expires: c.clock.Now()}
		}
	}
}
