package appprobe

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// retryPeriod replaces the period of a failing probe, so that a worker does not sit idle for a
// whole period after its app has become ready.
const retryPeriod = time.Second

var errNoResult = errors.New("no result yet")

// Error says which probe keeps jobs from the app.
type Error struct {
	Container string
	// Probe is startupProbe or readinessProbe.
	Probe string
	Cause error
}

// Error implements error.
func (e *Error) Error() string {
	return fmt.Sprintf("the %s of container %s has not passed: %v", e.Probe, e.Container, e.Cause)
}

// state applies the thresholds of one probe to its results.
type state struct {
	container string
	startup   bool
	probe     *runtimeconfig.Probe

	successes, failures int32 // consecutive
	cause               error // nil while the probe counts as passed
}

// record adds a result and reports whether the verdict changed or a first failure was seen.
func (s *state) record(result error) (changed bool) {
	before := s.cause
	if result == nil {
		s.successes, s.failures = s.successes+1, 0
		if s.successes >= s.probe.SuccessThreshold {
			s.cause = nil
		}
	} else {
		s.successes, s.failures = 0, s.failures+1
		if s.cause != nil || s.failures >= s.probe.FailureThreshold {
			s.cause = result
		}
	}
	return (before == nil) != (s.cause == nil) || result != nil && errors.Is(before, errNoResult)
}

func (s *state) err() error {
	switch {
	case s.cause == nil:
		return nil
	case s.startup:
		return &Error{Container: s.container, Probe: "startupProbe", Cause: s.cause}
	}
	return &Error{Container: s.container, Probe: "readinessProbe", Cause: s.cause}
}

// RunFunc runs a probe once, as Prober.Run does.
type RunFunc func(context.Context, *runtimeconfig.Probe) error

// Monitor tracks whether all containers of an app pass their probes.
type Monitor struct {
	log     logr.Logger
	run     RunFunc
	changed func()
	polling sync.WaitGroup

	mu     sync.Mutex
	states []*state           // a container's startup probe precedes its readiness probe
	cancel context.CancelFunc // nil unless started
	closed bool
}

// NewMonitor returns a Monitor that has not been started. It calls changed, with no lock held,
// after a result has changed Err.
func NewMonitor(log logr.Logger, containers []runtimeconfig.ContainerProbes, run RunFunc, changed func()) *Monitor {
	m := &Monitor{log: log, run: run, changed: changed}
	for _, c := range containers {
		if c.Startup != nil {
			m.states = append(m.states, &state{container: c.Container, startup: true, probe: c.Startup})
		}
		if c.Readiness != nil {
			m.states = append(m.states, &state{container: c.Container, probe: c.Readiness})
		}
	}
	m.Reset()
	return m
}

// Err returns nil while all probes pass, and otherwise an *Error for the first that does not.
func (m *Monitor) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.states {
		if err := s.err(); err != nil {
			return err
		}
	}
	return nil
}

// Start begins probing, unless it has begun. Initial delays count from this call.
func (m *Monitor) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cancel != nil || m.closed {
		return
	}
	var ctx context.Context
	ctx, m.cancel = context.WithCancel(context.Background())
	previous := map[string]chan struct{}{} // by container
	for _, s := range m.states {
		if s.probe.Kind == runtimeconfig.ProbeReported {
			continue
		}
		started, done := previous[s.container], make(chan struct{})
		previous[s.container] = done
		m.polling.Go(func() {
			defer close(done)
			backoff.Sleep(ctx, seconds(s.probe.InitialDelaySeconds))
			if started != nil {
				<-started
			}
			m.poll(ctx, s)
		})
	}
}

// Reset stops probing and discards all results, because the app may have been restarted.
func (m *Monitor) Reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cancel != nil {
		m.cancel()
		m.cancel = nil
	}
	for _, s := range m.states {
		s.successes, s.failures, s.cause = 0, 0, errNoResult
	}
}

// Close stops probing permanently and waits for the probes in progress.
func (m *Monitor) Close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.Reset()
	m.polling.Wait()
}

// poll repeats a probe until ctx ends or, for a startup probe, until it passes.
func (m *Monitor) poll(ctx context.Context, s *state) {
	for ctx.Err() == nil {
		result := m.run(ctx, s.probe)
		switch passed := m.record(ctx, s, result); {
		case passed && s.startup:
			return
		case !passed && result != nil:
			backoff.Sleep(ctx, retryPeriod)
		default:
			backoff.Sleep(ctx, max(seconds(s.probe.PeriodSeconds), retryPeriod))
		}
	}
}

// record adds a result unless a Reset has outdated it, and reports whether the probe passes.
func (m *Monitor) record(ctx context.Context, s *state, result error) (passed bool) {
	m.mu.Lock()
	changed := m.cancel != nil && ctx.Err() == nil && s.record(result)
	passed = s.cause == nil
	m.mu.Unlock()
	if !changed {
		return passed
	}
	if err := m.Err(); err == nil {
		m.log.Info("The app passes its probes")
	} else {
		m.log.Info("Holding jobs back", "reason", err.Error())
	}
	m.changed()
	return passed
}
