//go:build unix

package client_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/standalone"
	"github.com/workpulling/workpulling/internal/testkit"
)

// TestMain also makes the test's program the guard and the app of a run.
func TestMain(m *testing.M) {
	switch os.Args[len(os.Args)-1] {
	case "guard":
		if err := standalone.Guard(os.Stdin); err != nil {
			panic(err)
		}
		return
	case "app":
		announceTasks()
		panic(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), http.HandlerFunc(handle)))
	}
	m.Run()
}

// announceTasks sends the file "tasks.json" to the sidecar, if it exists.
func announceTasks() {
	table, err := os.Open("tasks.json")
	if err != nil {
		return
	}
	sidecar := http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", os.Getenv("WORKPULLING_WORKER_SOCKET"))
	}}}
	request, _ := http.NewRequest(http.MethodPut, "http://localhost/tasks", table)
	answer, err := sidecar.Do(request)
	if err != nil {
		panic(err)
	}
	answer.Body.Close()
}

// handle returns the payload in capitals, unless its first word is hold, reject or fail. The last two
// work once the file "fixed" exists.
func handle(w http.ResponseWriter, r *http.Request) {
	payload, _ := io.ReadAll(r.Body)
	_, broken := os.Stat("fixed")
	switch word, rest, _ := strings.Cut(string(payload), " "); {
	case word == "hold":
		awaitCancellation(r)
		w.WriteHeader(http.StatusInternalServerError)
	case word == "reject" && broken != nil:
		w.Header().Set("Workpulling-Reason", rest)
		w.WriteHeader(http.StatusUnprocessableEntity)
	case word == "fail" && broken != nil:
		http.Error(w, rest, http.StatusInternalServerError)
	default:
		w.Header().Set("Content-Type", "text/plain")
		_, _ = io.WriteString(w, strings.ToUpper(string(payload)))
	}
}

// awaitCancellation polls until the job is cancelled or its attempt is over.
func awaitCancellation(r *http.Request) {
	for {
		poll, _ := http.NewRequestWithContext(r.Context(), http.MethodGet, r.Header.Get("Workpulling-Job-Url")+"/cancellation", http.NoBody)
		answer, err := http.DefaultClient.Do(poll)
		if err != nil {
			return
		}
		body, _ := io.ReadAll(answer.Body)
		answer.Body.Close()
		if !strings.Contains(string(body), `"cancelled":false`) {
			return
		}
	}
}

// manifest takes more fields of the flow's spec, the number of replicas and the app's program.
const manifest = `
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: words}
spec: {results: {}, redelivery: {maxAttempts: 1}, %s}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: readers}
spec:
  flows: [words]
  replicas: %d
  concurrency: 2
  drain: {timeoutSeconds: 1}
  template: {spec: {containers: [{name: app, image: none, command: [%q, app]}]}}
`

// fixture is a real standalone run and a client of it.
type fixture struct {
	*gomega.WithT
	t      *testing.T
	dir    string
	client *client.Client
	flow   *client.Flow
	stop   func()
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	t.Parallel()
	dir := testkit.SocketDir(t)
	f := &fixture{WithT: gomega.NewWithT(t), t: t, dir: dir, client: client.ForDataDirectory(filepath.Join(dir, "data"))}
	f.SetDefaultEventuallyTimeout(time.Minute)
	f.SetDefaultEventuallyPollingInterval(20 * time.Millisecond)
	t.Cleanup(f.client.Close)
	f.flow = f.client.Flow("words")
	return f
}

// start starts a run and waits until its flow is loaded.
func (f *fixture) start(spec string, replicas int) {
	f.t.Helper()
	self, err := os.Executable()
	f.Expect(err).NotTo(gomega.HaveOccurred())
	file := filepath.Join(f.dir, "flow.yaml")
	f.Expect(os.WriteFile(file, fmt.Appendf(nil, manifest, spec, replicas, self), 0o600)).To(gomega.Succeed())
	ctx, cancel := context.WithCancel(context.WithoutCancel(f.t.Context()))
	var running sync.WaitGroup
	running.Go(func() {
		if err := standalone.Run(ctx, standalone.Options{
			Manifests: []string{file}, Data: filepath.Join(f.dir, "data"), Listen: standalone.NoListen, Guard: []string{self, "guard"},
			Screen: &standalone.Screen{Out: f.t.Output(), Quiet: true},
		}); err != nil {
			f.t.Error(err)
		}
	})
	f.stop = func() { cancel(); running.Wait() }
	f.t.Cleanup(f.stop)
	f.eventuallyStatus().Should(gomega.HaveField("State", "Running"))
}

func (f *fixture) eventuallyStatus() gomega.AsyncAssertion {
	return f.Eventually(f.flow.Status).WithContext(f.t.Context()).WithTimeout(time.Minute)
}
