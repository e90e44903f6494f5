package ours

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/process/heap"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/sharedsecret"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/producer"
	"github.com/workpulling/workpulling/sidecar/worker"
	"github.com/workpulling/workpulling/test/bench/internal/postgresserver"
	"github.com/workpulling/workpulling/test/bench/internal/trial"
)

// Sidecars is a producing app and a worker app, each beside its sidecar. The hop between the sidecars is gRPC with TLS.
type Sidecars struct {
	Backend Backend
	// Streams says that the apps speak gRPC with their sidecars; otherwise they speak HTTP. With Tasks, those jobs are typed tasks,
	// and the flow is that of `workpulling init --tasks`, without its History.
	Streams, Tasks bool
	// History says that each job logs ten lines, and that the flow keeps logs and inputs.
	History bool
	// Remote says that the producing app is in another pod, and sends each job in its own request.
	Remote  bool
	sources []runtimeconfig.ProducerSource
	// memoryLimit is that of the heap, in a process that serves.
	memoryLimit int64
}

// containerBytes is the memory limit that a sidecar has by default.
const containerBytes = 512 << 20

// httpConcurrency is how many handlers of one worker run at once: a request is on its way for long.
const httpConcurrency = 16

// Name implements trial.System.
func (s *Sidecars) Name() string {
	switch {
	case s.History:
		return "sidecars-history-" + string(s.Backend)
	case s.Tasks:
		return "sidecars-tasks-" + string(s.Backend)
	case s.Streams:
		return "sidecars-grpc-" + string(s.Backend)
	case s.Remote:
		return "sidecars-https-" + string(s.Backend)
	}
	return "sidecars-http-" + string(s.Backend)
}

// Settings implements trial.System.
func (s *Sidecars) Settings() string {
	if s.Remote {
		return fmt.Sprintf("like %s, but one request per job in, from %d callers, over HTTP/1.1 and TLS 1.3, with a ServiceAccount token (RS256) "+
			"that is checked as in a cluster; a stub answers for the API server", (&Sidecars{Backend: s.Backend}).Name(), remoteCallers)
	}
	ends := fmt.Sprintf("batched CloudEvents over HTTP in, one POST per job out on loopback, %d at a time per worker", httpConcurrency)
	if s.Streams {
		ends = fmt.Sprintf("%d gRPC streams in with %s credits each, one per worker out, on Unix sockets; the submitters use wire.Codec, and the workers Serve",
			produceStreams, streamCredits)
	}
	if s.Tasks {
		ends += " with five typed tasks, whose JSON holds the payload in Base64; ids, results, keys and retries as in `init --tasks`"
	}
	if s.History {
		ends += "; each job logs ten lines, and the flow keeps logs and inputs"
	}
	return "apps and sidecars in separate processes, default memory limit, TLS 1.3 between sidecars; " +
		ends + "; " + s.Backend.settings()
}

// Available implements trial.System.
func (s *Sidecars) Available() error {
	if s.Backend.needsDatabase() {
		return postgresserver.Available()
	}
	return nil
}

// Processes implements trial.System. An app that opens streams starts after its sidecar, and one that listens before.
func (s *Sidecars) Processes(stage *trial.Stage) []trial.Process {
	sidecars, apps := trial.Process{Name: "worker-sidecar", Serve: []string{"workers"}}, trial.Workers(stage)
	var processes []trial.Process
	if s.Backend.needsDatabase() {
		processes = append(processes, trial.Process{Name: "database", Serve: []string{"database"}})
	}
	processes = append(processes, trial.Process{Name: "producer-sidecar", Serve: []string{"producer"}})
	if s.Streams {
		processes = append(append(processes, sidecars), apps...)
	} else {
		processes = append(append(processes, apps...), sidecars)
	}
	return append(processes, trial.Process{Name: "producer", Produces: true})
}

const (
	flowName   = "bench"
	namespace  = "bench"
	toldApp    = "app"
	toldHealth = "health-"
	toldIntake = "intake"
)

// Serve implements trial.System.
func (s *Sidecars) Serve(ctx context.Context, stage *trial.Stage, role string) (func() error, error) {
	if role == "database" && s.Backend == PostgreSQL {
		return postgresserver.Serve(ctx, stage, toldDatabase)
	}
	if role == "database" {
		return postgresserver.ServeWithStandby(ctx, stage, toldDatabase)
	}
	s.memoryLimit = heap.Bound(logr.Discard(), memlimit.Limit(containerBytes))
	if role == "producer" {
		return s.serveProducer(ctx, stage)
	}
	var stops []func() error
	stop := func() error {
		var errs []error
		for _, stop := range stops {
			errs = append(errs, stop())
		}
		return errors.Join(errs...)
	}
	for number := range stage.Workers {
		ended, err := s.serveWorker(ctx, stage, number)
		if err != nil {
			return nil, errors.Join(err, stop())
		}
		stops = append(stops, ended)
	}
	return stop, nil
}

// identity is where the producer's sidecar makes the identity of a trial.
func identity(stage *trial.Stage) sharedsecret.Dir { return sharedsecret.Dir(stage.Path("identity")) }

// pod makes the directory of a sidecar with its token.
func pod(stage *trial.Stage, name string) (dir string, err error) {
	dir = stage.Path(name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return dir, identity(stage).WriteToken(filepath.Join(dir, "token"), name)
}

func caFile(stage *trial.Stage) string {
	return filepath.Join(string(identity(stage)), sharedsecret.CAFile)
}

// configure writes the document that the operator would.
func configure[T runtimeconfig.Producer | runtimeconfig.Worker](dir string, document T) error {
	text, _, err := runtimeconfig.Marshal(document)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "config.json"), []byte(text), 0o600)
}

// addresses are free ones of loopback.
func addresses(n int) ([]string, error) {
	found := make([]string, n)
	for i := range found {
		port, err := testkit.FindPort()
		if err != nil {
			return nil, err
		}
		found[i] = fmt.Sprintf("127.0.0.1:%d", port)
	}
	return found, nil
}

func (s *Sidecars) serveProducer(ctx context.Context, stage *trial.Stage) (func() error, error) {
	made, err := sharedsecret.Make(string(identity(stage)), time.Now())
	if err != nil {
		return nil, err
	}
	var authenticator transport.Authenticator
	if authenticator, err = made.Authenticator(); err != nil {
		return nil, err
	}
	if s.Remote {
		guard, err := newGuard(ctx, stage)
		if err != nil {
			return nil, err
		}
		authenticator = serviceAccountAuthenticator{authenticator, guard}
	}
	dir, err := pod(stage, "producer")
	if err != nil {
		return nil, err
	}
	at, err := addresses(4)
	if err != nil {
		return nil, err
	}
	if err := configure(dir, s.flow(stage)); err != nil {
		return nil, err
	}
	stop := runUntilStopped(ctx, func(ctx context.Context) error {
		return producer.Run(ctx, producer.Options{
			MemoryLimit: s.memoryLimit,
			// There is no API server for a Lease, and no other producer.
			PodName: "producer", Host: "127.0.0.1", Exclusive: true,

			Log: logr.Discard(), Incarnation: protocol.Incarnation{PodUID: "producer", BootNonce: "bench"}, Authenticator: authenticator,
			ConfigFile: filepath.Join(dir, "config.json"), CAFile: caFile(stage), TLSDir: string(identity(stage)),
			TokenFile: filepath.Join(dir, "token"), APIDir: dir, QueueDir: stage.Dir, DataDir: filepath.Join(dir, "data"), LossFile: filepath.Join(dir, "loss"),
			HaltFile: filepath.Join(dir, "halt"), IntakeSocket: stage.Path("intake.sock"), ProducerSocket: producerSocket(stage), ConfigPoll: 2 * time.Second,
			HealthAddress: at[0], MetricsAddress: at[1], TransportAddress: at[2], IntakeAddress: at[3],
		})
	})
	err = answers(at[0], "readyz")
	if err == nil && s.Backend.needsDatabase() { // it is ready while it still stands by
		err = answersWith(at[1], "metrics", "\nworkpulling_flow_member_active 1")
	}
	if err != nil {
		return nil, errors.Join(err, stop())
	}
	if stage.Finished > 0 {
		stop = checkingExpiry(stop, at[1], stage.Finished)
	}
	return stop, errors.Join(stage.Tell(toldIntake, at[3]), stage.Tell(toldAddress, at[2]))
}

// flow is the document of a flow with all defaults, or with the settings of an app with tasks.
func (s *Sidecars) flow(stage *trial.Stage) runtimeconfig.Producer {
	queueType := map[Backend]string{Memory: "Memory", Local: "Local", PostgreSQL: "PostgreSQL", Standby: "PostgreSQL"}[s.Backend]
	flow := runtimeconfig.Producer{
		Replicas: 1, QueueKey: toldDatabase, // what is told is a file in QueueDir

		Namespace: namespace, Flow: flowName, FlowUID: flowUID, QueueType: queueType, Intake: runtimeconfig.IntakeOpen,
		BacklogJobs: 1_000_000, BacklogBytes: 1 << 30, MaxAttempts: 20,
		DeduplicationSec: int64(deduplication / time.Second), Sources: s.sources,
		KeepLogs: s.History, KeepInputs: s.History,
		OperatorAddress: "127.0.0.1:9", OperatorHost: "operator", // nobody is there, and nothing needs it
	}
	if s.Tasks {
		flow.IDsFollowResults = true
		flow.ResultRetentionSec = 86400
		flow.ResultsMaxBytes = 1 << 30
		flow.MaxAttempts = 150
		flow.BackoffMaxMS = 900_000
		flow.KeyByType = true
	}
	if stage.Finished > 0 {
		flow.DeduplicationSec = 1 // the ten minutes that an id stays at least would outlast the run
		flow.ResultsMaxBytes = int64(stage.Finished) * finishedJobBytes
	}
	return flow
}

func (s *Sidecars) serveWorker(ctx context.Context, stage *trial.Stage, number int) (func() error, error) {
	address, err := stage.Told(toldAddress) // the producer is there, and has made the identity
	if err != nil {
		return nil, err
	}
	dir, err := pod(stage, uidOf(number))
	if err != nil {
		return nil, err
	}
	at, err := addresses(3)
	if err != nil {
		return nil, err
	}
	document := runtimeconfig.Worker{
		Namespace: namespace, Pool: "bench", Flow: flowName, ProducerAddress: address, ProducerHost: sharedsecret.ServerName,
		Window: stage.Window, HandlerTimeoutSec: 60,
	}
	if err := s.handler(stage, number, &document); err != nil {
		return nil, err
	}
	if err := configure(dir, document); err != nil {
		return nil, err
	}
	stop := runUntilStopped(ctx, func(ctx context.Context) error {
		return worker.Run(ctx, worker.Options{
			MemoryLimit: s.memoryLimit,

			Log: logr.Discard(), Incarnation: protocol.Incarnation{PodUID: uidOf(number), BootNonce: "bench"},
			ConfigFile: filepath.Join(dir, "config.json"), CAFile: caFile(stage), TLSDir: string(identity(stage)),
			TokenFile: filepath.Join(dir, "token"), DrainSocket: filepath.Join(dir, "drain.sock"), AppSocket: appSocket(stage, number), RunningFile: filepath.Join(dir, "running"),
			HealthAddress: at[0], MetricsAddress: at[1], ControlAddress: at[2], ConfigPoll: 2 * time.Second, StopTimeout: 5 * time.Second,
		})
	})
	healthy := "readyz"
	if s.Streams {
		healthy = "startupz" // it is ready once the app has come
	}
	if err := answers(at[0], healthy); err != nil {
		return nil, errors.Join(err, stop())
	}
	return stop, stage.Tell(toldHealth+uidOf(number), at[0])
}

// handler says in the document how the app is reached. One that takes jobs from a stream holds a window's worth.
func (s *Sidecars) handler(stage *trial.Stage, worker int, document *runtimeconfig.Worker) error {
	if s.Streams {
		document.Handler, document.Concurrency = runtimeconfig.HandlerStream, stage.Window
		return nil
	}
	app, err := stage.Told(fmt.Sprintf("%s-%d", toldApp, worker))
	if err != nil {
		return err
	}
	document.Concurrency, document.HandlerPath = httpConcurrency, "/jobs"
	_, err = fmt.Sscan(app, &document.HandlerPort)
	return err
}

// runUntilStopped runs a sidecar or an app until stop is called.
func runUntilStopped(ctx context.Context, run func(context.Context) error) (stop func() error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	return sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
}

// answers waits until a probe of a sidecar succeeds.
func answers(health, probe string) error { return answersWith(health, probe, "") }

// answersWith also waits until the reply contains a text.
func answersWith(health, probe, text string) error {
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	healthy := testkit.Await(context.Background(), 30*time.Second, 10*time.Millisecond, func() bool {
		answer, err := client.Get("http://" + health + "/" + probe)
		if err != nil {
			return false
		}
		body, _ := io.ReadAll(answer.Body)
		_ = answer.Body.Close()
		return answer.StatusCode == http.StatusOK && strings.Contains(string(body), text)
	})
	if !healthy {
		return fmt.Errorf("the sidecar is not well: %s fails", probe)
	}
	return nil
}
