package standalone

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/testkit"
)

// shellApp is an app that is a script.
func shellApp(t *testing.T, script string) *app {
	t.Helper()
	screen := &Screen{Out: t.Output()}
	return &app{
		name: "a-0", argv: []string{"/bin/sh", "-c", script}, dir: t.TempDir(), grace: time.Minute, output: screen.output("a-0"),
		guard: testGuard(t), say: screen.warn, clock: clock.RealClock{}, random: func() float64 { return 0 },
	}
}

// start runs the app until the returned function is called.
func start(t *testing.T, a *app) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { a.run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// content is what is in a file of the app, without white space at its ends.
func content(a *app, name string) string {
	raw, _ := os.ReadFile(filepath.Join(a.dir, name)) // not there yet is empty
	return strings.TrimSpace(string(raw))
}

func gone(pid string) bool {
	number, err := strconv.Atoi(pid)
	return err == nil && errors.Is(syscall.Kill(number, 0), syscall.ESRCH)
}

func TestAnAppIsStartedAgain(t *testing.T) {
	a := shellApp(t, "echo x >> starts; exit 3")
	stop := start(t, a)
	defer stop()
	testkit.Eventually(t, "the app starts three times", func() bool { return strings.Count(content(a, "starts"), "x") >= 3 })
}

// A replaced worker runs its app again, and the status must not blame an earlier crash for that.
func TestANewRunForgetsHowTheAppLastEnded(t *testing.T) {
	a := shellApp(t, "[ -e crashed ] || { touch crashed; exit 3; }; echo x >> starts; exec sleep 1000")
	stop := start(t, a)
	testkit.Eventually(t, "the app runs after its crash", func() bool { return content(a, "starts") == "x" })
	stop()
	if a.lastExit.Load() == nil {
		t.Fatal("the crash was not noted")
	}
	const want = "the app of a-0 ended with exit code 3, and was restarted"
	if got := a.recentCrash(time.Now()).Cause; got != want {
		t.Errorf("the status has the cause %q, want %q", got, want)
	}
	if late := a.recentCrash(time.Now().Add(crashShownFor)); late.Found() {
		t.Errorf("the status keeps the cause %q", late.Cause)
	}

	defer start(t, a)()
	testkit.Eventually(t, "the app runs again", func() bool { return content(a, "starts") == "x\nx" })
	if exit := a.lastExit.Load(); exit != nil {
		t.Errorf("the new run reports the old exit %q", *exit)
	}
	if old := a.recentCrash(time.Now()); old.Found() {
		t.Errorf("the new run reports the old crash %q", old.Cause)
	}
}

// An app that heeds SIGTERM ends by itself, and what it has started does too.
func TestAnAppEndsWithItsGroup(t *testing.T) {
	a := shellApp(t, "trap 'echo bye > bye; exit 0' TERM; sleep 1000 & echo $! > child; wait")
	stop := start(t, a)
	testkit.Eventually(t, "the app has a child", func() bool { return content(a, "child") != "" })
	stop()
	if content(a, "bye") != "bye" {
		t.Error("the app did not get SIGTERM")
	}
	testkit.Eventually(t, "the child is gone", func() bool { return gone(content(a, "child")) })
}

func TestADeafAppIsKilled(t *testing.T) {
	a := shellApp(t, "trap '' TERM; echo $$ > self; while :; do sleep 1; done")
	a.grace = time.Millisecond
	stop := start(t, a)
	testkit.Eventually(t, "the app runs", func() bool { return content(a, "self") != "" })
	stop()
	if !gone(content(a, "self")) {
		t.Error("the app lives on")
	}
}

// When the run ends without a word, as one that is killed, the guard kills what it was told of.
func TestTheGuardKillsWhatIsLeft(t *testing.T) {
	a := shellApp(t, "trap '' TERM HUP; sleep 1000 & echo $! > child; echo $$ > self; wait")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- a.once(ctx) }()
	testkit.Eventually(t, "the app runs, and the guard knows of it", func() bool { return content(a, "self") != "" && !a.runningSince().IsZero() })
	a.guard.close()
	if err := <-ended; err == nil {
		t.Error("the app has ended well")
	}
	testkit.Eventually(t, "the app's child is gone", func() bool { return gone(content(a, "child")) })
}

// process is the id of the guard process, 0 while there is none.
func (g *guard) process() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pid
}

// A guard that is killed is replaced, and the next one knows what is left, whenever the run is killed after that.
func TestAKilledGuardIsReplaced(t *testing.T) {
	a := shellApp(t, "trap '' TERM HUP; sleep 1000 & echo $! > child; echo $$ > self; wait")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- a.once(ctx) }()
	testkit.Eventually(t, "the app runs", func() bool { return content(a, "self") != "" && !a.runningSince().IsZero() })
	for range 3 {
		before := a.guard.process()
		if err := syscall.Kill(before, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "another guard is there", func() bool { now := a.guard.process(); return now != 0 && now != before })
	}
	if gone(content(a, "self")) {
		t.Error("the app ended with a guard")
	}
	a.guard.close()
	if err := <-ended; err == nil {
		t.Error("the app has ended well")
	}
	testkit.Eventually(t, "the app's child is gone", func() bool { return gone(content(a, "child")) })
}

func TestAHungAppIsRestarted(t *testing.T) {
	a := shellApp(t, `test -e starts || { $(command -v setsid) sleep 1000 & echo $! >child; }; echo x >> starts; exec sleep 1000`)
	a.killIfHung = func(kill func()) bool {
		hung := content(a, "starts") == "x"
		if hung {
			kill()
		}
		return hung
	}
	stop := start(t, a)
	defer stop()
	testkit.Eventually(t, "the app starts again", func() bool { return content(a, "starts") == "x\nx" })
	if commandLine, _ := os.ReadFile("/proc/" + content(a, "child") + "/cmdline"); len(commandLine) > 0 {
		t.Errorf("the detached child %q still runs", commandLine)
	}
}
