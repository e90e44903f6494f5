package delivery

import "testing"

func TestRolloutReportShowsTheFirstSuccess(t *testing.T) {
	w := newWorld(t, nil)
	w.worker("a", nil).serve(confirmAll)
	source := w.producer(10)
	w.equal("before", w.ctl.Stats().Rollouts.Records[0].Succeeded, false)
	w.submit(source, "", 1)
	w.equal("after", w.ctl.Stats().Rollouts.Records[0].Succeeded, true)
}
