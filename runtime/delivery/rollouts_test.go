package delivery

import (
	"testing"
	"time"
)

func TestRolloutReportShowsTheFirstSuccess(t *testing.T) {
	w := newWorld(t, nil)
	w.worker("a", nil).serve(confirmAll)
	source := w.producer(10)
	w.equal("before", w.ctl.Stats().Rollouts.Records[0].Succeeded, false)
	w.submit(source, "", 1)
	w.equal("after", w.ctl.Stats().Rollouts.Records[0].Succeeded, true)
}

func TestRolloutReportNamesTheJobOfADrainingWorker(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", nil)
	w.submit(w.producer(10), "film", 2)
	a.step(Cordon{Force: true})
	w.advance(time.Second)
	w.equal("awaited", w.ctl.Stats().Rollouts.AwaitedJobs, map[string]string{"a": "film1"})
}
