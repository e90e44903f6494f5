package worker_test

import (
	"sync"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
	"github.com/workpulling/workpulling/sidecar/worker"
)

// startHung returns a worker that asks for a restart while the job "next" waits. answer ends the
// hung request, and leaves the app's port open.
func startHung(t *testing.T, replacementWait time.Duration) (r *rig, answer func()) {
	worker.SetReplacementWait(t, replacementWait)
	r = start(t, func(r *rig, _ *transporttest.Authority) {
		r.document.HandlerTimeoutSec, r.document.Concurrency, r.app.hold = 1, 1, make(chan struct{})
	})
	release := sync.OnceFunc(func() { close(r.app.hold) })
	t.Cleanup(release)
	s := r.sidecar.Load()
	s.KillAppIfHung(func() { t.Error("a healthy app was killed") })
	r.flow.submit(t, "hung")
	testkit.Eventually(t, "a restart is wanted", func() bool { return s.Status().RestartWanted })
	r.flow.submit(t, "next")
	return r, func() {
		release()
		testkit.Eventually(t, "the slot is free", func() bool { return !s.Status().RestartWanted })
	}
}

func (r *rig) wantJobsHeld(t *testing.T) {
	t.Helper()
	if status := r.sidecar.Load().Status(); status.AppReady || status.Started != 1 {
		t.Errorf("the app is ready: %v, and %d jobs have started", status.AppReady, status.Started)
	}
}

func TestNoJobStartsWhileAHungAppIsKilled(t *testing.T) {
	r, answer := startHung(t, 0)
	killed := r.sidecar.Load().KillAppIfHung(func() {
		answer()
		r.wantJobsHeld(t)
	})
	if !killed {
		t.Fatal("the app was not killed")
	}
	r.wantJobsHeld(t)
	r.sidecar.Load().AppStarted()
	testkit.Eventually(t, "jobs start again", func() bool { return r.app.started("next") > 0 })
}

func TestNoJobStartsWhileTheOperatorMayReplaceAHungWorker(t *testing.T) {
	r, answer := startHung(t, time.Hour)
	answer()
	r.wantJobsHeld(t)
}
