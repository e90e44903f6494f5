//go:build prometheus

package alerts

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
)

// asApp makes the test's program the app of a pool. Its value is the app's behaviour.
const asApp = "WORKPULLING_TEST_AS_APP"

func TestMain(m *testing.M) {
	behaviour := os.Getenv(asApp)
	if behaviour == "" {
		os.Exit(m.Run())
	}
	server := &http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT"), ReadHeaderTimeout: time.Minute}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status, err := strconv.Atoi(behaviour); err == nil {
			w.Header().Set("Retry-After", "1") // it counts only with 429 and 503
			w.WriteHeader(status)
			return
		}
		<-r.Context().Done()
	})
	if behaviour == "wrong-port" {
		server.Addr = "127.0.0.1:0"
	}
	fmt.Fprintln(os.Stderr, server.ListenAndServe())
	os.Exit(1)
}

// flow is a flow with a pool of its name. app is a status code, "never" for a handler that does not
// answer, "wrong-port", or empty for no worker. A flow without fires must cause no alert at all.
type flow struct {
	spec, app, handler string
	jobs               int
	// before submits the jobs to an earlier run, which is killed.
	before bool
	fires  []string
}

const (
	memory       = "queue: {type: Memory}"
	suspend      = ", suspend: Enabled"
	fiveJobs     = ", backlog: {maxJobs: 5, maxBytes: 2097152}"
	shortTimeout = "http: {port: 8080, timeoutSeconds: 10}"
)

// needBroker are the alerts that need a broker with messages. Only TestScenarios covers them.
var needBroker = []string{"WorkpullingSourceBlocked", "WorkpullingSourceBacklogGrowing"}

// Flows are Local only where they must be, because they can alert about the disk of this machine.
var flows = map[string]flow{
	"healthy":   {spec: memory, app: "200"},
	"long":      {spec: memory, app: "never", handler: "http: {port: 8080, timeoutSeconds: 86400}", jobs: 200},
	"asleep":    {spec: memory},
	"suspended": {spec: "queue: {type: Local}" + fiveJobs + suspend, jobs: 5, before: true},
	"limited":   {spec: memory + `, limits: {startsPerSecond: "0.001"}`, app: "200", jobs: 5},

	"unserved": {spec: memory + fiveJobs, jobs: 5, fires: []string{"NoWorkers", "BacklogOld", "QueueNearlyFull"}},
	"deaf":     {spec: memory, app: "wrong-port", jobs: 1, fires: []string{"FlowStalled"}},
	"failing":  {spec: memory, app: "500", jobs: 30, fires: []string{"HandlersFailing"}},
	"delayed":  {spec: memory, app: "503", jobs: 30, fires: []string{"HandlersDelaying"}},
	"rejected": {spec: memory, app: "422", jobs: 1, fires: []string{"DeadLetters"}},
	"ordered":  {spec: memory + ", keys: {ordering: Strict}", app: "422", jobs: 2, fires: []string{"KeysBlocked"}},
	"misspelt": {spec: memory + `, schedules: [{name: a, type: a, cron: "0 3 * * *", timeZone: Europe/Pariss}]`, app: "200", fires: []string{"ScheduleInvalid"}},
	"unheard":  {spec: memory + `, callback: {url: "http://RECEIVER/"}`, app: "200", jobs: 1, fires: []string{"CallbackFailing"}},
	"hung": {
		spec: memory, app: "never", handler: "hangPolicy: Wait, http: {port: 8080, timeoutSeconds: 1}", jobs: 3,
		fires: []string{"HandlersHung", "FlowStalled"},
	},
	"no-broker":   {spec: "queue: {type: Local}", fires: []string{"SourceFailing"}},
	"volatile":    {spec: memory, jobs: 3, before: true, fires: []string{"JobsLost"}},
	"no-database": {spec: "queue: {type: PostgreSQL, postgreSQL: {connectionSecretRef: {name: db}}}", fires: []string{"ProducerDown"}},
}

const manifest = `---
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: %[1]s, namespace: shop}
spec: {%[2]s}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: %[1]s, namespace: shop}
spec:
  flows: [%[1]s]
  replicas: %[3]d
  concurrency: 1
  handler: {%[4]s}
  template: {spec: {containers: [{name: app, image: app, command: [%[5]q], env: [{name: %[6]s, value: %[7]q}]}]}}
`

const sourceManifest = `---
apiVersion: workpulling.dev/v1alpha1
kind: JobSource
metadata: {name: inbox, namespace: shop}
spec: {flow: no-broker, jetStream: {url: "nats://%s", stream: ORDERS}}
`

// scrapeConfig is that of docs/operate/monitoring.md, at the test's pace.
const scrapeConfig = `
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [rules.yaml]
scrape_configs:
  - job_name: workpulling-producer
    static_configs: [{targets: [%q]}]
`

func TestPrometheusScrapesLoadedFlows(t *testing.T) {
	dir := testkit.SocketDir(t)
	program, intake := filepath.Join(dir, "workpulling"), testkit.FreeAddress(t)
	if output, err := exec.CommandContext(t.Context(), "go", "build", "-C", root, "-o", program, "./cmd/workpulling").CombinedOutput(); err != nil {
		t.Fatalf("building workpulling: %v\n%s", err, output)
	}
	run := func(before bool) (kill func()) {
		kill = start(t, dir, program, "run", "--quiet", "--listen", intake, "--intake-token=none",
			"-f", write(t, dir, "flows.yaml", manifests(t, before)),
			"--dsn", "no-database=file:"+write(t, dir, "dsn", "user=nobody host="+dir)) // no server listens there
		for _, name := range slices.Sorted(maps.Keys(flows)) {
			for i := 0; flows[name].before == before && i < flows[name].jobs; i++ {
				eventually(t, "a job of "+name+" is stored", func() bool { return submit(t, intake, name, i) })
			}
		}
		return kill
	}
	run(true)()

	writeRules(t, dir, append(shortened(t, rules(t, "jobs.yaml")), rules(t, "certificates.yaml")...))
	p := &prometheus{t: t, address: testkit.FreeAddress(t), fired: map[string]bool{}}
	start(t, dir, "prometheus", "--web.listen-address", p.address, "--storage.tsdb.path", filepath.Join(dir, "tsdb"),
		"--config.file", write(t, dir, "prometheus.yaml", fmt.Sprintf(scrapeConfig, intake)))
	eventually(t, "the killed run is reported", func() bool { return p.pollAlerts()["/ WorkpullingProducerDown"] })

	run(false)
	var wanted []string
	for name, f := range flows {
		for _, alert := range f.fires {
			wanted = append(wanted, "shop/"+name+" Workpulling"+alert)
		}
	}
	for _, r := range rules(t, "jobs.yaml") {
		if !slices.Contains(needBroker, r.Alert) && !slices.ContainsFunc(wanted, func(w string) bool { return strings.HasSuffix(w, r.Alert) }) {
			t.Errorf("no flow provokes %s", r.Alert)
		}
	}
	// BacklogOld takes longest, so the quiet flows have had the time to cause any alert by the end.
	load := 0
	eventually(t, fmt.Sprint("these alerts fire: ", wanted), func() bool {
		load++
		submit(t, intake, "healthy", load)
		fired := p.pollAlerts()
		return !slices.ContainsFunc(wanted, func(w string) bool { return !fired[w] })
	})
	for alert := range p.fired {
		subject, name, _ := strings.Cut(alert, " ")
		if f, found := flows[strings.TrimPrefix(subject, "shop/")]; found && f.fires == nil || strings.Contains(name, "Certificate") {
			t.Errorf("false alert: %s", alert)
		}
	}

	queries := dashboardQueries(t, "shop", ".*")
	for _, r := range slices.DeleteFunc(rules(t, "*.yaml"), func(r rule) bool { return slices.Contains(needBroker, r.Alert) }) {
		for _, selector := range selectors(t, r.Expr) {
			if selector.OriginalOffset == 0 && !strings.HasPrefix(selector.Name, "workpulling_operator_") { // a run has no operator
				queries = append(queries, selector.String())
			}
		}
	}
	for _, query := range queries {
		eventually(t, query+" returns data", func() bool { return p.hasData(query) })
	}
	t.Logf("%d queries returned data", len(queries))
}

// manifests returns the flows and pools. In the earlier run, no flow is suspended yet.
func manifests(t *testing.T, before bool) string {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	receiver := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(receiver.Close)
	var text strings.Builder
	for name, f := range flows {
		f.spec = strings.Replace(f.spec, "http://RECEIVER", receiver.URL, 1)
		if before {
			f.spec, f.app = strings.TrimSuffix(f.spec, suspend), ""
		}
		if f.handler == "" {
			f.handler = shortTimeout
		}
		fmt.Fprintf(&text, manifest, name, f.spec, min(len(f.app), 1), f.handler, self, asApp, f.app)
	}
	fmt.Fprintf(&text, sourceManifest, receiver.Listener.Addr()) // it does not speak NATS
	return text.String()
}

// shortened returns the rules with a second for each minute: in for, ranges, offsets and the limit of
// the backlog's age.
func shortened(t *testing.T, list []rule) []rule {
	t.Helper()
	durations := regexp.MustCompile(`\b\d+[mh]\b`)
	shorten := func(text string) string {
		d, err := time.ParseDuration(text)
		must(t, err)
		return fmt.Sprintf("%ds", d/time.Minute)
	}
	for i, r := range list {
		list[i].For = shorten(r.For)
		list[i].Expr = strings.ReplaceAll(durations.ReplaceAllStringFunc(r.Expr, shorten), "> 1800", "> 30")
	}
	return list
}

// prometheus is a client of the test's server.
type prometheus struct {
	t       *testing.T
	address string
	// fired holds "namespace/flow alert" of every alert that was seen firing.
	fired map[string]bool
}

// get decodes a response of the API, and reports whether there was one.
func (p *prometheus) get(path string, into any) bool {
	request, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, "http://"+p.address+"/api/v1/"+path, http.NoBody)
	must(p.t, err)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK && json.NewDecoder(response.Body).Decode(into) == nil
}

// pollAlerts adds the firing alerts to fired, and returns that.
func (p *prometheus) pollAlerts() map[string]bool {
	var response struct {
		Data struct {
			Alerts []struct {
				State               string
				Labels, Annotations map[string]string
			}
		}
	}
	p.get("alerts", &response)
	for _, a := range response.Data.Alerts {
		key := a.Labels["namespace"] + "/" + a.Labels["flow"] + " " + a.Labels["alertname"]
		if a.State != "firing" || p.fired[key] {
			continue
		}
		p.fired[key] = true
		text := a.Annotations["summary"] + " " + a.Annotations["description"]
		p.t.Logf("%s: %s", key, text)
		if strings.Contains(text, "<") { // as in "<no value>" and "<error expanding template…>"
			p.t.Errorf("the annotations of %s were not expanded", key)
		}
	}
	return p.fired
}

// hasData reports whether a query returns a number.
func (p *prometheus) hasData(query string) bool {
	var response struct {
		Data struct {
			Result []struct{ Value [2]json.RawMessage }
		}
	}
	p.get("query?query="+url.QueryEscape(query), &response)
	for _, sample := range response.Data.Result {
		if string(sample.Value[1]) != `"NaN"` {
			return true
		}
	}
	return false
}

// submit reports whether a job was stored.
func submit(t *testing.T, address, flow string, key int) bool {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/v1/flows/"+flow+"/jobs", strings.NewReader("payload"))
	must(t, err)
	request.Header.Set("Idempotency-Key", strconv.Itoa(key))
	if flow == "ordered" {
		request.Header.Set("Workpulling-Key", "tenant")
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err == nil && response.StatusCode < http.StatusMultipleChoices
}

// start starts a program in dir. It is killed by kill, or when the test ends.
func start(t *testing.T, dir, program string, arguments ...string) (kill func()) {
	t.Helper()
	command := exec.Command(program, arguments...)
	command.Dir = dir
	return testkit.Spawn(t, command).Kill
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	if !testkit.Await(t.Context(), 3*time.Minute, 200*time.Millisecond, holds) {
		t.Fatalf("timed out waiting until %s", what)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
