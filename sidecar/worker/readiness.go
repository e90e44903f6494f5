package worker

import (
	"errors"

	"github.com/workpulling/workpulling/internal/process/health"
	"github.com/workpulling/workpulling/sidecar/handler"
)

// checks returns the answers to the kubelet's probes.
func (s *Sidecar) checks() health.Checks {
	return health.Checks{
		Startup: func() error {
			if !s.serving.Load() {
				return errors.New("not listening yet")
			}
			return nil
		},
		Readiness: s.Ready,
	}
}

// Ready returns nil if the app can take jobs and the worker is not draining, and otherwise the reason.
// It ignores the connection to the producers, so that their restart does not make a whole pool
// NotReady.
func (s *Sidecar) Ready() error {
	if status := s.worker.Status(); status.Draining || status.Cordoned {
		return errors.New("draining")
	}
	if err := s.app.ready(); err != nil {
		return err
	}
	return s.worker.RunningSetError()
}

// AppStarted tells the sidecar that the process of Options.App exists.
func (s *Sidecar) AppStarted() {
	s.app.down.Store(false)
	s.app.checkPortNow()
	s.syncWorker()
}

// AppExited holds jobs back until AppStarted, and makes the app pass its probes again. A caller that
// supervises the app calls it, so that the sidecar cannot miss a restart between two checks of the app's port.
func (s *Sidecar) AppExited() {
	s.app.down.Store(true)
	s.app.probes.Reset()
	s.app.checkPortNow()
	s.syncWorker()
}

// mustNoticeRestart reports whether a restart of the app must not be missed: it outdates the results of
// probes, and frees the slots that handlers of an earlier sidecar process hold.
func (s *Sidecar) mustNoticeRestart() bool {
	return s.options.Probes != "" || s.worker.Status().Orphaned > 0
}

func (s *Sidecar) onPortChange(port handler.Sight) {
	s.options.Log.Info("The app's port changed", "listening", port.Ready, "replaced", port.Replaced, "address", s.app.currentTarget().Address())
	if port.Replaced {
		s.app.probes.Reset()
		s.worker.AppReplaced()
	}
	s.app.listening.Store(port.Ready)
	s.syncWorker()
}

// syncWorker passes the current configuration and the app's readiness to the worker.
func (s *Sidecar) syncWorker() {
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	s.app.syncProbes()
	s.worker.Reconfigure(s.effectiveConfig())
	s.worker.SetAppReady(s.app.ready() == nil)
}
