//go:build compat

package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/runtest"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

const (
	local      = "Local"
	postgreSQL = "PostgreSQL"
)

var queueKinds = []string{local, postgreSQL}

const flowManifest = `
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: %s}
spec:
  queue: %s
  deduplicationWindowSeconds: $RETENTION
  liveness: {heartbeatSeconds: 1, deadlineSeconds: 4}
  %s
---`

const poolManifest = `
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: %[1]s}
spec:
  flows: [%[1]s]
  replicas: 1
  handler: %s
  template: {spec: {containers: [{name: app, image: app, command: %s}]}}
---`

const secretManifest = `
apiVersion: v1
kind: Secret
metadata: {name: %s}
stringData: {url: %q}
---`

// installation is a program `workpulling`, its flows and their data.
type installation struct {
	t       *testing.T
	program string
	flows   []*flow
	// retention is how long the flows keep ids and results.
	retention time.Duration
	dir       string
	dsn       string // empty for Local queues
	callbacks *receiver
}

// install returns an installation without data.
func install(t *testing.T, program, kind string, retention time.Duration, flows []*flow) *installation {
	i := &installation{t: t, program: program, flows: flows, retention: retention, dir: testkit.SocketDir(t), callbacks: startReceiver(t)}
	if kind == postgreSQL {
		server := postgrestest.Shared(t)
		i.dsn = server.URL(server.Database(t))
	}
	return i
}

func (i *installation) data() string { return filepath.Join(i.dir, "data") }

func (i *installation) manifests(retention time.Duration) string {
	queue, text := "{type: Local}", ""
	if i.dsn != "" {
		queue = "{type: PostgreSQL, postgreSQL: {connectionSecretRef: {name: database, key: url}}}"
		text = fmt.Sprintf(secretManifest, "database", i.dsn)
	}
	for _, f := range i.flows {
		text += fmt.Sprintf(flowManifest, f.Name, queue, strings.Join(f.Spec, "\n  "))
	}
	return strings.NewReplacer("$RETENTION", fmt.Sprint(int(retention.Seconds())), "$CALLBACK", i.callbacks.url).Replace(text)
}

// command returns a command of the program for the flows and further manifests.
func (i *installation) command(manifests []string, args ...string) *exec.Cmd {
	cmd := exec.Command(i.program, append(args, "-f", "-", "--data", i.data())...)
	cmd.Env = append(os.Environ(), programVariable+"=1")
	cmd.Stdin = strings.NewReader(i.manifests(i.retention) + strings.Join(manifests, ""))
	return cmd
}

func (i *installation) export(f *flow) []byte {
	return outputOf(i.t, i.command(nil, "queue", "export", f.Name, "-o", "-"))
}

// start starts a run of the flows and further manifests. Without a pool among them, no job runs.
func (i *installation) start(manifests ...string) *run {
	process := testkit.Spawn(i.t, i.command(manifests, "run", "--listen", "none"))
	r := &run{t: i.t, client: runtest.Intake(i.data()), stop: process.Stop}
	r.client.Timeout = time.Minute
	for _, f := range i.flows {
		must(i.t, process.AwaitReady(i.t.Context(), 2*time.Minute, func() error {
			_, err := r.request(f, http.MethodGet, "dead-letters", nil, nil)
			return err
		}))
	}
	return r
}

// pool returns the manifest of a pool with one slot.
func pool(t *testing.T, f *flow, handler string, command []string) string {
	argv, err := json.Marshal(command)
	must(t, err)
	return fmt.Sprintf(poolManifest, f.Name, handler, argv)
}

const httpHandler = "{http: {port: 8080}}"

// appPools returns the manifests of a pool for each flow, which runs serveApp.
func (i *installation) appPools(mode appMode, flows ...*flow) (manifests []string) {
	for _, f := range flows {
		command := []string{testBinary(i.t), appCommand, string(mode), i.deliveriesFile(mode, f)}
		manifests = append(manifests, pool(i.t, f, httpHandler, command))
	}
	return manifests
}

func testBinary(t *testing.T) string {
	path, err := os.Executable()
	must(t, err)
	return path
}

func (i *installation) deliveriesFile(mode appMode, f *flow) string {
	return filepath.Join(i.dir, f.Name+"-"+string(mode)+".ndjson")
}

// deliveries returns what a flow's app has received in a mode, in order.
func (i *installation) deliveries(mode appMode, f *flow) (all []delivery) {
	text, err := os.ReadFile(i.deliveriesFile(mode, f))
	must(i.t, err)
	for line := range bytes.Lines(text) {
		var d delivery
		if json.Unmarshal(line, &d) == nil { // an app may be writing the last line
			all = append(all, d)
		}
	}
	return all
}

// receiver refuses callbacks until accept is called.
type receiver struct {
	url string

	mu        sync.Mutex
	accepting bool
	bodies    []string
}

func startReceiver(t *testing.T) *receiver {
	c := &receiver{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		c.mu.Lock()
		defer c.mu.Unlock()
		if err != nil || !c.accepting {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		c.bodies = append(c.bodies, fmt.Sprint(r.Header, string(body)))
	}))
	t.Cleanup(server.Close)
	c.url = server.URL
	return c
}

func (c *receiver) accept() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.accepting = true
}

// hasAccepted reports whether a callback has named an id.
func (c *receiver) hasAccepted(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.bodies, func(body string) bool { return strings.Contains(body, id) })
}
