package worker_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
	"github.com/workpulling/workpulling/sidecar/handler/apptest"
	"github.com/workpulling/workpulling/sidecar/worker/appprobe"
)

func TestJobsWaitForProbes(t *testing.T) {
	t.Parallel()
	for _, handler := range []string{"http", "stream"} {
		for _, place := range []string{"sidecar", "app"} {
			t.Run(handler+"-"+place, func(t *testing.T) { checkProbesHoldJobs(t, handler == "stream", place == "app") })
		}
	}
}

// checkProbesHoldJobs starts an app cold twice. With reported, the test plays the kubelet.
func checkProbesHoldJobs(t *testing.T, streams, reported bool) {
	var warm atomic.Bool
	var failures atomic.Int32
	health := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !warm.Load() {
			failures.Add(1)
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(health.Close)
	probe := fmt.Sprintf(`{"kind":"httpGet","port":%d,"timeoutSeconds":60}`, health.Listener.Addr().(*net.TCPAddr).Port)
	r := start(t, func(r *rig, authority *transporttest.Authority) {
		r.unready, r.ProbeSocket, r.Probes = true, r.AppSocket+"2", `[{"container":"app","startup":`+probe+`}]`
		if reported { // with this threshold, only noticing the restart makes the app unready
			r.Probes = `[{"container":"app","readiness":{"kind":"reported","failureThreshold":1000000}}]`
		}
		if streams {
			streaming(r, authority)
		}
	})
	until := func(what string, condition func() bool) {
		testkit.Eventually(t, what, func() bool {
			if reported {
				_ = appprobe.Prober{}.RunAndReport(t.Context(), r.ProbeSocket, `{"container":"app","readiness":`+probe+`}`, nil)
			}
			return condition()
		})
	}
	for done, id := range jobIDs(2) {
		var process *apptest.App
		if streams {
			process = apptest.Start(t, r.AppSocket)
			confirmAll(t, process, &runCounter{})
		}
		r.flow.submit(t, id)
		before := failures.Load()
		until("the probe fails", func() bool { return failures.Load() > before })
		if r.status(t).GetAppReady() || r.probe("/readyz") == http.StatusOK || r.flow.stats(t).Confirmed != uint64(done) {
			t.Fatalf("start %d: the app takes jobs while its probe fails", done+1)
		}
		warm.Store(true)
		until("the job is confirmed", func() bool { return r.flow.stats(t).Confirmed == uint64(done+1) })
		warm.Store(false)
		if streams {
			process.Kill()
		} else {
			r.app.mu.Lock()
			r.app.hold = make(chan struct{})
			r.app.mu.Unlock()
			r.restartApp(t)
		}
		until("the worker notices the restart", func() bool { return !r.status(t).GetAppReady() })
	}
}
