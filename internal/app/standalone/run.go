package standalone

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/app/standalone/manifest"
	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	jobsource "github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/sharedsecret"
	"github.com/workpulling/workpulling/sidecar/producer"
)

// ErrProblemsLeft says that a run with Options.ExitWhenEmpty has ended with problems that need a person, such as dead letters.
var ErrProblemsLeft = errors.New("the run has ended with a problem")

// errDone ends a run that has nothing left to do.
var errDone = errors.New("nothing is left to do")

// run is one run.
type run struct {
	Options
	plan          plan
	data          *data
	secret        sharedsecret.Dir
	authenticator *sharedsecret.Authenticator
	guard         *guard
	ports         *ports
	producers     map[string]*producer.Sidecar
	replicas      []*replica
	sources       []*source
	jobSources    []*jobsource.Loop // in the order of the manifests
	listener      *listener
	paces         map[string]*pace
	// atDone has the statuses by which nothing was left to do. Later ones show the effects of the stop too.
	atDone []Status
}

// Run runs what the manifests say until ctx ends, and then stops it in order, which takes as long as the drain of its pools may take. It
// returns nil after that, ErrProblemsLeft, or what is wrong.
func Run(ctx context.Context, options Options) error {
	options.setDefaults()
	set, err := manifest.Load(ctx, options.Manifests, options.Stdin)
	if err != nil {
		return err
	}
	planned, err := newPlan(&set, options)
	if err != nil {
		return err
	}
	r := &run{Options: options, plan: planned, producers: map[string]*producer.Sidecar{}, paces: map[string]*pace{}}
	if r.data, err = openData(options.Data); errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("%w; make user %d the owner of %s and its files, or choose another directory with --data", err, os.Getuid(), options.Data)
	} else if err != nil {
		return err
	}
	defer r.data.close()
	defer r.Screen.keepOutput(options.Data)()
	r.ports = newPorts(r.random())
	defer r.ports.close()
	if err := r.prepare(ctx); err != nil {
		return err
	}
	defer r.guard.close()
	r.greet()
	stopConsole, err := r.startConsole()
	if err != nil {
		return err
	}
	defer stopConsole()
	return r.serve(ctx)
}

// prepare makes all parts.
func (r *run) prepare(ctx context.Context) (err error) {
	if r.secret, err = sharedsecret.Make(r.data.run("identity"), r.Clock.Now()); err != nil {
		return err
	}
	if r.authenticator, err = r.secret.Authenticator(); err != nil {
		return err
	}
	if err := r.secret.WriteToken(r.data.run("token"), submitter); err != nil {
		return err
	}
	flows := map[string]http.Handler{}
	for _, flow := range r.plan.flows {
		made, err := r.newProducer(ctx, flow)
		if err != nil {
			return err
		}
		r.producers[flow.Name], flows[flow.Name] = made, made.Intake()
	}
	for _, s := range r.plan.set.Sources {
		loop, err := r.newJobSource(s)
		if err != nil {
			return err
		}
		r.jobSources = append(r.jobSources, loop)
	}
	token, err := r.secret.Token(submitter)
	if err != nil {
		return err
	}
	control := newControl(r)
	if r.listener, err = listenForJobs(flows, r.metrics(), control, token, r.data.run("token"), r.data.run(intakeSocket), r.Listen, r.OpenIntake); err != nil {
		return err
	}
	if r.Listen == "" && r.listener.address != DefaultListen {
		r.Screen.warn("%s is in use, so the intake listens on %s. To choose the address, use --listen.", DefaultListen, r.listener.address)
	}
	if r.Socket != "" {
		if err := r.listener.share(r.Socket); err != nil {
			return fmt.Errorf("--socket %s: %w", r.Socket, err)
		}
	}
	if r.guard, err = startGuard(r.Guard, r.Clock, r.Screen.warn); err != nil {
		return err
	}
	if err := r.makeApps(); err != nil {
		r.guard.close()
		return err
	}
	return nil
}

// makeApps makes the workers with their apps, and the producing apps.
func (r *run) makeApps() error {
	for i := range r.plan.pools {
		pool := &r.plan.pools[i]
		for number := range pool.replicas {
			made, err := r.newReplica(pool, number)
			if err != nil {
				return err
			}
			r.replicas = append(r.replicas, made)
		}
	}
	for i := range r.plan.sources {
		made, err := r.newSource(&r.plan.sources[i])
		if err != nil {
			return err
		}
		r.sources = append(r.sources, made)
	}
	return nil
}

// serve starts the parts, waits for the end, and stops them from the outside in.
func (r *run) serve(ctx context.Context) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	producers, workers, listeners, sources := newLayer(end), newLayer(end), newLayer(end), newLayer(end)
	socket := newLayer(end)
	if r.Watch {
		r.watchCode(sources)
	}
	for flow := range r.producers {
		producers.start(func(ctx context.Context) error { return r.runProducer(ctx, flow) })
	}
	for _, w := range r.replicas {
		workers.start(w.run)
	}
	r.listener.start(socket, listeners)
	for _, s := range r.sources {
		sources.start(s.run)
	}
	for _, loop := range r.jobSources {
		sources.start(func(ctx context.Context) error {
			loop.Run(ctx)
			return nil
		})
	}
	for i := range r.plan.pools {
		sources.start(func(ctx context.Context) error {
			r.replaceBroken(ctx, &r.plan.pools[i])
			return nil
		})
	}
	watch := newLayer(end)
	watch.start(r.watch)
	for _, flow := range r.plan.flows {
		watch.start(func(ctx context.Context) error {
			r.invite(ctx, flow.Name)
			return nil
		})
	}

	<-ctx.Done()
	cause := context.Cause(ctx)
	if !errors.Is(cause, errDone) {
		r.Screen.say("Stopping: workers finish what they run; press Ctrl-C again to end at once")
	}
	sources.end()
	listeners.end()
	workers.end()
	socket.end() // a handler may submit to another flow until its job ends
	watch.end()
	left := r.statuses(context.WithoutCancel(ctx))
	producers.end()
	return r.conclude(cause, left)
}

// conclude says what is left, and turns the cause of the end into the result of the run.
func (r *run) conclude(cause error, left []Status) error {
	r.Screen.show(left)
	stored := 0
	for _, status := range left {
		if status.Counted {
			stored += status.Stored + status.InFlight
		}
		if status.State == stateFailed && errors.Is(cause, errDone) {
			cause = fmt.Errorf("%s: %s", status.Flow, textenc.Printable(status.Message))
		}
	}
	if stored > 0 {
		r.Screen.say("%d jobs are left; the next run goes on with those that a Local or PostgreSQL queue holds", stored)
	}
	switch {
	case errors.Is(cause, errDone):
		return problemsLeft(r.atDone)
	case errors.Is(cause, context.Canceled):
		return nil
	}
	return cause
}

// problemsLeft returns an error with each problem that outlasts the run, or nil.
func problemsLeft(statuses []Status) error {
	var lines []string
	for _, status := range statuses {
		for _, p := range status.lasting {
			lines = append(lines, status.Flow+": "+textenc.Printable(p.Message()))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("%w:\n  %s", ErrProblemsLeft, strings.Join(lines, "\n  "))
}

// watch shows the status until ctx ends, and ends the run when nothing is left, if it is to.
func (r *run) watch(ctx context.Context) error {
	var still stillness
	ticker := r.Clock.NewTicker(r.Screen.every())
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C():
		}
		statuses := r.statuses(ctx)
		if ctx.Err() != nil {
			return nil
		}
		r.Screen.show(statuses)
		if r.ExitWhenEmpty > 0 && still.after(r.ExitWhenEmpty, r.Clock.Now(), statuses) {
			r.atDone = statuses
			return errDone
		}
	}
}

// statuses are the figures of all flows, in the order of the manifests.
func (r *run) statuses(ctx context.Context) []Status {
	now := r.Clock.Now()
	var out []Status
	for _, flow := range r.plan.flows {
		status := r.status(ctx, flow, now)
		status.Lost += r.producers[flow.Name].LostJobs()
		status.Sources = r.sourceStatuses(flow.Name)
		for _, source := range status.Sources { // the producer hears of them later
			status.lasting = flowstate.List(append(status.lasting, source.setAside)...)
		}
		if r.paces[flow.Name] == nil {
			r.paces[flow.Name] = &pace{}
		}
		status.JobsPerSecond = r.paces[flow.Name].add(now, status.Confirmed)
		for _, w := range r.replicas {
			if w.pulls(flow.Name) {
				status.Workers++
				if w.ready(now) {
					status.WorkersReady++
				}
			}
		}
		out = append(out, status)
	}
	return out
}

// greet says what runs and what does not.
func (r *run) greet() {
	for _, note := range r.plan.notes {
		r.Screen.say("%s", note)
	}
	for _, pool := range r.plan.pools {
		r.Screen.say("Pool %s: %s from %s", pool.Name, flowstate.Count(pool.replicas, "worker pulls", "workers pull"), strings.Join(pool.Spec.Flows, " and "))
	}
	for _, source := range r.plan.sources {
		r.Screen.say("Flow %s: its producing app submits to it", source.Name)
	}
	for _, flow := range r.plan.flows {
		r.Screen.say("Flow %s: %s", flow.Name, r.keeps(flow))
	}
}

// loadPoll is how often invite checks whether a queue is loaded.
const loadPoll = 50 * time.Millisecond

// invite says how to submit to a flow, once its queue is loaded and the command would succeed.
func (r *run) invite(ctx context.Context, flow string) {
	ticker := r.Clock.NewTicker(loadPoll)
	defer ticker.Stop()
	for {
		if stats, err := r.producers[flow].Stats(ctx); err == nil && string(stats.Phase) == stateRunning {
			lines := r.listener.invitation(flow, r.data.run("token"), r.OpenIntake)
			r.Screen.say("Flow %s is ready. Submit a job:\n    echo hello | workpulling submit %s --data %s\n"+
				"    (if your app has tasks, add --type TASK and send the arguments as JSON)\n"+
				"  or over HTTP, with a new Idempotency-Key for each job:\n    %s", flow, flow, quoted(r.Data), strings.Join(lines, "\n    "))
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
		}
	}
}

// keeps says where a flow has its jobs.
func (r *run) keeps(flow manifest.Flow) string {
	switch flow.Spec.Queue.Type {
	case v1alpha1.QueueMemory:
		return "jobs are kept in memory and lost at the end of this run"
	case v1alpha1.QueuePostgreSQL:
		return "jobs are kept in PostgreSQL"
	case v1alpha1.QueueLocal:
	}
	return "jobs are kept in " + r.data.flowPath(flow)
}

func (r *run) secretFile(name string) string { return filepath.Join(string(r.secret), name) }

func (r *run) random() float64 { return endpoint.CryptoRandom{}.Float64() }
