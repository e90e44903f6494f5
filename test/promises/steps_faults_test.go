package promises

import (
	"context"
	"time"
)

// The steps of this file are what happens to a flow's processes and its queue.

var _ = addStep("wait", 2, func(_ context.Context, w *world, s step) {
	d, _ := choose(s, []time.Duration{15 * time.Second, 45 * time.Second, 110 * time.Second})
	w.note("wait %s", d)
	w.wait(d)
})

var _ = addStep("restart", 3, func(_ context.Context, w *world, _ step) {
	w.note("restart the producer")
	w.stopProducer()
	w.startProducer()
})

var _ = addStep("kill", 1, func(_ context.Context, w *world, s step) {
	k, _ := choose(s, w.liveWorkers())
	w.note("kill %s", k.uid)
	k.kill()
	if !k.draining {
		w.startWorker(k.per)
	}
})

// Half of the rollouts change the argument that a task locks.
var _ = addStep("roll out", 1, func(_ context.Context, w *world, s step) {
	old, _ := choose(s, where(w.liveWorkers(), func(k *worker) bool { return !k.draining }))
	per := perAccount
	if s.options[0].region == "south" {
		per = perRegion
	}
	w.note("drain %s, and start a worker with per=%s", old.uid, per)
	old.drain()
	w.startWorker(per)
})

var _ = addStep("lose an answer", 1, func(_ context.Context, w *world, _ step) {
	w.note("the answer to the next write gets lost")
	w.faults.loseAnswer.Store(true)
})

var _ = addStep("fill the volume", 1, func(_ context.Context, w *world, _ step) {
	if !w.faults.full.Swap(true) {
		w.note("the volume is full")
	}
})

var _ = addStep("enlarge the volume", 5, func(_ context.Context, w *world, _ step) {
	if w.faults.full.Swap(false) {
		w.note("the volume has room")
	}
})
