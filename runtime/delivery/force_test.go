package delivery

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func TestForcedCancellationAppliesTheHangPolicy(t *testing.T) {
	force := func(w *world) {
		w.step(CancelRequested{Refs: []queue.JobRef{w.inspect("1").JobRef}, Force: true})
	}
	cancel := func(w *world) { w.cancel("1") }
	for name, tc := range map[string]struct {
		policy  protocol.HangPolicy
		grace   time.Duration
		request func(*world)
		want    string
	}{
		"restart":          {protocol.HangRestart, 0, force, queue.StatusCancelled},
		"disconnect":       {protocol.HangDisconnect, 0, force, queue.StatusCancelled},
		"wait":             {protocol.HangWait, time.Second, force, queue.StatusStored},
		"after a cancel":   {protocol.HangRestart, 0, func(w *world) { cancel(w); force(w); force(w) }, queue.StatusCancelled},
		"not forced":       {protocol.HangRestart, 0, cancel, queue.StatusStored},
		"past the grace":   {protocol.HangRestart, time.Second, cancel, queue.StatusCancelled},
		"within the grace": {protocol.HangRestart, 10 * time.Second, cancel, queue.StatusStored},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			a := w.worker("a", func(c *ConsumerConfig) {
				c.Concurrency, c.HangPolicy, c.RestartHung, c.ForceCancelAfter = 2, tc.policy, tc.policy == protocol.HangRestart, tc.grace
			})
			w.producer(10).submit(newJob("1"), newJob("other"))
			w.advance(100 * time.Millisecond)
			w.same("holder", w.ctl.HolderOf(w.inspect("1").JobRef), Holder{Bound: true, HangPolicy: tc.policy})
			tc.request(w)
			w.advance(2 * time.Second)
			w.same("status", w.inspect("1").Status, tc.want)
			restartWanted := func() bool { return w.ctl.roster.ring[0].reported.RestartWanted }
			w.same("restart beside another job", restartWanted(), false)

			a.answer("other", HandlerDone{Outcome: protocol.Confirmed})
			w.advance(100 * time.Millisecond)
			w.same("the other job", w.inspect("other").Status, queue.StatusConfirmed)
			w.same("restart", restartWanted(), tc.policy == protocol.HangRestart && tc.want == queue.StatusCancelled)
		})
	}
}

func TestForceIsAnsweredOnlyAfterItsEffectAndCanBeRepeated(t *testing.T) {
	for name, restart := range map[string]func(*world){"restart": (*world).restart, "reload": (*world).reload} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			a := w.worker("a", restartAfter(time.Hour))
			w.producer(10).submit(newJob("1"))
			w.advance(time.Second)
			ref := w.inspect("1").JobRef
			force := CancelRequested{Refs: []queue.JobRef{ref}, Force: true}

			a.disconnect()
			w.step(force)
			w.run()
			w.same("stored", w.inspect("1").CancelRequested, true)
			w.same("while the worker has not heard", w.ctl.Requests(ref), RequestState{Held: true})

			restart(w)
			w.same("before the worker is back", w.ctl.HolderOf(ref).Unknown, true)
			a.connect()
			w.advance(time.Second)
			w.step(force)
			w.run()
			w.advance(time.Second)
			w.same("after the repeat", w.ctl.Requests(ref), RequestState{})
			w.same("status", w.inspect("1").Status, queue.StatusCancelled)
			w.same("restart", w.ctl.Stats().Bindings[0].RestartWanted, true)
		})
	}
}
