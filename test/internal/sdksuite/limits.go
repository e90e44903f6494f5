package sdksuite

import (
	"maps"
	"slices"
	"time"

	. "github.com/onsi/gomega" //nolint:staticcheck // the scenarios are tests
)

const limitsFlow = "limits"

// LimitScenarios need the flow limits, which keeps results, and one worker with eight slots.
// The tasks pair, book and index note their gate, wait until it is open, and return it.
var LimitScenarios = []Scenario{
	{Name: "a concurrency holds back only its own task, whatever the keys", Run: func(s Session) {
		s.submitTask("pair", object{"gate": "a"}, object{"key": "a"})
		s.submitTask("pair", object{"gate": "b"}, object{"key": "b"})
		s.awaitNotes("a", "b")
		third := s.submitTask("pair", object{"gate": "c"}, object{"key": "c"})
		s.expectBlocked(third)

		s.openGates("a", "c")
		s.Expect(s.call(limitsFlow, "result", third)).To(Equal("c"))
		s.openGates("b")
		s.awaitNotes("c")
	}},
	{Name: "with per, a concurrency counts for each value", Run: func(s Session) {
		s.submitTask("book", object{"gate": "first of 1", "account": 1})
		s.awaitNotes("first of 1")
		second := s.submitTask("book", object{"account": 1, "gate": "second of 1"})
		s.submitTask("book", object{"gate": "first of 2", "account": 2})
		s.awaitNotes("first of 2")
		s.expectBlocked(second)

		s.openGates("first of 1", "second of 1", "first of 2")
		s.awaitNotes("second of 1")
	}},
	{Name: "a rate spaces the starts", Run: func(s Session) {
		const interval = 200 * time.Millisecond
		began := time.Now()
		var starts []float64
		for _, start := range s.call(limitsFlow, "map", slices.Repeat([]object{{}}, 5), object{"type": "paced"}).([]any) {
			s.Expect(start).To(BeAssignableToTypeOf(0.0))
			starts = append(starts, start.(float64))
		}
		slices.Sort(starts)
		// A busy machine can only delay a start. The producer may make up for a late one, so one interval is spare.
		for i, start := range starts {
			s.Expect(time.UnixMilli(int64(start)).Sub(began)).To(BeNumerically(">=", time.Duration(i-1)*interval), "start %d", i)
		}
	}},
	{Name: "jobs of one unique name never overlap, and the last call wins", Run: func(s Session) {
		article := object{"unique": "artícle 7%"}
		running := s.submitTask("index", object{"gate": "draft"}, article)
		s.awaitNotes("draft")
		waiting := s.submitTask("index", object{"gate": "revised"}, article)
		result := s.Driver.start(limitsFlow, "result", waiting)
		s.Expect(s.submitTask("index", object{"gate": "final"}, article)).To(And(Equal(waiting), Not(Equal(running))))
		s.submitTask("index", object{"gate": "other"}, object{"unique": "artícle 8%"})
		s.awaitNotes("other")
		s.expectBlocked(waiting)

		s.openGates("draft", "revised", "final", "other")
		s.Expect(result()).To(Equal("final"))
		s.awaitNotes("final")
	}},
	{Name: "a failure task learns of each dead letter", Run: func(s Session) {
		s.Expect(s.Run(limitsFlow, object{"how": "success"}, object{"type": "load"})).To(BeNil())
		for how, reason := range map[string]string{"exception": "brökén", "rejection": "unwanted", "timeout": "time"} {
			id := s.submitTask("load", object{"how": how}, object{"key": "tenant"})
			s.awaitNotes(has(object{"how": how, "key": "tenant", "id": id, "reason": ContainSubstring(reason)}))
		}
	}},
}

func (s Session) submitTask(task string, arguments object, options ...object) string {
	all := object{"type": task}
	for _, given := range options {
		maps.Copy(all, given)
	}
	return s.submit(limitsFlow, arguments, all)
}

// takeNotes returns what the tasks have noted since the last call.
func (s Session) takeNotes() []any {
	notes := s.Run(limitsFlow, object{}, object{"type": "notes"})
	s.ExpectWithOffset(1, notes).To(BeAssignableToTypeOf([]any{}))
	return notes.([]any)
}

// awaitNotes waits until the tasks have noted these values or matchers, and nothing else.
func (s Session) awaitNotes(want ...any) {
	var notes []any
	s.EventuallyWithOffset(1, func() int {
		notes = append(notes, s.takeNotes()...)
		return len(notes)
	}, timeout, 20*time.Millisecond).Should(BeNumerically(">=", len(want)))
	s.ExpectWithOffset(1, notes).To(ConsistOf(want...))
}

// expectBlocked checks that a job waits, although a later job of another task has run.
func (s Session) expectBlocked(id string) {
	s.ExpectWithOffset(1, s.takeNotes()).To(BeEmpty())
	s.ExpectWithOffset(1, s.call(limitsFlow, "status", id)).To(has(object{"phase": "blocked"}))
}

func (s Session) openGates(gates ...string) {
	s.ExpectWithOffset(1, s.Run(limitsFlow, object{"gates": gates}, object{"type": "open"})).To(BeNil())
}
