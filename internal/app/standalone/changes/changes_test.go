package changes

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/utils/clock"
)

func sh(t *testing.T, script string) {
	t.Helper()
	cmd := exec.Command("/bin/sh", "-ec", script)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}

func TestWhatCountsAsAChange(t *testing.T) {
	for script, want := range map[string][]string{
		"echo new > app.py":                    {"app.py"},
		"echo new > tmp; mv tmp app.py":        {"app.py"},
		"rm app.py":                            {"app.py"},
		"mkdir -p a/b; touch a/b/c.ts z.go":    {"a/b/c.ts", "z.go"},
		"touch run; chmod +x run":              {"run"},
		"echo new > prompt.txt":                {"prompt.txt"},
		"echo old > app.py":                    nil,
		"touch out.json app.log result x.png":  nil,
		"touch .app.py.swp app.py~ '.#app.py'": nil,
		"touch run~; chmod +x run~":            nil,
		"touch gen_x.py; mkfifo pipe.py":       nil,
		"for d in .git node_modules __pycache__ data dist env; do mkdir -p $d; touch $d/a.py; done; touch env/pyvenv.cfg": nil,
	} {
		t.Run("", func(t *testing.T) {
			t.Chdir(t.TempDir())
			sh(t, `echo old > app.py; mkdir data; printf '/dist/\ngen_*\n*.txt\n' > .gitignore`)
			w := NewWatcher([]string{".", "prompt.txt"}, "data")
			sh(t, script)
			if diff := cmp.Diff([][]string{nil, want, nil}, [][]string{w.poll(), w.poll(), w.poll()}); diff != "" {
				t.Errorf("three polls after %s (-want +got):\n%s", script, diff)
			}
		})
	}
}

func TestLoopDetector(t *testing.T) {
	var d LoopDetector
	now := time.Now()
	for i, step := range []struct {
		after time.Duration
		path  string
		times int
		want  bool
	}{
		{time.Minute, "app.py", 9, false},
		{time.Second, "built.py", maxEchoes - 1, false},
		{time.Second, "built.py", 1, true},
		{time.Second, "app.py", 1, false},
		{time.Second, "built.py", 1, true},
		{time.Minute, "built.py", 1, false},
	} {
		for range step.times {
			now = now.Add(step.after)
			if got := d.Loops(now, []string{step.path}); got != step.want {
				t.Fatalf("step %d: Loops = %t", i, got)
			}
		}
	}
}

func TestPrograms(t *testing.T) {
	for command, want := range map[string][]string{
		"./app --log out.log":         {"project/app"},
		"node dist/app.js":            {"project/dist"},
		"/usr/bin/python3 app.py":     {"project/app.py"},
		"/bin/sh ../other/run.sh out": nil,
	} {
		if diff := cmp.Diff(want, Programs("project", strings.Fields(command))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", command, diff)
		}
	}
}

func TestProgramsOfAScript(t *testing.T) {
	for script, want := range map[string][]string{
		"./app --log out.log": {"project/app"},
		"exec bin/app":        {"project/bin/app"},
		"./build && ./app":    nil,
		"":                    nil,
	} {
		if diff := cmp.Diff(want, Programs("project", []string{"/bin/sh", "-c", script})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", script, diff)
		}
	}
}

func TestNeedsBuild(t *testing.T) {
	for _, tc := range []struct {
		changed, command string
		want             bool
	}{
		{"main.go", "./app", true},
		{"deploy.sh main.go", "/opt/go/bin/app run", true},
		{"main.c", "make-thumbnails", true},
		{"src/main.rs", "/bin/sh -c target/debug/app", true},
		{"App.java", "java -jar app.jar", true},
		{"App.cs", "dotnet bin/App.dll", true},
		{"app", "./app", false},
		{"app main.go", "./app", false},
		{"App.java app.jar", "java -jar app.jar", false},
		{"App.java", "java App.java", false},
		{"main.go", "/usr/local/go/bin/go run .", false},
		{"main.c", "/bin/sh -c make && ./app", false},
		{"app.py", ".venv/bin/python app.py", false},
	} {
		if got := NeedsBuild(strings.Fields(tc.changed), strings.Fields(tc.command)); got != tc.want {
			t.Errorf("NeedsBuild(%q, %q) = %t", tc.changed, tc.command, got)
		}
	}
}

// scanClock gives each scan its duration, records the pauses, and ends the run after the last scan.
type scanClock struct {
	clock.RealClock
	scans, pauses []time.Duration
	stop          context.CancelFunc
}

func (c *scanClock) Since(time.Time) time.Duration { return c.scans[len(c.pauses)-1] }

func (c *scanClock) After(pause time.Duration) <-chan time.Time {
	c.pauses = append(c.pauses, pause)
	if len(c.pauses) > len(c.scans) {
		c.stop()
		return nil
	}
	return time.After(0)
}

func TestOnlyRepeatedSlowScansLengthenThePause(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	c := &scanClock{scans: []time.Duration{time.Second, 0, time.Second, time.Second}, stop: stop}
	NewWatcher(nil, "").Run(ctx, c, nil)
	if diff := cmp.Diff([]time.Duration{pollEvery, pollEvery, pollEvery, pollEvery, 10 * time.Second}, c.pauses); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
