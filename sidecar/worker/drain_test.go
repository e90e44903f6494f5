package worker_test

import (
	"errors"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
	"github.com/workpulling/workpulling/sidecar/prestop"
)

func TestAnAppsDeathIsFreeOnlyAfterAnAnnouncedDrain(t *testing.T) {
	for name, tc := range map[string]struct {
		deadline *int64
		deleted  bool
		hook     time.Duration // its timeout; 0 if the app dies first
		want     protocol.Outcome
	}{
		"shortened grace period": {new(int64(100)), true, time.Hour, protocol.Delayed},
		"drain timeout":          {new(int64(3600_000)), true, 1, protocol.Delayed},
		"overdue scale-down":     {new(int64(0)), false, 1, protocol.Delayed},
		"crash during the drain": {new(int64(3600_000)), true, 0, protocol.Nacked},
		"evicted by the kubelet": {nil, false, 1, protocol.Nacked},
	} {
		t.Run(name, func(t *testing.T) {
			r := start(t, func(r *rig, _ *transporttest.Authority) { r.app.hold = make(chan struct{}) })
			defer close(r.app.hold)
			r.flow.submit(t, "a")
			testkit.Eventually(t, "a runs", func() bool { return r.app.started("a") == 1 })
			request := &protocolv1.StartDrainRequest{ExpectedPodUid: podUID, DeadlineMilliseconds: tc.deadline, Terminating: tc.deleted}
			if _, err := r.control.StartDrain(t.Context(), request); err != nil {
				t.Fatal(err)
			}
			if tc.hook > 0 {
				if _, err := prestop.Wait(t.Context(), r.DrainSocket, tc.hook); !errors.Is(err, prestop.ErrNotDrained) {
					t.Fatalf("the hook ended with %v", err)
				}
			}
			r.flow.ExplainWorkers(delivery.WorkersExplained{})
			r.server.CloseClientConnections()
			testkit.Eventually(t, "the history says "+tc.want.String(), func() bool {
				job, err := r.flow.Inspect(t.Context(), "a")
				return err == nil && len(job.History) == 1 && job.History[0].Outcome == tc.want &&
					len(r.flow.stats(t).UnexplainedWorkers) == 1 // before the record is written
			})
		})
	}
}

type supervisedApp func()

func (stop supervisedApp) Stop() { stop() }

func TestASupervisedAppIsStoppedWhileItsWorkerStillReports(t *testing.T) {
	r := start(t, func(r *rig, _ *transporttest.Authority) {
		r.app.hold = make(chan struct{})
		r.StopTimeout, r.App = time.Millisecond, supervisedApp(r.server.CloseClientConnections)
	})
	defer close(r.app.hold)
	r.flow.submit(t, "a")
	testkit.Eventually(t, "a runs", func() bool { return r.app.started("a") == 1 })
	r.stop()
	testkit.Eventually(t, "a has used no attempt", func() bool {
		job, err := r.flow.Inspect(t.Context(), "a")
		return err == nil && job.Uncounted == 1 && job.Attempts == 0
	})
}
