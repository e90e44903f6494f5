package container

import (
	"container/heap"
	"slices"
)

// Heap is a binary min-heap whose items know their own index, so that any of them can leave or move
// in O(log n).
type Heap[T any] struct {
	items []T
	less  func(a, b T) bool
	moved func(item T, index int)
}

// NewHeap returns an empty heap. moved tells an item its new index, or -1 when it leaves.
func NewHeap[T any](less func(a, b T) bool, moved func(item T, index int)) Heap[T] {
	return Heap[T]{less: less, moved: moved}
}

// Len returns the number of items.
func (h *Heap[T]) Len() int { return len(h.items) }

// Items returns the items by index. The caller must not change the slice.
func (h *Heap[T]) Items() []T { return h.items }

// Peek returns the least item; the heap must not be empty.
func (h *Heap[T]) Peek() T { return h.items[0] }

// Second is the index of the item that would be the least without the first, -1 if there is none.
func (h *Heap[T]) Second() int {
	switch {
	case len(h.items) < 2:
		return -1
	case len(h.items) > 2 && h.less(h.items[2], h.items[1]):
		return 2
	}
	return 1
}

// Push adds an item.
func (h *Heap[T]) Push(item T) { heap.Push((*heapAdapter[T])(h), item) }

// Pop removes the least item; the heap must not be empty.
func (h *Heap[T]) Pop() T { return heap.Pop((*heapAdapter[T])(h)).(T) }

// Remove takes out the item at index i.
func (h *Heap[T]) Remove(i int) { heap.Remove((*heapAdapter[T])(h), i) }

// Fix restores the order after the key of item i changed.
func (h *Heap[T]) Fix(i int) { heap.Fix((*heapAdapter[T])(h), i) }

// heapAdapter is a Heap as a heap.Interface.
type heapAdapter[T any] Heap[T]

func (h *heapAdapter[T]) Len() int           { return len(h.items) }
func (h *heapAdapter[T]) Less(i, j int) bool { return h.less(h.items[i], h.items[j]) }

func (h *heapAdapter[T]) Swap(i, j int) {
	h.items[i], h.items[j] = h.items[j], h.items[i]
	h.moved(h.items[i], i)
	h.moved(h.items[j], j)
}

func (h *heapAdapter[T]) Push(item any) {
	h.items = append(h.items, item.(T))
	h.moved(item.(T), len(h.items)-1)
}

func (h *heapAdapter[T]) Pop() any {
	last := len(h.items) - 1
	item := h.items[last]
	h.items = slices.Delete(h.items, last, last+1)
	h.moved(item, -1)
	return item
}
