//go:build browser

package console

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/runtest"
)

var binary = flag.String("workpulling", "../../bin/workpulling", "the program to test")

// TestMain also makes the test's program the app of a run.
func TestMain(m *testing.M) {
	if os.Args[len(os.Args)-1] == "app" {
		panic(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), http.HandlerFunc(handle)))
	}
	m.Run()
}

// handle returns the payload with its content type, unless the first word is hold, announce, reject or fail.
// The last two succeed once the file "fixed" exists.
func handle(w http.ResponseWriter, r *http.Request) {
	payload, _ := io.ReadAll(r.Body)
	word, rest, _ := strings.Cut(string(payload), " ")
	broken := func() bool { _, err := os.Stat("fixed"); return err != nil }
	switch {
	case word == "hold":
		progress := strings.NewReader(`{"percent": 40, "message": "frame 900"}`)
		if response, err := http.Post(r.Header.Get("Workpulling-Job-Url")+"/progress", "application/json", progress); err == nil {
			response.Body.Close()
		}
		awaitCancellation(r.Header.Get("Workpulling-Job-Url"))
		w.WriteHeader(http.StatusInternalServerError)
	case word == "announce":
		request, _ := http.NewRequestWithContext(r.Context(), http.MethodPut, r.Header.Get("Workpulling-Job-Url")+"/tasks", strings.NewReader(rest))
		if response, err := http.DefaultClient.Do(request); err == nil {
			response.Body.Close()
		}
	case word == "reject" && broken():
		w.Header().Set("Workpulling-Reason", rest)
		w.WriteHeader(http.StatusUnprocessableEntity)
	case word == "fail" && broken():
		http.Error(w, rest, http.StatusInternalServerError)
	default:
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		_, _ = w.Write(payload)
	}
}

// awaitCancellation polls until the job is cancelled or its attempt is over.
func awaitCancellation(jobURL string) {
	var reply struct {
		Cancelled bool `json:"cancelled"`
	}
	for err := error(nil); err == nil && !reply.Cancelled; {
		var response *http.Response
		if response, err = http.Get(jobURL + "/cancellation"); err == nil {
			err = json.NewDecoder(response.Body).Decode(&reply)
			response.Body.Close()
		}
	}
}

// manifest takes the flow's spec, and the app's program.
const manifest = `
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: orders}
spec: {%s}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: orders}
spec:
  flows: [orders]
  replicas: 2
  concurrency: 4
  handler: {http: {port: 8080, timeoutSeconds: 600}}
  drain: {timeoutSeconds: 1}
  template: {spec: {containers: [{name: app, image: none, command: [%q, app]}]}}
`

const timeout = time.Minute

func newGomega(tb testing.TB) *WithT {
	g := NewWithT(tb)
	g.SetDefaultEventuallyTimeout(timeout)
	g.SetDefaultEventuallyPollingInterval(50 * time.Millisecond)
	return g
}

// console is a process that serves a console.
type console struct {
	origin, token string
	stop          func()
}

func (c console) signInURL() string { return c.origin + "/#token=" + c.token }

var announcement = regexp.MustCompile(`Console: (http://[^/]+)/#token=(\w+)\n`)

func startConsole(tb testing.TB, arguments ...string) console {
	tb.Helper()
	process := testkit.Spawn(tb, exec.Command(*binary, arguments...))
	stop := func() { process.Stop(os.Interrupt) }
	tb.Cleanup(stop)
	newGomega(tb).Eventually(process.Output).Should(MatchRegexp(announcement.String()))
	found := announcement.FindStringSubmatch(process.Output())
	return console{origin: found[1], token: found[2], stop: stop}
}

// run is a `workpulling run` of the flow "orders".
type run struct {
	*WithT
	console
	tb     testing.TB
	dir    string
	flags  []string
	intake *http.Client
}

// startRun adds fields to the spec of a flow with two attempts.
func startRun(tb testing.TB, spec string, flags ...string) *run {
	tb.Helper()
	return startRunWith(tb, "redelivery: {maxAttempts: 2}, "+spec, flags...)
}

func startRunWith(tb testing.TB, spec string, flags ...string) *run {
	tb.Helper()
	r := &run{WithT: newGomega(tb), tb: tb, dir: testkit.SocketDir(tb), flags: flags}
	self, err := os.Executable()
	r.Expect(err).NotTo(HaveOccurred())
	r.Expect(os.WriteFile(filepath.Join(r.dir, "flow.yaml"), fmt.Appendf(nil, manifest, spec, self), 0o600)).To(Succeed())
	r.intake = runtest.Intake(r.data())
	r.start()
	return r
}

func (r *run) data() string { return filepath.Join(r.dir, "data") }

func (r *run) start() {
	r.tb.Helper()
	arguments := []string{"run", "-f", filepath.Join(r.dir, "flow.yaml"), "--data", r.data(), "--listen", "none", "--console", "127.0.0.1:0"}
	r.console = startConsole(r.tb, append(arguments, r.flags...)...)
	r.Eventually(r.view).WithArguments("/flows/orders").Should(ContainSubstring("8 idle"))
}

// view returns what the console's script would show for a path.
func (r *run) view(path string) (string, error) {
	request, err := http.NewRequest(http.MethodGet, r.origin+"/view"+path, http.NoBody)
	if err != nil {
		return "", err
	}
	request.Header.Set("Authorization", "Bearer "+r.token)
	return send(http.DefaultClient, request)
}

func send(client *http.Client, request *http.Request) (string, error) {
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode/100 != 2 {
		err = fmt.Errorf("%s: %.500s", response.Status, body)
	}
	return string(body), err
}

// job is a CloudEvent, whose job has the id "shop|<ID>".
type job struct {
	SpecVersion string `json:"specversion"`
	Type        string `json:"type"`
	Source      string `json:"source"`
	ID          string `json:"id"`
	ContentType string `json:"datacontenttype,omitempty"`
	Payload     []byte `json:"data_base64"`
	Key         string `json:"workpullingkey,omitempty"`
	Delay       string `json:"workpullingdelay,omitempty"`
	Expires     string `json:"workpullingexpires,omitempty"`
	Priority    string `json:"workpullingpriority,omitempty"`
	Subject     string `json:"subject,omitempty"`
}

func (r *run) submit(jobs ...job) {
	r.tb.Helper()
	r.submitTo("", jobs...)
}

// submitTo adds jobs to a batch, unless its name is empty.
func (r *run) submitTo(batch string, jobs ...job) {
	r.tb.Helper()
	for i := range jobs {
		jobs[i].SpecVersion, jobs[i].Type, jobs[i].Source = "1.0", "order", "shop"
	}
	body, err := json.Marshal(jobs)
	r.Expect(err).NotTo(HaveOccurred())
	request, err := http.NewRequest(http.MethodPost, "http://localhost/v1/flows/orders/jobs", strings.NewReader(string(body)))
	r.Expect(err).NotTo(HaveOccurred())
	request.Header.Set("Content-Type", "application/cloudevents-batch+json")
	if batch != "" {
		request.Header.Set("Workpulling-Batch", batch)
	}
	r.Expect(send(r.intake, request)).Error().NotTo(HaveOccurred())
}

func (r *run) cancel(id string) error {
	request, err := http.NewRequest(http.MethodDelete, "http://localhost/v1/flows/orders/jobs/"+url.PathEscape(id), http.NoBody)
	if err == nil {
		_, err = send(r.intake, request)
	}
	return err
}

// numbered returns n copies of a job, with the ids <ID>-0 and up.
func numbered(n int, model job) []job {
	jobs := make([]job, n)
	for i := range jobs {
		jobs[i] = model
		jobs[i].ID = fmt.Sprintf("%s-%d", model.ID, i)
	}
	return jobs
}

func (r *run) fixHandler() {
	r.Expect(os.WriteFile(filepath.Join(r.dir, "fixed"), nil, 0o600)).To(Succeed())
}
