package container

// maxFree is the most items that a FreeList keeps.
const maxFree = 4096

// FreeList holds items for reuse. Unlike a sync.Pool it is deterministic. The zero value is empty.
type FreeList[T any] []*T

// Put zeroes an item that nothing refers to any more, and keeps it if there is room.
func (l *FreeList[T]) Put(item *T) {
	if len(*l) < maxFree {
		var zero T
		*item = zero
		*l = append(*l, item)
	}
}

// Get returns a zero item.
func (l *FreeList[T]) Get() *T {
	last := len(*l) - 1
	if last < 0 {
		return new(T)
	}
	item := (*l)[last]
	(*l)[last] = nil
	*l = (*l)[:last]
	return item
}
