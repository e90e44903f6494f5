package delivery

import (
	"testing"
	"time"
)

func TestADrainKnowsItsAge(t *testing.T) {
	w, a, _ := withJobs(t, 1, nil)
	for range 2 {
		a.step(Cordon{Force: true})
		w.advance(time.Second)
		a.step(Cordon{Force: true})
		w.advance(time.Second)
		w.equal("since it was first asked for", a.cons.Status(w.now).DrainingFor, 2*time.Second)
		a.step(Uncordon{})
		w.equal("taken back", a.cons.Status(w.now).DrainingFor, time.Duration(0))
	}
}
