package worker

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/telemetry"
)

// SetReplacementWait changes replacementWait for one test.
func SetReplacementWait(t *testing.T, wait time.Duration) {
	before := replacementWait
	replacementWait = wait
	t.Cleanup(func() { replacementWait = before })
}

type fixedResult endpoint.Result

func (r fixedResult) Handle(context.Context, protocol.Delivery) endpoint.Result {
	return endpoint.Result(r)
}

func TestOnlyABrokenRequestKeepsItsSlotWhileTheAppExits(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		a := &app{durations: telemetry.NewHandlerSeconds(prometheus.NewRegistry())}
		for broken, want := range map[bool]time.Duration{false: 0, true: exitPause} {
			h := appHandler{app: a, http: fixedResult{Outcome: protocol.Nacked, Interrupted: broken}}
			began := time.Now()
			h.Handle(t.Context(), protocol.Delivery{})
			if got := time.Since(began); got != want {
				t.Errorf("broken = %v: the slot was kept for %v, want %v", broken, got, want)
			}
		}
	})
}
