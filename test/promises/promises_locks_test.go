package promises

import "strings"

// The promises of this file are about strict keys and the limits of tasks.

var _ = addPromise("Jobs with an equal `per` value never overlap.", noJobPair(func(_ *world, a, b *run) bool {
	if a.task != taskBook || b.task != taskBook || !overlap(a, b) {
		return false
	}
	// The code of each worker relies on its own lock.
	return a.valueOf(a.worker.per) == b.valueOf(a.worker.per) || a.valueOf(b.worker.per) == b.valueOf(b.worker.per)
}))

// valueOf returns an argument as a handler may see it, after a conversion to a number or a UUID.
func (c *call) valueOf(per string) string {
	if per == perRegion {
		return c.region
	}
	return strings.ToLower(strings.NewReplacer(`"`, "", "-", "").Replace(c.account))
}

var _ = addPromise("Jobs of a strict key never overlap.", noJobPair(func(w *world, a, b *run) bool {
	return w.strictKeys && a.key != "" && a.key == b.key && overlap(a, b)
}))

var _ = addPromise("Jobs of a strict key start in the order of their calls.", noJobPair(func(w *world, a, b *run) bool {
	if !w.strictKeys || a.key == "" || a.key != b.key {
		return false
	}
	// A merge or a replacement takes an earlier place.
	hasOwnPlace := func(r *run) bool { return r.unique == "" && !r.isReplacement }
	if !hasOwnPlace(a) || !hasOwnPlace(b) {
		return false
	}
	if a.isRow == b.isRow {
		return b.asked < a.asked
	}
	return b.stored < a.stored
}))
