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

// position is a node's place in an order.
type position struct{ value, seq int64 }

func (p position) before(q position) bool {
	return p.value < q.value || p.value == q.value && p.seq < q.seq
}

func (n *node) position(o order) position {
	switch o {
	case byRank:
		return position{int64(n.rank), n.seq}
	case byNotBefore:
		return position{n.notBefore, n.seq}
	case byExpires:
		return position{n.expires, n.seq}
	default:
		return position{0, n.seq}
	}
}

// forest holds the nodes. A tree is the ID of its root, and is a treap whose links are part of the
// nodes. A library's tree would cost a pointer for each job, and an allocation for each key.
type forest struct{ slab[node, ID] }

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
	if p.before(n.position(o)) {
		return &n.links[o][left]
	}
	return &n.links[o][right]
}

func (f *forest) insert(o order, root *ID, id ID) {
	n := f.at(id)
	p, h := n.position(o), height(id)
	for *root != 0 && height(*root) > h {
		root = f.toward(o, *root, p)
	}
	rest := *root
	*root = id
	lower, higher := &n.links[o][left], &n.links[o][right]
	for rest != 0 {
		if r := f.at(rest); p.before(r.position(o)) {
			*higher, higher, rest = rest, &r.links[o][left], r.links[o][left]
		} else {
			*lower, lower, rest = rest, &r.links[o][right], r.links[o][right]
		}
	}
	*lower, *higher = 0, 0
}

// detach takes a node out of the tree, which must have it.
func (f *forest) detach(o order, root *ID, id ID) {
	n := f.at(id)
	for p := n.position(o); *root != id; {
		root = f.toward(o, *root, p)
	}
	lower, higher := n.links[o][left], n.links[o][right]
	for lower != 0 && higher != 0 {
		if height(lower) > height(higher) {
			*root, root = lower, &f.at(lower).links[o][right]
			lower = *root
		} else {
			*root, root = higher, &f.at(higher).links[o][left]
			higher = *root
		}
	}
	*root = max(lower, higher)
}

// first returns the lowest node of a tree, or 0.
func (f *forest) first(o order, root ID) (id ID) {
	for ; root != 0; root = f.at(root).links[o][left] {
		id = root
	}
	return id
}

// around returns the last node before p and the first one at or after p. Either may be 0.
func (f *forest) around(o order, root ID, p position) (lower, higher ID) {
	for root != 0 {
		if n := f.at(root); n.position(o).before(p) {
			lower, root = root, n.links[o][right]
		} else {
			higher, root = root, n.links[o][left]
		}
	}
	return lower, higher
}

// ascend visits the nodes at or after p until visit returns false, and reports whether it never did.
func (f *forest) ascend(o order, root ID, p position, visit func(ID) bool) bool {
	for root != 0 {
		n := f.at(root)
		if !n.position(o).before(p) && !(f.ascend(o, n.links[o][left], p, visit) && visit(root)) {
			return false
		}
		root = n.links[o][right]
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
