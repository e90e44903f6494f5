package scaler

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	testclock "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"

	"github.com/workpulling/workpulling/internal/app/scaler/aggregation"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

func TestFlags(t *testing.T) {
	got, want := Defaults(), Defaults()
	want.Service, want.KEDAAddress, want.TLSDir = "s", ":1", "/tls"
	if err := Flags(&got, &zap.Options{}).Parse([]string{"--service=s", "--keda-bind-address=:1", "--tls-dir=/tls", "--zap-log-level=debug"}); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestValidate(t *testing.T) {
	for name, tc := range map[string]struct {
		options Options
		says    string
	}{
		"external metrics": {Options{OperatorAddress: "o:1", ExternalMetricsAddress: ":1", Namespace: "n", Service: "s"}, ""},
		"KEDA alone":       {Options{OperatorAddress: "o:1", KEDAAddress: ":1", KEDAClientCA: "f"}, ""},
		"no operator":      {Options{KEDAAddress: ":1"}, "--operator-address"},
		"nothing":          {Options{OperatorAddress: "o:1"}, "nothing is to be served"},
		"no service":       {Options{OperatorAddress: "o:1", ExternalMetricsAddress: ":1", Namespace: "n"}, "--service"},
		"no namespace":     {Options{OperatorAddress: "o:1", ExternalMetricsAddress: ":1", Service: "s"}, "--namespace"},
		"an idle CA":       {Options{OperatorAddress: "o:1", ExternalMetricsAddress: ":1", Namespace: "n", Service: "s", KEDAClientCA: "f"}, "--keda-bind-address"},
	} {
		t.Run(name, func(t *testing.T) {
			err := tc.options.validate()
			if (err != nil) != (tc.says != "") || err != nil && !strings.Contains(err.Error(), tc.says) {
				t.Errorf("error %v, want %q", err, tc.says)
			}
		})
	}
}

// One way out that something else stands in takes none of the others with it.
func TestReady(t *testing.T) {
	foreign := errors.New("it belongs to keda")
	for name, tc := range map[string]struct {
		states []state
		says   string
	}{
		"serving":              {[]state{serving}, ""},
		"both":                 {[]state{serving, serving}, ""},
		"starting":             {[]state{starting}, "0 is starting"},
		"one of two":           {[]state{serving, starting}, "1 is starting"},
		"refusing":             {[]state{refusing}, "0: it belongs to keda"},
		"refusing, and serves": {[]state{refusing, serving}, ""},
		"refusing, and starts": {[]state{refusing, starting}, "1 is starting"},
		"refusing all":         {[]state{refusing, refusing}, "0: it belongs to keda; 1: it belongs to keda"},
	} {
		t.Run(name, func(t *testing.T) {
			var parts []*part
			for i, s := range tc.states {
				p := &part{name: string(rune('0' + i))}
				p.become(s, foreign)
				parts = append(parts, p)
			}
			err := ready(parts)
			if (err != nil) != (tc.says != "") || err != nil && err.Error() != tc.says {
				t.Errorf("error %v, want %q", err, tc.says)
			}
		})
	}
}

// places answers one look after another, and then the last for good.
type places struct{ errs []error }

func (p *places) look(context.Context) (aggregation.Place, error) {
	err := p.errs[0]
	if len(p.errs) > 1 {
		p.errs = p.errs[1:]
	}
	return aggregation.Ours, err
}

func newExternal(t *testing.T) (*external, *testclock.FakeClock) {
	t.Helper()
	clock := testclock.NewFakeClock(time.Now())
	return &external{clock: clock, log: logr.Discard()}, clock
}

// step lets looks happen until done is closed.
func step(clock *testclock.FakeClock, done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case <-time.After(time.Millisecond):
			clock.Step(placeEvery)
		}
	}
}

func TestItWaitsForAPlaceThatIsSomebodyElses(t *testing.T) {
	e, clock := newExternal(t)
	foreign := &aggregation.ForeignError{Owner: "the Service keda/keda"}
	p := &places{errs: []error{foreign, errors.New("no API server"), foreign, nil}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if !e.awaitPlace(t.Context(), p.look) {
			t.Error("it gave up")
		}
	}()
	step(clock, done)
	if state, why := e.now(); state != refusing || !errors.Is(why, error(foreign)) {
		t.Errorf("while it waited: %d, %v", state, why)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if e.awaitPlace(ctx, (&places{errs: []error{foreign}}).look) {
		t.Error("it took a place that is somebody else's")
	}
}

func TestItLeavesAPlaceThatSomebodyTakes(t *testing.T) {
	e, clock := newExternal(t)
	p := &places{errs: []error{nil, errors.New("no API server"), nil, &aggregation.ForeignError{Owner: "the Service keda/keda"}}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := e.guardPlace(t.Context(), p.look); err == nil || !strings.Contains(err.Error(), "keda/keda") {
			t.Errorf("error %v", err)
		}
	}()
	step(clock, done)
}

// world is a scaler for KEDA alone, with its certificate, whose source knows nothing.
type world struct {
	options   Options
	authority *transporttest.Authority
}

func newWorld(t *testing.T, clientCA string) *world {
	t.Helper()
	w := &world{authority: transporttest.NewAuthority(t)}
	w.options = Defaults()
	w.options.OperatorAddress, w.options.TLSDir, w.options.KEDAClientCA = "operator.test:1", t.TempDir(), clientCA
	w.options.KEDAAddress, w.options.ProbeAddress, w.options.MetricsAddress = testkit.FreeAddress(t), testkit.FreeAddress(t), testkit.FreeAddress(t)
	w.mount(t, w.authority)
	return w
}

func (w *world) mount(t *testing.T, by *transporttest.Authority) {
	t.Helper()
	certFile, keyFile := by.IssueFor(t, "scaler.test", x509.ExtKeyUsageServerAuth)
	for from, to := range map[string]string{certFile: "tls.crt", keyFile: "tls.key"} {
		if err := os.Rename(from, filepath.Join(w.options.TLSDir, to)); err != nil {
			t.Fatal(err)
		}
	}
}

func (w *world) run(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := Run(ctx, w.options, assembled, logr.Discard()); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { cancel(); <-done })
}

func assembled(Options, logr.Logger) (Parts, error) {
	return Parts{
		Source: ignorant{}, Follow: func(ctx context.Context) error { <-ctx.Done(); return nil },
		RegisterKEDA: func(server grpc.ServiceRegistrar, _ autoscale.Source) {
			healthpb.RegisterHealthServer(server, health.NewServer())
		},
	}, nil
}

type ignorant struct{}

func (ignorant) Value(s autoscale.Subject, m autoscale.Metric) (int64, error) {
	return 0, &autoscale.UnknownError{Subject: s, Metric: m, Why: "of a test"}
}

func (ignorant) Changed() <-chan struct{} { return nil }

// call calls KEDA's port until it answers as it should, or for long enough.
func (w *world) call(t *testing.T, roots *transporttest.Authority, client *tls.Certificate, works bool) {
	t.Helper()
	config := &tls.Config{RootCAs: pool(t, roots), ServerName: "scaler.test", MinVersion: tls.VersionTLS13}
	if client != nil {
		config.Certificates = []tls.Certificate{*client}
	}
	var last error
	defer func() {
		if t.Failed() {
			t.Logf("the last call: %v", last)
		}
	}()
	testkit.Eventually(t, fmt.Sprintf("a call works: %t", works), func() bool {
		conn, err := grpc.NewClient(w.options.KEDAAddress, grpc.WithTransportCredentials(credentials.NewTLS(config)))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, last = healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
		return (last == nil) == works
	})
}

// A replaced certificate serves without a restart.
func TestKEDAsCertificateIsReplaced(t *testing.T) {
	w := newWorld(t, "")
	w.run(t)
	w.call(t, w.authority, nil, true)
	next := transporttest.NewAuthority(t)
	w.call(t, next, nil, false)
	w.mount(t, next)
	w.call(t, next, nil, true)
	w.call(t, w.authority, nil, false)
}

// Where KEDA's authority is known, nobody without a certificate of it is let in.
func TestKEDAProvesItself(t *testing.T) {
	kedas, strangers := transporttest.NewAuthority(t), transporttest.NewAuthority(t)
	w := newWorld(t, kedas.CAFile())
	w.run(t)
	pair := func(by *transporttest.Authority, usage x509.ExtKeyUsage) *tls.Certificate {
		certFile, keyFile := by.IssueFor(t, "keda", usage)
		pair, err := tls.LoadX509KeyPair(certFile, keyFile)
		if err != nil {
			t.Fatal(err)
		}
		return &pair
	}
	w.call(t, w.authority, pair(kedas, x509.ExtKeyUsageClientAuth), true)
	w.call(t, w.authority, nil, false)
	w.call(t, w.authority, pair(strangers, x509.ExtKeyUsageClientAuth), false)
	w.call(t, w.authority, pair(w.authority, x509.ExtKeyUsageClientAuth), false)
	w.call(t, w.authority, pair(kedas, x509.ExtKeyUsageServerAuth), false)
}

func pool(t *testing.T, authority *transporttest.Authority) *x509.CertPool {
	t.Helper()
	text, err := os.ReadFile(authority.CAFile())
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	return roots
}
