package queuetest

import (
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// useDefaults writes what every flow writes: submitters, back-offs and history.
func (f *fixture) useDefaults() {
	a, b := f.storeWith("retried", "ann", protocol.Schedule{}), f.storeWith("succeeded", "bob", protocol.Schedule{})
	f.apply(queue.Batch{
		Attempts: []queue.AttemptRecord{{JobRef: a, Attempts: 1}}, Reschedules: []queue.Reschedule{{JobRef: a, NotBefore: f.in(time.Minute)}},
		History: []queue.JobAttempt{f.attemptOf(a, 1), f.attemptOf(b, 1), f.attemptOf(b, 2)}, Confirms: []queue.JobRef{b}, Accepts: []queue.JobRef{b},
	})
}

// features each store a job with the id, and use one feature.
var features = []struct {
	name string
	use  func(f *fixture, id string)
}{
	{"a delay", func(f *fixture, id string) { f.storeWith(id, "ann", protocol.Schedule{NotBefore: f.in(time.Hour)}) }},
	{"every option", func(f *fixture, id string) { f.storeWith(id, "ann", f.everyOption()) }},
	{"a settled key", func(f *fixture, id string) { f.confirm(f.storeWith(id, "ann", f.everyOption())) }},
	{"a request to cancel", func(f *fixture, id string) { f.apply(cancelOf(f.store(id)[0], false)) }},
	{"a recorded start", func(f *fixture, id string) {
		f.apply(queue.Batch{Starts: []queue.Start{{JobRef: f.store(id)[0], Started: true}}})
	}},
	{"a cancellation", func(f *fixture, id string) { f.apply(cancelOf(f.storeWith(id, "ann", protocol.Schedule{}), true)) }},
	{"a checkpoint", func(f *fixture, id string) {
		f.apply(queue.Batch{Checkpoints: []queue.Checkpoint{checkpointOf(f.store(id)[0], "half")}})
	}},
	{"a result", func(f *fixture, id string) {
		f.confirmWith(resultOf(f.storeWith(id, "ann", protocol.Schedule{}), "42"))
	}},
	{"a large result with a log", func(f *fixture, id string) { f.succeed(f.storeTask(id), 5000, 3000) }},
	{"a callback", func(f *fixture, id string) { f.apply(queue.Batch{Confirms: f.store(id), Callbacks: true}) }},
}

var featureSnapshots = []scenario{
	{"a name from before format 7 is read with its key", func(f *fixture) {
		f.storeTyped("tenant", "report", protocol.Schedule{Unique: 7, Key: "acme"})
		f.storeTyped("default key", "report", protocol.Schedule{Unique: 7, Key: "report"})
		dead := f.storeTyped("dead", "report", protocol.Schedule{Unique: 8, Key: "acme"})
		f.deadLetter("bad", dead)
		old := f.export(nil)
		for i := range old.Records {
			old.Records[i].NameHasKey = false
			old.Records[i].Deaths = 0
		}
		g := f.emptyQueue()
		g.fails("importing", g.restore(old, nil), nil)
		rows := g.load()
		g.equal("names", []protocol.KeyHash{rows[0].Schedule.Unique, rows[1].Schedule.Unique}, []protocol.KeyHash{protocol.NameInKey(7, "acme"), 7})
		g.equal("it is legacy", rows[0].LegacyName, true)
		name := protocol.NameInKey(8, "acme")
		g.equal("dead keys", g.state.DeadKeys, []queue.DeadKey{{Key: protocol.HashKey("acme"), StoreSeq: 3, Unique: name, Legacy: true}})
		g.redrive(dead)
		redriven := g.reopen()[2]
		g.equal("after a redrive", []any{redriven.Schedule.Unique, redriven.LegacyName}, []any{name, false})
	}},
	{"an export carries every feature", func(f *fixture) {
		ids := f.useEveryFeature()
		all := func(f *fixture) (all []any) {
			for _, id := range ids {
				all = append(all, f.inspect(id), f.result(id))
			}
			oldest, totals := f.listResults(queue.ResultInfo{}, 100)
			return append(all, f.snapshot(ids...), f.callbacks(), oldest, totals, f.state.DeadKeys, f.export(nil))
		}
		rows, g := f.load(), f.emptyQueue()
		g.fails("importing", g.restore(f.export(nil), nil), nil)
		g.equal("rows", g.load(), rows)
		g.checkAcrossRestart(func() { g.equal("contents", all(g), all(f)) })
		for _, each := range []*fixture{f, g} {
			each.trim(1)
			each.apply(queue.Batch{Confirms: []queue.JobRef{rows[0].JobRef}, Results: []queue.JobResult{resultOf(rows[0].JobRef, "x")}, Callbacks: true})
			each.clock.Advance(window)
			each.compact(100)
		}
		g.equal("contents after the same work", all(g), all(f))
	}},
	{"results and callbacks are exported as of the same moment", func(f *fixture) {
		f.useEveryFeature()
		want := f.export(nil)
		f.equal("export", f.export(func() {
			f.trim(100)
			f.removeCallbacks(1)
			f.apply(queue.Batch{History: []queue.JobAttempt{f.attemptOf(ref("dead", f.cursor), 3)}, Confirms: f.store("late"), Callbacks: true})
		}), want)
	}},
	{"an import refuses results and callbacks that no queue can hold", func(f *fixture) {
		f.useEveryFeature()
		for what, spoil := range map[string]func(c *contents){
			"two results of one id":     func(c *contents) { c.Results[1].MessageID = c.Results[0].MessageID },
			"a result above the cursor": func(c *contents) { c.Results[0].StoreSeq = c.Cursor + 1 },
			"callbacks out of order":    func(c *contents) { slices.Reverse(c.Callbacks) },
			"a callback above the last": func(c *contents) { c.LastCallback = 1 },
			"an unknown priority":       func(c *contents) { c.Records[0].Schedule.Priority = 9 },
		} {
			exported, g := f.export(nil), f.emptyQueue()
			spoil(&exported)
			g.fails(what, g.restore(exported, nil), protocol.ErrInvalid)
			g.equal(what, g.export(nil), contents{})
		}
	}},
}

// useEveryFeature returns the ids that it used. It leaves three results, of which the oldest has lost
// its id, and two callbacks, whose successor was delivered.
func (f *fixture) useEveryFeature() []string {
	f.useDefaults()
	forgotten := f.storeWith("forgotten", "ann", protocol.Schedule{})
	f.apply(queue.Batch{Confirms: []queue.JobRef{forgotten}, Results: []queue.JobResult{resultOf(forgotten, "old")}, Callbacks: true})
	f.accept(forgotten)
	f.clock.Advance(window)
	f.compact(100)
	ids := []string{"retried", "forgotten", "dead"}
	for _, feature := range features {
		feature.use(f, feature.name)
		ids = append(ids, feature.name)
	}
	dead := f.storeWith("dead", "bob", f.everyOption())
	f.apply(queue.Batch{
		History:     []queue.JobAttempt{f.attemptOf(dead, 1), f.attemptOf(dead, 2), f.attemptOf(ref("a callback", dead.StoreSeq-1), 1)},
		Checkpoints: []queue.Checkpoint{checkpointOf(dead, "x")}, DeadLetters: []queue.DeadLetterRequest{{JobRef: dead}}, Callbacks: true,
	})
	f.removeCallbacks(3)
	return ids
}
