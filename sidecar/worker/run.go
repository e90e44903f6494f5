package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"golang.org/x/sync/errgroup"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/process/health"
	"github.com/workpulling/workpulling/internal/process/heap"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/config"
	"github.com/workpulling/workpulling/sidecar/control"
	"github.com/workpulling/workpulling/sidecar/handler"
	"github.com/workpulling/workpulling/sidecar/internal/drain"
	"github.com/workpulling/workpulling/sidecar/running"
	"github.com/workpulling/workpulling/sidecar/socket"
	"github.com/workpulling/workpulling/sidecar/telemetry"
	"github.com/workpulling/workpulling/sidecar/worker/appprobe"
)

// Sidecar is one worker sidecar. New creates it, and Run runs it.
type Sidecar struct {
	options  Options
	registry *prometheus.Registry
	memory   *heap.Budget // nil without a limit
	// initial is the configuration at the start, and document the current one.
	initial         config.Document[runtimeconfig.Worker]
	document        atomic.Pointer[config.Document[runtimeconfig.Worker]]
	app             *app
	worker          *endpoint.Worker
	drainTracker    *drainnotice.Tracker
	controlListener net.Listener // nil without a ControlAddress
	runningSet      runningSet
	// usageFile is nil without a RunningFile, and usage is what it held at the start.
	usageFile   *running.UsageFile
	usage       delivery.Usage
	leaseKeeper *leaseKeeper // nil if the pod has no Lease
	// lifetime outlasts the context of Run, because the drain needs the components. It ends after the
	// drain, or when one of them fails.
	lifetime   context.Context //nolint:containedctx // the life of all components
	components *errgroup.Group
	stop       context.CancelFunc
	syncMu     sync.Mutex  // keeps syncWorker from overwriting a newer state with an older one
	serving    atomic.Bool // all listeners for the app, the hook and the operator are open
}

// New creates a sidecar. The configuration file must exist and be valid.
func New(options Options) (*Sidecar, error) {
	document, err := config.Read[runtimeconfig.Worker](options.ConfigFile)
	if err != nil {
		return nil, err
	}
	var probes []runtimeconfig.ContainerProbes
	if err := json.Unmarshal([]byte(cmp.Or(options.Probes, "[]")), &probes); err != nil {
		return nil, fmt.Errorf("decoding the app's probes: %w", err)
	}
	s := &Sidecar{options: options, initial: document, registry: prometheus.NewRegistry()}
	s.memory = heap.NewBudget(options.Log.WithName("memory"), options.MemoryLimit)
	// The port is a lock: only the process that has bound it may touch the pod's files and sockets.
	if options.ControlAddress != "" {
		if s.controlListener, err = net.Listen("tcp", options.ControlAddress); err != nil {
			return nil, fmt.Errorf("listening for the operator: %w", err)
		}
	}
	set, leftRuns, err := openRunningSet(options.RunningFile)
	if err != nil {
		s.close()
		return nil, err
	}
	s.runningSet = set
	if err := s.openUsage(); err != nil {
		s.close()
		return nil, err
	}
	base, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.components, s.lifetime = errgroup.WithContext(base)
	s.buildWorker(leftRuns, probes)
	if s.leaseKeeper, err = s.newLeaseKeeper(); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// Run creates a sidecar, runs it until ctx ends, and then drains it.
func Run(ctx context.Context, options Options) error {
	s, err := New(options)
	if err != nil {
		return err
	}
	return s.Run(ctx)
}

// Status returns the worker's current jobs and bindings.
func (s *Sidecar) Status() delivery.ConsumerStatus { return s.worker.Status() }

// Metrics returns the metrics of Options.MetricsAddress, for a program that serves them itself.
func (s *Sidecar) Metrics() prometheus.Gatherer { return s.registry }

// Run runs the sidecar until ctx ends, and then drains it. Call it once.
func (s *Sidecar) Run(ctx context.Context) error {
	defer s.close()
	s.worker.StartJobsUntil(ctx)
	if err := s.start(); err != nil {
		return err
	}
	lifetime := s.lifetime
	if s.options.HealthAddress != "" {
		s.components.Go(func() error { return health.Serve(lifetime, s.options.HealthAddress, s.checks()) })
	}
	if s.options.MetricsAddress != "" {
		s.components.Go(func() error {
			return health.ServeHTTP(lifetime, s.options.MetricsAddress, telemetry.Handler(s.registry))
		})
	}
	s.components.Go(func() error { return s.watchPortAndConfig(lifetime) })
	s.components.Go(func() error {
		select {
		case <-ctx.Done():
			s.drainAtStop(lifetime)
			s.stop()
		case <-lifetime.Done(): // another component failed
		}
		return nil
	})
	if err := s.components.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("running the worker sidecar: %w", err)
	}
	return nil
}

// start opens the listeners, and then starts the Lease keeper and the worker.
func (s *Sidecar) start() error {
	// The app's streams close after the worker has stopped, or it would blame the app for their end.
	streamsCtx, closeStreams := context.WithCancel(context.Background())
	if err := s.openListeners(streamsCtx); err != nil {
		closeStreams()
		return err
	}
	s.serving.Store(true)
	if s.leaseKeeper != nil {
		s.components.Go(func() error { return s.holdLease(s.lifetime) })
	}
	s.components.Go(func() error {
		defer closeStreams()
		return s.worker.Run(s.lifetime)
	})
	return nil
}

// openListeners serves the app, its probes, the hook and the operator. The app's socket stays open
// until streamsCtx ends, and the others for the sidecar's lifetime.
func (s *Sidecar) openListeners(streamsCtx context.Context) error {
	if s.options.AppSocket != "" {
		appServer, err := socket.Serve(s.options.AppSocket, handler.MaxAppFrameBytes, s.registerApp)
		if err != nil {
			return err
		}
		s.components.Go(func() error { return appServer.Run(streamsCtx, 0) })
	}
	if s.options.ProbeSocket != "" && s.options.Probes != "" {
		listener, err := socket.Listen(s.options.ProbeSocket)
		if err != nil {
			return err
		}
		s.components.Go(func() error { return s.app.probes.Serve(s.lifetime, listener) })
	}
	var controlled control.Worker = s.worker
	if s.options.DrainSocket != "" {
		drainServer, err := drain.Listen(s.options.DrainSocket, hookWorker{s.worker, s.drainTracker}, handler.Announce(s.worker.AnnounceTasks))
		if err != nil {
			return err
		}
		drainServer.Drain = s.drainTracker
		controlled = uncordonGuard{s.worker, drainServer}
		s.components.Go(func() error { return drainServer.Run(s.lifetime) })
	}
	if s.controlListener != nil {
		server, err := s.newControlServer(controlled, s.controlListener, s.registry)
		if err != nil {
			return err
		}
		s.components.Go(func() error { return server.run(s.lifetime) })
	}
	return nil
}

// close stops the components and releases what New has opened, even if New failed halfway.
func (s *Sidecar) close() {
	if s.stop != nil {
		s.stop()
		_ = s.components.Wait()
		s.app.probes.Close()
	}
	if s.controlListener != nil {
		s.controlListener.Close()
	}
	if s.runningSet != nil {
		s.runningSet.Close()
	}
	if s.usageFile != nil {
		s.usageFile.Close()
	}
}

// buildWorker creates the worker and the app's handlers, and registers their metrics. leftRuns are the
// jobs that an earlier sidecar process left running in the app.
func (s *Sidecar) buildWorker(leftRuns []endpoint.LeftRun, probes []runtimeconfig.ContainerProbes) {
	document := s.initial
	s.document.Store(&document)
	s.drainTracker = drainnotice.NewTracker(clock.RealClock{})
	s.app = newApp(s.lifetime, s.options.Log.WithName("app"), document.Value, s.options.AppHost, telemetry.NewHandlerSeconds(s.registry), appCallbacks{
		changed: s.syncWorker, earlierEnded: func() { s.worker.AppReplaced() }, onLateAnswer: s.onLateAnswer,
		concurrency:     func() int { return consumerConfig(s.document.Load().Value).Concurrency },
		timeout:         func() time.Duration { return handlerTimeout(&s.document.Load().Value) },
		disconnectAfter: func() time.Duration { return disconnectAfter(&s.document.Load().Value) },
		drain:           s.drainTracker,
		drainSignal:     func() string { return s.document.Load().Value.DrainSignal },
		announce:        func(tasks *protocol.TaskTable) { s.worker.AnnounceTasks(tasks) },
	})
	s.app.http.WorkerToken = s.options.WorkerToken
	s.app.down.Store(s.options.App != nil)
	s.limitResultMemory()
	prober := cmp.Or(s.options.Prober, &appprobe.Prober{Host: s.options.AppHost})
	s.app.probes = appprobe.NewMonitor(s.options.Log.WithName("probes"), probes, prober.Run, s.syncWorker)
	options := endpoint.WorkerOptions{
		Config:      s.effectiveConfig(),
		Incarnation: s.options.Incarnation,
		Flows:       s.sources(),
		Log:         s.options.Log.WithName("consumer"),
		Running:     s.runningSet,
		Left:        leftRuns,
		Usage:       s.usage,
		Drain:       s.drainTracker,

		TracerProvider: s.options.TracerProvider,
	}
	if s.usageFile != nil {
		options.StoreUsage = s.usageFile.Store
	}
	s.worker = endpoint.NewWorker(options)
	s.app.configure(document.Value)
	telemetry.RegisterMemory(s.registry, s.memory.Throttled)
	telemetry.RegisterAppStreams(s.registry, s.app.streams.Open)
	s.registry.MustRegister(telemetry.NewWorker(s.worker.Status), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
}

// watchPortAndConfig follows the app's port and the configuration file until ctx ends.
func (s *Sidecar) watchPortAndConfig(ctx context.Context) error {
	var watchers sync.WaitGroup
	watchers.Go(func() { handler.Probe(ctx, s.app.currentTarget, s.app.portCheck, s.mustNoticeRestart, s.onPortChange) })
	watchers.Go(func() {
		config.Watch(ctx, s.options.Log.WithName("config"), s.options.ConfigFile, s.initial, s.options.ConfigPoll, s.applyConfig)
	})
	watchers.Wait()
	return nil
}

// effectiveConfig returns the pool's settings, reduced to what this pod's app and memory allow.
func (s *Sidecar) effectiveConfig() delivery.ConsumerConfig {
	document := s.document.Load().Value
	config := consumerConfig(document)
	config.MaxJobs = jobLimit(document.MaxJobs, s.options.Incarnation.PodUID)
	config.Concurrency = s.app.concurrency(config.Concurrency)
	return s.limitToMemory(config)
}

func (s *Sidecar) applyConfig(next config.Document[runtimeconfig.Worker]) {
	s.document.Store(&next)
	s.app.configure(next.Value)
	s.syncWorker()
	if s.leaseKeeper != nil {
		s.leaseKeeper.wake()
	}
}

func (s *Sidecar) configHash() string { return s.document.Load().Hash }
