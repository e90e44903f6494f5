// Command sidecar is the runtime inside every pod of a flow:
//
//	sidecar worker                  beside a worker's app: pulls jobs and posts them to it
//	sidecar producer                beside a producing app, or alone as a gateway: takes jobs in, stores and dispatches them
//	sidecar install-prestop DIR     copies the prestop program and the launcher into a shared volume, and waits for the sidecar
//	sidecar install-launcher DIR    only copies them
//	sidecar claim-queue QUEUE-ID    records the flow of a PostgreSQL queue that names none, and ends
//	sidecar salvage-queue           exports what can be read of the pod's damaged Local queue, and ends
//	sidecar remove-queue QUEUE-ID   deletes all that PostgreSQL holds of a flow that was deleted, and ends
//
// Invariants:
//   - Every start is an incarnation of its own: the pod's UID, and a nonce that was never used before.
//   - SIGTERM ends it in order, as sidecar/worker and sidecar/producer say; it never exits in the middle of a job by itself.
//   - Its heap stays below nine tenths of the container's memory limit, because it takes less work when memory is short.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path"
	"strings"
	"syscall"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/go-logr/logr"
	"github.com/go-logr/zapr"
	"github.com/spf13/cobra"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/workpulling/workpulling/internal/process/heap"
	"github.com/workpulling/workpulling/internal/process/otlp"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/prestop"
	"github.com/workpulling/workpulling/sidecar/producer"
	"github.com/workpulling/workpulling/sidecar/worker"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	err := command().ExecuteContext(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "sidecar:", err)
		os.Exit(1)
	}
}

func command() *cobra.Command {
	root := &cobra.Command{
		Use:           "sidecar",
		Short:         "The Workpulling runtime inside a pod",
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	level := root.PersistentFlags().String("log-level", "info", "debug, info or error")
	place := placeFlags(root)
	root.PersistentPreRun = func(*cobra.Command, []string) { place.resolve() }
	root.AddCommand(
		&cobra.Command{
			Use:   "worker",
			Short: "Pull jobs and post them to the app beside",
			Args:  cobra.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error {
				return start(*level, "workpulling-worker", func(log logr.Logger, incarnation protocol.Incarnation, traces trace.TracerProvider, memory int64) error {
					options := worker.DefaultOptions(log, incarnation, place.Place)
					options.TracerProvider, options.MemoryLimit = traces, memory
					return worker.Run(cmd.Context(), options)
				})
			},
		},
		&cobra.Command{
			Use:   "producer",
			Short: "Take jobs in, store them and dispatch them to workers",
			Args:  cobra.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error {
				return start(*level, "workpulling-producer", func(log logr.Logger, incarnation protocol.Incarnation, traces trace.TracerProvider, memory int64) error {
					options := producer.DefaultOptions(log, incarnation, place.Place)
					options.TracerProvider, options.MemoryLimit = traces, memory
					return producer.Run(cmd.Context(), options)
				})
			},
		},
		&cobra.Command{
			Use:   "install-prestop DIR",
			Short: "Copy the prestop program into a shared volume",
			Args:  cobra.ExactArgs(1),
			RunE:  func(cmd *cobra.Command, args []string) error { return installPrestop(cmd.Context(), args[0]) },
		},
		&cobra.Command{
			Use:   "install-launcher DIR",
			Short: "Copy the prestop program into a shared volume, and link the launcher to it",
			Args:  cobra.ExactArgs(1),
			RunE:  func(_ *cobra.Command, args []string) error { return installLauncher(args[0]) },
		},
		salvageQueueCommand(place),
		removeQueueCommand(place),
		claimQueueCommand(place),
	)
	return root
}

// installPrestop is the sidecar's postStart hook, so the app starts when it returns.
func installPrestop(ctx context.Context, dir string) error {
	if err := installLauncher(dir); err != nil {
		return err
	}
	if socket := os.Getenv(runtimeconfig.EnvStartupSocket); socket != "" {
		return prestop.AwaitSidecar(ctx, socket)
	}
	return nil
}

// installLauncher can be repeated, as the kubelet may run an init container again.
func installLauncher(dir string) error {
	if err := prestop.Install(dir); err != nil {
		return err
	}
	err := os.Symlink(path.Base(runtimeconfig.PrestopBin), path.Join(dir, path.Base(runtimeconfig.LauncherBin)))
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// start gives run its logger, its tracing under the name service, the limit of its heap, and this
// process start's incarnation: the pod's UID and a fresh boot nonce.
func start(level, service string, run func(logr.Logger, protocol.Incarnation, trace.TracerProvider, int64) error) error {
	log, flush, err := newLogger(level)
	if err != nil {
		return err
	}
	defer flush()
	incarnation := protocol.Incarnation{PodUID: os.Getenv(runtimeconfig.EnvPodUID), BootNonce: rand.Text()}
	if incarnation.PodUID == "" {
		return errors.New("the environment variable " + runtimeconfig.EnvPodUID + " is missing: the operator sets it when it builds the pod")
	}
	log = log.WithValues("pod", os.Getenv(runtimeconfig.EnvPodName), "bootNonce", incarnation.BootNonce[:8])
	memory := heap.Bound(log, memlimit.FromCgroup)
	traces, stopTracing := otlp.Start(log.WithName("tracing"), service)
	defer stopTracing()
	if err := run(log, incarnation, traces, memory); err != nil {
		log.Error(err, "The sidecar ended")
		return err
	}
	return nil
}

func newLogger(level string) (logr.Logger, func(), error) {
	config := zap.NewProductionConfig()
	parsed, err := zapcore.ParseLevel(strings.ToLower(level))
	if err != nil {
		return logr.Logger{}, nil, fmt.Errorf("parsing --log-level: %w", err)
	}
	config.Level = zap.NewAtomicLevelAt(parsed)
	config.EncoderConfig.EncodeTime = zapcore.RFC3339NanoTimeEncoder
	logger, err := config.Build()
	if err != nil {
		return logr.Logger{}, nil, fmt.Errorf("building the logger: %w", err)
	}
	return zapr.NewLogger(logger), func() { _ = logger.Sync() }, nil
}
