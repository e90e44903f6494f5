package appprobe

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
)

// Each string has one character per second: + if the probe would pass, or the app counts as ready.
func TestMonitorAppliesDelaysAndThresholds(t *testing.T) {
	for name, tc := range map[string]struct {
		startup, readiness, want           string
		delay, period, successes, failures int32
		restartAt                          int
	}{
		"startup comes first and passes once": {startup: "--+---", readiness: "++++++", want: "--++++"},
		"initial delay":                       {startup: "-+++++", readiness: "++++++", want: "---+++", delay: 3},
		"success threshold":                   {startup: "++++++", readiness: "+-++++", want: "---+++", successes: 2},
		"failure threshold":                   {startup: "++++++", readiness: "+-+--+", want: "++++-+", failures: 2},
		"only a passing probe waits a period": {startup: "++++++", readiness: "-+---+", want: "-+++-+", period: 3},
		"restart":                             {startup: "++--++", readiness: "++++++", want: "++--++", restartAt: 2},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				began := time.Now()
				m := NewMonitor(logr.Discard(), []runtimeconfig.ContainerProbes{{
					Startup: &runtimeconfig.Probe{Path: tc.startup},
					Readiness: &runtimeconfig.Probe{
						Path: tc.readiness, InitialDelaySeconds: tc.delay, PeriodSeconds: tc.period, SuccessThreshold: tc.successes, FailureThreshold: tc.failures,
					},
				}}, func(_ context.Context, p *runtimeconfig.Probe) error {
					if strings.HasPrefix(p.Path[time.Since(began)/time.Second:], "+") {
						return nil
					}
					return errors.New("warming up")
				}, func() {})
				defer m.Close()
				got := []byte("------")
				for second := range got {
					if second == tc.restartAt {
						m.Reset()
					}
					m.Start()
					synctest.Wait()
					if m.Err() == nil {
						got[second] = '+'
					}
					<-time.After(time.Second)
				}
				if string(got) != tc.want {
					t.Errorf("got %s, want %s", got, tc.want)
				}
			})
		})
	}
}

func TestResultFromBeforeAResetIsDiscarded(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		release := make(chan struct{})
		m := NewMonitor(logr.Discard(), []runtimeconfig.ContainerProbes{{Startup: &runtimeconfig.Probe{}}},
			func(ctx context.Context, _ *runtimeconfig.Probe) error {
				<-ctx.Done()
				<-release
				return nil
			}, func() {})
		defer m.Close()
		m.Start()
		synctest.Wait()
		m.Reset()
		m.Start()
		close(release)
		synctest.Wait()
		if m.Err() == nil {
			t.Error("the new process counts as started")
		}
	})
}
