package sdksuite

import (
	"bytes"
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	. "github.com/onsi/gomega" //nolint:staticcheck // the scenarios are tests
)

// Scenario checks a promise of the SDKs' manual. The scenarios of one bed run one at a time, each at most once.
type Scenario struct {
	Name      string
	Run       func(Session)
	LocalOnly bool
}

var (
	describe = object{"do": "describe"}
	count    = object{"do": "count"} // returns how many such jobs the worker has run
)

// Scenarios is the list.
var Scenarios = []Scenario{
	{Name: "a value keeps its type", Run: func(s Session) {
		values := []any{
			"grüß 世界", "17", "", 17.5, false, nil, object{"bytes": []byte{0, 0xff, 0xfe}},
			object{"list": []any{1.0, nil, "é"}}, strings.Repeat("large ", 50_000),
		}
		want := slices.Clone(values)
		want[6] = object{"bytes": "AP/+"}
		var got []any
		for _, value := range values {
			got = append(got, s.Run("main", value))
		}
		s.Expect(got).To(Equal(want))
		s.Expect(s.call("main", "map", values)).To(Equal(want))
	}},
	{Name: "an id and a key can be any text", Run: func(s Session) {
		const text = "ä/世 界?%41+#|"
		id := s.submit("main", describe, object{"id": text, "key": text})
		s.Expect(id).To(HaveSuffix(text))
		for _, name := range []string{id, text} {
			s.Expect(s.call("main", "result", name)).To(has(object{"id": id, "key": text, "attempt": 1}))
		}
	}},
	{Name: "an exception fails each attempt with its message", Run: func(s Session) {
		id := s.submit("main", object{"do": "fail", "message": "no café"})
		s.Expect(s.call("main", "result", id)).To(isError("JobFailed", "no café"))
		s.Expect(s.call("main", "status", id)).To(has(object{"state": "failed", "attempts": 3, "reason": ContainSubstring("no café")}))
	}},
	{Name: "a rejected job is not retried", Run: func(s Session) {
		id := s.submit("main", object{"do": "reject", "message": "no address"})
		s.Expect(s.call("main", "wait", id)).To(has(object{"state": "failed", "attempts": 1}))
		s.Expect(s.call("main", "result", id)).To(isError("JobFailed", "no address"))
	}},
	{Name: "a delay uses no attempt", Run: func(s Session) {
		s.Expect(s.Run("main", object{"do": "delay"})).To(has(object{"checkpoint": "delayed", "attempt": 1}))
	}},
	{Name: "a handler that computes reports progress and can be cancelled", Run: func(s Session) {
		id := s.working(object{"do": "spin"})
		s.Expect(s.call("main", "cancel", id)).To(BeTrue())
		s.Expect(s.call("main", "result", id)).To(isError("JobCancelled", ""))
	}},
	{Name: "cancel ends waiting and running jobs, but not finished ones", Run: func(s Session) {
		waiting := s.submit("main", "later", object{"delay": 3600})
		s.Expect(s.call("main", "status", waiting)).To(has(object{"phase": "scheduled"}))
		for _, id := range []string{waiting, s.working(hold("never"))} {
			s.Expect(s.call("main", "cancel", id)).To(BeTrue())
			s.Expect(s.call("main", "wait", id)).To(has(object{"state": "cancelled"}))
		}
		finished := s.submit("main", "now")
		s.Expect(s.call("main", "result", finished)).To(Equal("now"))
		s.Expect(s.call("main", "cancel", finished)).To(BeFalse())
	}},
	{Name: "retry runs a dead letter again, but no other finished job", Run: func(s Session) {
		dead := s.submit("main", object{"do": "reject", "message": "no address"})
		s.Expect(s.call("main", "wait", dead)).To(has(object{"state": "failed"}))
		s.Expect(s.call("main", "retry", dead)).To(BeTrue())
		s.Expect(s.call("main", "wait", dead)).To(has(object{"state": "failed", "details": has(object{"history": HaveLen(2)})}))

		waiting := s.submit("main", "later", object{"delay": 3600})
		s.Expect(s.call("main", "retry", waiting)).To(BeTrue())
		s.Expect(s.call("main", "cancel", waiting)).To(BeTrue())
		s.Expect(s.call("main", "retry", waiting)).To(BeFalse())
		s.Expect(s.call("main", "retry", "unknown")).To(isError("NotFound", ""))
	}},
	{Name: "retryJobs runs the matching dead letters again", Run: func(s Session) {
		rejected := object{"do": "reject", "message": "no address"}
		key := rand.Text()
		matching := []string{s.submit("main", rejected, object{"key": key}), s.submit("main", rejected, object{"key": key})}
		other := s.submit("main", rejected)
		expectTries := func(tries int, ids ...string) {
			for _, id := range ids {
				s.Expect(s.call("main", "wait", id)).To(has(object{"state": "failed", "details": has(object{"history": HaveLen(tries)})}))
			}
		}
		expectTries(1, matching[0], matching[1], other)
		s.Expect(s.call("main", "retryJobs", nil, object{"state": "retrying", "key": key})).To(BeEquivalentTo(0))
		s.Expect(s.call("main", "retryJobs", nil, object{"state": "failed", "key": key})).To(BeEquivalentTo(2))
		expectTries(2, matching...)
		expectTries(1, other)
		s.Expect(s.call("main", "retryJobs", nil, object{"state": "scheduled"})).To(isError("InvalidRequest", "the state must be"))
	}},
	{Name: "a timeout leaves the job running, and another process gets its result", Run: func(s Session) {
		id := s.working(hold("timeout"))
		for _, call := range []string{"result", "wait"} {
			s.Expect(s.call("main", call, id, object{"timeout": 0.2})).To(isError("NotFinished", ""))
		}
		other := s.StartDriver()
		defer other.Stop()
		result := other.start("main", "result", id)
		s.open("timeout")
		s.Expect(result()).To(Equal("timeout"))
	}},
	{Name: "many waits for a slow job delay no other call", Run: func(s Session) {
		id := s.working(hold("crowd"))
		var results []func() any
		for range 300 { // more than a client's long polls
			results = append(results, s.Driver.start("main", "result", id))
		}
		s.Expect(s.call("main", "wait", id, object{"timeout": 0.2})).To(isError("NotFinished", ""))
		s.Expect(s.call("main", "result", s.submit("main", "quick"), object{"timeout": 20})).To(Equal("quick"))
		s.open("crowd")
		for _, result := range results {
			s.Expect(result()).To(Equal("crowd"))
		}
	}},
	{Name: "an id names one job", Run: func(s Session) {
		first := s.Run("main", count, object{"id": "once"})
		s.Expect(s.Run("main", count, object{"id": "once"})).To(Equal(first))
		s.Expect(s.call("main", "submit", "other", object{"id": "once"})).To(isError("IdReused", ""))
		s.submit("main", "old", object{"id": "replaced", "delay": 3600})
		s.Expect(s.Run("main", "new", object{"id": "replaced", "replace": true})).To(Equal("new"))
		s.Expect(s.call("main", "status", "unknown")).To(isError("NotFound", ""))
		s.Expect(s.call("main", "submit", "x", object{"priority": "urgent"})).To(isError("InvalidRequest", ""))
	}},
	{Name: "a submission leads to a run or fails", Run: func(s Session) {
		again := func(payload any, id string, replace bool) any {
			return s.call("main", "submit", payload, object{"id": id, "replace": replace})
		}
		s.Expect(s.call("main", "cancel", s.submit("main", "soon", object{"id": "reminder", "delay": 3600}))).To(BeTrue())
		s.Expect(again("soon", "reminder", false)).To(isError("IdReused", "cancelled job"))
		s.Expect(s.call("main", "result", again("soon", "reminder", true))).To(Equal("soon"))
		s.Expect(again("soon", "reminder", true)).To(isError("IdReused", "it has ended"))

		// The strict key keeps the second job waiting.
		running := object{"id": "first", "key": "repeats", "replace": true}
		waiting := object{"id": "second", "key": "repeats", "replace": true}
		s.submit("main", hold("repeats"), running)
		s.awaitGate("repeats reached")
		s.Expect(s.call("main", "submit", hold("repeats"), running)).To(isError("IdReused", "a worker has it"))
		s.Expect(s.submit("main", "next", waiting)).To(Equal(s.submit("main", "next", waiting)))
		s.open("repeats")
		s.Expect(s.call("main", "result", "second")).To(Equal("next"))
	}},
	{Name: "unique calls share a job until it starts", Run: func(s Session) {
		later := object{"unique": true, "delay": 3600}
		waiting := s.submit("main", "unique", later)
		other := s.submit("main", "other", later)
		s.Expect(s.submit("main", "unique", later)).To(And(Equal(waiting), Not(Equal(other))))
		for _, id := range []string{waiting, other} {
			s.Expect(s.call("main", "cancel", id)).To(BeTrue())
		}

		unique := object{"unique": true}
		running := s.submit("main", hold("unique"), unique)
		s.awaitGate("unique reached")
		follower := s.submit("main", hold("unique"), unique)
		s.Expect(s.submit("main", hold("unique"), unique)).To(And(Equal(follower), Not(Equal(running))))
		s.open("unique")
		s.Expect(s.call("main", "result", follower)).To(Equal("unique"))
		s.Expect(s.call("main", "submit", "x", object{"unique": true, "id": "a"})).To(isError("TypeError", "unique cannot be combined with id"))
	}},

	{Name: "a mounted worker starts up and checks its input", Run: func(s Session) {
		s.Expect(s.Run("mounted", object{"seconds": 0})).To(has(object{"loaded": true}))
		s.Expect(s.Run("mounted", object{"seconds": "many"})).To(isError("JobFailed", "seconds"))
	}},
	{Name: "only a job that extends its timeout outlives it", Run: func(s Session) {
		extended := s.submit("mounted", object{"seconds": 5, "extend": 60})
		s.Expect(s.Run("mounted", object{"seconds": 3600}, object{"id": "endless", "batch": "endless"})).To(isError("JobFailed", "time"))
		s.Expect(s.call("mounted", "result", extended)).To(has(object{"attempt": 1}))
	}},
	// In a cluster, the driver lacks the right to read logs.
	{Name: "an attempt keeps the end of its own log", LocalOnly: true, Run: func(s Session) {
		hasLog := func(log object) OmegaMatcher {
			return has(object{"details": has(object{"history": ConsistOf(has(object{"log": has(log)}))})})
		}
		short := s.submit("main", object{"do": "log", "message": "café"})
		long := s.submit("main", object{"do": "log", "message": strings.Repeat("x", 5000)})
		s.Expect(s.call("main", "wait", short)).To(hasLog(object{"text": "printed café\nlogged\n"}))
		s.Expect(s.call("main", "wait", long)).To(hasLog(object{"text": HaveSuffix("logged\n"), "size": 5016, "cut": true}))
		// The previous scenario has the same job, so only one of them waits for the timeout. A batch's member can be repeated.
		timedOut := s.submit("mounted", object{"seconds": 3600}, object{"id": "endless", "batch": "endless"})
		s.Expect(s.call("mounted", "wait", timedOut)).To(hasLog(object{"text": "working for 3600\n"}))
	}},
	{Name: "the report of an exception pushes nothing out of the log", LocalOnly: true, Run: func(s Session) {
		hasLog := func(text any) OmegaMatcher {
			attempt := object{"log": has(object{"text": text}), "output": has(object{"text": MatchRegexp(`(?s)no stock.*worker\.(py|ts|js)`)})}
			return has(object{"details": has(object{"history": HaveEach(has(attempt))})})
		}
		full := strings.Repeat("printed\n", 500)
		long := s.submit("main", object{"do": "fail", "message": "no stock", "print": full})
		short := s.submit("main", object{"do": "fail", "message": "no stock", "print": "printed\n"})
		s.Expect(s.call("main", "wait", long)).To(hasLog(HavePrefix(full)))
		wordy := s.submit("main", object{"do": "fail", "message": "no stock" + strings.Repeat("\nof this", 1000), "print": "printed\n"})
		s.Expect(s.call("main", "wait", wordy)).To(has(object{"details": has(object{"history": HaveEach(has(object{
			"log": has(object{"text": MatchRegexp(`(?s)^printed\n.*failed in attempt.*no stock`)}),
		}))})}))
		s.Expect(s.call("main", "wait", short)).To(hasLog(MatchRegexp(`(?s)^printed\n.*failed in attempt.*no stock`)))
	}},
	{Name: "a callback is verified", LocalOnly: true, Run: func(s Session) {
		id := s.submit("mounted", object{"seconds": 0}, object{"id": "signed"})
		var callback Callback
		s.Eventually(s.Callbacks, timeout).Should(Receive(&callback, HaveField("Body", ContainSubstring(id))))
		verify := func(body []byte) any {
			return s.call("mounted", "verify", object{"bytes": body}, object{"headers": callback.Headers, "secret": secret})
		}
		s.Expect(verify(callback.Body)).To(has(object{"id": id, "state": "confirmed"}))
		s.Expect(verify(bytes.Replace(callback.Body, []byte("confirmed"), []byte("cancelled"), 1))).To(isError("InvalidSignature", ""))
	}},

	{Name: "a batched call starts when it is full or has waited", Run: func(s Session) {
		s.Expect(s.call("batched", "map", slices.Repeat([]string{"one"}, 8))).To(HaveEach("one of 4"))
		s.Expect(s.Run("batched", "one")).To(Equal("one of 1"))
	}},
	{Name: "each job of a batched call has its own outcome", Run: func(s Session) {
		s.Expect(s.call("batched", "map", []string{"a", "reject", "b", "c"})).
			To(HaveExactElements("a of 4", isError("JobFailed", "unwanted"), "b of 4", "c of 4"))
		// The call is halved twice. The order of arrival decides which job shares a half with the bad one.
		s.Expect(s.call("batched", "map", []string{"a", "poison", "a", "a"})).
			To(ConsistOf("a of 1", isError("JobFailed", "poisoned"), "a of 2", "a of 2"))
	}},

	{Name: "map keeps the order, with failures in their places", Run: func(s Session) {
		payloads := []any{hold("order"), object{"do": "reject", "message": "bad row"}, object{"do": "open", "gate": "order"}}
		want := []any{"order", isError("JobFailed", "bad row"), BeNil()}
		rest := numbers(0, 1100) // more than a request and a page hold
		s.Expect(s.call("main", "map", append(payloads, rest...))).To(HaveExactElements(append(want, rest...)))
		s.Expect(s.call("main", "map", []any{})).To(BeEmpty())
	}},
	{Name: "map waits for a full backlog, and keeps the order of a strict key", Run: func(s Session) {
		next := s.Run("main", count).(float64) + 1
		results := s.Driver.start("tight", "map", append([]any{hold("full")}, slices.Repeat([]any{count}, 50)...), object{"key": "k"})
		s.awaitGate("full reached")
		s.Eventually(s.call, timeout).WithArguments("tight", "submit", "more", object{"key": "k", "retryFor": 0.5}).
			Should(has(object{"error": "Unavailable", "problem": "no-credit"}))
		s.open("full")
		s.Expect(results()).To(Equal(append([]any{"full"}, numbers(next, 50)...)))
	}},
	{Name: "map reads results before they expire behind a slow job", Run: func(s Session) {
		results := s.Driver.start("expiring", "map", []any{hold("slow"), "a", "b"})
		s.awaitGate("slow reached")
		witness := s.submit("expiring", "expires last")
		s.Eventually(s.call, timeout, 200*time.Millisecond).WithArguments("expiring", "result", witness).
			Should(has(object{"error": "ResultUnavailable", "problem": "result-expired"}))
		s.open("slow")
		s.Expect(results()).To(HaveExactElements("slow", "a", "b"))
	}},
	{Name: "map continues under its batch's name after a crash", Run: func(s Session) {
		next := s.Run("main", count).(float64) + 1
		payloads := slices.Insert(slices.Repeat([]any{count}, 20), 5, any(hold("crash")))
		options := object{"batch": "mäy 1", "key": "k", "window": 8}
		crashing := s.StartDriver()
		crashing.start("main", "map", payloads, options)
		s.awaitGate("crash reached")
		crashing.Stop()
		s.open("crash")
		s.Expect(s.call("main", "map", payloads, options)).To(Equal(slices.Insert(numbers(next, 20), 5, "crash")))
	}},
	{Name: "map can be cancelled", Run: func(s Session) {
		payloads, options := []any{"first", hold("never"), "blocked"}, object{"batch": "cancelled", "key": "k"}
		s.Expect(s.call("main", "map", payloads, object{"batch": "cancelled", "key": "k", "cancel": true})).To(Equal("first"))
		s.Expect(s.call("main", "map", payloads, options)).To(HaveExactElements("first", isError("JobCancelled", ""), isError("JobCancelled", "")))
	}},
	{Name: "map resumes a batch after the deduplication window", Run: func(s Session) {
		complete, unfinished := []any{count, count}, []any{count, hold("resumed")}
		first := s.call("forgetful", "map", complete, object{"batch": "complete"})
		interrupted := s.Driver.start("forgetful", "map", unfinished, object{"batch": "unfinished", "key": "k"})
		s.awaitGate("resumed reached")
		witness := s.Run("forgetful", count, object{"id": "witness"})
		s.Eventually(func() any { return s.Run("forgetful", count, object{"id": "witness"}) }, timeout, 200*time.Millisecond).ShouldNot(Equal(witness))
		warnings := func() any { return s.call("forgetful", "warnings", nil) }

		resumed := s.Driver.start("forgetful", "map", unfinished, object{"batch": "unfinished", "key": "k"})
		s.Eventually(warnings, timeout).Should(ContainElement(HaveSuffix("batch unfinished was resumed; skipped jobs that had succeeded: 1")))
		s.open("resumed")
		s.Expect(resumed()).To(Equal(interrupted()))
		s.Expect(s.call("forgetful", "map", complete, object{"batch": "complete", "resume": true})).To(Equal(first))
		s.Expect(s.call("forgetful", "map", complete, object{"batch": "complete"})).NotTo(Equal(first))
		s.Expect(warnings()).To(ContainElement(ContainSubstring("batch complete has run before")))
	}},
	{Name: "map stops when another client cancels its batch", Run: func(s Session) {
		payloads := []any{"first", hold("stopped"), "third"}
		stopped := s.Driver.start("main", "map", payloads, object{"batch": "stopped", "window": 1})
		s.awaitGate("stopped reached")
		s.Expect(s.call("main", "map", payloads[:1], object{"batch": "stopped", "cancel": true})).To(Equal("first"))
		s.open("stopped")
		s.Expect(stopped()).To(has(object{"error": "JobCancelled", "problem": "batch-cancelled"}))
		s.Expect(s.call("main", "map", payloads, object{"batch": "stopped"})).To(HaveExactElements("first", Not(BeNil()), "third"))
	}},
	{Name: "result, wait and map warn once of jobs that keep failing", Run: func(s Session) {
		// retryFor gives the two handles a client each, and so a warning each.
		first := s.submit("failing", object{"do": "fail", "message": "bad job"})
		result := s.Driver.start("failing", "result", first)
		status := s.Driver.start("failing", "wait", first, object{"retryFor": 100})
		rows := []any{"good", object{"do": "fail", "message": "bad row"}}
		results := s.Driver.start("failing", "map", rows, object{"batch": "failing"})
		warning := func(subject, reason string) OmegaMatcher {
			return MatchRegexp(`flow failing: ` + subject + ` keeps? failing.*` + reason + `.*pausePolicy`)
		}
		all := ConsistOf(warning(`Job \S+`, "bad job"), warning(`Job \S+`, "bad job"), warning(`The jobs of batch "failing"`, "bad row"))
		failing := func() (found []any) {
			for _, line := range s.call("failing", "warnings", nil).([]any) {
				if strings.Contains(line.(string), "pausePolicy") {
					found = append(found, line)
				}
			}
			return found
		}
		s.Eventually(failing, timeout, 200*time.Millisecond).Should(all)
		s.Expect(s.call("failing", "cancel", first)).To(BeTrue())
		s.Expect(s.call("failing", "map", rows, object{"batch": "failing", "cancel": true})).To(Equal("good"))
		s.Expect([]any{result(), status(), results()}).To(HaveExactElements(
			isError("JobCancelled", ""), has(object{"state": "cancelled"}), HaveExactElements("good", isError("JobCancelled", "")),
		))
		s.Expect(failing()).To(all)
	}},

	{Name: "a killed worker's job resumes from its checkpoint, after the start-up hook", Run: func(s Session) {
		pid := s.Run("main", describe).(object)["pid"].(float64)
		id := s.working(object{"do": "resume"})
		s.KillWorker(int(pid))
		s.Expect(s.call("main", "result", id)).To(has(object{"checkpoint": has(object{"page": 7}), "loaded": true}))
	}},
	{Name: "a handler can ask for a fresh worker", LocalOnly: true, Run: func(s Session) {
		pid := s.Run("main", describe).(object)["pid"]
		fresh := s.Run("main", object{"do": "spoil"})
		s.Expect(fresh).To(has(object{"attempt": 2, "loaded": true, "pid": Not(Equal(pid))}))
	}},
	{Name: "a job hands itself back in a drain", Run: func(s Session) {
		id := s.working(object{"do": "resume"})
		s.DrainWorker()
		s.Expect(s.call("main", "result", id)).To(has(object{"checkpoint": "drained", "attempt": 1}))
	}},
	{Name: "submit and result outlast a killed producer, and store each job once", Run: func(s Session) {
		result := s.Driver.start("main", "result", s.working(hold("restart")))
		var submitted atomic.Int64
		var ids sync.Map
		stored := s.countStored("main", func() {
			var killed atomic.Bool
			var submitters sync.WaitGroup
			defer submitters.Wait()
			defer killed.Store(true)
			for range 16 { // so that some jobs are stored and not yet acknowledged
				submitters.Go(func() {
					for !killed.Load() {
						number := submitted.Add(1)
						ids.Store(number, s.call("main", "submit", number))
					}
				})
			}
			s.Eventually(submitted.Load, timeout).Should(BeNumerically(">", 50))
			s.KillProducer("main")
		})
		for number, id := range ids.Range {
			s.Expect(id).To(BeAssignableToTypeOf(""))
			s.Expect(s.call("main", "result", id)).To(BeEquivalentTo(number))
		}
		s.Expect(stored).To(BeEquivalentTo(submitted.Load()))
		s.open("restart")
		s.Expect(result()).To(Equal("restart"))
	}},
	{Name: "map outlasts a killed producer, and stores each job once", Run: func(s Session) {
		stored := s.countStored("tight", func() {
			// The backlog holds only a part, so the kill comes while map both submits and waits.
			results := s.Driver.start("tight", "map", append([]any{hold("killed")}, numbers(0, 40)...), object{"key": "k"})
			s.awaitGate("killed reached")
			s.KillProducer("tight")
			s.open("killed")
			s.Expect(results()).To(Equal(append([]any{"killed"}, numbers(0, 40)...)))
		})
		s.Expect(stored).To(Equal(41))
	}},
}

// CheckpointsInAnOutage checks that a job goes on saving while the database of the flow main is
// away, and resumes from its newest checkpoint. The job creates the file marker after its last save.
func (s Session) CheckpointsInAnOutage(marker string, stopDatabase, startDatabase func() error) {
	id := s.working(object{"do": "outage", "marker": marker})
	s.Expect(stopDatabase()).To(Succeed())
	s.Eventually(func() string { return marker }, timeout).Should(BeAnExistingFile())
	s.Expect(startDatabase()).To(Succeed())
	s.Expect(s.call("main", "result", id)).To(has(object{"attempt": 1, "checkpoint": has(object{"last": 99, "durable": false})}))
}
