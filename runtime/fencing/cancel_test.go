package fencing_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
)

func cancelledContext(t *testing.T) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	return ctx
}

// An outage relaxes the Lease check, so a caller that hangs up must not pass for one.
func TestACancelledCallerDoesNotSuspendTheLeaseCheck(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		s, clock := newServer(t), clocktesting.NewFakePassiveClock(time.Now())
		s.now, s.leases = clock.Now, workerLease("l", "worker-uid/holder", 1)
		p := s.start(t.TempDir(), clock)
		p.eventually("the holder may bind", func() bool { return p.boot("holder") == "" })

		worker := protocol.WorkerIdentity{PodUID: "worker-uid", PodName: "worker", Pool: "pool"}
		if err := p.guard.AuthenticateIncarnation(cancelledContext(t), worker, "other"); err == nil {
			t.Error("the cancelled caller is admitted without the Lease")
		}
		if got := p.boot("other"); got != transport.LabelLeaseHeld {
			t.Errorf("the next caller without the Lease: %q, want %q", got, transport.LabelLeaseHeld)
		}
	})
}

// Saved pods count only during an outage, so a caller that hangs up must not pass for one.
func TestACancelledCallerDoesNotReviveASavedPod(t *testing.T) {
	for name, cancelledPod := range map[string]string{"of the saved pod": "worker", "of another pod": "nobody"} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				s, clock, dir := newServer(t), clocktesting.NewFakePassiveClock(time.Now()), t.TempDir()
				s.now = clock.Now
				p := s.start(dir, clock)
				p.eventually("the keys and the pod are saved", func() bool {
					return p.guard.Verification().KeysRead && strings.Contains(p.savedSnapshot(dir), "worker-uid")
				})
				p.stop()

				// The pod is deleted. Lists fail, so only a direct read can show that.
				s.set(func(s *server) { s.pods, s.answers[pathPods] = nil, http.StatusServiceUnavailable })
				p = s.start(dir, clock)
				if _, err := p.guard.AuthenticateWorker(cancelledContext(t), p.token(cancelledPod)); err == nil {
					t.Error("the cancelled caller is admitted without a pod")
				}
				if got := p.label(p.token("worker")); got != transport.LabelPodUnknown {
					t.Errorf("the deleted pod: %q, want %q", got, transport.LabelPodUnknown)
				}
			})
		})
	}
}
