package delivery

import (
	"errors"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func TestJobThatStartedByAFasterClockWaitsForItsWorkerAfterARestart(t *testing.T) {
	w := newWorld(t, nil)
	w.worker("a", nil)
	w.producer(10).submit(optionJob("1", "delay=2s"))
	w.step(ClockSet{Wall: time.Unix(3, 0).Add(w.now)})
	w.run()
	w.equal("running before the restart", w.runningJobs(), []string{"1"})
	w.boot(nil)
	b := w.worker("b", nil)
	w.advance(5 * time.Second)
	w.equal("started again", len(b.starts), 0)
}

func TestNewLimitCountsAHandlerThatAlreadyHangs(t *testing.T) {
	w, _ := runningJob(t, func(c *ControllerConfig) { c.MaxAttempts = 1 })
	w.advance(2 * time.Minute)
	w.reconfigure(func(c *ControllerConfig) { c.MaxConcurrency = 1 })
	b := w.worker("b", nil)
	w.producer(10).submit(newJob("2"))
	w.equal("started beside the hung handler", len(b.starts), 0)
}

func TestIsolatedWriteIsNotRepeatedAfterItsJobHasEnded(t *testing.T) {
	w, a := runningJob(t, func(c *ControllerConfig) { c.IsolateConfirmAfter = time.Second })
	w.applyErr = func(b queue.Batch) error {
		if hasCheckpoints(b) {
			return errors.New("the queue is failing")
		}
		return nil
	}
	a.checkpoint(1, "state")
	w.advance(2 * time.Second)
	w.equal("isolated", w.ctl.Stats().IsolatedConfirms, 1)
	a.answer("1", HandlerDone{Outcome: protocol.Confirmed})
	w.equal("status", w.inspect("1").Status, queue.StatusConfirmed)
	w.batches = nil
	w.advance(10 * time.Minute)
	w.equal("writes", len(w.batches), 0)
	w.equal("isolated afterwards", w.ctl.Stats().IsolatedConfirms, 0)
}
