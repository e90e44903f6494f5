package standalone

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/sharedsecret"
	"github.com/workpulling/workpulling/sidecar/producer"
	"github.com/workpulling/workpulling/sidecar/worker"
	"github.com/workpulling/workpulling/sidecar/worker/appprobe"
)

// replica is one worker of a pool: the sidecar of a worker pod in this process, and its app as a child process.
type replica struct {
	pool    *poolPlan
	name    string
	options worker.Options
	current atomic.Pointer[incarnation]
	// lastBroken is the latest broken worker of this replica that its pool has chosen to replace.
	lastBroken atomic.Pointer[workerHealth]
	producers  poolProducers
	data       *data
	secret     sharedsecret.Dir
	// record says something about the worker, on the screen and in the log.
	record  func(text string)
	app     *app
	process *appProcess
	output  *output
	port    int
	// hinted says that the person knows what an app that does not listen may lack.
	hinted bool
	// lastReady keeps a moment without readiness, as during a restart, from causing that hint.
	lastReady time.Time
	// readyRun is the start of the app's latest run that has been ready, in Unix nanoseconds.
	readyRun atomic.Int64
}

// incarnation is what stands for one pod of a replica.
type incarnation struct {
	uid     string
	sidecar *worker.Sidecar
}

func (r *run) newReplica(pool *poolPlan, number int) (*replica, error) {
	name := pool.name(number)
	dir, err := r.data.runDir("workers", name)
	if err != nil {
		return nil, err
	}
	port := pool.port
	if port == 0 {
		if port, err = r.ports.take(); err != nil {
			return nil, err
		}
	} else if errors.Is(r.ports.reserve(port), syscall.EADDRINUSE) { // a privileged port cannot be reserved
		return nil, fmt.Errorf("--port %s=%d: another pool, run or program has this port; stop it, or choose another port", pool.Name, port)
	}
	document := podbuilder.WorkerDocument(pool.WorkerPool)
	document.HandlerPort = int32(port)
	var producers poolProducers
	for i := range document.Flows {
		flow := &document.Flows[i]
		producers = append(producers, r.producers[flow.Name])
		flow.ProducerAddress, flow.ProducerHost = r.producers[flow.Name].Address(), sharedsecret.ServerName
	}
	process := new(appProcess)
	options := worker.Options{
		Log:        r.Log.WithValues("worker", name),
		ConfigFile: filepath.Join(dir, "config.json"), ConfigPoll: configPoll,
		CAFile: r.secretFile(sharedsecret.CAFile), TokenFile: filepath.Join(dir, "token"),
		DrainSocket: r.data.newWorkerSocket(),
		AppHost:     loopback, StopTimeout: pool.drain(), App: process, Producers: producers, TracerProvider: r.TracerProvider,
	}
	if pool.streams() {
		options.AppSocket = r.data.socket("workers", name, "s")
	}
	if err := writeDocument(options.ConfigFile, document); err != nil {
		return nil, err
	}
	environment, err := pool.environment(r.plan.set, r.inherited(), number, port, options.AppSocket, r.data.socket(intakeSocket), options.DrainSocket)
	if err != nil {
		return nil, err
	}
	options.WorkerToken, _ = environment.lookup(runtimeconfig.EnvWorkerToken)
	options.Prober = &appprobe.Prober{Host: loopback, Dir: pool.dir, Env: environment.pairs()}
	if options.Probes, err = pool.replicaProbes(port, environment); err != nil {
		return nil, err
	}
	out := r.Screen.output(name)
	w := &replica{
		pool: pool, name: name, options: options, process: process, output: out, port: port,
		producers: producers, data: r.data, secret: r.secret,
		record: func(text string) { r.Screen.printOutput(out.prefix + "workpulling: " + text + "\n") },
	}
	w.app = &app{
		name: name, launcher: pool.launcher, argv: pool.argv(environment), environ: environment.pairs(), dir: pool.dir, port: port, grace: pool.grace,
		output: out, guard: r.guard, say: r.Screen.warn, clock: r.Clock, random: r.random, outdated: make(chan struct{}, 1),
		started:    func() { w.sidecar().AppStarted() },
		exited:     func() { w.sidecar().AppExited() },
		killIfHung: func(kill func()) bool { return w.sidecar().KillAppIfHung(kill) },
	}
	if err := w.newSidecar(r.data.workerUID(name)); err != nil {
		return nil, err
	}
	return w, nil
}

func (r *replica) sidecar() *worker.Sidecar { return r.current.Load().sidecar }
func (r *replica) uid() string              { return r.current.Load().uid }

func (r *replica) newSidecar(uid string) error {
	if err := r.secret.WriteToken(r.options.TokenFile, uid); err != nil {
		return fmt.Errorf("preparing the worker %s: %w", r.name, err)
	}
	r.options.Incarnation = protocol.Incarnation{PodUID: uid, BootNonce: rand.Text()}
	made, err := worker.New(r.options)
	if err != nil {
		return fmt.Errorf("preparing the worker %s: %w", r.name, err)
	}
	r.current.Store(&incarnation{uid, made})
	return nil
}

// poolProducers are the producers that a pool pulls from.
type poolProducers []*producer.Sidecar

// Down reports whether each of them is halted or without its queue.
func (all poolProducers) Down() bool {
	return !slices.ContainsFunc(all, func(p *producer.Sidecar) bool {
		stats, err := p.Stats(context.Background())
		return err == nil && stats.Failure == nil
	})
}

// inherited is the environment of this process without what is nobody else's business.
func (r *run) inherited() []string {
	secrets := secretVariables(r.Options)
	return slices.DeleteFunc(slices.Clone(r.Environ), func(pair string) bool {
		return secrets[newEnvironment([]string{pair}).names[0]]
	})
}

// appProcess is the goroutine that keeps a replica's app running.
type appProcess struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Stop ends the app and waits for it.
func (p *appProcess) Stop() {
	p.cancel()
	p.running.Wait()
}

// run runs the worker until ctx ends. Changed code replaces the sidecar as well as the app, because
// only the drain of a sidecar that terminates cuts jobs off without using an attempt. Each new
// sidecar is a new pod to the producers, which would hold the old one's failures against it.
func (r *replica) run(ctx context.Context) error {
	for {
		if err := r.app.untilOutdated(ctx, r.runSidecar, r.announceWait); err != nil || ctx.Err() != nil {
			return err
		}
		for _, p := range r.producers {
			p.WorkerGone(r.uid())
		}
		uid := newWorkerUID(r.name)
		r.data.keepWorkerUID(r.name, uid)
		if err := r.newSidecar(uid); err != nil {
			return err
		}
	}
}

func (r *replica) announceWait() {
	if running := r.sidecar().Status().Running; running > 0 {
		r.app.say("%s: the restart waits for running jobs (%d); cancel them, or limit the wait with the pool's spec.drain.timeoutSeconds", r.name, running)
	}
}

// runSidecar runs the sidecar and its app until ctx ends or the worker has to be replaced. The app
// goes on until the worker has drained.
func (r *replica) runSidecar(ctx context.Context) error {
	var draining sync.WaitGroup
	defer draining.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sidecarCtx, stopSidecar := context.WithCancel(context.WithoutCancel(ctx))
	defer stopSidecar()
	draining.Go(func() {
		defer stopSidecar()
		if cause := r.awaitReplacement(ctx); cause != "" {
			r.record("draining the worker and restarting its app, because " + cause)
			r.sidecar().Drain(ctx)
		}
		if ctx.Err() != nil && sidecarCtx.Err() == nil && !r.pool.limitsDrain() {
			r.finishJobs(sidecarCtx)
		}
	})
	appCtx, stopApp := context.WithCancel(context.WithoutCancel(ctx))
	r.process.cancel = stopApp
	r.process.running.Go(func() {
		r.app.run(appCtx)
		r.output.flush()
	})
	err := r.sidecar().Run(sidecarCtx)
	r.process.Stop()
	if err != nil {
		return fmt.Errorf("worker %s: %w", r.name, err)
	}
	return nil
}

// finishJobs drains like a scale-down, which waits for extended timeouts, until no job runs. It leaves
// the wait for stored outcomes to the sidecar's own stop, which gives up if the flows are halted.
func (r *replica) finishJobs(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sidecar := r.sidecar()
	go wait.UntilWithContext(ctx, func(context.Context) {
		if status := sidecar.Status(); status.Draining && status.Running == 0 {
			cancel()
		}
	}, replacePoll)
	sidecar.Drain(ctx)
}

// pulls says whether the worker pulls from a flow.
func (r *replica) pulls(flow string) bool { return slices.Contains(r.pool.Spec.Flows, flow) }

// deafFor is how long an app may run without listening before a person is told what it may lack.
const deafFor = 10 * time.Second

// ready says whether the worker takes jobs. It is called by one goroutine at a time.
func (r *replica) ready(now time.Time) bool {
	since, unready := r.app.runningSince(), r.sidecar().Ready()
	if unready == nil {
		r.hinted, r.lastReady = false, now
		r.readyRun.Store(since.UnixNano())
		return true
	}
	if !r.hinted && !since.IsZero() && min(now.Sub(since), now.Sub(r.lastReady)) > deafFor && !r.sidecar().Status().Draining {
		r.hinted = true
		r.app.say("%s: the app runs, and %s", r.name, r.lacks(unready))
	}
	return false
}

// lacks says what an app that is not ready may have missed.
func (r *replica) lacks(unready error) string {
	if failed, ok := errors.AsType[*appprobe.Error](unready); ok {
		return fmt.Sprintf("gets no jobs because %v; use --skip-probes if the probe cannot pass outside a pod", failed)
	}
	if r.readyRun.Load() == r.app.runningSince().UnixNano() { // so its port or socket is right
		return fmt.Sprintf("has stopped taking jobs: %v", unready)
	}
	if r.pool.streams() {
		return "is still starting, so jobs wait. Once it has loaded, it has to open a stream to the Unix socket in the variable " + runtimeconfig.EnvSocket
	}
	return fmt.Sprintf("is still starting, so jobs wait. Once it has loaded, it has to listen on %s:%d, as the variable PORT says (for a fixed port, use --port %s=N)",
		loopback, r.port, r.pool.Name)
}
