package schedule

import (
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// class is a priority, numbered from the highest.
type class uint8

const (
	high class = iota
	normal
	low
	classes
)

// Each class has a ring of keys, and one more ring has the failing keys.
const (
	failingRing = classes
	rings       = classes + 1
)

// weights are the turns that each class has in one round.
var weights = [classes]int{high: 16, normal: 4, low: 1}

// Round is the number of turns in which every priority is served.
const Round = 21

func classOf(p protocol.Priority) class {
	switch p {
	case protocol.PriorityHigh:
		return high
	case protocol.PriorityLow:
		return low
	default:
		return normal
	}
}

// turns is the state of one class. Its ring has the lanes of the tasks without limits.
type turns struct {
	ring
	credit  int // turns left in this round
	carried int // turns that Yield has put off until the next round
}

// Next returns the job whose turn it is, or 0 if no job is runnable.
//
// plain says that the caller has runnable jobs without options. They share the turns of the jobs with
// normal priority and no key; plainTurn reports such a turn, and id may then be 0. untriedFirst
// prefers a key's untried jobs to its retries; otherwise the older one goes first.
func (x *Index) Next(plain, untriedFirst bool) (id ID, plainTurn bool) {
	for {
		id, plainTurn = x.nextInRound(plain, untriedFirst)
		if !x.lostPlace(id) {
			return id, plainTurn
		}
		x.move(id, due)
	}
}

func (x *Index) nextInRound(plain, untriedFirst bool) (id ID, plainTurn bool) {
	if x.sums.runnable == 0 {
		return 0, plain
	}
	if plain {
		x.joinRing(normal, x.keys.at(x.keys.enter(0)))
	}
	for ; ; x.StartRound() {
		for c := range classes {
			if id, plainTurn = x.nextInClass(c, plain, untriedFirst); (id != 0 || plainTurn) && x.turns[c].credit > 0 {
				return id, plainTurn
			}
		}
	}
}

func (x *Index) nextInClass(c class, plain, untriedFirst bool) (id ID, plainTurn bool) {
	for r := x.nextRing(c); r != nil; r = x.nextRing(c) {
		k := x.keys.at(r.front)
		if id, plainTurn = x.turnOf(k, c, plain, untriedFirst); id != 0 || plainTurn {
			if starved := x.starvedOfTask(x.taskOf(k), untriedFirst); starved != 0 {
				return starved, false
			}
			if starved := x.starved(k, c, plain); starved != c {
				return x.turnOf(k, starved, plain, untriedFirst)
			}
			return id, plainTurn
		}
		x.leaveRing(c, k)
		x.setMissed(c, k, true)
	}
	return 0, false
}

// turnOf returns what a key would start in a turn of a class, as Next does.
func (x *Index) turnOf(k *key, c class, plain, untriedFirst bool) (id ID, plainTurn bool) {
	if x.sumsOf(k).runnable > 0 {
		id = x.nextOf(k, c, untriedFirst)
	}
	return id, plain && c == normal && k.hash == 0 && !k.unlisted()
}

// starved returns a class that a key has passed over for a whole round, or else the class of its turn. The
// key's other jobs may fill its limit or its share of the slots each time that the class has a turn.
func (x *Index) starved(k *key, turn class, plain bool) class {
	for c := range classes {
		if k.passed[c] == Round && !x.strict(k) && x.canStart(k, c, plain) {
			return c
		}
	}
	return turn
}

// starvedOfTask returns a job of a class that a task has passed over for a whole round, or 0.
func (x *Index) starvedOfTask(id TaskID, untriedFirst bool) ID {
	if id == 0 {
		return 0
	}
	t := x.task(id)
	for c := range classes {
		if t.passed[c] < Round {
			continue
		}
		if job := x.firstOfRing(c, &t.rings[c], untriedFirst); job != 0 {
			return job
		}
	}
	return 0
}

// Charge counts a turn against a priority, a task and a key. Call it before Remove.
func (x *Index) Charge(hash protocol.KeyHash, task TaskID, p protocol.Priority) {
	c := classOf(p)
	x.turns[c].credit = max(0, x.turns[c].credit-1)
	for higher := range c { // a class that had nothing to run goes first when it has
		if x.nextRing(higher) == nil {
			x.turns[higher].credit = weights[higher]
		}
	}
	if task != 0 {
		x.task(task).charge(c)
	}
	k := x.findLane(x.keys.at(x.enterKey(hash, task)), task)
	r := x.ringOf(c, k)
	if r.front == k.id {
		r.front = k.rings[c].next
	}
	x.chargeRing(c, r)
	limited := hash != 0 && x.limits.PerKey > 0
	k.passed[c] = 0
	for lower := c + 1; lower < classes; lower++ {
		if (limited || k.passed[lower] > 0) && x.canStart(k, lower, true) {
			k.passed[lower] = min(k.passed[lower]+1, Round)
		}
	}
}

func (t *task) charge(served class) {
	for c := range classes {
		if c == served || t.rings[c].keys == 0 {
			t.passed[c] = 0
		} else {
			t.passed[c] = min(t.passed[c]+1, Round)
		}
	}
}

// Refund gives back the turn of a job that did not start, and that waits again.
func (x *Index) Refund(hash protocol.KeyHash, task TaskID, p protocol.Priority) {
	c := classOf(p)
	x.turns[c].credit = min(x.turns[c].credit+1, 2*weights[c])
	k := x.findLane(x.keys.at(x.enterKey(hash, task)), task)
	x.leaveRing(c, k)
	x.joinRing(c, k)
	x.putFirst(c, x.ringOf(c, k), k.id)
}

// HasHigh reports whether a job of high priority may be runnable.
func (x *Index) HasHigh() bool { return x.sums.runnable > 0 && x.nextRing(high) != nil }

// Upcoming visits about n due jobs that are likely to have the next turns, until visit returns
// false. visit must not change the Index.
func (x *Index) Upcoming(n int, visit func(ID) bool) {
	type classRing struct {
		*ring
		class class
	}
	upcoming, total := make([]classRing, 0, classes), 0
	add := func(c class, r *ring) {
		if r.keys > 0 {
			upcoming = append(upcoming, classRing{r, c})
			total += weights[c]
		}
	}
	for c := range classes {
		add(c, &x.turns[c].ring)
		for _, t := range x.tasks {
			if t.Stop != waits.TaskSuspended { // a task that is full now would hold up the others with its read
				add(c, &t.rings[c])
			}
		}
	}
	for _, r := range upcoming {
		c := r.class
		share := n*weights[c]/total + 1
		for k, i := x.keys.at(r.front), 0; i < min(share, r.keys); k, i = x.keys.at(k.rings[c].next), i+1 {
			if !x.upcomingOf(k, c, (share+r.keys-1)/r.keys, visit) {
				return
			}
		}
	}
}

// upcomingOf visits the first n jobs of each history that a key has of a class.
func (x *Index) upcomingOf(k *key, c class, n int, visit func(ID) bool) (more bool) {
	first, last := rank(c, untried), rank(c, postponed)
	if x.strict(k) {
		first, last = 0, 0
	} else if x.tried == 0 {
		last = first
	}
	more = true
	for r := first; r <= last && more; r++ {
		seen := 0
		x.nodes.ascend(byRank, k.lane, x.rankStart(r), func(id ID) bool {
			if j := x.nodes.at(id); j.rank != r || j.state != due {
				return false
			}
			seen++
			more = visit(id)
			return more && seen < n
		})
	}
	return more
}

// nextOf returns the job of a class that a key with room would start, or 0.
func (x *Index) nextOf(k *key, c class, untriedFirst bool) ID {
	if x.strict(k) {
		if head := x.nodes.first(byRank, k.lane); classOf(x.nodes.at(head).priority) == c {
			return head
		}
		return 0
	}
	fresh := x.firstOfRank(k, rank(c, untried))
	if x.tried == 0 || fresh != 0 && untriedFirst {
		return fresh
	}
	retry := x.nextRetry(k, c)
	if retry != 0 && (fresh == 0 || x.nodes.at(retry).seq < x.nodes.at(fresh).seq) {
		return retry
	}
	return fresh
}

// nextRetry returns a key's next failed or next postponed job of a class, whichever was due first.
func (x *Index) nextRetry(k *key, c class) ID {
	a, b := x.firstOfRank(k, rank(c, failed)), x.firstOfRank(k, rank(c, postponed))
	if a == 0 || b != 0 && x.nodes.at(b).notBefore < x.nodes.at(a).notBefore {
		return b
	}
	return a
}

// StartRound gives each priority all its turns.
func (x *Index) StartRound() {
	for c := range classes {
		t := &x.turns[c]
		t.credit = weights[c] + t.carried
		t.carried = 0
	}
}
