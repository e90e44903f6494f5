package queuetest

import (
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func (f *fixture) everyOption() protocol.Schedule {
	return protocol.Schedule{
		NotBefore: f.in(time.Hour + 1), Expires: f.in(2 * time.Hour), Priority: protocol.PriorityLow,
		Key: strings.Repeat("é", protocol.MaxKeyBytes/2),
	}
}

var schedules = []scenario{
	{"a schedule survives a restart to the nanosecond, and a repeat does not change it", func(f *fixture) {
		want := f.everyOption()
		f.storeWith("a", "", want)
		f.store("plain")
		f.storeWith("a", "", protocol.Schedule{Key: "other"})
		f.storeWith("plain", "", want)
		rows := f.reopen()
		f.equal("schedules", []protocol.Schedule{rows[0].Schedule, rows[1].Schedule}, []protocol.Schedule{want, {}})
		f.equal("job", f.read(1)[0], jobOf("a"))
	}},
	{"a time beyond what can be stored stays on its side of now", func(f *fixture) {
		f.storeWith("a", "", protocol.Schedule{NotBefore: f.clock.Now().AddDate(7000, 0, 0), Expires: f.clock.Now().AddDate(-2000, 0, 0)})
		got := f.reopen()[0].Schedule
		f.equal("years", []int{got.NotBefore.Year(), got.Expires.Year()}, []int{2262, 1677})
	}},
	{"a bad schedule stores nothing", func(f *fixture) {
		for _, bad := range []protocol.Schedule{{Key: strings.Repeat("k", protocol.MaxKeyBytes+1)}, {Priority: protocol.PriorityLow + 1}} {
			requests := requestsOf("good", "bad")
			requests[1].Schedule = &bad
			_, err := f.q.Apply(f.Context(), f.epoch, queue.Batch{Stores: requests})
			f.fails("storing", err, protocol.ErrInvalid)
		}
		f.equal("rows", len(f.reopen()), 0)
	}},
	{"a reschedule moves a stored job either way and keeps its other options", func(f *fixture) {
		want := f.everyOption()
		a, plain := f.storeWith("a", "", want), f.store("plain")[0]
		for _, want.NotBefore = range []time.Time{f.in(90 * time.Minute), f.in(time.Second), {}} {
			f.applyAcrossRestart(queue.Batch{Reschedules: []queue.Reschedule{{JobRef: a, NotBefore: want.NotBefore}, {JobRef: plain, NotBefore: want.NotBefore}}})
			rows := f.reopen()
			f.equal("schedules", []protocol.Schedule{rows[0].Schedule, rows[1].Schedule}, []protocol.Schedule{want, {NotBefore: want.NotBefore}})
		}
		f.auditIs()
	}},
	{"a recorded start lasts until it is withdrawn or its job ends", func(f *fixture) {
		refs := f.store("kept", "withdrawn", "dead", "done")
		started := func() (flags []bool) {
			for _, row := range f.reopen() {
				flags = append(flags, row.Started)
			}
			return flags
		}
		f.confirm(refs[3])
		var starts []queue.Start
		for _, ref := range refs {
			starts = append(starts, queue.Start{JobRef: ref, Started: true})
		}
		f.applyAcrossRestart(queue.Batch{Starts: starts})
		f.equal("recorded", started(), []bool{true, true, true})
		f.applyAcrossRestart(queue.Batch{Starts: []queue.Start{{JobRef: refs[1]}}})
		f.deadLetter("lost", refs[2])
		f.applyAcrossRestart(queue.Batch{Starts: starts[2:]})
		f.equal("redriven", f.redrive(refs[2]).Started, false)
		f.equal("afterwards", started(), []bool{true, false, false})
	}},
	{"a hold lasts until a reschedule, and its key stays inherited", func(f *fixture) {
		held := protocol.Schedule{Held: true, Key: "acme", KeyInherited: true}
		step := f.storeWith(protocol.FinalStepPrefix+"ann|may", "", held)
		f.equal("schedule", f.reopen()[0].Schedule, held)
		f.applyAcrossRestart(queue.Batch{Reschedules: []queue.Reschedule{{JobRef: step, Audit: "by ann"}}})
		f.equal("schedule", f.reopen()[0].Schedule, protocol.Schedule{Key: "acme", KeyInherited: true})
		f.auditIs("run-now " + step.MessageID + ": by ann")
	}},
	{"the delay of a final step from before format 7 reads as a hold", func(f *fixture) {
		delayed := protocol.HoldAsDelay(protocol.Schedule{Held: true}, f.in(0))
		step := f.storeWith(protocol.FinalStepPrefix+"ann|may", "", delayed)
		f.storeWith("reminder", "", delayed)
		rows := f.reopen()
		f.equal("schedules", []protocol.Schedule{rows[0].Schedule, rows[1].Schedule}, []protocol.Schedule{{Held: true}, delayed})
		f.applyAcrossRestart(queue.Batch{Reschedules: []queue.Reschedule{{JobRef: step, NotBefore: f.in(time.Hour)}}})
		f.equal("schedule", f.reopen()[0].Schedule, protocol.Schedule{NotBefore: f.in(time.Hour)})
	}},
	{"running a job now is audited once", func(f *fixture) {
		a, done := f.storeWith("a", "", f.everyOption()), f.store("done")[0]
		f.confirm(done)
		f.applyAcrossRestart(queue.Batch{Reschedules: []queue.Reschedule{
			{JobRef: a, NotBefore: f.in(0), Audit: "by ann"}, {JobRef: a, NotBefore: f.in(time.Second)},
			{JobRef: done, NotBefore: f.in(0), Audit: "ignored"},
		}})
		f.auditIs("run-now a: by ann")
	}},
	{"a dead letter shows its key, and a redrive clears only its times", func(f *fixture) {
		options := f.everyOption()
		a, b, plain := f.storeWith("a", "", options), f.storeWith("b", "", protocol.Schedule{Key: "k"}), f.store("plain")[0]
		f.storeWith("alive", "", options)
		f.deadLetter("poison", b, a, plain)
		f.reopen()
		f.equal("key", f.letters()[0].Key, options.Key)
		f.equal("dead keys", f.state.DeadKeys, []queue.DeadKey{{Key: protocol.HashKey(options.Key), StoreSeq: 1}, {Key: protocol.HashKey("k"), StoreSeq: 2}})
		want := protocol.Schedule{Key: options.Key, Priority: options.Priority}
		f.equal("redriven", f.redrive(a).Schedule, want)
		f.fails("dropping", f.q.Drop(f.Context(), f.epoch, b, "test"), nil)
		f.equal("loaded", f.reopen()[0].Schedule, want)
		f.equal("dead keys", len(f.state.DeadKeys), 0)
	}},
}

func cancelOf(r queue.JobRef, final bool) queue.Batch {
	return queue.Batch{Cancels: []queue.Cancel{{JobRef: r, Final: final, Audit: "by ann"}}}
}

var cancels = []scenario{
	{"a request survives a restart and is audited once", func(f *fixture) {
		a := f.store("a", "b")[0]
		f.applyAcrossRestart(cancelOf(a, false))
		rows := f.reopen()
		f.equal("requested", []bool{rows[0].CancelRequested, rows[1].CancelRequested}, []bool{true, false})
		f.equal("job", f.read(1)[0], jobOf("a"))
		f.applyAcrossRestart(cancelOf(a, true))
		f.equal("status", f.status("a"), queue.StatusCancelled)
		f.auditIs("cancel a: by ann")
	}},
	{"a cancelled job is over, and is forgotten like a confirmed one", func(f *fixture) {
		a := f.store("a")[0]
		f.apply(cancelOf(a, true))
		f.deadLetter("late", a)
		f.confirm(a)
		f.checkAcrossRestart(func() {
			f.equal("status", f.status("a"), queue.StatusCancelled)
			f.equal("repeat", f.resubmit("a").Verdict, protocol.AlreadyDeadLettered)
			f.equal("job", f.read(1)[0], protocol.Job{})
			_, err := f.q.Redrive(f.Context(), f.epoch, a, "test")
			f.fails("redriving", err, queue.ErrNotFound)
		})
		f.equal("rows and dead letters", len(f.load())+len(f.letters())+int(f.state.DeadLetters), 0)
		f.forget(a)
		f.apply(cancelOf(a, true))
		f.store("a")
		f.apply(cancelOf(a, true))
		f.equal("the next job of the id", f.status("a"), queue.StatusStored)
	}},
	{"a success that wins the race stands", func(f *fixture) {
		refs := f.store("requested", "same batch")
		f.apply(cancelOf(refs[0], false))
		f.applyAcrossRestart(queue.Batch{Confirms: refs, Cancels: []queue.Cancel{{JobRef: refs[0], Final: true}, {JobRef: refs[1], Final: true, Audit: "late"}}})
		f.equal("statuses", []string{f.status("requested"), f.status("same batch")}, []string{queue.StatusConfirmed, queue.StatusConfirmed})
		f.auditIs("cancel requested: by ann")
	}},
	{"a dead letter is not cancelled, and a redrive carries no request", func(f *fixture) {
		a := f.store("a")[0]
		f.apply(cancelOf(a, false))
		f.deadLetter("poison", a)
		f.apply(cancelOf(a, true))
		f.equal("requested", f.redrive(a).CancelRequested || f.reopen()[0].CancelRequested, false)
	}},
}

func checkpointOf(r queue.JobRef, data string) queue.Checkpoint {
	return queue.Checkpoint{JobRef: r, Data: []byte(data)}
}

var checkpoints = []scenario{
	{"a job is read with its latest checkpoint", func(f *fixture) {
		a := f.store("a", "b")[0]
		for _, data := range []string{strings.Repeat("x", protocol.MaxCheckpointBytes), "second", ""} {
			f.apply(queue.Batch{Checkpoints: []queue.Checkpoint{checkpointOf(a, "overwritten"), checkpointOf(a, data)}})
			want := jobOf("a")
			want.Checkpoint = append([]byte(nil), data...)
			f.checkAcrossRestart(func() { f.equal("jobs", f.read(1, 2), []protocol.Job{want, jobOf("b")}) })
		}
	}},
	{"large checkpoints end a read early", func(f *fixture) {
		var b queue.Batch
		for _, r := range f.store("a", "b", "c", "d", "none")[:4] {
			b.Checkpoints = append(b.Checkpoints, checkpointOf(r, strings.Repeat("x", queue.ReadCheckpointBytes/3)))
		}
		f.apply(b)
		idsOf := func(seqs ...int64) (ids []string) {
			for _, job := range f.read(seqs...) {
				ids = append(ids, job.MessageID)
			}
			return ids
		}
		f.checkAcrossRestart(func() {
			f.equal("the start of a long read", idsOf(5, 4, 9, 3, 2, 1), []string{"none", "d", "", "c", "b"})
			f.equal("a read that fits", idsOf(1, 2, 5), []string{"a", "b", "none"})
		})
	}},
	{"a checkpoint outlasts a dead letter and ends with its job", func(f *fixture) {
		a := ref("a", 1)
		f.apply(queue.Batch{
			Stores: requestsOf("a"), Checkpoints: []queue.Checkpoint{checkpointOf(a, "kept")}, DeadLetters: []queue.DeadLetterRequest{{JobRef: a}},
		})
		f.apply(queue.Batch{Checkpoints: []queue.Checkpoint{checkpointOf(a, "ignored")}})
		f.reopen()
		f.redrive(a)
		f.equal("after the redrive", string(f.read(1)[0].Checkpoint), "kept")
		f.applyAcrossRestart(queue.Batch{Checkpoints: []queue.Checkpoint{checkpointOf(a, "last")}, Confirms: []queue.JobRef{a}})
		f.forget(a)
		f.store("a")
		f.equal("jobs", f.read(1, 2), []protocol.Job{{}, jobOf("a")})
	}},
	{"a checkpoint is copied, and an oversized one is refused", func(f *fixture) {
		c := checkpointOf(f.store("a")[0], "mine")
		f.apply(queue.Batch{Checkpoints: []queue.Checkpoint{c}})
		clear(c.Data)
		clear(f.read(1)[0].Checkpoint)
		c.Data = make([]byte, protocol.MaxCheckpointBytes+1)
		_, err := f.q.Apply(f.Context(), f.epoch, queue.Batch{Checkpoints: []queue.Checkpoint{c}})
		f.fails("storing", err, protocol.ErrInvalid)
		f.equal("checkpoint", string(f.read(1)[0].Checkpoint), "mine")
	}},
}
