package sdksuite

import (
	"time"

	. "github.com/onsi/gomega" //nolint:staticcheck // the scenarios are tests
)

// Tasks checks the limits, types, counts and lists of the flow tasks. That flow must be empty, allow
// three attempts and keep results, and its pool's timeout must be longer than the test.
func (s Session) Tasks() {
	const flow = "tasks"
	noArguments := object{}

	// Both tasks fail until their last attempt, and return its number.
	s.Expect(s.Run(flow, noArguments, object{"type": "limited"})).To(Equal(2.0))
	s.Expect(s.call(flow, "map", []object{noArguments}, object{"type": "unlimited"})).To(Equal([]any{3.0}))

	// The pool has one slot, so the next job starts only if the timeout has ended this handler.
	slow := s.submit(flow, noArguments, object{"type": "slow"})
	s.Expect(s.call(flow, "wait", slow)).To(has(object{"state": "failed", "attempts": 1, "reason": ContainSubstring("time")}))

	postponed := s.submit(flow, noArguments, object{"type": "postponed", "key": "k"})
	nextTry := func(text string) (time.Time, error) { return time.Parse(time.RFC3339, text) }
	muchLater := WithTransform(nextTry, BeTemporally(">", time.Now().Add(10*time.Minute)))
	s.Eventually(s.call, timeout, 50*time.Millisecond).WithArguments(flow, "status", postponed).
		Should(has(object{"attempts": 1, "details": has(object{"nextTry": muchLater})}))

	s.Eventually(s.call, timeout, 50*time.Millisecond).WithArguments(flow, "counts", "").
		Should(has(object{"scheduled": 1, "blocked": 0, "runnable": 0, "running": 0, "deadLetters": 1}))
	s.Expect(s.call(flow, "counts", "", object{"type": "slow"})).To(has(object{"scheduled": 0, "deadLetters": 1}))
	s.Expect(s.call(flow, "counts", "", object{"type": "postponed"})).To(has(object{"scheduled": 1, "deadLetters": 0}))
	s.Expect(s.call(flow, "jobs", "", object{"since": 3600})).To(HaveLen(4))
	s.Expect(s.call(flow, "jobs", "", object{"key": "k"})).To(ConsistOf(has(object{"id": postponed, "type": "postponed"})))
	s.Expect(s.call(flow, "jobs", "", object{"state": "failed"})).To(ConsistOf(has(object{"id": slow, "type": "slow"})))
	s.Expect(s.call(flow, "jobs", "", object{"type": "limited"})).
		To(ConsistOf(has(object{"state": "succeeded", "worker": Not(BeEmpty()), "duration": BeNumerically(">", 0)})))
}
