package appprobe

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// serveApp serves HTTP and gRPC health on one port without TLS and on one with it.
func serveApp(t *testing.T) (plain, secure int32) {
	rpc, checks := grpc.NewServer(), health.NewServer()
	checks.SetServingStatus("cold", healthv1.HealthCheckResponse_NOT_SERVING)
	healthv1.RegisterHealthServer(rpc, checks)
	mux := http.NewServeMux()
	mux.Handle("/grpc.health.v1.Health/", rpc)
	mux.Handle("/moved", http.RedirectHandler("/missing", http.StatusFound))
	mux.HandleFunc("/away", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "http://"+strings.Replace(r.Host, "127.0.0.1", "localhost", 1)+"/missing", http.StatusFound)
	})
	mux.HandleFunc("/ready", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("shop/strict", func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor != 2 || r.URL.RawQuery != "deep=1" || r.Header.Get("Accept") != "a/b" {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	one, other := httptest.NewUnstartedServer(mux), httptest.NewUnstartedServer(mux)
	one.Config.Protocols = new(http.Protocols)
	one.Config.Protocols.SetHTTP1(true)
	one.Config.Protocols.SetUnencryptedHTTP2(true)
	other.EnableHTTP2 = true
	one.Start()
	other.StartTLS()
	t.Cleanup(one.Close)
	t.Cleanup(other.Close)
	return int32(one.Listener.Addr().(*net.TCPAddr).Port), int32(other.Listener.Addr().(*net.TCPAddr).Port)
}

func TestProber(t *testing.T) {
	type probe = runtimeconfig.Probe
	plain, secure := serveApp(t)
	const passes = "<nil>"
	for _, tc := range []struct {
		probe probe
		want  string
	}{
		{probe{Kind: "httpGet", Port: plain, Path: "ready"}, passes},
		{probe{Kind: "httpGet", Port: secure, Path: "/ready", TLS: true}, passes},
		{probe{Kind: "httpGet", Port: plain, Path: "/moved"}, "answered 404"},
		{probe{Kind: "httpGet", Port: plain, Path: "/away"}, passes},
		{probe{Kind: "httpGet", Port: plain, Path: "/strict?deep=1", H2C: true, Headers: http.Header{"host": {"shop"}, "accept": {"a/b"}}}, passes},
		{probe{Kind: "tcpSocket", Port: plain}, passes},
		{probe{Kind: "tcpSocket", Port: -1}, "invalid port"},
		{probe{Kind: "grpc", Port: plain}, passes},
		{probe{Kind: "grpc", Port: secure, TLS: true}, passes},
		{probe{Kind: "grpc", Port: plain, Service: "cold"}, "NOT_SERVING"},
		{probe{Kind: "exec", Command: []string{"true"}}, passes},
		{probe{Kind: "exec", Command: []string{"sh", "-c", "exit 3"}}, "exit status 3"},
		{probe{Kind: "exec", Command: []string{"sh", "-c", "sleep 3600; true"}, TimeoutSeconds: 1}, "timed out"},
	} {
		if tc.probe.TimeoutSeconds == 0 {
			tc.probe.TimeoutSeconds = 60
		}
		if got := fmt.Sprint(Prober{}.Run(t.Context(), &tc.probe)); !strings.Contains(got, tc.want) {
			t.Errorf("%+v: got %s, want %s", tc.probe, got, tc.want)
		}
	}
}

func TestWrappedProbeNeedsNoSidecar(t *testing.T) {
	for command, passes := range map[string]bool{"true": true, "false": false} {
		err := Prober{}.RunAndReport(t.Context(), filepath.Join(t.TempDir(), "absent"), `{"readiness":{"kind":"exec","timeoutSeconds":60}}`, []string{command})
		if (err == nil) != passes {
			t.Errorf("%s: %v", command, err)
		}
	}
}
