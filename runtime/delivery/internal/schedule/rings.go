package schedule

// ring has the lanes of one task, or of all unlimited tasks, that have a runnable job of one class. A
// lane that has none any more keeps its place until it comes to the front.
type ring struct {
	front keyID
	keys  int
	// lead is how far the ring is ahead of its share of the class's turns. The open ring with the least goes next.
	lead int
}

// ringLinks are zero for a lane outside the ring.
type ringLinks struct{ prev, next keyID }

const (
	// maxRingWeight bounds the turns that a ring has for each turn of another. Below it, they go by the
	// number of lanes, as in a single ring.
	maxRingWeight = 16
	// fullLead is divisible by every weight.
	fullLead = 720720
)

// ringOf returns the ring of a class, or failingRing, in which a lane belongs.
func (x *Index) ringOf(c class, k *key) *ring {
	if id := x.taskOf(k); id != 0 && c != failingRing {
		return &x.task(id).rings[c]
	}
	return &x.turns[c].ring
}

// openRings yields the rings of a class that have lanes, unless their task has no room.
func (x *Index) openRings(c class) func(yield func(*ring) bool) {
	return func(yield func(*ring) bool) {
		if r := &x.turns[c].ring; r.front != 0 && !yield(r) {
			return
		}
		for _, t := range x.tasks {
			if r := &t.rings[c]; r.front != 0 && t.room() > 0 && !yield(r) {
				return
			}
		}
	}
}

// nextRing returns the ring that has the next turn of a class, or nil.
func (x *Index) nextRing(c class) (next *ring) {
	for r := range x.openRings(c) {
		if next == nil || r.lead < next.lead {
			next = r
		}
	}
	return next
}

// addLead changes the lead of all rings of a class. None falls behind, so a task that was full saves no turns.
func (x *Index) addLead(c class, lead int) {
	x.turns[c].lead = max(0, x.turns[c].lead+lead)
	for _, t := range x.tasks {
		t.rings[c].lead = max(0, t.rings[c].lead+lead)
	}
}

// chargeRing counts a turn of a ring.
func (x *Index) chargeRing(c class, r *ring) {
	if len(x.tasks) > 0 {
		x.addLead(c, -r.lead)
		r.lead = fullLead / min(max(1, r.keys), maxRingWeight)
	}
}

// putFirst gives a lane of a ring the next turn of its class.
func (x *Index) putFirst(c class, r *ring, lane keyID) {
	x.addLead(c, 1)
	r.lead = 0
	r.front = lane
}

// firstOfRing returns the job of the first lane that can start one, whatever its task's room, or 0.
func (x *Index) firstOfRing(c class, r *ring, untriedFirst bool) ID {
	for r.front != 0 {
		k := x.keys.at(r.front)
		if id, _ := x.turnOf(k, c, false, untriedFirst); id != 0 {
			return id
		}
		x.leaveRing(c, k)
	}
	return 0
}

// joinRings enters a lane with room into the ring of each class of which it has a job.
func (x *Index) joinRings(k *key) {
	for c := range classes {
		if k.rings[c].next == 0 && x.nextOf(k, c, true) != 0 {
			x.joinRing(c, k)
			if x.setMissed(c, k, false) {
				x.ringOf(c, k).front = k.id
			}
		}
	}
}

// joinRing puts a lane at the back of a ring, unless it is in it.
func (x *Index) joinRing(c class, k *key) {
	if k.rings[c].next != 0 {
		return
	}
	r := x.ringOf(c, k)
	if r.keys++; r.front == 0 {
		r.front = k.id
		k.rings[c] = ringLinks{k.id, k.id}
		return
	}
	front := &x.keys.at(r.front).rings[c]
	k.rings[c] = ringLinks{front.prev, r.front}
	x.keys.at(front.prev).rings[c].next = k.id
	front.prev = k.id
}

func (x *Index) leaveRings(k *key) {
	for c := range classes {
		x.leaveRing(c, k)
	}
}

func (x *Index) leaveRing(c class, k *key) {
	links := k.rings[c]
	if links.next == 0 {
		return
	}
	r := x.ringOf(c, k)
	x.keys.at(links.prev).rings[c].next = links.next
	x.keys.at(links.next).rings[c].prev = links.prev
	k.rings[c] = ringLinks{}
	if r.keys--; r.keys == 0 {
		r.front = 0
	} else if r.front == k.id {
		r.front = links.next
	}
}
