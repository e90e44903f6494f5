package producer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/workpulling/workpulling/internal/process/health"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol/wire"
	"github.com/workpulling/workpulling/runtime/traffic"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/config"
	"github.com/workpulling/workpulling/sidecar/intake"
	"github.com/workpulling/workpulling/sidecar/socket"
	"github.com/workpulling/workpulling/sidecar/telemetry"
)

// Sidecar is one producer sidecar, which New has made and Run runs.
type Sidecar struct{ parts *sidecar }

// New makes a producer sidecar and opens its listeners. The first configuration and the certificate have to be there and valid.
func New(options Options) (*Sidecar, error) {
	document, err := config.Read[runtimeconfig.Producer](options.ConfigFile)
	if err != nil {
		return nil, err
	}
	s := &sidecar{Options: options, first: document, registry: prometheus.NewRegistry(), memory: newMemoryBounds(options)}
	s.fit(&document.Value)
	s.wanted.Store(&document)
	s.document.Store(&document)
	if err := s.build(document.Value); err != nil {
		return nil, err
	}
	s.registry.MustRegister(telemetry.NewProducer(s.statsForMetrics), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	made := &Sidecar{s}
	telemetry.RegisterMemory(s.registry, s.throttled)
	telemetry.RegisterCallbacks(s.registry, made.Callbacks)
	s.registry.MustRegister(ProblemGauge(made.Report))
	return made, nil
}

// Run runs a producer sidecar until ctx ends, and then stops it in order. When the flow adopts
// another queue, the sidecar is stopped in the same way and started again.
func Run(ctx context.Context, options Options) error {
	for {
		s, err := New(options)
		if err != nil {
			return err
		}
		if err := s.Run(ctx); !errors.Is(err, ErrQueueChanged) {
			return err
		}
	}
}

// Run runs the sidecar until ctx ends, and then stops it in order. It is called once.
func (s *Sidecar) Run(ctx context.Context) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	s.parts.restart = stop
	err := s.parts.run(running)
	if err == nil && running.Err() != nil && ctx.Err() == nil {
		return ErrQueueChanged
	}
	return err
}

// Address returns the listen address for workers, with the actual port if Options.TransportAddress
// has port 0.
func (s *Sidecar) Address() string { return s.parts.streams.listener.Addr().String() }

// Intake answers the requests of the HTTPS intake, for a program that has a listener of its own. Such a listener is closed before the
// context of Run ends.
func (s *Sidecar) Intake() http.Handler { return s.parts.intake.Handler() }

// Stats returns the flow's statistics, or an error if the sidecar stands by or has stopped.
func (s *Sidecar) Stats(ctx context.Context) (endpoint.ProducerStats, error) {
	return s.parts.member.stats(ctx)
}

// SetSuspended suspends or resumes the flow until the configuration file changes. Calls must not overlap.
func (s *Sidecar) SetSuspended(suspended bool) {
	next := *s.parts.wanted.Load()
	next.Value.Intake = runtimeconfig.IntakeOpen
	if suspended {
		next.Value.Intake = runtimeconfig.IntakeSuspended
	} else {
		next.Value.SuspendDispatch = false
	}
	s.parts.apply(next)
}

// SuspendDispatch is like SetSuspended(true), but the flow stores new jobs.
func (s *Sidecar) SuspendDispatch() {
	next := *s.parts.wanted.Load()
	next.Value.Intake = runtimeconfig.IntakeOpen
	next.Value.SuspendDispatch = true
	s.parts.apply(next)
}

// SuspendTasks replaces spec.suspendTasks, on the terms of SetSuspended.
func (s *Sidecar) SuspendTasks(names []string) {
	next := *s.parts.wanted.Load()
	next.Value.SuspendTasks = names
	s.parts.apply(next)
}

// WorkerGone reports that a worker has ended permanently, for a program that supervises the workers.
func (s *Sidecar) WorkerGone(podUID string) {
	if term := s.parts.member.term.Load(); term != nil {
		term.producer.WorkerGone(podUID, "the worker was replaced")
	}
}

// QueueError returns why a shared queue could not be read at the last try, or nil.
func (s *Sidecar) QueueError() error { return s.parts.member.view.Load().cause }

// sidecar holds the components of a Sidecar.
type sidecar struct {
	Options
	registry *prometheus.Registry
	memory   memoryBounds
	// first is the configuration at startup, wanted the newest one, and document the last one that
	// was fully applied.
	first            config.Document[runtimeconfig.Producer]
	wanted, document atomic.Pointer[config.Document[runtimeconfig.Producer]]
	lowered          atomic.Pointer[loweredSizes]
	configuring      sync.Mutex
	queue            *lazyQueue
	member           *member
	relay            *intake.Relay
	certificate      *transport.Certificate
	guard            *fencing.Guard // nil with an Authenticator of the options
	streams          *streams
	appSocket        *socket.Server // nil without a ProducerSocket
	intake           *intake.Intake
	intakeServers    []*intake.Server
	serving          atomic.Bool
	restart          func() // ends Run with ErrQueueChanged
}

// build makes the parts and opens the listeners.
func (s *sidecar) build(document runtimeconfig.Producer) error {
	lazy, err := queueFor(s.Options, document)
	if err != nil {
		return err
	}
	s.queue = lazy
	authenticator, err := s.authenticator(document)
	if err != nil {
		return err
	}
	if s.member, err = s.newMember(document, authenticator); err != nil {
		return err
	}
	if s.guard != nil {
		s.member.verification = s.guard.Verification
		telemetry.RegisterVerification(s.registry, s.verification)
	}
	telemetry.RegisterMember(s.registry, func() bool { return s.member.producer() != nil }, s.member.fenced.Load)
	telemetry.RegisterVolume(s.registry, s.queue.locked)
	s.registerVolumeSpace(document)
	certificate, err := transport.NewCertificate(filepath.Join(s.TLSDir, "tls.crt"), filepath.Join(s.TLSDir, "tls.key"))
	if err != nil {
		return err
	}
	s.certificate = certificate
	telemetry.RegisterCertificate(s.registry, certificate, func() (transport.Bundle, error) { return transport.ReadBundle(s.CAFile) })
	secure := &services{member: s.member, memory: s.memory, peer: s.peer, access: jobs.ByToken(authenticator)}
	if s.streams, err = listenStreams(s.TransportAddress, certificate, secure); err != nil {
		return err
	}
	subject := ownSubject(s.APIDir, document.Namespace)
	if s.ProducerSocket != "" {
		local := &services{member: s.member, memory: s.memory, peer: s.ownPeer, caller: &transport.Submitter{Subject: subject}, access: jobs.AsApp(subject)}
		if s.SocketAdministrator != "" {
			local.caller = &transport.Submitter{Subject: s.SocketAdministrator, App: true}
			local.access = jobs.AsAdministrator(*local.caller)
		}
		if s.appSocket, err = socket.Serve(s.ProducerSocket, wire.MaxMessageBytes, local.registerForApp); err != nil {
			return err
		}
	}
	return s.openIntake(document, certificate, authenticator, subject, telemetry.NewAnswers(s.registry))
}

// failed records a terminal failure for the next process of this pod. It uses the newest nonce,
// because a recovery can fail before its configuration is fully applied.
func (s *sidecar) failed(f delivery.Failed) {
	if err := recordHalt(s.HaltFile, s.wanted.Load().Value, f); err != nil {
		s.Log.Error(err, "A restart of this container will load the queue again")
	}
}

// authenticator checks peers against the API server, unless the options say otherwise.
func (s *sidecar) authenticator(document runtimeconfig.Producer) (transport.Authenticator, error) {
	if s.Options.Authenticator != nil {
		return s.Options.Authenticator, nil
	}
	guard, err := fencing.NewFromFiles(fencing.Options{
		Namespace: document.Namespace, Flow: document.Flow, StatefulSet: runtimeconfig.ProducerName(document.Flow),
		Audience:               runtimeconfig.TokenAudience,
		AllowedServiceAccounts: func() []string { return s.document.Load().Value.AllowedServiceAccounts },
		TrustNamespace:         s.trustsNamespace,
		IsSource:               s.isSourceAccount,
		OnPodGone:              func(uid string) { s.member.podGone(uid) },
		OnPodTerminating:       func(uid string) { s.member.podTerminating(uid) },
		StateDir:               s.DataDir, FlowUID: document.FlowUID,
		OnIncarnationOver: func(uid, boot, reason string) { s.member.incarnationOver(uid, boot, reason) },
		Log:               s.Log.WithName("fencing"),
	}, s.APIDir)
	if err != nil {
		return nil, fmt.Errorf("preparing the identity checks: %w", err)
	}
	s.guard = guard
	return guard, nil
}

// trustsNamespace says whether pods of the namespace submit without a token.
func (s *sidecar) trustsNamespace() bool { return s.document.Load().Value.TrustNamespace }

// neighbours returns the lookup of pods that may submit without a token, or nil if there is none.
func (s *sidecar) neighbours() intake.Neighbours {
	switch {
	case s.Options.Neighbours != nil:
		return s.Options.Neighbours(s.trustsNamespace)
	case s.guard != nil:
		telemetry.RegisterNeighbours(s.registry, s.trustsNamespace, s.guard.Neighbours().Outcomes)
		return s.guard.Neighbours()
	}
	return nil
}

// verification returns the metrics of the identity checks.
func (s *sidecar) verification() telemetry.Verification {
	v := s.guard.Verification()
	return telemetry.Verification{
		Offline: v.Offline, Reviewed: v.Reviewed, BadRecords: v.BadRecords, KeysAge: v.KeysAge, KeysRead: v.KeysRead,
	}
}

func (s *sidecar) openIntake(
	document runtimeconfig.Producer, certificate *transport.Certificate, authorizer intake.Authorizer, subject string, answers *telemetry.Answers,
) error {
	if s.member.shared {
		s.relay = intake.NewRelay(s.member.route, s.TokenFile, &http.Transport{TLSClientConfig: transport.ClientTLS(s.CAFile, s.host())})
	}
	s.intake = intake.New(intake.Options{
		Name: document.Flow, Producer: s.member.activeProducer, Authorizer: authorizer, Neighbours: s.neighbours(), Relay: s.relay,
		MaxPayload:     func() int { return maxPayload(s.document.Load().Value) },
		PayloadLowered: func() string { return s.lowered.Load().payload },
		LoweredLimits:  func() []string { return s.lowered.Load().list() },
		Backup:         queueBackup{s},
		Halted:         s.member.halted,
		LacksMemory:    s.member.loadLacksMemory,
		Report:         s.member.flowReport,
		Scheduler:      s.member,
		Volatile:       document.QueueType == queueMemory,
		Log:            s.Log.WithName("intake"), OnAnswer: answers.Count, OnRefusal: s.member.noteRefusal,

		MemoryBytes: s.memory.bodyBytes(), OnMemoryFull: s.memory.bodiesFull, Reserve: s.memory.reserveRequest(),
		ReserveWait: s.memory.reserveWait,

		TracerProvider:    s.TracerProvider,
		DispatchSuspended: func() bool { return s.document.Load().Value.SuspendDispatch },
	})
	if s.IntakeAddress != "" {
		secure, err := intake.ListenTLS(s.IntakeAddress, transport.ServerTLS(certificate), s.intake.Handler())
		if err != nil {
			return err
		}
		s.intakeServers = append(s.intakeServers, s.memory.boundConnections(secure))
	}
	if s.IntakeSocket != "" {
		local, err := intake.ListenUnix(s.IntakeSocket, s.intake.LocalHandler(subject))
		if err != nil {
			return err
		}
		s.intakeServers = append(s.intakeServers, s.memory.boundConnections(local))
	}
	return nil
}

// run runs the parts until ctx ends or one of them fails, and stops them in order: intake, controller, streams, the rest.
func (s *sidecar) run(ctx context.Context) error {
	defer s.queue.Close()
	if s.relay != nil {
		defer s.relay.Close()
	}
	base, stopBase := context.WithCancel(context.WithoutCancel(ctx))
	defer stopBase()
	parts, base := errgroup.WithContext(base)
	intakeCtx, stopIntake := context.WithCancel(base)
	controllerCtx, stopController := context.WithCancel(base)
	defer stopIntake()
	defer stopController()

	listeners, listenersDone := new(errgroup.Group), make(chan struct{})
	for _, server := range s.intakeServers {
		listeners.Go(func() error { return server.Run(intakeCtx) })
	}
	parts.Go(func() error {
		defer close(listenersDone)
		return listeners.Wait()
	})
	controllerDone := make(chan struct{})
	parts.Go(func() error {
		defer close(controllerDone)
		return s.member.run(controllerCtx)
	})
	parts.Go(func() error { return s.streams.run(base) })
	if s.appSocket != nil {
		parts.Go(func() error { return s.appSocket.Run(base, flushTimeout) })
	}
	if s.HealthAddress != "" {
		parts.Go(func() error { return health.Serve(base, s.HealthAddress, s.checks()) })
	}
	if s.MetricsAddress != "" {
		parts.Go(func() error { return health.ServeHTTP(base, s.MetricsAddress, telemetry.Handler(s.registry)) })
	}
	parts.Go(func() error {
		config.Watch(base, s.Log.WithName("config"), s.ConfigFile, s.first, s.ConfigPoll, s.apply)
		return nil
	})
	parts.Go(func() error {
		s.reporter().run(base)
		return nil
	})
	parts.Go(func() error {
		s.certificate.Follow(base, s.Log.WithName("certificate"))
		return nil
	})
	if s.guard != nil {
		parts.Go(func() error { return s.guard.Run(base) })
	}
	parts.Go(func() error {
		select {
		case <-ctx.Done():
		case <-base.Done(): // a part failed
			return nil
		}
		s.Log.Info("Stopping")
		if s.member.shared {
			stopController()
			<-controllerDone
			s.linger(base)
		}
		stopIntake()
		<-listenersDone
		stopController()
		<-controllerDone
		stopBase()
		return nil
	})
	s.serving.Store(true)
	if err := parts.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("running the producer sidecar: %w", err)
	}
	return nil
}

// apply applies a new version of the configuration.
func (s *sidecar) apply(next config.Document[runtimeconfig.Producer]) {
	s.fit(&next.Value)
	if id := queueID(next.Value); id != s.queue.identity.id {
		s.Log.Info("The flow uses another queue now; restarting", "from", s.queue.identity.id, "to", id)
		s.restart()
		return
	}
	if was := s.document.Load().Value.QueueType; was != next.Value.QueueType {
		s.Log.Info("The type of the queue changes with the next start of this pod only", "running", was, "configured", next.Value.QueueType)
	}
	s.queue.guard.Configure(next.Value.RecoverNonce, next.Value.Position)
	former := s.wanted.Swap(&next)
	if former.Value.RecoverNonce != next.Value.RecoverNonce {
		if err := forgetHalt(s.HaltFile); err != nil {
			s.Log.Error(err, "A failure that was answered would count again if spec.recoverNonce were changed back")
		}
	}
	if p := s.member.producer(); p != nil {
		s.configure(p)
		if former.Value.RecoverNonce != next.Value.RecoverNonce {
			p.Recover()
		}
	}
	if was := s.document.Load().Value.TrustNamespace; was != next.Value.TrustNamespace {
		s.Log.Info("Who may submit without a token changes", "podsOfTheNamespace", next.Value.TrustNamespace)
	}
	s.document.Store(&next) // last, because its hash tells the operator that all of it is in force
}

func (s *sidecar) reporter() *reporter {
	return &reporter{
		log: s.Log.WithName("report"), member: s.member, caFile: s.CAFile, token: s.TokenFile,
		document: func() (runtimeconfig.Producer, string) {
			document := s.document.Load()
			return document.Value, document.Hash
		},
	}
}

// streams serves workers and producer endpoints over gRPC.
type streams struct {
	listener net.Listener
	server   *grpc.Server
}

func listenStreams(address string, certificate *transport.Certificate, services *services) (*streams, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("listening for workers: %w", err)
	}
	secure := transport.ServerTLS(certificate)
	listener, options := services.memory.boundGRPC(listener, traffic.Credentials(credentials.NewTLS(secure)))
	server := transport.NewServer(secure, options...)
	services.register(server)
	return &streams{listener: listener, server: server}, nil
}

// flushTimeout is how long streams get to send what is queued.
const flushTimeout = 2 * time.Second

func (s *streams) run(ctx context.Context) error {
	finished := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(finished)
		timer := time.AfterFunc(flushTimeout, s.server.Stop)
		defer timer.Stop()
		s.server.GracefulStop()
	})
	if err := s.server.Serve(s.listener); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		stop()
		return fmt.Errorf("serving workers: %w", err)
	}
	<-finished
	return nil
}
