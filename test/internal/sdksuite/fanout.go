package sdksuite

import (
	"strings"
	"time"

	. "github.com/onsi/gomega" //nolint:staticcheck // the scenarios are tests
)

// These scenarios follow Tasks in its flow, which has one slot and a backlog of less than overBacklog.
// A member returns the square of its number or rejects a negative one, and the final step returns its
// label and the members' outcomes.
const (
	fanOutFlow = "tasks"
	// overBacklog is a number of members that also needs two requests.
	overBacklog = 700
	// withoutResult is the number of a member that succeeds with a result that JSON cannot hold.
	withoutResult = 1_000_000
)

func (s Session) finalStep(batch any) string {
	s.ExpectWithOffset(1, batch).To(BeAssignableToTypeOf(""))
	return "|then|" + batch.(string)
}

func (s Session) expectCounts(batch any, want object) {
	s.EventuallyWithOffset(1, s.call, timeout, 50*time.Millisecond).WithArguments(fanOutFlow, "batchCounts", batch).Should(has(want))
}

// FanOut checks batches with a final step.
func (s Session) FanOut() {
	const flow = fanOutFlow

	// Equal members are separate jobs.
	batch := s.call(flow, "batch", []int{3, 2, 3}, object{"name": "älbum 7", "then": "named"})
	s.Expect(s.call(flow, "result", s.finalStep(batch))).To(Equal(object{"label": "named", "results": []any{9.0, 4.0, 9.0}}))
	s.expectCounts(batch, object{"total": 3, "unfinished": 0, "succeeded": 3, "failed": 0, "cancelled": 0})

	empty := s.call(flow, "batch", []int{}, object{"then": "empty"})
	s.Expect(s.call(flow, "result", s.finalStep(empty))).To(has(object{"results": BeEmpty()}))

	// Outside a job each call makes a new batch, also under one name. A final step is optional.
	plain := s.call(flow, "batch", []int{1}, object{"name": "daily"})
	s.Expect(s.call(flow, "batch", []int{1}, object{"name": "daily"})).To(And(BeAssignableToTypeOf(""), Not(Equal(plain))))
	s.expectCounts(plain, object{"total": 1, "succeeded": 1})

	// The parent fails once after its fan-out.
	spread := s.Run(flow, object{"size": 3}, object{"type": "spread"})
	s.Expect(s.call(flow, "result", s.finalStep(spread))).To(Equal(object{"label": "spread", "results": []any{0.0, 1.0, 4.0}}))
	s.Expect(s.call(flow, "jobs", "", object{"type": "total"})).To(HaveLen(3))

	incomplete := s.call(flow, "batch", []int{2, withoutResult}, object{"then": "incomplete"})
	s.Expect(s.call(flow, "result", s.finalStep(incomplete))).To(isError("JobFailed", "has no result"))

	cancelled := s.call(flow, "batch", []int{1, 2}, object{"then": "cancelled", "delay": 3600})
	s.Expect(s.call(flow, "batchCancel", cancelled)).To(BeNil())
	s.expectCounts(cancelled, object{"total": 2, "cancelled": 2})
	s.Expect(s.call(flow, "status", s.finalStep(cancelled))).To(has(object{"state": "cancelled"}))

	s.Expect(s.Run(flow, object{}, object{"type": "twice"})).To(isError("JobFailed", "give each call another name"))
	s.Expect(s.Run(flow, object{}, object{"type": "impatient"})).To(isError("JobFailed", "use task.batch("))
}

// HeldSteps checks that a failed or cancelled member holds the final step, until it is replaced by its full id.
func (s Session) HeldSteps() {
	const flow = fanOutFlow
	member := func(key string) any {
		jobs := s.call(flow, "jobs", "", object{"key": key, "type": "square"})
		s.ExpectWithOffset(1, jobs).To(HaveLen(1))
		return jobs.([]any)[0].(object)["id"]
	}
	correct := func(id any) any {
		return s.call(flow, "submit", object{"n": 5}, object{"type": "square", "id": id, "replace": true})
	}

	failed := s.call(flow, "batch", []int{-1}, object{"then": "held", "key": "failed"})
	cancelled := s.call(flow, "batch", []int{1}, object{"then": "held", "key": "cancelled", "delay": 3600})
	s.Expect(s.call(flow, "cancel", member("cancelled"))).To(BeTrue())
	for _, held := range []struct {
		batch       any
		state, kind string
	}{{failed, "failed", "JobFailed"}, {cancelled, "cancelled", "JobCancelled"}} {
		step, id := s.finalStep(held.batch), member(held.state)
		s.expectCounts(held.batch, object{"total": 1, held.state: 1})
		s.Expect(s.call(flow, "status", step)).To(has(object{"key": held.state}))
		s.Expect(s.call(flow, "wait", step, object{"timeout": 0.5})).To(isError("NotFinished", "scheduled"))
		s.Expect(s.call(flow, "results", held.batch)).To(ConsistOf(isError(held.kind, "")))

		s.Expect(correct(id)).To(Equal(id))
		s.Expect(s.call(flow, "result", step)).To(Equal(object{"label": "held", "results": []any{25.0}}))
		s.Expect(correct(id)).To(isError("IdReused", "it has ended"))
	}

	// A submitter that runs again with other arguments leaves a member that may count twice.
	_, name, _ := strings.Cut(s.call(flow, "batch", []int{1, 2}, object{}).(string), "|")
	changed := s.call(flow, "batch", []int{2, 3}, object{"then": "changed", "resume": name})
	s.expectCounts(changed, object{"total": 3, "succeeded": 3})
	s.Expect(s.call(flow, "wait", s.finalStep(changed), object{"timeout": 0.5})).To(isError("NotFinished", "scheduled"))
	s.Expect(s.call(flow, "cancel", s.finalStep(changed))).To(BeTrue())

	s.Expect(correct("|web|unknown")).To(isError("NotFound", "is a full id"))
}

// CancelledParent checks that a job that has succeeded can still be cancelled with its fan-out.
func (s Session) CancelledParent() {
	const flow = fanOutFlow
	parent := s.submit(flow, object{}, object{"type": "postpone"})
	batch := s.call(flow, "result", parent)
	s.Expect(s.call(flow, "cancel", parent)).To(BeTrue())
	s.expectCounts(batch, object{"total": 2, "cancelled": 2})
	s.Expect(s.call(flow, "status", s.finalStep(batch))).To(has(object{"state": "cancelled"}))
	s.Expect(s.call(flow, "cancel", parent)).To(BeFalse())
}

// FanOutInPages checks a job that fans out the member 2, delays itself, and then fans out the member 3.
func (s Session) FanOutInPages() {
	const flow = fanOutFlow
	paginate := func(step, named bool) any {
		return s.Run(flow, object{"step": step, "named": named}, object{"type": "paginate"})
	}
	shared := paginate(false, false)
	s.expectCounts(shared, object{"total": 2, "succeeded": 2})
	s.Expect(s.call(flow, "results", shared)).To(Equal([]any{4.0, 9.0}))

	s.Expect(paginate(true, false)).To(isError("JobFailed", "give each call its own name"))
	s.Expect(s.call(flow, "result", s.finalStep(paginate(true, true)))).To(Equal(object{"label": "page", "results": []any{9.0}}))
}

// FanOutAtAFullBacklog checks that neither a job nor another caller waits for room without limit.
func (s Session) FanOutAtAFullBacklog() {
	const flow = fanOutFlow

	// The members can run only if their parent frees the slot.
	spread := s.Run(flow, object{"size": overBacklog}, object{"type": "spread"})
	s.Expect(s.call(flow, "result", s.finalStep(spread))).To(has(object{"results": HaveLen(overBacklog)}))

	blocker := s.submit(flow, object{}, object{"type": "endless"})
	s.Eventually(s.call, timeout, 50*time.Millisecond).WithArguments(flow, "status", blocker).Should(has(object{"phase": "running"}))
	members := numbers(0, overBacklog)
	stalled := s.call(flow, "batch", members, object{"then": "resumed", "retryFor": 1})
	s.Expect(stalled).To(And(isError("Unavailable", "is incomplete"), has(object{"batch": HavePrefix("square-")})))
	name := stalled.(object)["batch"]
	s.Expect(s.call(flow, "batch", members, object{"then": "resumed", "resume": name, "timeout": 1})).
		To(has(object{"error": "Unavailable", "batch": name}))

	s.Expect(s.call(flow, "cancel", blocker)).To(BeTrue())
	resumed := s.call(flow, "batch", members, object{"then": "resumed", "resume": name})
	s.Expect(resumed).To(HaveSuffix("|%s", name))
	s.Expect(s.call(flow, "result", s.finalStep(resumed))).To(has(object{"results": HaveLen(overBacklog)}))

	// A repeat of the complete call stores nothing, and another member is refused.
	s.Expect(s.call(flow, "batch", members, object{"then": "resumed", "resume": name})).To(Equal(resumed))
	s.Expect(s.call(flow, "batch", []int{overBacklog}, object{"then": "resumed", "resume": name})).To(has(object{"problem": "batch-sealed"}))
	s.Expect(s.call(flow, "batchCounts", resumed)).To(has(object{"total": overBacklog, "succeeded": overBacklog}))
}
