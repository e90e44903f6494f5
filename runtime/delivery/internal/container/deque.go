// Package container holds the generic containers of the delivery state machines.
package container

import "math/bits"

// Deque is a growable ring in which each item keeps the number that it got when it was pushed. The
// zero value is empty and numbers its items from 0.
type Deque[T any] struct {
	ring  []T   // its length is a power of two
	first int64 // number of the oldest item
	count int
}

// keptRing is the size below which a ring does not shrink, because each batch would grow it again.
const keptRing = 2048

// Len returns the number of items.
func (d *Deque[T]) Len() int { return d.count }

// First is the number of the oldest item, or End if there is none.
func (d *Deque[T]) First() int64 { return d.first }

// Front returns the oldest item; the deque must not be empty.
func (d *Deque[T]) Front() T { return d.At(d.first) }

// End is the number that the next item gets.
func (d *Deque[T]) End() int64 { return d.first + int64(d.count) }

// Reset empties the deque and numbers the next item first.
func (d *Deque[T]) Reset(first int64) { *d = Deque[T]{first: first} }

func (d *Deque[T]) slot(number int64) int { return int(number) & (len(d.ring) - 1) }

// At returns the item with a number; the deque must have it.
func (d *Deque[T]) At(number int64) T { return d.ring[d.slot(number)] }

// Set replaces the item with a number; the deque must have it.
func (d *Deque[T]) Set(number int64, item T) { d.ring[d.slot(number)] = item }

// Has reports whether an item has the number.
func (d *Deque[T]) Has(number int64) bool { return number >= d.first && number < d.End() }

// Push adds an item at the end.
func (d *Deque[T]) Push(item T) {
	if d.count == len(d.ring) {
		d.resize(max(8, 2*len(d.ring)))
	}
	d.count++
	d.ring[d.slot(d.End()-1)] = item
}

// Prepend puts items in front of the oldest, in their order. They get the numbers before First.
func (d *Deque[T]) Prepend(items []T) {
	if size := d.count + len(items); size > len(d.ring) {
		d.resize(1 << bits.Len(uint(size)))
	}
	d.first -= int64(len(items))
	d.count += len(items)
	for i, item := range items {
		d.Set(d.first+int64(i), item)
	}
}

// Pop removes the oldest item; the deque must not be empty.
func (d *Deque[T]) Pop() T {
	var zero T
	i := d.slot(d.first)
	item := d.ring[i]
	d.ring[i] = zero
	d.first++
	d.count--
	if len(d.ring) > keptRing && d.count < len(d.ring)/4 {
		d.resize(len(d.ring) / 2)
	}
	return item
}

func (d *Deque[T]) resize(size int) {
	ring := make([]T, size)
	for n := d.first; n < d.End(); n++ {
		ring[int(n)&(size-1)] = d.At(n)
	}
	d.ring = ring
}
