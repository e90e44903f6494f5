package sdksuite

import (
	"time"

	. "github.com/onsi/gomega" //nolint:staticcheck // the scenarios are tests
)

// FanOut checks batches with a final step, in the flow of Tasks. A member returns the square of its
// number or rejects a negative one, and the final step returns its label and the members' outcomes.
func (s Session) FanOut() {
	const flow = "tasks"
	finalStep := func(batch any) string {
		s.ExpectWithOffset(1, batch).To(BeAssignableToTypeOf(""))
		return "|then|" + batch.(string)
	}
	expectCounts := func(batch any, want object) {
		s.EventuallyWithOffset(1, s.call, timeout, 50*time.Millisecond).WithArguments(flow, "batchCounts", batch).Should(has(want))
	}

	// Equal members are separate jobs.
	batch := s.call(flow, "batch", []int{3, 2, 3}, object{"name": "älbum 7", "then": "named"})
	s.Expect(s.call(flow, "result", finalStep(batch))).To(Equal(object{"label": "named", "results": []any{9.0, 4.0, 9.0}}))
	expectCounts(batch, object{"total": 3, "unfinished": 0, "succeeded": 3, "failed": 0, "cancelled": 0})

	empty := s.call(flow, "batch", []int{}, object{"then": "empty"})
	s.Expect(s.call(flow, "result", finalStep(empty))).To(has(object{"results": BeEmpty()}))

	// Outside a job each call makes a new batch, also under one name. A final step is optional.
	plain := s.call(flow, "batch", []int{1}, object{"name": "daily"})
	s.Expect(s.call(flow, "batch", []int{1}, object{"name": "daily"})).To(And(BeAssignableToTypeOf(""), Not(Equal(plain))))
	expectCounts(plain, object{"total": 1, "succeeded": 1})

	held := s.call(flow, "batch", []int{-1, 2}, object{"then": "held"})
	expectCounts(held, object{"total": 2, "unfinished": 0, "succeeded": 1, "failed": 1})
	s.Expect(s.call(flow, "status", finalStep(held))).To(has(object{"state": "stored", "phase": "scheduled"}))

	// The parent fails once after its fan-out, which needs two requests. The pool has one slot.
	const size = 501
	spread := s.Run(flow, object{"size": size}, object{"type": "spread"})
	s.Expect(s.call(flow, "result", finalStep(spread))).To(has(object{"label": "spread", "results": HaveLen(size)}))
	expectCounts(spread, object{"total": size, "succeeded": size})
	s.Expect(s.call(flow, "jobs", "", object{"type": "total"})).To(HaveLen(4))

	s.Expect(s.Run(flow, object{}, object{"type": "twice"})).To(isError("JobFailed", "give each call another name"))
	s.Expect(s.Run(flow, object{}, object{"type": "impatient"})).To(isError("JobFailed", "use task.batch("))
}
