package endpoint

import "sync"

// mailbox collects items from many goroutines, so that the loop is woken once for all of them.
type mailbox[T any] struct {
	mu     sync.Mutex
	items  []T
	spare  []T // emptied by the taker, to be filled again
	closed bool
}

// put adds items. If first is true, the mailbox was empty and the caller must wake the loop. If
// open is false, the mailbox is closed and nothing was added.
func (b *mailbox[T]) put(items ...T) (first, open bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false, false
	}
	first = len(b.items) == 0
	b.items = append(b.items, items...)
	return first, true
}

// take empties the mailbox. The returned slice is valid until the next take.
func (b *mailbox[T]) take() []T {
	b.mu.Lock()
	defer b.mu.Unlock()
	clear(b.spare)
	taken := b.items
	b.items, b.spare = b.spare[:0], taken
	return taken
}

// close returns the remaining items and makes later puts fail.
func (b *mailbox[T]) close() []T {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	left := b.items
	b.items, b.spare = nil, nil
	return left
}
