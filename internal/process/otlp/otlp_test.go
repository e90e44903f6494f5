package otlp

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"
	"github.com/google/go-cmp/cmp"
	"go.opentelemetry.io/otel/trace"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/tracing/tracingtest"
)

type variables = map[string]string

const (
	endpoint = "OTEL_EXPORTER_OTLP_ENDPOINT"
	protocol = "OTEL_EXPORTER_OTLP_PROTOCOL"
)

func TestSettings(t *testing.T) {
	const url = "http://collector:4318"
	for name, c := range map[string]struct {
		env  variables
		want settings
		err  string
	}{
		"off by default":        {env: variables{"OTEL_SERVICE_NAME": "shop", protocol: "wrong"}},
		"disabled":              {env: variables{endpoint: url, "OTEL_SDK_DISABLED": "TRUE"}},
		"no exporter":           {env: variables{endpoint: url, "OTEL_TRACES_EXPORTER": "none"}},
		"endpoint":              {env: variables{endpoint: url}, want: settings{true, protocolHTTP, "collector:4318", false, ""}},
		"exporter alone":        {env: variables{"OTEL_TRACES_EXPORTER": "otlp", protocol: "grpc"}, want: settings{true, protocolGRPC, "localhost", true, ""}},
		"no scheme":             {env: variables{endpoint: "collector:4317"}, err: endpoint + " is not an http or https URL, such as " + url},
		"unknown protocol":      {env: variables{endpoint: url, protocol: "http/json"}, err: protocol + ` is "http/json": use http/protobuf or grpc`},
		"unknown exporter":      {env: variables{"OTEL_TRACES_EXPORTER": "zipkin"}, err: `OTEL_TRACES_EXPORTER is "zipkin": use otlp or none`},
		"disabled with a digit": {env: variables{endpoint: url, "OTEL_SDK_DISABLED": "1"}, err: `OTEL_SDK_DISABLED is "1": use false or true`},
		"host and port use TLS": {
			env:  variables{endpoint: "[::1]:4317", protocol: "grpc"},
			want: settings{true, protocolGRPC, "[::1]:4317", false, "https://[::1]:4317"},
		},
		"a password without a scheme": {
			env: variables{endpoint: "user:secret@collector:4317", protocol: "grpc"}, err: endpoint + " is not an http or https URL, such as " + url,
		},
		"negative queue": {
			env: variables{endpoint: url, "OTEL_BSP_MAX_QUEUE_SIZE": "-1"}, err: `OTEL_BSP_MAX_QUEUE_SIZE is "-1": use a whole number from 1 to 1000000`,
		},
		"variables for traces win": {
			env: variables{
				endpoint: url, protocol: "wrong",
				"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "https://user:secret@traces", "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL": "grpc",
			},
			want: settings{true, protocolGRPC, "traces", false, ""},
		},
	} {
		got, err := readSettings(func(name string) string { return c.env[name] })
		if c.err != "" && fmt.Sprint(err) != c.err || c.err == "" && (err != nil || got != c.want) {
			t.Errorf("%s: got %+v and %v, want %+v and %q", name, got, err, c.want, c.err)
		}
	}
}

// program is the result of Start, with the errors that it has logged.
type program struct {
	provider trace.TracerProvider
	stop     func()

	mu     sync.Mutex
	errors []string
}

func start(t *testing.T, env variables) *program {
	t.Helper()
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "OTEL_") {
			t.Setenv(name, "") // restores it afterwards
			os.Unsetenv(name)
		}
	}
	for name, value := range env {
		t.Setenv(name, value)
	}
	p := &program{}
	p.provider, p.stop = Start(funcr.New(func(_, line string) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if strings.Contains(line, `"error"=`) {
			p.errors = append(p.errors, line)
		}
	}, funcr.Options{}), "sidecar")
	t.Cleanup(p.stop)
	return p
}

func (p *program) span(t *testing.T) {
	t.Helper()
	_, span := p.provider.Tracer("test").Start(t.Context(), "job")
	span.End()
}

// logged counts the errors that contain text.
func (p *program) logged(text string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(p.errors), func(line string) bool { return !strings.Contains(line, text) }))
}

func TestStopExportsTheLastSpansOverEitherProtocol(t *testing.T) {
	for _, name := range []string{protocolGRPC, protocolHTTP} {
		t.Run(name, func(t *testing.T) {
			collector := tracingtest.NewCollector(t)
			p := start(t, variables{
				protocol: name, endpoint: variables{protocolGRPC: collector.GRPC, protocolHTTP: collector.HTTP}[name],
				"OTEL_EXPORTER_OTLP_HEADERS": "authorization=Bearer%20key", "OTEL_BSP_SCHEDULE_DELAY": "600000",
				"OTEL_SERVICE_NAME": "orders", "OTEL_RESOURCE_ATTRIBUTES": "team=shop,k8s.node.name=mine",
				"POD_NAME": "orders-0", "POD_NAMESPACE": "shop", "POD_UID": "uid", "NODE_NAME": "node",
			})
			p.span(t)
			p.stop()
			span := collector.Await(t, 1)[0]
			delete(span.Resource, "telemetry.sdk.version")
			want := variables{
				"service.name": "orders", "team": "shop", "k8s.pod.name": "orders-0", "k8s.namespace.name": "shop", "k8s.pod.uid": "uid",
				"k8s.node.name": "mine", "telemetry.sdk.language": "go", "telemetry.sdk.name": "opentelemetry",
			}
			if diff := cmp.Diff(want, span.Resource); diff != "" || span.Authorization != "Bearer key" {
				t.Errorf("authorization %q, resource: %s", span.Authorization, diff)
			}
		})
	}
}

func TestAGRPCEndpointNeedsNoScheme(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "localhost"} {
		t.Run(host, func(t *testing.T) {
			collector := tracingtest.NewCollector(t)
			port := collector.GRPC[strings.LastIndex(collector.GRPC, ":"):]
			p := start(t, variables{protocol: protocolGRPC, endpoint: host + port, "OTEL_EXPORTER_OTLP_INSECURE": "true", "OTEL_BSP_SCHEDULE_DELAY": "1"})
			p.span(t)
			collector.Await(t, 1)
			if p.logged("") != 0 {
				t.Errorf("errors %q", p.errors)
			}
		})
	}
}

func TestSamplerComesFromTheEnvironment(t *testing.T) {
	p := start(t, variables{endpoint: tracingtest.NewCollector(t).HTTP, "OTEL_TRACES_SAMPLER": "traceidratio", "OTEL_TRACES_SAMPLER_ARG": "0"})
	if _, span := p.provider.Tracer("test").Start(t.Context(), "job"); span.IsRecording() {
		t.Error("a span is recorded at a ratio of 0")
	}
}

func TestWrongSettingTurnsTracingOff(t *testing.T) {
	p := start(t, variables{endpoint: "collector:4317"})
	if p.provider != nil || p.logged(endpoint) != 1 {
		t.Errorf("provider %v, errors %q", p.provider, p.errors)
	}
}

func TestValuesThatTheSDKRefusesAreLoggedOnceWithoutSecrets(t *testing.T) {
	collector := tracingtest.NewCollector(t)
	p := start(t, variables{
		endpoint: collector.HTTP, "OTEL_TRACES_SAMPLER": "sometimes", "OTEL_EXPORTER_OTLP_HEADERS": "Bearer secret",
		"OTEL_RESOURCE_ATTRIBUTES": "team", "OTEL_EXPORTER_OTLP_TIMEOUT": "5s",
	})
	p.span(t)
	p.stop()
	for text, want := range map[string]int{"unsupported sampler": 1, "parse headers": 1, "partial resource": 1, "parse duration": 1, "secret": 0} {
		if p.logged(text) != want {
			t.Errorf("%q is not logged %d times: %q", text, want, p.errors)
		}
	}
	if got := collector.Await(t, 1)[0].Resource["service.name"]; got != "sidecar" {
		t.Errorf("service.name is %q, want the default", got)
	}
}

func TestIgnoredValueIsLoggedWithItsVariable(t *testing.T) {
	const otlp = "OTEL_EXPORTER_OTLP_"
	missing := filepath.Join(t.TempDir(), "missing")
	for _, c := range []struct{ name, value string }{
		{otlp + "TIMEOUT", "5s"}, {otlp + "TRACES_TIMEOUT", "5s"}, {otlp + "HEADERS", "a"}, {otlp + "TRACES_HEADERS", "a=%"},
		{otlp + "CERTIFICATE", missing}, {otlp + "CERTIFICATE", os.DevNull},
		{otlp + "CLIENT_CERTIFICATE", missing}, {otlp + "CLIENT_KEY", missing}, {otlp + "CLIENT_KEY", os.DevNull},
		{"OTEL_TRACES_SAMPLER", "sometimes"}, {"OTEL_TRACES_SAMPLER_ARG", "half"}, {"OTEL_TRACES_SAMPLER_ARG", "50"},
		{"OTEL_RESOURCE_ATTRIBUTES", "team"}, {"OTEL_RESOURCE_ATTRIBUTES", "share=5%"},
		{"OTEL_BSP_EXPORT_TIMEOUT", "5s"}, {"OTEL_SPAN_LINK_COUNT_LIMIT", "many"},
	} {
		t.Run(c.name, func(t *testing.T) {
			env := variables{endpoint: tracingtest.NewCollector(t).HTTP, "OTEL_TRACES_SAMPLER": "traceidratio"}
			if strings.Contains(c.name, "CLIENT") { // the SDK reads them only as a pair
				env[otlp+"CLIENT_CERTIFICATE"], env[otlp+"CLIENT_KEY"] = os.DevNull, os.DevNull
			}
			env[c.name] = c.value
			if p := start(t, env); p.provider == nil || p.logged(c.name+" is not valid") != 1 || p.logged("") != 1 {
				t.Errorf("%q: provider %v, errors %q", c.value, p.provider != nil, p.errors)
			}
		})
	}
}

func TestFailingCollectorIsLoggedOnce(t *testing.T) {
	var requests atomic.Int64
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer collector.Close()
	p := start(t, variables{endpoint: collector.URL, "OTEL_BSP_MAX_EXPORT_BATCH_SIZE": "1"})
	for range 20 {
		p.span(t)
	}
	testkit.Eventually(t, "all exports have failed", func() bool { return requests.Load() == 20 })
	p.stop()
	if p.logged("") != 1 || p.logged("403") != 1 {
		t.Errorf("errors: %q", p.errors)
	}
}

func TestHangingCollectorBlocksNeitherSpansNorStop(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0") // connections succeed, and nothing is read
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	p := start(t, variables{
		endpoint: "http://" + silent.Addr().String(), "OTEL_BSP_MAX_QUEUE_SIZE": "8",
		"OTEL_EXPORTER_OTLP_TIMEOUT": "600000", "OTEL_BSP_EXPORT_TIMEOUT": "600000",
	})
	began := time.Now()
	for range 1000 {
		p.span(t)
	}
	p.stop()
	if took := time.Since(began); took > time.Minute || p.logged("Spans are lost") != 1 {
		t.Errorf("took %v; errors: %q", took, p.errors)
	}
}

func TestDroppedSpansAreLogged(t *testing.T) {
	release := make(chan struct{})
	slow := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release }))
	defer slow.Close()
	p := start(t, variables{endpoint: slow.URL, "OTEL_BSP_MAX_QUEUE_SIZE": "8"})
	for range 100 {
		p.span(t)
	}
	close(release)
	testkit.Eventually(t, "the drops are logged", func() bool { return p.logged("Spans were dropped") == 1 })
	p.stop()
}
