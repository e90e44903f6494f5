//go:build sdk

package sdk

import (
	"flag"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/testpostgres"
	"github.com/workpulling/workpulling/test/internal/sdksuite"
)

var binary = flag.String("workpulling", "../../bin/workpulling", "the program to test")

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == goWorkerArgument {
		serveGoTasks()
		return
	}
	testkit.UseKubeconfig("") // the manual's commands prefer a cluster to a run
	flag.Parse()
	programs, err := filepath.Abs(filepath.Dir(*binary))
	if err == nil {
		err = os.Setenv("PATH", programs+":"+os.Getenv("PATH"))
	}
	if err != nil {
		log.Fatal(err)
	}
	m.Run()
}

// beds returns a bed for each SDK and style.
func beds(t *testing.T) map[string]*bed {
	t.Helper()
	t.Setenv("PYTHONPATH", absolute(t, "../../sdk/python/src"))
	python := func(program string) []string {
		return []string{"python3", absolute(t, "../../sdk/scenarios/"+program+".py")}
	}
	typescript := func(program string) []string {
		loader := absolute(t, "../../sdk/node_modules/tsx/dist/loader.mjs")
		return []string{"node", "--import", loader, absolute(t, "../../sdk/scenarios/"+program+".ts")}
	}
	return map[string]*bed{
		"python":     {command: python, style: "plain"},
		"asyncio":    {command: python, style: "async"},
		"typescript": {command: typescript, style: "async"},
	}
}

func TestScenarios(t *testing.T) {
	for name, b := range beds(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			callbacks := b.setUp(t)
			driver := b.StartDriver()
			for _, scenario := range sdksuite.Scenarios {
				t.Run(scenario.Name, func(t *testing.T) {
					scenario.Run(sdksuite.Session{Gomega: NewWithT(t), Bed: b, Driver: driver, Callbacks: callbacks})
				})
			}
		})
	}
}

func TestCheckpointsInAnOutage(t *testing.T) {
	all := beds(t)
	for _, name := range []string{"python", "typescript"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, server := all[name], testpostgres.Start(t)
			b.database = server.URL(server.Database(t))
			b.setUp(t)
			session := sdksuite.Session{Gomega: NewWithT(t), Bed: b, Driver: b.StartDriver()}
			session.CheckpointsInAnOutage(filepath.Join(b.dir, "saved"), server.Kill, server.Run)
		})
	}
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	NewWithT(t).Expect(err).NotTo(HaveOccurred())
	return path
}

// bed is a run in a directory, where the drivers find it without an option.
type bed struct {
	command func(program string) []string
	style   string
	t       *testing.T
	dir     string
	run     *testkit.Process
	// database is the URL of the queue of the flow main, or empty for a Local queue.
	database string
}

// check does not stop the test, because scenarios call the bed from their own subtests.
func (b *bed) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Error(err)
	}
}

func (b *bed) setUp(t *testing.T) <-chan sdksuite.Callback {
	t.Helper()
	callbacks := make(chan sdksuite.Callback, 100)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		callback := sdksuite.Callback{Headers: map[string]string{}}
		for name := range r.Header {
			callback.Headers[name] = r.Header.Get(name)
		}
		callback.Body, _ = io.ReadAll(r.Body) // a part would fail the verification
		callbacks <- callback
	}))
	t.Cleanup(receiver.Close)

	b.t, b.dir = t, t.TempDir()
	manifests, err := sdksuite.Manifests("sdk.invalid/none", b.command("worker"), b.style, receiver.URL)
	b.check(err)
	if b.database != "" {
		const queue = "  queue: {type: PostgreSQL, postgreSQL: {connectionSecretRef: {name: database}}}\n"
		manifests = strings.Replace(manifests, "spec:\n", "spec:\n"+queue, 1) // main comes first
		b.check(os.WriteFile(filepath.Join(b.dir, "database"), []byte(b.database), 0o600))
	}
	b.check(os.WriteFile(filepath.Join(b.dir, "flow.yaml"), []byte(manifests), 0o600))
	b.start()
	return callbacks
}

func (b *bed) start() {
	cmd := exec.Command(absolute(b.t, *binary), "run", "-f", "flow.yaml", "--listen", "none", "--quiet")
	if b.database != "" {
		cmd.Args = append(cmd.Args, "--dsn", "main=file:database")
	}
	cmd.Dir = b.dir
	b.run = testkit.Spawn(b.t, cmd)
	awaitData(b.t, b.dir)
}

// awaitData waits until a client in dir can find the run.
func awaitData(t *testing.T, dir string) {
	t.Helper()
	testkit.EventuallySucceeds(t, func() error {
		_, err := os.Stat(filepath.Join(dir, "workpulling-data"))
		return err
	})
}

func (b *bed) StartDriver() *sdksuite.Driver {
	command := append(b.command("driver"), b.style)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Stderr = b.dir, b.t.Output()
	driver, err := sdksuite.StartDriver(cmd)
	NewWithT(b.t).Expect(err).NotTo(HaveOccurred())
	b.t.Cleanup(driver.Stop)
	return driver
}

func (b *bed) KillWorker(pid int) { b.check(syscall.Kill(pid, syscall.SIGKILL)) }

func (b *bed) DrainWorker() {
	b.check(b.run.Signal(syscall.SIGTERM))
	b.check(b.run.AwaitExit(testkit.Timeout))
	b.start()
}

func (b *bed) KillProducer(string) {
	b.run.Kill()
	b.start()
}
