package scalemetrics

import (
	"cmp"
	"fmt"
	"slices"
)

// taker is a pool that can run the jobs of one flow. Its numbers count slots.
type taker struct {
	name       string
	preference int32
	// held is for the jobs that its replicas hold. Removing workers could free movable of them.
	held, movable int64
	// The rooms are how many more jobs the pool is trusted with before they are offered to equal
	// pools, before they pass to lower pools, and when lower pools give up workers for it. The
	// first two are negative if its workers have prefetched more jobs than it can have slots.
	roomAmongEquals, roomBeforeFallback, provenRoom int64
}

// share is the part of a flow's demand that one pool is sized for.
type share struct {
	runnable, held, claimed int64
	// outranked says that the flow has a pool of a higher preference, and outranks one of a lower.
	outranked, outranks bool
	why                 string
}

// divide shares the runnable jobs of a flow among its pools, by name.
//
// Jobs that a pool has no room for count for it and for the next pools. It therefore keeps Pending
// pods, on which node autoscalers act. For the same reason, it also asks for the slots that lower
// pools use. Those give them up once it has room, or a steady stream would keep them busy for ever.
func divide(runnable int64, takers []taker) map[string]share {
	takers = slices.SortedFunc(slices.Values(takers), func(a, b taker) int {
		return cmp.Or(cmp.Compare(b.preference, a.preference), cmp.Compare(a.roomAmongEquals, b.roomAmongEquals), cmp.Compare(a.name, b.name))
	})
	shares := make(map[string]share, len(takers))
	for rest := takers; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].preference == rest[0].preference {
			n++
		}
		equals, lower := rest[:n], rest[n:]
		var movable, room, proven int64
		for _, t := range lower {
			movable += t.movable
		}
		waiting, wanted := split(runnable, equals), split(runnable+movable, equals)
		for i, t := range equals {
			s := share{runnable: waiting[i], held: t.held, claimed: max(wanted[i]-waiting[i], 0), outranked: len(rest) < len(takers)}
			s.outranks = len(lower) > 0
			switch {
			case s.outranked:
				s.why = "it is sized only for the jobs that pools of a higher preference have no room for"
			case movable > 0:
				s.why = "it also asks for the slots that pools of a lower preference use"
			case s.runnable > ceil(runnable, int64(n)):
				s.why = fmt.Sprintf("it also takes the jobs that pool %s has no room for", equals[0].name)
			}
			shares[t.name] = s
			room += t.roomBeforeFallback
			proven += t.provenRoom
		}
		release(max(proven-runnable, 0), lower)
		runnable, rest = max(runnable-room, 0), lower
	}
	return shares
}

// split gives each pool an even part of the jobs, and as much of what the others have no room for
// as it has room for itself. The pools are sorted by their room.
func split(jobs int64, equals []taker) []int64 {
	parts, even := make([]int64, len(equals)), ceil(jobs, int64(len(equals)))
	for i, t := range equals {
		taken := min(ceil(jobs, int64(len(equals)-i)), t.roomAmongEquals)
		parts[i] = max(taken, even)
		jobs -= taken
	}
	return parts
}

// release takes slots from the demand of pools, the lowest preference first.
func release(slots int64, lower []taker) {
	for i := range slices.Backward(lower) {
		n := min(slots, lower[i].movable)
		lower[i].held -= n
		lower[i].movable -= n
		slots -= n
	}
}
