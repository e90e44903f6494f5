package producer

import (
	"cmp"
	"context"
	"os"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel/trace"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// Options configures a producer sidecar. DefaultOptions returns the paths and ports that the
// operator uses in pods.
type Options struct {
	Log         logr.Logger
	Incarnation protocol.Incarnation
	// TracerProvider records submissions, dead letters and lost attempts; nil for none.
	TracerProvider trace.TracerProvider
	// MemoryLimit is how many bytes the heap of the process may take. The sidecar takes less than its
	// settings allow to stay below it. 0 means no limit.
	MemoryLimit int64

	ConfigFile, CAFile, TLSDir, TokenFile, APIDir, DataDir string
	// IntakeSocket and ProducerSocket are the Unix sockets on which the app container submits over
	// HTTP and opens producer streams. An empty path disables the socket.
	IntakeSocket, ProducerSocket string
	// SocketAdministrator, if set, is the user name of all callers on ProducerSocket, and gives them
	// every permission.
	SocketAdministrator string
	// LossFile counts the jobs of a volatile queue, so that the next process can say how many were lost.
	LossFile string
	// HaltFile keeps a terminal failure from being forgotten by a restart. The queue's watermark is
	// kept in the same directory.
	HaltFile string
	// TransportAddress is the listen address for workers. Each of the others may be empty, which
	// disables its listener.
	TransportAddress, IntakeAddress, HealthAddress, MetricsAddress string

	// ConfigPoll is how often the configuration file is reread (2 s).
	ConfigPoll time.Duration
	// PodName and Host are the pod's name and address. Other members reach it at Host, on the ports
	// of TransportAddress and IntakeAddress. Only a shared queue needs them.
	PodName, Host string
	// NodeName is the pod's node, used only in messages. It may be empty.
	NodeName string
	// QueueDir holds the connection string of a PostgreSQL queue.
	QueueDir string
	// SigningFile holds the secret that signs callbacks, if the flow names one.
	SigningFile string
	// Authenticator, if set, replaces authentication by the API server. Lease then replaces the
	// flow's Kubernetes Lease.
	Authenticator transport.Authenticator
	Lease         Lease
	// Neighbours replaces the API server's lookup of the namespace's pods, for use with
	// Authenticator. trusted reports whether those pods may currently submit without a token.
	Neighbours func(trusted func() bool) intake.Neighbours
	// OnStranded is called once for each queue of the flow's name that has another id and unfinished
	// jobs, and has to tell the user how to adopt it. It may be nil.
	OnStranded func(queue.Summary)
	// OnJobFailed is endpoint.ProducerOptions.OnJobFailed.
	OnJobFailed func(failure delivery.Failure, suppressed int)
	// Exclusive says that the flow has no other producer. If another process takes a shared queue
	// over, Run returns ErrTakenOver instead of taking it back.
	Exclusive bool
	// OpenQueue replaces the back-end of the document's type, for tests.
	OpenQueue func(ctx context.Context, window time.Duration) (queue.FeatureQueue, error)
}

// DefaultOptions returns the options of a sidecar in a pod. place resolves paths and addresses.
func DefaultOptions(log logr.Logger, incarnation protocol.Incarnation, place runtimeconfig.Place) Options {
	return Options{
		Log:              log,
		Incarnation:      incarnation,
		ConfigFile:       place.Path(runtimeconfig.ConfigFile),
		CAFile:           place.Path(runtimeconfig.CAFile),
		TLSDir:           place.Path(runtimeconfig.TLSDir),
		TokenFile:        place.Path(runtimeconfig.TokenFile),
		APIDir:           place.Path(runtimeconfig.APIDir),
		DataDir:          place.Path(runtimeconfig.DataDir),
		IntakeSocket:     place.Path(runtimeconfig.IntakeSocket),
		ProducerSocket:   place.Path(runtimeconfig.ProducerSocket),
		LossFile:         place.Path(runtimeconfig.RunDir + "/volatile-jobs"),
		HaltFile:         place.Path(runtimeconfig.RunDir + "/failure.json"),
		HealthAddress:    place.Address(runtimeconfig.PortHealth),
		MetricsAddress:   place.Address(runtimeconfig.PortMetrics),
		TransportAddress: place.Address(runtimeconfig.PortTransport),
		IntakeAddress:    place.Address(runtimeconfig.PortIntake),
		QueueDir:         place.Path(runtimeconfig.QueueDir),
		SigningFile:      place.Path(runtimeconfig.SigningSecretFile),
		PodName:          os.Getenv(runtimeconfig.EnvPodName),
		NodeName:         os.Getenv(runtimeconfig.EnvNodeName),
		Host:             cmp.Or(place.Host, os.Getenv(runtimeconfig.EnvPodIP)),
		ConfigPoll:       2 * time.Second,
	}
}
