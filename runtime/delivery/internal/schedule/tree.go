package schedule

// order names one of the ways in which nodes are sorted. A node is in at most one tree of each order.
type order uint8

const (
	bySeq order = iota
	byRank
	byNotBefore
	byExpires
	orders
)

// byLock sorts the waiters of a lock. They are in no tree of byNotBefore, and so use its links.
const byLock = orders + byNotBefore

func (n *node) children(o order) *[2]ID { return &n.links[o%orders] }

// position is where a node stands in an order. place is set only in byRank and byLock.
type position struct{ value, place, seq int64 }

func (p position) before(q position) bool {
	switch {
	case p.value != q.value:
		return p.value < q.value
	case p.place != q.place:
		return p.place < q.place
	}
	return p.seq < q.seq
}

// forest holds the nodes. A tree is the ID of its root, and is a treap whose links are part of the
// nodes. A library's tree would cost a pointer for each job, and an allocation for each key.
type forest struct {
	slab[node, ID]
	// places has the few places that are not the sequence, so that the other nodes need no room for one.
	places map[*node]int64
}

func (f *forest) position(o order, n *node) position {
	switch o {
	case byRank:
		// Delays use no attempts and may never end, so the oldest jobs would take every turn.
		if history(n.rank)%histories == postponed {
			return position{int64(n.rank), n.notBefore, n.seq}
		}
		return position{int64(n.rank), f.placeOf(n), n.seq}
	case byLock:
		return position{place: f.placeOf(n), seq: n.seq}
	case byNotBefore:
		return position{value: n.notBefore, seq: n.seq}
	case byExpires:
		return position{value: n.expires, seq: n.seq}
	default:
		return position{seq: n.seq}
	}
}

// placeOf returns the sequence at which a node stands in its key.
func (f *forest) placeOf(n *node) int64 {
	if n.flags.has(placed) {
		return f.places[n]
	}
	return n.seq
}

// addPlaced adds a node with a Job.Place, which may be 0.
func (f *forest) addPlaced(n node, place int64) ID {
	if place != 0 {
		n.flags |= placed
	}
	id := f.add(n)
	if n.flags.has(placed) {
		if f.places == nil {
			f.places = map[*node]int64{}
		}
		f.places[f.at(id)] = place
	}
	return id
}

// removePlaced undoes addPlaced.
func (f *forest) removePlaced(id ID) {
	if n := f.at(id); n.flags.has(placed) {
		delete(f.places, n)
	}
	f.remove(id)
}

const left, right = 0, 1

// height is a node's pseudo-random priority in a treap. No two nodes have the same.
func height(id ID) uint32 {
	h := uint32(id)
	h = (h ^ h>>16) * 0x85ebca6b
	h = (h ^ h>>13) * 0xc2b2ae35
	return h ^ h>>16
}

// toward returns the link of a node that leads to p.
func (f *forest) toward(o order, id ID, p position) *ID {
	n := f.at(id)
	if p.before(f.position(o, n)) {
		return &n.children(o)[left]
	}
	return &n.children(o)[right]
}

func (f *forest) insert(o order, root *ID, id ID) {
	n := f.at(id)
	p, h := f.position(o, n), height(id)
	for *root != 0 && height(*root) > h {
		root = f.toward(o, *root, p)
	}
	rest := *root
	*root = id
	lower, higher := &n.children(o)[left], &n.children(o)[right]
	for rest != 0 {
		if r := f.at(rest); p.before(f.position(o, r)) {
			*higher, higher, rest = rest, &r.children(o)[left], r.children(o)[left]
		} else {
			*lower, lower, rest = rest, &r.children(o)[right], r.children(o)[right]
		}
	}
	*lower, *higher = 0, 0
}

// detach takes a node out of the tree, which must have it.
func (f *forest) detach(o order, root *ID, id ID) {
	n := f.at(id)
	for p := f.position(o, n); *root != id; {
		root = f.toward(o, *root, p)
	}
	lower, higher := n.children(o)[left], n.children(o)[right]
	for lower != 0 && higher != 0 {
		if height(lower) > height(higher) {
			*root, root = lower, &f.at(lower).children(o)[right]
			lower = *root
		} else {
			*root, root = higher, &f.at(higher).children(o)[left]
			higher = *root
		}
	}
	*root = max(lower, higher)
}

// first returns the lowest node of a tree, or 0.
func (f *forest) first(o order, root ID) (id ID) {
	for ; root != 0; root = f.at(root).children(o)[left] {
		id = root
	}
	return id
}

// around returns the last node before p and the first one at or after p. Either may be 0.
func (f *forest) around(o order, root ID, p position) (lower, higher ID) {
	for root != 0 {
		if n := f.at(root); f.position(o, n).before(p) {
			lower, root = root, n.children(o)[right]
		} else {
			higher, root = root, n.children(o)[left]
		}
	}
	return lower, higher
}

// ascend visits the nodes at or after p until visit returns false, and reports whether it never did.
func (f *forest) ascend(o order, root ID, p position, visit func(ID) bool) bool {
	for root != 0 {
		n := f.at(root)
		if !f.position(o, n).before(p) && !(f.ascend(o, n.children(o)[left], p, visit) && visit(root)) {
			return false
		}
		root = n.children(o)[right]
	}
	return true
}

// find returns the node with a sequence in a tree of the order bySeq, or 0.
func (f *forest) find(root ID, seq int64) ID {
	if _, id := f.around(bySeq, root, position{seq: seq}); id != 0 && f.at(id).seq == seq {
		return id
	}
	return 0
}
