package worker

import (
	"context"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/sidecar/control"
	"github.com/workpulling/workpulling/sidecar/internal/drain"
)

// hookWorker is the worker as the preStop hook sees it.
type hookWorker struct {
	*endpoint.Worker
	tracker *drainnotice.Tracker
}

// Status leaves out the time for which the operator has waited for an extended job. The hook would
// subtract it from its timeout, and an eviction would stop the job without warning.
func (w hookWorker) Status() delivery.ConsumerStatus {
	status := w.Worker.Status()
	if status.ExtendedMessageID != "" && !w.tracker.Due() {
		status.DrainingFor = 0
	}
	return status
}

// uncordonGuard is the worker as the operator sees it. It ignores Uncordon while a preStop hook waits
// for the drain, because the app is then about to be stopped.
type uncordonGuard struct {
	control.Worker
	drainServer *drain.Server
}

func (g uncordonGuard) Uncordon() { g.drainServer.UnlessAwaited(g.Worker.Uncordon) }

// drainAtStop drains after SIGTERM. In a pod, the app's containers have ended by then. A supervised
// app (Options.App) still runs, and is stopped here if its jobs outlast StopTimeout.
func (s *Sidecar) drainAtStop(ctx context.Context) {
	if s.options.App != nil {
		s.drainTracker.StopIn(s.options.StopTimeout)
	}
	s.drainAndWait(ctx, func() bool {
		if s.options.App != nil && s.drainTracker.Expired() {
			return true
		}
		return s.options.Producers != nil && s.worker.Status().Running == 0 && s.options.Producers.Down()
	})
	if s.options.App == nil || !s.drainTracker.Expired() {
		return
	}
	s.options.App.Stop()
	select {
	case <-s.worker.Drained():
	case <-ctx.Done():
	case <-time.After(finalOutcomeTimeout):
	}
}

// finalOutcomeTimeout is how long the flows may take to record the jobs that ended with the app.
const finalOutcomeTimeout = 2 * time.Second

// drainPollInterval is how often a wait for a drain checks whether to go on.
const drainPollInterval = 100 * time.Millisecond

// drainAndWait starts a drain, and waits until the producers have stored every outcome. It returns
// earlier after its timeout, when giveUp returns true, or when ctx ends.
func (s *Sidecar) drainAndWait(ctx context.Context, giveUp func() bool) {
	// An app that exits during a drain ends its preStop hook, which would have waited for a producer.
	timeout := max(s.options.StopTimeout, s.drainTracker.TimeToStop())
	s.options.Log.Info("Draining before exit", "timeout", timeout.Round(time.Millisecond).String())
	s.worker.StartDrain()
	timer, ticker := time.NewTimer(timeout), time.NewTicker(drainPollInterval)
	defer timer.Stop()
	defer ticker.Stop()
	for done := false; !done; {
		select {
		case <-s.worker.Drained():
			s.options.Log.Info("Drained")
			return
		case <-ctx.Done():
			return
		case <-ticker.C:
			done = giveUp()
		case <-timer.C:
			done = true
		}
	}
	status := s.worker.Status()
	s.options.Log.Info("Exiting before the drain has finished; the flow redelivers what is left", "running", status.Running, "unsettled", status.Unsettled)
}

// Drain drains as the operator would, for a caller that supervises the app and then ends Run. It
// returns when the flows have stored every outcome, when ctx ends, or after StopTimeout. That time
// starts again after the last job with an extended timeout.
func (s *Sidecar) Drain(ctx context.Context) {
	worker, tracker := s.worker, s.drainTracker
	worker.StartDrain()
	ticker := time.NewTicker(drainPollInterval)
	defer ticker.Stop()
	var extendedAt time.Duration
	for {
		status := worker.Status()
		left := extendedAt + s.options.StopTimeout - status.DrainingFor
		switch {
		case status.ExtendedMessageID != "":
			extendedAt = status.DrainingFor
			tracker.Plan(nil)
		case left > 0:
			tracker.Plan(&left)
		default:
			tracker.StopIn(0) // Run must not wait a second time
			return
		}
		select {
		case <-worker.Drained():
			return
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}
