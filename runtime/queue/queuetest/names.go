package queuetest

import (
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func (f *fixture) storeTyped(id, jobType string, schedule protocol.Schedule) queue.JobRef {
	f.Helper()
	request := requestOf(id)
	request.Job.Headers = map[string]string{"ce-type": jobType}
	request.Schedule = &schedule
	return ref(id, f.apply(queue.Batch{Stores: []queue.StoreRequest{request}}).Stores[0].StoreSeq)
}

var uniqueNames = []scenario{
	{"a job counts its deaths, and gets a name if it has a failure task", func(f *fixture) {
		f.features()
		plain := f.storeTyped("plain", "other", protocol.Schedule{})
		nameless := f.storeTyped("nameless", "load", protocol.Schedule{})
		named := f.storeTyped("named", "load", protocol.Schedule{Unique: 7})
		failure := f.storeTyped(protocol.FailureJobID(3, 1), "undo", protocol.Schedule{Unique: 7})
		deaths := queue.Batch{FailureTasks: map[string]string{"load": "undo"}}
		for _, r := range []queue.JobRef{plain, nameless, named, failure} {
			deaths.DeadLetters = append(deaths.DeadLetters, queue.DeadLetterRequest{JobRef: r})
		}
		f.applyAcrossRestart(deaths)
		f.equal("dead keys", f.state.DeadKeys, []queue.DeadKey{
			{StoreSeq: 2, Unique: protocol.PrivateName(2)}, {StoreSeq: 3, Unique: 7}, {StoreSeq: 4, Unique: 7, FailureJob: true},
		})
		f.equal("the name after a redrive", f.redrive(nameless).Schedule.Unique, protocol.PrivateName(2))
		f.apply(deaths)
		f.confirm(nameless)
		f.checkAcrossRestart(func() {
			f.equal("deaths", []int{f.inspect("nameless").Deaths, f.inspect("named").Deaths}, []int{2, 1})
			f.equal("the failure job is acknowledged", f.inspect(failure.MessageID).Accepted, true)
		})
	}},
	{"a dead letter is cancelled only as one", func(f *fixture) {
		f.features()
		refs := f.store("letter", "stored")
		f.deadLetter("bad", refs[0])
		f.apply(cancelOf(refs[0], true))
		f.equal("after an ordinary cancellation", f.inspect("letter").Status, queue.StatusDeadLettered)
		b := queue.Batch{Callbacks: true}
		for _, r := range refs {
			b.Cancels = append(b.Cancels, queue.Cancel{JobRef: r, Final: true, DeadLetter: true, Audit: "superseded"})
		}
		f.applyAcrossRestart(b)
		f.equal("states", []string{f.inspect("letter").Status, f.inspect("stored").Status}, []string{queue.StatusCancelled, queue.StatusStored})
		f.equal("dead letters, payload, callbacks", []int{int(f.state.DeadLetters), len(f.read(1)[0].Payload), len(f.callbacks())}, []int{0, 0, 1})
		f.auditIs("cancel letter: superseded")
	}},
	{"a failure job that is erased before its end keeps nothing", func(f *fixture) {
		f.features()
		ids := []string{protocol.FailureJobID(9, 1), protocol.FailureJobID(9, 2), protocol.FailureJobID(9, 3)}
		refs := f.storeFailed(ids...)
		for _, r := range refs {
			f.erase(r, nil)
		}
		f.equal("it still runs", f.reopen()[0].EraseAtEnd, true)
		success := f.attemptOf(refs[0], 2)
		success.Outcome = protocol.Confirmed
		f.apply(queue.Batch{Confirms: refs[:1], Results: []queue.JobResult{resultOf(refs[0], "secret")}, History: []queue.JobAttempt{success}})
		f.apply(cancelOf(refs[1], true))
		f.deadLetter("bad", refs[2])
		f.checkAcrossRestart(func() {
			f.equal("attempts", f.attemptsKept(ids[:2]...), []int{0, 0})
			f.equal("result", f.result(ids[0]), queue.StoredResult{})
			f.equal("the request for a drop", f.callbacks(), []queue.Callback{
				{Number: 1, JobRef: refs[2], Status: queue.StatusFailureJob, Attempts: 3, Reason: "bad", At: f.clock.Now()},
			})
		})
	}},
}
