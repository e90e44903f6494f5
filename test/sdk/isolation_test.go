//go:build sdk

package sdk

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/testkit"
)

// Five tasks share the four slots of the project of init --tasks, with a cap of two slots for each.
func TestOneTaskCannotHurtTheOthers(t *testing.T) {
	g := NewWithT(t)
	dir := startFiveTasks(t)
	client := connectIn(t, dir)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.Timeout)
	defer cancel()

	type arguments struct {
		Lock string `json:"lock,omitempty"`
	}
	submit := func(count int, task string, in arguments) (ids []string) {
		for range count {
			handle, err := workpulling.NewTask[arguments, struct{}](task, nil).Submit(ctx, client, in)
			g.Expect(err).NotTo(HaveOccurred())
			ids = append(ids, handle.ID)
		}
		return ids
	}
	job := func(id string) AsyncAssertion {
		return g.Eventually(client.Lookup, testkit.Timeout).WithArguments(ctx, id)
	}
	running := HaveField("Phase", BeEquivalentTo("running"))

	// No job of the flood ends during the test, so without the cap it would keep every slot.
	lockFile(t, filepath.Join(dir, "flood.lock"))
	flood := submit(100, "flood", arguments{})
	job(flood[0]).Should(running)

	// One healthy job is running at each kind of failure.
	lock := lockFile(t, filepath.Join(dir, "healthy.lock"))
	healthy := submit(1, "healthy", arguments{Lock: lock.Name()})
	job(healthy[0]).Should(running)
	failing := submit(20, "fail", arguments{})
	crashing := submit(5, "crash", arguments{})
	hanging := submit(3, "hang", arguments{})
	job(failing[0]).Should(HaveField("Reason", ContainSubstring("ConnectionRefusedError")))
	job(crashing[0]).Should(HaveField("Reason", ContainSubstring("SIGKILL")))
	job(hanging[0]).Should(HaveField("Reason", ContainSubstring("timeout")))

	// The next one needs the slot of the hung job, so its success shows that the process was killed.
	succeededAtOnce := And(HaveField("Attempts", 0), HaveField("History", ConsistOf(HaveField("Outcome", "confirmed"))))
	job(submit(1, "healthy", arguments{})[0]).Should(succeededAtOnce)
	g.Expect(lock.Close()).To(Succeed())

	for _, id := range append(healthy, submit(20, "healthy", arguments{})...) {
		job(id).Should(succeededAtOnce)
	}
	job(flood[0]).Should(And(running, HaveField("History", BeEmpty())))
}

// startFiveTasks runs testdata/five_tasks.py as the app of a new project, and returns its directory.
func startFiveTasks(t *testing.T) string {
	t.Helper()
	g := NewWithT(t)
	app, err := os.ReadFile("testdata/five_tasks.py")
	g.Expect(err).NotTo(HaveOccurred())
	dir := testkit.SocketDir(t)
	g.Expect(exec.Command("workpulling", "init", dir, "--name", "shop", "--tasks").Run()).To(Succeed())
	g.Expect(os.WriteFile(filepath.Join(dir, "app.py"), app, 0o600)).To(Succeed())

	const keys = "  keys:\n"
	manifest, err := os.ReadFile(filepath.Join(dir, "flow.yaml"))
	g.Expect(manifest, err).To(ContainSubstring(keys))
	capped := strings.Replace(string(manifest), keys, keys+"    maxConcurrency: 2\n", 1)
	g.Expect(os.WriteFile(filepath.Join(dir, "flow.yaml"), []byte(capped), 0o600)).To(Succeed())
	b := &bed{t: t, dir: dir}
	b.start()
	return dir
}

// connectIn briefly changes the directory of the process, so call it before t.Parallel.
//
//nolint:usetesting // t.Chdir would forbid t.Parallel
func connectIn(t *testing.T, dir string) *workpulling.Client {
	t.Helper()
	g := NewWithT(t)
	previous := absolute(t, ".")
	g.Expect(os.Chdir(dir)).To(Succeed())
	client, err := workpulling.Connect(t.Context(), "shop")
	g.Expect(os.Chdir(previous)).To(Succeed())
	g.Expect(err).NotTo(HaveOccurred())
	return client
}

// lockFile holds an exclusive lock until the file is closed or the test ends.
func lockFile(t *testing.T, name string) *os.File {
	t.Helper()
	g := NewWithT(t)
	file, err := os.Create(name)
	g.Expect(err).NotTo(HaveOccurred())
	t.Cleanup(func() { _ = file.Close() })
	g.Expect(syscall.Flock(int(file.Fd()), syscall.LOCK_EX)).To(Succeed())
	return file
}
