package promises

import (
	"fmt"

	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
)

// The promises of this file are about fan-outs.

var _ = addPromise("A final step starts after all its members have succeeded, unless it is released.", eachRun(func(w *world, r *run) error {
	if r.task != taskMerge || r.batch.released.before(r.began) {
		return nil
	}
	return first(r.batch.members, func(member *call) error {
		if !w.ran(func(other *run) bool { return other.jobID == member.job && other.succeeded() && other.ended < r.began }) {
			return fmt.Errorf("%s has started before %s succeeded", r, member)
		}
		return nil
	})
}))

var _ = addPromise("A final step has the key and the priority that its members share.", func(w *world) error {
	return first(w.batches, func(b *batch) error {
		if b.step.stored == 0 {
			return nil
		}
		step, one, other := b.step.schedule, b.members[0].schedule, b.members[1].schedule
		hasDefaultKey := w.keyByType && b.members[0].key == ""
		wrongKey := one.Key == other.Key && step.Key != one.Key && !hasDefaultKey
		wrongPriority := one.Priority == other.Priority && step.Priority != one.Priority
		if wrongKey || wrongPriority {
			return fmt.Errorf("that of %s has the key %q and the priority %v", b.name, step.Key, step.Priority)
		}
		return nil
	})
})

var _ = addPromise("A batch counts its members by their states.", func(w *world) error {
	return first(w.batches, func(b *batch) error {
		states := map[string]int64{}
		for _, member := range w.membersOf(b) {
			states[member.state]++
		}
		if len(states) == 0 {
			return nil
		}
		want := jobjson.BatchCounts{
			Stored: states[queue.StatusStored], Confirmed: states[queue.StatusConfirmed], DeadLettered: states[queue.StatusDeadLettered],
			Dropped: states[queue.StatusDropped], Cancelled: states[queue.StatusCancelled],
		}
		got, err := w.service.Batch(w.t.Context(), b.name)
		if err == nil && got.Counts != want {
			return fmt.Errorf("%s has %+v, want %+v", b.name, got.Counts, want)
		}
		return err
	})
})
