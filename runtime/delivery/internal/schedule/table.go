package schedule

import "github.com/workpulling/workpulling/runtime/protocol"

// chained is the part of an item that its table owns.
type chained[N ~uint32] struct {
	hash protocol.KeyHash
	// next is in the same bucket. It equals id for an item that is in no bucket.
	id, next N
}

func (c *chained[N]) chain() *chained[N] { return c }

func (c *chained[N]) unlisted() bool { return c.next == c.id }

type chainedItem[T any, N ~uint32] interface {
	*T
	chain() *chained[N]
}

// table finds items by their hash. Chaining through the items costs 4 bytes for each, where a Go map
// costs up to 40.
type table[T any, N ~uint32, P chainedItem[T, N]] struct {
	slab[T, N]
	buckets []N // the length is a power of two
}

func (t *table[T, N, P]) chainOf(id N) *chained[N] { return P(t.at(id)).chain() }

func (t *table[T, N, P]) bucket(hash protocol.KeyHash) *N {
	return &t.buckets[int(hash&protocol.KeyHash(len(t.buckets)-1))]
}

// link returns the link that leads to the item with a hash, or the end of its chain.
func (t *table[T, N, P]) link(hash protocol.KeyHash) *N {
	link := t.bucket(hash)
	for *link != 0 {
		c := t.chainOf(*link)
		if c.hash == hash {
			break
		}
		link = &c.next
	}
	return link
}

// find returns the item with a hash, or nil.
func (t *table[T, N, P]) find(hash protocol.KeyHash) *T {
	if len(t.buckets) == 0 {
		return nil
	}
	if id := *t.link(hash); id != 0 {
		return t.at(id)
	}
	return nil
}

// enter returns the item with a hash, and adds it if necessary.
func (t *table[T, N, P]) enter(hash protocol.KeyHash) N {
	if t.len() >= len(t.buckets) {
		t.grow()
	}
	link := t.link(hash)
	if *link == 0 {
		*link = t.addUnlisted(hash)
		t.chainOf(*link).next = 0
	}
	return *link
}

// addUnlisted adds an item that its hash does not find.
func (t *table[T, N, P]) addUnlisted(hash protocol.KeyHash) N {
	var zero T
	id := t.add(zero)
	*t.chainOf(id) = chained[N]{hash: hash, id: id, next: id}
	return id
}

func (t *table[T, N, P]) grow() {
	t.buckets = make([]N, max(16, 2*len(t.buckets)))
	for item := range t.all {
		if c := P(item).chain(); !c.unlisted() {
			bucket := t.bucket(c.hash)
			c.next, *bucket = *bucket, c.id
		}
	}
}

func (t *table[T, N, P]) drop(item *T) {
	c := P(item).chain()
	if !c.unlisted() {
		*t.link(c.hash) = c.next
	}
	t.remove(c.id)
}

// all yields every item. The caller may drop items meanwhile.
func (t *table[T, N, P]) all(yield func(*T) bool) {
	for id := N(1); id <= t.last; id++ {
		if t.chainOf(id).id != 0 && !yield(t.at(id)) {
			return
		}
	}
}
