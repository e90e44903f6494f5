package queuetest

import (
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// replacing returns a batch that puts a corrected job in the place of old, which has the status.
func replacing(old queue.JobRef, status string) queue.Batch {
	request := requestOf(old.MessageID)
	request.Job.Payload, request.Digest = []byte("corrected"), digestOf("corrected")
	request.Replaces = &protocol.Replacement{StoreSeq: old.StoreSeq, Status: status, Audit: "by ann"}
	return queue.Batch{Stores: []queue.StoreRequest{request}}
}

// endings bring a stored job into each status that can be replaced.
var endings = map[string]func(*fixture, queue.JobRef){
	queue.StatusStored:       func(*fixture, queue.JobRef) {},
	queue.StatusDeadLettered: func(f *fixture, r queue.JobRef) { f.deadLetter("bad", r) },
	queue.StatusCancelled:    func(f *fixture, r queue.JobRef) { f.apply(cancelOf(r, true)) },
	queue.StatusDropped: func(f *fixture, r queue.JobRef) {
		f.deadLetter("bad", r)
		f.fails("dropping", f.q.Drop(f.Context(), f.epoch, r, "test"), nil)
	},
}

func replacements() (scenarios []scenario) {
	add := func(name string, run func(*fixture)) {
		scenarios = append(scenarios, scenario{name, run})
	}
	for _, status := range []string{queue.StatusStored, queue.StatusDeadLettered, queue.StatusCancelled, queue.StatusDropped} {
		add("a "+status+" job leaves nothing behind", func(f *fixture) { f.replaceWhole(status, func() {}) })
		add("a "+status+" job leaves nothing behind after a restart", func(f *fixture) { f.replaceWhole(status, func() { f.reopen() }) })
	}
	for _, status := range []string{queue.StatusCancelled, queue.StatusDropped} {
		add("a "+status+" job ends the result of an earlier one", func(f *fixture) {
			first := f.store("a")[0]
			f.confirmWith(resultOf(first, "old"))
			f.forget(first)
			endings[status](f, f.store("a")[0])
			f.checkAcrossRestart(func() {
				_, left := f.listResults(queue.ResultInfo{}, 0)
				f.equal("the result and the totals", []any{f.result("a"), left}, []any{queue.StoredResult{}, queue.ResultTotals{}})
			})
		})
	}
	add("a job that is not the expected one stays", func(f *fixture) {
		refs := f.store("moved", "other", "done")
		f.confirm(refs[2])
		for _, b := range []queue.Batch{
			replacing(refs[0], queue.StatusDeadLettered), replacing(ref("other", 1), queue.StatusStored), replacing(refs[2], queue.StatusConfirmed),
		} {
			f.equal("verdict on "+b.Stores[0].Job.MessageID, f.apply(b).Stores[0].Verdict, protocol.BodyMismatch)
		}
		f.equal("stored jobs", sequences(f.reopen()), []int64{1, 2})
	})
	add("a merge is acknowledged, and its name lasts through a restart and a success", func(f *fixture) {
		const name = 1<<63 | 7
		old := f.storeWith("a", "ann", protocol.Schedule{Unique: name})
		b := replacing(old, queue.StatusStored)
		b.Stores[0].Replaces.Merge = true
		b.Stores[0].Schedule = &protocol.Schedule{Unique: name, Place: old.StoreSeq}
		f.apply(b)
		row := f.reopen()[0]
		f.equal("the row", []any{row.Accepted, row.Schedule}, []any{true, *b.Stores[0].Schedule})
		f.confirm(row.JobRef)
		f.checkAcrossRestart(func() {
			jobs, err := f.features().DescribeJobs(f.Context(), []int64{row.StoreSeq})
			f.fails("describing", err, nil)
			f.equal("the tombstone's schedule", jobs[0].Schedule, protocol.Schedule{Unique: name})
		})
	})
	add("a place lasts through a dead letter and an export", func(f *fixture) {
		old := f.storeWith("a", "ann", protocol.Schedule{Key: "k"})
		f.reopen()
		b := replacing(old, queue.StatusStored)
		b.Stores[0].Schedule = &protocol.Schedule{Key: "k", Place: old.StoreSeq}
		f.apply(b)
		f.deadLetter("bad", ref("a", 2))
		f.reopen()
		f.equal("dead keys", f.state.DeadKeys, []queue.DeadKey{{Key: protocol.HashKey("k"), StoreSeq: 2, Place: 1}})
		f.equal("place after a redrive", f.redrive(ref("a", 2)).Schedule.Place, old.StoreSeq)
		if f.backend.Volatile {
			return
		}
		restored := f.emptyQueue()
		restored.fails("importing", restored.restore(f.export(nil), nil), nil)
		f.equal("place after an import", restored.load()[0].Schedule.Place, old.StoreSeq)
	})
	return scenarios
}

// replaceWhole replaces a job that has a checkpoint and a history, calling between before that.
func (f *fixture) replaceWhole(status string, between func()) {
	refs := f.store("a", "b")
	old, replaced := refs[0], ref("a", 3)
	f.apply(queue.Batch{Accepts: refs, Checkpoints: []queue.Checkpoint{checkpointOf(old, "half")}, History: []queue.JobAttempt{f.attemptOf(old, 1)}})
	endings[status](f, old)
	between()

	b := replacing(old, status)
	b.Confirms, b.Callbacks = []queue.JobRef{old}, true // too late, and so without effect
	f.equal("answer", f.apply(b).Stores, []queue.StoreResult{{StoreSeq: 3, Verdict: protocol.StoredNew}})
	f.checkAcrossRestart(func() {
		f.equal("answer to a repeat", f.apply(b).Stores, []queue.StoreResult{{StoreSeq: 3, Verdict: protocol.AlreadyStored}})
		jobs, details := f.read(1, 3), f.inspect("a")
		f.equal("the old and the new job", []string{jobs[0].MessageID, string(jobs[1].Payload)}, []string{"", "corrected"})
		f.equal("history, checkpoint, dead letters and callbacks",
			[]int{len(details.History), details.CheckpointBytes, len(f.letters()), len(f.callbacks())}, []int{0, 0, 0, 0})
		f.equal("listed jobs", f.scan(queue.JobScan{Limit: 10}), []int64{2, 3})
	})
	f.equal("stored jobs", sequences(f.reopen()), []int64{2, 3})
	f.equal("dead letters", f.state.DeadLetters, int64(0))
	if audit := f.snapshot().Audit; len(audit) > 0 { // a back-end need not keep them
		last := audit[len(audit)-1]
		f.equal("audit line", []any{last.Action, last.JobRef}, []any{queue.AuditReplace, old})
	}

	f.clock.Advance(window)
	f.equal("compacted before the new job has ended", f.compact(10), 0)
	f.equal("status", f.status("a"), queue.StatusStored)
	f.confirm(replaced)
	f.forget(replaced)
}
