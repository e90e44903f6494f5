package standalone

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/sidecar/worker/proctree"
)

// Waits between the end of an app and its next start. They double, with a jitter, and begin anew after an app that ran for steady.
const (
	firstRestart = 250 * time.Millisecond
	lastRestart  = 10 * time.Second
	steady       = 10 * time.Second
)

// pipePatience is how long the output of an app is read on after its end, if something else still holds its pipe.
const pipePatience = time.Second

// hungPoll is how often the worker is asked whether its app has to be restarted.
const hungPoll = 250 * time.Millisecond

var errHung = errors.New("was killed because a handler still ran after its timeout or a forced cancellation")

// app is the app of one replica: a child process that is started again whenever it ends.
type app struct {
	name          string
	launcher      []string // runs argv once for each job; may be nil
	argv, environ []string
	dir           string
	port          int // 0 where no port is watched
	grace         time.Duration
	output        io.Writer
	guard         *guard
	say           func(format string, args ...any)
	clock         clock.Clock
	random        func() float64
	started       func() // called when a process of the app exists; may be nil
	exited        func() // called before each restart; may be nil
	// killIfHung is worker.Sidecar.KillAppIfHung; may be nil.
	killIfHung func(kill func()) bool
	// outdated holds a request to restart with changed code.
	outdated chan struct{}

	since atomic.Pointer[time.Time] // nil while the app does not run
	// lastExit says how the app ended last. It is nil until run has restarted the app.
	lastExit atomic.Pointer[string]
	// lastCrash is nil until the app has failed or been killed in this call of run.
	lastCrash atomic.Pointer[crash]
}

// crash is an end of the app with an error code or by a signal.
type crash struct {
	exit string
	at   time.Time
}

// crashShownFor is how long the status names a crash, as the operator's does.
const crashShownFor = 10 * time.Minute

// recentCrash keeps an app that crashes repeatedly from passing for healthy between its crashes.
func (a *app) recentCrash(now time.Time) flowstate.Problem {
	last := a.lastCrash.Load()
	if last == nil || now.Sub(last.at) >= crashShownFor {
		return flowstate.Problem{}
	}
	return flowstate.Warning(v1alpha1.ReasonPodsFailing,
		"the app of "+a.name+" "+last.exit+", and was restarted", "read the app's log and fix the cause")
}

// runningSince is when the app that runs was started; zero while none does.
func (a *app) runningSince() time.Time {
	if since := a.since.Load(); since != nil {
		return *since
	}
	return time.Time{}
}

// run keeps the app running until ctx ends, and then ends it: SIGTERM, grace, SIGKILL, each to all of its process group.
func (a *app) run(ctx context.Context) {
	delays := backoff.Exponential{Initial: firstRestart, Max: lastRestart}
	a.lastExit.Store(nil)
	a.lastCrash.Store(nil)
	for {
		began := a.clock.Now()
		err := a.once(ctx)
		if ctx.Err() != nil {
			return
		}
		if a.exited != nil {
			a.exited()
		}
		if a.clock.Since(began) >= steady {
			delays.Reset()
		}
		pause := time.Duration(float64(delays.Next()) * (0.75 + a.random()/2))
		exit := describe(err)
		a.lastExit.Store(&exit)
		if _, crashed := errors.AsType[*exec.ExitError](err); crashed {
			a.lastCrash.Store(&crash{exit: exit, at: a.clock.Now()})
		}
		a.say("%s: the app %s; starting it again in %s", a.name, exit, pause.Round(time.Millisecond))
		select {
		case <-ctx.Done():
			return
		case <-a.clock.After(pause):
		}
	}
}

// once runs the app until it ends, or ctx does.
func (a *app) once(ctx context.Context) error {
	if a.port != 0 && !free(a.port) {
		return errPortTaken
	}
	argv := slices.Concat(a.launcher, a.argv)
	command := exec.Command(argv[0], argv[1:]...)
	command.Dir, command.Env = a.dir, a.environ
	command.Stdout, command.Stderr = a.output, a.output
	command.WaitDelay = pipePatience
	tree, err := proctree.Start(command)
	if err != nil {
		return fmt.Errorf("could not be started: %w", err)
	}
	group := command.Process.Pid
	a.guard.began(group, 0) // first of all: until then nobody ends the app if this process is killed
	began := a.clock.Now()
	a.since.Store(&began)
	defer a.since.Store(nil)
	if a.started != nil {
		a.started()
	}
	ended := make(chan error, 1)
	go func() { ended <- command.Wait() }()
	defer a.guard.end(group)
	defer kill(group, syscall.SIGKILL) // what the app has left behind
	// The other jobs of a hung app are finished, and a graceful stop would wait for the hung one. All
	// descendants end, as in a pod, because one may hold the port or still work on the hung job.
	killAll := func() {
		if _, err := tree.Kill(proctree.All); err != nil {
			a.say("%s: processes of the app may still be running: %v", a.name, err)
		}
	}
	for ctx.Err() == nil {
		select {
		case err := <-ended:
			return err
		case <-ctx.Done():
		case <-a.clock.After(hungPoll):
			if a.killIfHung != nil && a.killIfHung(killAll) {
				<-ended //nolint:errcheck // it reports the kill
				return errHung
			}
		}
	}
	kill(group, syscall.SIGTERM)
	select {
	case err := <-ended:
		return err
	case <-a.clock.After(a.grace):
	}
	a.say("%s: the app did not end within %s of SIGTERM: killing it", a.name, a.grace)
	kill(group, syscall.SIGKILL)
	return <-ended
}

// describe says how an app ended, to go on with "the app".
func describe(err error) string {
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return "ended"
	case exited && exit.ExitCode() < 0:
		return "was ended by " + exit.String() // "signal: killed"
	case exited:
		return fmt.Sprintf("ended with exit code %d", exit.ExitCode())
	}
	return err.Error()
}
