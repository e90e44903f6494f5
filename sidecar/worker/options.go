package worker

import (
	"cmp"
	"os"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel/trace"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/worker/appprobe"
)

// Options configure a sidecar. An empty socket, address or RunningFile turns that feature off.
type Options struct {
	Log         logr.Logger
	Incarnation protocol.Incarnation
	// TracerProvider records each job's wait and attempts; nil for none.
	TracerProvider trace.TracerProvider
	// MemoryLimit is how many bytes the heap of the process may take. The sidecar takes less than its
	// settings allow to stay below it. 0 means no limit.
	MemoryLimit int64

	ConfigFile, CAFile, TLSDir, TokenFile string
	// APIDir holds the credentials for the Lease of the pod named PodName. Without a token in it, the
	// worker has no Lease. Tests set Lease to replace the API server.
	APIDir, PodName string
	Lease           Lease
	// DrainSocket is where the preStop hook asks for a drain and the app announces its tasks, and
	// AppSocket where the app opens streams.
	DrainSocket, AppSocket string
	// RunningFile records the running jobs across a restart of this process.
	RunningFile string
	// ControlAddress serves the operator, HealthAddress the kubelet, and MetricsAddress Prometheus.
	ControlAddress, HealthAddress, MetricsAddress string
	// AppHost is where the app listens ("127.0.0.1").
	AppHost string
	// WorkerToken, if set, is sent with each job over HTTP, so that the app can refuse other callers.
	WorkerToken string
	// Probes are the probes that the app must pass before it gets jobs, in the format of the variable
	// WORKPULLING_PROBES; empty for none. Prober runs them, against AppHost if it is nil. ProbeSocket
	// receives the results of those that run in the app's container.
	Probes, ProbeSocket string
	Prober              *appprobe.Prober

	// ConfigPoll is how often ConfigFile is read again (2 s).
	ConfigPoll time.Duration
	// Producers may be nil. While they are down, no flow can record an outcome, and the drain after
	// SIGTERM ends with the last running job.
	Producers interface{ Down() bool }
	// StopTimeout bounds the drain after SIGTERM (20 s), unless the pod's drain has more time left.
	StopTimeout time.Duration
	// App is set by a caller that supervises the app. StopTimeout is then the deadline of its jobs,
	// after which the sidecar calls Stop. It serves the app until Stop returns. The app gets jobs only
	// between the calls of Sidecar.AppStarted and Sidecar.AppExited.
	App interface{ Stop() }
}

// DefaultOptions returns the paths and ports that the operator builds pods with, located by place.
func DefaultOptions(log logr.Logger, incarnation protocol.Incarnation, place runtimeconfig.Place) Options {
	return Options{
		Log:            log,
		Incarnation:    incarnation,
		ConfigFile:     place.Path(runtimeconfig.ConfigFile),
		CAFile:         place.Path(runtimeconfig.CAFile),
		TLSDir:         place.Path(runtimeconfig.TLSDir),
		TokenFile:      place.Path(runtimeconfig.TokenFile),
		APIDir:         place.Path(runtimeconfig.APIDir),
		PodName:        os.Getenv(runtimeconfig.EnvPodName),
		DrainSocket:    place.Path(runtimeconfig.DrainSocket),
		AppSocket:      place.Path(runtimeconfig.WorkerSocket),
		RunningFile:    place.Path(runtimeconfig.RunningFile),
		HealthAddress:  place.Address(runtimeconfig.PortHealth),
		MetricsAddress: place.Address(runtimeconfig.PortMetrics),
		ControlAddress: place.Address(runtimeconfig.PortTransport),
		AppHost:        place.AppHost(),
		Probes:         os.Getenv(runtimeconfig.EnvProbes),
		ProbeSocket:    place.Path(runtimeconfig.ProbeSocket),
		Prober:         &appprobe.Prober{Host: cmp.Or(place.Host, os.Getenv(runtimeconfig.EnvPodIP))},
		ConfigPoll:     2 * time.Second,
		StopTimeout:    20 * time.Second,
	}
}
