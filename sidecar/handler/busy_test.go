package handler

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestBusyAppIsCalledSlowlyAndItsJobsBackOff(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		var b busyBackoff
		call := func(outcome protocol.Outcome) time.Duration {
			return b.pace(t.Context(), endpoint.Result{Outcome: outcome}, time.Now()).RetryAfter
		}
		start, want := time.Now(), map[int]time.Duration{0: time.Second, 20: 5 * time.Second, 199: 30 * time.Second}
		for n := range 200 {
			if got := call(protocol.Delayed); want[n] != 0 && got != want[n] {
				t.Errorf("call %d waits for %v, want %v", n, got, want[n])
			}
		}
		call(protocol.Confirmed)
		if took := time.Since(start); took != 100*time.Second {
			t.Errorf("200 refused calls and a success took %v", took)
		}
		if got := call(protocol.Delayed); got != time.Second {
			t.Errorf("after a success, a job waits for %v", got)
		}
	})
}
