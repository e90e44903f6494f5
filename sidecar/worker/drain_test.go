package worker_test

import (
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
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
		"shortened grace period":  {new(int64(100)), true, time.Hour, protocol.Delayed},
		"drain timeout":           {new(int64(3600_000)), true, 1, protocol.Delayed},
		"overdue scale-down":      {new(int64(0)), false, 1, protocol.Delayed},
		"crash during the drain":  {new(int64(3600_000)), true, 0, protocol.Nacked},
		"evicted by the kubelet":  {nil, false, 1, protocol.Nacked},
		"node shutdown":           {nil, true, 1, protocol.Delayed},
		"crash before a shutdown": {nil, true, 0, protocol.Nacked},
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

// In a graceful node shutdown, the operator's notice and the hook come in either order. The kubelet
// then signals the app while the hook still waits.
func TestAGracefulNodeShutdownUsesNoAttempt(t *testing.T) {
	for ending, end := range map[string]func(http.ResponseWriter){
		"the app exits":         func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
		"the app fails the job": func(w http.ResponseWriter) { w.WriteHeader(http.StatusInternalServerError) },
		"the answer breaks off": func(w http.ResponseWriter) { w.Header().Set("Content-Length", "9") },
	} {
		for _, order := range [][]string{{"notice", "hook"}, {"hook", "notice"}, {"notice", "deletion", "hook"}} {
			t.Run(ending+"/"+strings.Join(order, ","), func(t *testing.T) {
				r := start(t, func(r *rig, _ *transporttest.Authority) { r.app.hold, r.app.answer = make(chan struct{}), end })
				signal := sync.OnceFunc(func() { close(r.app.hold) })
				defer signal()
				r.flow.submit(t, "a")
				testkit.Eventually(t, "a runs", func() bool { return r.app.started("a") == 1 })
				for _, event := range order {
					if event == "hook" {
						beginHook(t, r.DrainSocket)
						continue
					}
					request := &protocolv1.StartDrainRequest{ExpectedPodUid: podUID, Terminating: true}
					if event == "deletion" {
						request.DeadlineMilliseconds = new(time.Hour.Milliseconds())
					}
					if _, err := r.control.StartDrain(t.Context(), request); err != nil {
						t.Fatal(err)
					}
				}
				signal()
				testkit.Eventually(t, "a has used no attempt", func() bool {
					job, err := r.flow.Inspect(t.Context(), "a")
					return err == nil && job.Uncounted == 1 && job.Attempts == 0
				})
			})
		}
	}
}

// beginHook sends the request of a preStop hook with an hour left, and returns once the sidecar has
// seen it. Closing the sending side makes the sidecar answer without waiting for the drain.
func beginHook(t *testing.T, socket string) {
	t.Helper()
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, sendErr := io.WriteString(conn, "POST /drain?timeoutSeconds=3600 HTTP/1.0\r\n\r\n")
	closeErr := conn.CloseWrite()
	answer, readErr := io.ReadAll(conn)
	if err := errors.Join(sendErr, closeErr, readErr); err != nil || !strings.HasPrefix(string(answer), "HTTP/1.0 504") {
		t.Fatalf("the hook got %q, %v", answer, err)
	}
}

// The kubelet signals the sidecar as soon as the app has exited, even if the hook had time left.
func TestAnEarlySignalLeavesTheDrainItsTime(t *testing.T) {
	r := start(t, func(r *rig, _ *transporttest.Authority) {
		r.app.hold, r.StopTimeout = make(chan struct{}), time.Millisecond
	})
	answer := sync.OnceFunc(func() { close(r.app.hold) })
	defer answer()
	r.flow.submit(t, "a")
	testkit.Eventually(t, "a runs", func() bool { return r.app.started("a") == 1 })
	beginHook(t, r.DrainSocket)
	r.stop()
	time.AfterFunc(200*r.StopTimeout, answer)
	testkit.Eventually(t, "the outcome is stored", func() bool { return r.flow.stats(t).Confirmed == 1 })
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
