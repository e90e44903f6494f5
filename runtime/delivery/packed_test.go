package delivery

import (
	"slices"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/backlog"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

func beingRead(n backlog.Counts) int { return n.Runnable - n.Ready - n.Cold }

// A long backlog keeps a bounded number of jobs in memory, and all of them come by in their order.
func TestALongBacklogIsPacked(t *testing.T) {
	const jobs = 3 * minReadyJobs
	w := newWorld(t, func(c *ControllerConfig) { c.MemoryBytes = 1 << 16 })
	w.submit(w.producer(1000), "", jobs)
	w.equal("backlog", w.ctl.Stats().BacklogJobs, jobs)
	w.equal("oldest", w.ctl.Stats().OldestBacklogStoreSeq, 1)
	if n := len(w.ctl.jobs.byID); n > minReadyJobs {
		t.Errorf("%d jobs are in memory, at most %d are wanted", n, minReadyJobs)
	}
	a := w.worker("a", nil).serve(confirmAll)
	w.advance(time.Second)
	w.equal("confirmed", w.ctl.Stats().Confirmed, jobs)
	w.equal("held", w.holds(), 0)
	if !slices.IsSortedFunc(a.starts, func(x, y protocol.Delivery) int { return int(x.StoreSeq - y.StoreSeq) }) {
		t.Error("the jobs were not started in store order")
	}
}

// A packed job that is submitted again is the same one, also while it is on its way into memory.
func TestAPackedJobIsStoredOnce(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MemoryBytes = 1 })
	p := w.producer(10)
	p.submit(newJob("1"), newJob("2"), newJob("3"))
	w.equal("packed", w.ctl.jobs.backlog.Counts().Cold, 3)
	p.submit(newJob("3"))
	w.equal("backlog", w.ctl.Stats().BacklogJobs, 3)
	w.holdReads = true
	a := w.worker("a", nil).serve(confirmAll)
	w.equal("on their way", beingRead(w.ctl.jobs.backlog.Counts()), 3)
	p.submit(newJob("2"))
	w.equal("backlog", w.ctl.Stats().BacklogJobs, 3)
	w.release()
	w.advance(time.Second)
	w.equal("started", a.order, []string{"1", "2", "3"})
	w.equal("confirmed", w.ctl.Stats().Confirmed, 3)
	w.equal("held", w.holds(), 0)
}

// What a worker claims of the packed jobs is taken out of them wherever they are: held by the recovery barrier, packed, or on their way into memory.
func TestPackedJobsAreClaimed(t *testing.T) {
	for name, outcome := range map[string]protocol.Outcome{"confirmed": protocol.Confirmed, "running": 0} {
		for where, places := range map[string][]int{"held": {3, 0, 0}, "packed": {0, 3, 0}, "on its way": {0, 0, 3}} {
			t.Run(name+", "+where, func(t *testing.T) {
				starts := []int{3, 3}
				if where == "on its way" {
					starts = []int{2, 1}
				}
				w := newWorld(t, func(c *ControllerConfig) { c.MemoryBytes = 1 })
				p := w.producer(10)
				a := w.worker("a", func(c *ConsumerConfig) { c.Window, c.Concurrency = 2, 2 })
				p.submit(newJob("1"), newJob("2"), newJob("3"))
				w.equal("started", a.order, []string{"1", "2"})
				a.disconnect()
				if outcome == protocol.Confirmed {
					a.finish("2", outcome)
				}
				w.restart()
				if where != "held" {
					w.advance(w.ctl.cfg.Deadline)
				}
				w.holdReads = where == "on its way"
				other := a
				if w.holdReads {
					other = w.worker("b", func(c *ConsumerConfig) { c.Window = 3 }).serve(confirmAll)
				}
				n := w.ctl.jobs.backlog.Counts()
				w.equal("held, packed, on their way", []int{int(w.ctl.Stats().Waits[waits.Recovery]), n.Cold, beingRead(n)}, places)
				a.connect()
				w.equal("taken out", w.ctl.Stats().Adopted+w.ctl.Stats().Claimed, 2)
				a.finish("1", protocol.Confirmed)
				if outcome != protocol.Confirmed {
					a.finish("2", protocol.Confirmed)
				}
				w.release()
				a.serve(confirmAll)
				w.advance(time.Minute)
				w.equal("started by a", a.order[:2], []string{"1", "2"})
				w.equal("started in all", []int{len(a.starts), len(other.starts)}, starts)
				w.equal("held", w.holds(), 0)
			})
		}
	}
}

// A job that comes into memory while the queue is being loaded is not loaded a second time.
func TestAJobThatIsReadDuringALoadKeepsItsPayload(t *testing.T) {
	w := newWorld(t, nil)
	w.submit(w.producer(10), "", 3)
	w.restart()
	w.holdReads = true
	a := w.worker("a", nil).serve(confirmAll)
	w.equal("being read", beingRead(w.ctl.jobs.backlog.Counts()), 3)

	w.ctl.takes()
	w.ctl.reload(w.now)
	loaded := Loaded{Packed: w.ctl.NewPackedRows()}
	for _, action := range slices.Clone(w.ctl.todo.Actions) {
		if load, ok := action.(LoadQueue); ok {
			loaded.Op = load.Op
		} else {
			w.do(action)
		}
	}
	w.ctl.todo.reset()
	w.release()
	w.equal("ready during the load", w.ctl.jobs.backlog.Counts().Ready, 3)

	w.holdReads = true
	loaded.State, loaded.Epoch, loaded.Err = w.queue.Load(t.Context(), "test", func(r queue.Row) error {
		loaded.Packed.Add(r)
		return nil
	})
	w.step(loaded)
	w.advance(time.Minute)
	w.equal("started without another read", a.order, []string{"1", "2", "3"})
	w.equal("held", w.holds(), 0)
}
