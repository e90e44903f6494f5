package schedule

import "math"

// advanceBatch bounds each kind of work in one call of Advance.
const advanceBatch = 2048

var start = position{value: math.MinInt64}

func (x *Index) stateAt(notBefore, now int64) state {
	switch {
	case notBefore <= now || notBefore == 0:
		return due
	case notBefore-int64(x.limits.WakeAhead) <= now:
		return soon
	default:
		return later
	}
}

// Advance makes jobs due, earliest first, and tells onDue about each. If more are due than one call
// handles, NextDeadline stays in the past.
func (x *Index) Advance(now int64, onDue func(ID)) {
	for _, from := range []state{later, soon} {
		for range advanceBatch {
			id := x.nodes.first(byNotBefore, x.times[from])
			if id == 0 {
				break
			}
			to := x.stateAt(x.nodes.at(id).notBefore, now)
			if to <= from {
				break
			}
			if x.move(id, to); to == due {
				onDue(id)
			}
		}
	}
}

// Expire is Advance for Expires: it sets jobs aside, and tells onExpired about each. It does the same
// with the jobs that are Superseded.
func (x *Index) Expire(now int64, onExpired func(ID)) {
	x.supersede(onExpired)
	for range advanceBatch {
		id := x.nodes.first(byExpires, x.expiring)
		if id == 0 || x.nodes.at(id).expires > now {
			return
		}
		x.setAside(id)
		onExpired(id)
	}
}

func (x *Index) setAside(id ID) {
	n := x.nodes.at(id)
	if n.expires != 0 {
		x.nodes.detach(byExpires, &x.expiring, id)
	}
	x.nodes.insert(byExpires, &x.expired, id)
	k := x.beginEdit(n.key)
	x.setState(k, id, expired)
	n.key = x.owner(k).id // its lane may end before it
	x.endEdit(k)
}

// Expired yields the jobs that Expire has set aside. The caller must not change the Index meanwhile.
func (x *Index) Expired(yield func(ID) bool) { x.nodes.ascend(byExpires, x.expired, start, yield) }

// Rewind takes note that the clock went back. Jobs that were due stay due.
func (x *Index) Rewind() {
	for x.times[soon] != 0 {
		x.move(x.nodes.first(byNotBefore, x.times[soon]), later)
	}
}

// NextDeadline returns when Advance has work next, or math.MaxInt64.
func (x *Index) NextDeadline() int64 {
	at := int64(math.MaxInt64)
	if id := x.nodes.first(byNotBefore, x.times[later]); id != 0 {
		at = x.nodes.at(id).notBefore - int64(x.limits.WakeAhead)
	}
	if id := x.nodes.first(byNotBefore, x.times[soon]); id != 0 {
		at = min(at, x.nodes.at(id).notBefore)
	}
	return at
}

// NextExpiry returns when Expire has work next, or math.MaxInt64.
func (x *Index) NextExpiry() int64 {
	if len(x.followed) > 0 && !x.holding() {
		return 0
	}
	if id := x.nodes.first(byExpires, x.expiring); id != 0 {
		return x.nodes.at(id).expires
	}
	return math.MaxInt64
}

// Oldest returns the lowest sequence of the jobs without a NotBefore, and the earliest NotBefore of
// the other due jobs. Each is 0 if there is no such job. It leaves out the jobs of limited tasks, and
// up to scanLimit that wait for their name.
func (x *Index) Oldest() (seq, notBefore int64) {
	seen := 0
	x.nodes.ascend(bySeq, x.untimed, start, func(id ID) bool {
		seen++
		if n := x.nodes.at(id); n.state != locked || seen > scanLimit {
			seq = n.seq
		}
		return seq == 0
	})
	if id := x.nodes.first(byNotBefore, x.times[due]); id != 0 {
		notBefore = x.nodes.at(id).notBefore
	}
	return seq, notBefore
}

func (x *Index) move(id ID, to state) {
	k := x.beginEdit(x.nodes.at(id).key)
	x.setState(k, id, to)
	x.endEdit(k)
}
