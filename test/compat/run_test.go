//go:build compat

package compat

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/runtest"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

// effectsVariable makes the test binary act as a worker's app. It names the directory of effects.
const effectsVariable = "COMPAT_EFFECTS"

// outageFile makes the app fail every job while it exists in the directory of effects.
const outageFile = "outage"

// serveApp rejects payloads that begin with "invalid", and creates a file for every other one,
// whose start is its result. It saves the payload "checkpoint" as a checkpoint, and fails.
func serveApp(dir string) error {
	return http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Workpulling-Log", "0 "+base64.StdEncoding.EncodeToString([]byte(appLog)))
		_, noOutage := os.Stat(filepath.Join(dir, outageFile))
		switch payload, err := io.ReadAll(r.Body); {
		case noOutage == nil:
			http.Error(w, "out of order", http.StatusInternalServerError)
		case bytes.HasPrefix(payload, []byte("invalid")):
			http.Error(w, "not a document", http.StatusUnprocessableEntity)
		case string(payload) == "checkpoint":
			http.Error(w, fmt.Sprint("saving a checkpoint: ", saveCheckpoint(r, payload)), http.StatusInternalServerError)
		case err != nil || os.WriteFile(effectFile(dir, string(payload)), nil, 0o600) != nil:
			w.WriteHeader(http.StatusInternalServerError)
		default:
			_, _ = w.Write(payload[:min(len(payload), 100)])
		}
	}))
}

func saveCheckpoint(job *http.Request, checkpoint []byte) error {
	request, err := http.NewRequestWithContext(job.Context(), http.MethodPut, job.Header.Get("Workpulling-Job-Url")+"/checkpoint", bytes.NewReader(checkpoint))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

func effectFile(dir, payload string) string {
	return filepath.Join(dir, fmt.Sprintf("%x", sha256.Sum256([]byte(payload))))
}

const flowManifest = `
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: orders}
spec:
  queue: %s
  deduplicationWindowSeconds: 3600
  liveness: {heartbeatSeconds: 1, deadlineSeconds: 4}
  %s
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: orders}
spec:
  flows: [orders]
  replicas: %d
  handler: %s
  template: {spec: {containers: [{name: app, image: app, command: %s}]}}
---
apiVersion: v1
kind: Secret
metadata: {name: database}
stringData: {dsn: %q}
`

// installation is a flow whose data outlives the runs of several releases.
type installation struct {
	dir, queue, dsn string
	spec            string   // more fields of the flow's spec
	app             []string // the workers' command, unless it is serveApp
	handler         string   // the pool's handler, unless it is HTTP
}

var queueKinds = []string{"Local", "PostgreSQL"}

func install(t *testing.T, kind string) installation {
	dir := testkit.SocketDir(t)
	if kind == "Local" {
		return installation{dir: dir, queue: "{type: Local}"}
	}
	server := postgrestest.Shared(t)
	return installation{
		dir: dir, dsn: server.URL(server.Database(t)), queue: "{type: PostgreSQL, postgreSQL: {connectionSecretRef: {name: database, key: dsn}}}",
	}
}

// command returns a command of the program `workpulling` for the flow.
func (i installation) command(t *testing.T, r tree, workers int, args ...string) *exec.Cmd {
	if i.app == nil {
		self, err := os.Executable()
		must(t, err)
		i.app = []string{self}
	}
	app, err := json.Marshal(i.app)
	must(t, err)
	cmd := exec.Command(r.path("bin/workpulling"), append(args, "-f", "-", "--data", filepath.Join(i.dir, "data"))...)
	cmd.Env = append(os.Environ(), effectsVariable+"="+i.dir)
	handler := cmp.Or(i.handler, "{http: {port: 8080}}")
	cmd.Stdin = strings.NewReader(fmt.Sprintf(flowManifest, i.queue, i.spec, workers, handler, app, i.dsn))
	return cmd
}

func (i installation) socket() string { return runtest.Socket(filepath.Join(i.dir, "data")) }

const flowURL = "http://localhost/v1/flows/orders/"

// run is one `workpulling run`.
type run struct {
	t      *testing.T
	client *http.Client
	stop   func(os.Signal)
	output func() string
}

func (i installation) start(t *testing.T, r tree, workers int) *run {
	process := testkit.Spawn(t, i.command(t, r, workers, "run", "--listen", "none"))
	client := runtest.Intake(filepath.Join(i.dir, "data"))
	client.Timeout = time.Minute
	return &run{t: t, client: client, stop: process.Stop, output: process.Output}
}

// call returns the body of a 2xx response. It retries while the run is starting.
func (r *run) call(method, path string, header http.Header, body string) (answer []byte) {
	r.t.Helper()
	status := 0
	gomega.NewWithT(r.t).Eventually(func() (int, error) {
		request, err := http.NewRequestWithContext(r.t.Context(), method, flowURL+path, strings.NewReader(body))
		if err != nil {
			return 0, err
		}
		request.Header = header
		response, err := r.client.Do(request)
		if err != nil {
			return 0, err
		}
		defer response.Body.Close()
		status = response.StatusCode
		answer, err = io.ReadAll(response.Body)
		return status, err
	}, time.Minute, 50*time.Millisecond).ShouldNot(gomega.Equal(http.StatusServiceUnavailable))
	if status/100 != 2 {
		r.t.Fatalf("%s %s with %.200q: %d %s", method, path, body, status, answer)
	}
	return answer
}

// jobState holds the fields that submissions and look-ups return in every release.
type jobState struct {
	ID       string `json:"id"`
	Sequence int64  `json:"sequence"`
	State    string `json:"state"`
	Attempts int    `json:"attempts"`
	Reason   string `json:"reason"`
	New      bool   `json:"new"`
}

func (r *run) job(method, path string, header http.Header, body string) (state jobState) {
	r.t.Helper()
	must(r.t, json.Unmarshal(r.call(method, path, header, body), &state))
	return state
}
