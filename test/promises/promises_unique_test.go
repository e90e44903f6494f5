package promises

import (
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
)

// The promises of this file are about unique names.

var _ = addPromise("Jobs of a unique name never overlap.", noJobPair(func(_ *world, a, b *run) bool {
	return a.sharesName(b.call) && overlap(a, b)
}))

var _ = addPromise("An older call of a unique name never starts after a newer one.", noJobPair(func(_ *world, a, b *run) bool {
	return a.sharesName(b.call) && a.isNewerThan(b.call)
}))

// isNewerThan reports whether a call was stored after another, and has a later place. A replacement
// keeps the place of its job, so it is neither older nor newer than the calls in between.
func (c *call) isNewerThan(other *call) bool {
	if c.isRow && other.isRow && !c.isReplacement && !other.isReplacement {
		return c.asked > other.asked
	}
	laterPlace := !c.isReplacement || c.turn > other.turn
	return c.stored > other.stored && laterPlace
}

// followed reports whether another job of a call's name was stored after it, or after its place.
func (w *world) followed(c *call) bool {
	return slices.ContainsFunc(w.calls, func(other *call) bool {
		return other.job != c.job && other.sharesName(c) && other.stored > w.calls[c.turn].stored
	})
}

var _ = addPromise("A stored call supersedes the older dead letters of its unique name.", eachCall(func(w *world, c *call) error {
	if c.heir != nil || c.state != queue.StatusDeadLettered {
		return nil
	}
	return first(w.calls, func(newer *call) error {
		if newer.sharesName(c) && c.died.before(newer.stored) {
			return fmt.Errorf("%s is still a dead letter after %s", c, newer)
		}
		return nil
	})
}))

var _ = addPromise("Calls with different keys never merge.", eachCall(func(_ *world, c *call) error {
	if c.heir != nil && c.heir.key != c.key {
		return fmt.Errorf("%s got the job of %s", c.heir, c)
	}
	return nil
}))

var _ = addPromise("A job is cancelled only on request, or for a newer job of its unique name.", eachCall(func(w *world, c *call) error {
	if c.state == queue.StatusCancelled && c.cancelAsked == 0 && !w.ancestorCancelled(c) && !w.followed(c) {
		return fmt.Errorf("%s is cancelled", c)
	}
	return nil
}))
