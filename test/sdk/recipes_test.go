//go:build sdk

package sdk

import (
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
	"syscall"
	"testing"
	"time"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/base/shell"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/testpostgres"
)

// recipe is a project of init --tasks, with the files of one section of docs/guides/recipes.md.
type recipe struct {
	*reader
	// commands has the lines of the section's shell blocks, and then those of the introduction.
	commands   []string
	transcript string
}

func newRecipe(t *testing.T, heading string) *recipe {
	t.Helper()
	r := &recipe{reader: &reader{WithT: NewWithT(t), t: t, dir: t.TempDir(), environment: os.Environ()}}
	r.enter("workpulling init shop --tasks")
	r.enter("cd shop")

	page := r.read("docs/guides/recipes.md", "")
	introduction, _, _ := strings.Cut(page, "\n## ")
	_, section, found := strings.Cut(page, "\n## "+heading+"\n")
	r.Expect(found).To(BeTrue(), "the page has no heading %q", heading)
	section, _, _ = strings.Cut(section, "\n## ")

	for _, block := range codeBlock.FindAllStringSubmatch(section+introduction, -1) {
		language, code := block[1], block[2]
		firstLine, _, _ := strings.Cut(code, "\n")
		switch {
		case language == "sh":
			r.commands = append(r.commands, strings.Split(strings.TrimSpace(code), "\n")...)
		case language == "console":
			r.transcript += code
		case firstLine == "# add to app.py":
			r.add(strings.TrimPrefix(code, "# add to "))
		default:
			r.save(code)
		}
	}
	return r
}

// command returns the first of the page's commands that contains text.
func (r *recipe) command(text string) string {
	for _, command := range r.commands {
		if strings.Contains(command, text) {
			return command
		}
	}
	r.t.Fatalf("the recipe has no command with %q", text)
	return ""
}

func (r *recipe) projectFile(name string) string {
	content, err := os.ReadFile(filepath.Join(r.dir, name))
	r.Expect(err).NotTo(HaveOccurred())
	return string(content)
}

func (r *recipe) python(program string) string {
	return r.enter("python3 -c " + shell.Quote(program))
}

// useDatabase starts PostgreSQL, and switches to the Python that has psycopg.
func (r *recipe) useDatabase(programs string) {
	server := testpostgres.Start(r.t)
	r.environment = append(r.environment, "DATABASE_URL="+server.URL(server.Database(r.t)), "PATH="+programs+":"+os.Getenv("PATH"))
}

func (r *recipe) query(sql string) string {
	return strings.TrimSpace(r.enter(`psql "$DATABASE_URL" --no-psqlrc -Atc ` + shell.Quote(sql)))
}

// jobs returns a line for each job of a task that is in a state.
func (r *recipe) jobs(task, state string) []string {
	var lines []string
	for line := range strings.Lines(r.enter("workpulling jobs list shop --data workpulling-data --type " + task + " --state " + state)) {
		if slices.Contains(strings.Fields(line), task) {
			lines = append(lines, line)
		}
	}
	return lines
}

func (r *recipe) awaitJobs(task, state string, count int) {
	r.Eventually(r.jobs, testkit.Timeout, 100*time.Millisecond).WithArguments(task, state).Should(HaveLen(count))
}

func TestRecipeFanOut(t *testing.T) {
	t.Parallel()
	r := newRecipe(t, "Fan out with a progress bar")
	r.enter(r.command("workpulling run"))

	address := testkit.FreeAddress(t)
	cmd := exec.Command("bash", "-c", "exec "+r.command("uvicorn")+" --port "+strings.TrimPrefix(address, "127.0.0.1:"))
	cmd.Dir = r.dir
	r.Eventually(testkit.Spawn(t, cmd).Output, testkit.Timeout).Should(ContainSubstring("Uvicorn running"))

	// The client follows a redirect, as a browser does.
	load := func(method, url string) (page, location, refresh string) {
		request, err := http.NewRequestWithContext(t.Context(), method, url, http.NoBody)
		r.Expect(err).NotTo(HaveOccurred())
		response, err := http.DefaultClient.Do(request)
		r.Expect(err).NotTo(HaveOccurred())
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		r.Expect(err).NotTo(HaveOccurred())
		r.Expect(response.StatusCode).To(Equal(http.StatusOK), "%s", body)
		return string(body), response.Request.URL.String(), response.Header.Get("Refresh")
	}
	page, _, _ := load(http.MethodGet, "http://"+address)
	r.Expect(page).To(ContainSubstring(`method="post" action="/albums/7"`))
	page, location, refresh := load(http.MethodPost, "http://"+address+"/albums/7")
	r.Eventually(func() string {
		if refresh != "" {
			page, _, refresh = load(http.MethodGet, location)
		}
		return refresh
	}, testkit.Timeout, 100*time.Millisecond).Should(BeEmpty())
	r.Expect(page).To(Equal(`<progress value="20" max="20"></progress> 0 failed`))

	r.awaitJobs("publish", "succeeded", 1)
	r.awaitLog("album 7 has 20 thumbnails")
	r.Expect(strings.Count(r.run.Output(), "album 7 has")).To(Equal(1))

	r.enter(r.command("list_photos.batch"))
	r.awaitLog("album 8 has 6 thumbnails")
}

func TestRecipesWithPostgreSQL(t *testing.T) {
	t.Parallel()
	// Only these packages include psycopg. make test-sdk also needs them for the SDK's own tests.
	install := exec.Command("../../hack/conda-tool.sh", "../../sdk/conda-packages-newest.txt")
	install.Stderr = t.Output()
	programs, err := install.Output()
	NewWithT(t).Expect(err).NotTo(HaveOccurred())

	for heading, test := range map[string]func(*recipe){
		"Reindex after edits":     testReindex,
		"Submit in a transaction": testTransaction,
	} {
		t.Run(heading, func(t *testing.T) {
			t.Parallel()
			r := newRecipe(t, heading)
			r.useDatabase(strings.TrimSpace(string(programs)))
			test(r)
		})
	}
}

func testReindex(r *recipe) {
	r.enter(r.command("CREATE TABLE"))
	// The index is a pipe, so a run stays in its write until the test opens the other end.
	index := filepath.Join(r.dir, "index-7.txt")
	r.Expect(syscall.Mkfifo(index, 0o600)).To(Succeed())
	r.enter(r.command("workpulling run"))
	sessionsInWrite := func() string {
		return r.query("SELECT count(*) FROM pg_stat_activity WHERE state = 'idle in transaction' AND query LIKE 'SELECT body%'")
	}

	r.python(`from app import edit; edit(7, "old")`)
	r.Eventually(sessionsInWrite, testkit.Timeout, 100*time.Millisecond).Should(Equal("1"))
	r.enter(r.command("import edit"))
	r.awaitJobs("reindex", "blocked", 1)
	r.Expect(sessionsInWrite()).To(Equal("1"))

	// A reader that can also write sees no end of file between two runs.
	pipe, err := os.OpenFile(index, os.O_RDWR, 0)
	r.Expect(err).NotTo(HaveOccurred())
	defer pipe.Close()
	r.Expect(pipe.SetReadDeadline(time.Now().Add(testkit.Timeout))).To(Succeed())
	written := make([]byte, len("oldfinal"))
	r.Expect(io.ReadFull(pipe, written)).To(Equal(len(written)))
	r.Expect(string(written)).To(Equal("oldfinal"))

	// In a run, the number of jobs depends on how fast the edits are.
	r.Expect(r.python(`from app import app, edit
from workpulling.testing import capture
with capture(app) as jobs:
    edit(7, "a")
    edit(7, "b")
    print(len(jobs.submitted))`)).To(Equal("1\n"))
}

func testTransaction(r *recipe) {
	for _, command := range r.commands {
		if command == r.command("place_order") {
			break
		}
		r.enter(command)
	}
	r.Eventually(r.query, testkit.Timeout).WithArguments("SELECT name FROM workpulling_outbox.flows").Should(Equal("shop"))
	r.Expect(r.enter(`python3 -c 'from app import place_order; place_order(16, 0)' 2>&1 || true`)).To(ContainSubstring("CheckViolation"))
	r.enter(r.command("place_order"))

	r.awaitLog("confirming order 17")
	r.Eventually(r.query, testkit.Timeout).WithArguments("SELECT count(*) FROM workpulling_outbox.jobs").Should(Equal("0"))
	r.Expect(r.query("SELECT id FROM orders")).To(Equal("17"))
	// The outbox is empty, so the flow has all the jobs that it will get.
	r.awaitJobs("confirm", "succeeded", 1)
	r.Expect(r.python(`from app import app; print(len(list(app.client.jobs(type="confirm"))))`)).To(Equal("1\n"))
	r.Expect(r.run.Output()).NotTo(ContainSubstring("confirming order 16"))
}

func TestRecipeRateLimit(t *testing.T) {
	t.Parallel()
	var (
		mu    sync.Mutex
		calls []time.Time
	)
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		calls = append(calls, time.Now())
		if len(calls) == 1 {
			w.WriteHeader(http.StatusTooManyRequests)
		}
		_, _ = fmt.Fprint(w, len(request.FormValue("q")))
	}))
	t.Cleanup(api.Close)
	r := newRecipe(t, "Call a rate-limited API")
	r.environment = append(r.environment, "GEOCODER_URL="+api.URL)
	r.enter(r.command("workpulling run") + " --replicas shop=2")
	r.Eventually(r.run.Output, testkit.Timeout).Should(MatchRegexp(`shop: .* 2 of 2 workers ready`))
	r.Expect(r.enter(r.command("import locate"))).To(Equal("['4', '4', '4']\n"))

	// The other tasks finish while the API has a backlog of over eight minutes. Under its limit, they would take as long.
	began := time.Now()
	r.Expect(r.python(`from app import locate, send
batch = locate.batch(["Lima"] * 1000)
print(len(list(send.map(["ana@example.com"] * 1000))), batch.counts().unfinished > 0)`)).To(Equal("1000 True\n"))

	const earlier, measured, interval = 4, 6, 500 * time.Millisecond
	callsOfBacklog := func() []time.Time {
		mu.Lock()
		defer mu.Unlock()
		return calls[earlier:]
	}
	r.Eventually(func() int { return len(callsOfBacklog()) }, testkit.Timeout).Should(BeNumerically(">=", measured))
	// A busy machine can only delay a call, so these bounds hold on any.
	for i, call := range callsOfBacklog() {
		r.Expect(call.Sub(began)).To(BeNumerically(">=", time.Duration(i)*interval), "call %d", i)
	}
}

func TestRecipeDebug(t *testing.T) {
	t.Parallel()
	r := newRecipe(t, "Debug a task")
	r.enter(r.command("workpulling run"))
	r.compare(r.transcript)
	r.Expect(r.enter(`echo 'p "prices:", prices' | python3 debug.py`)).To(ContainSubstring("('prices:', [])"))

	saveAndRestart := func(old, replacement, revision string) {
		r.Expect(r.projectFile("app.py")).To(ContainSubstring(old))
		r.write("app.py", fmt.Sprintf("print(%q)\n", revision)+strings.Replace(r.projectFile("app.py"), old, replacement, 1))
		r.awaitLog("] " + revision)
	}
	saveAndRestart("return sum(", "breakpoint(); return sum(", "with a breakpoint")
	r.Expect(r.enter(`printf 'p "before:", prices\nq\nq\n' | python3 debug.py`)).To(ContainSubstring("(Pdb) ('before:', [])"))
	r.enter(r.command("jobs retry"))
	r.Eventually(r.jobs, testkit.Timeout).WithArguments("average", "retrying").Should(ConsistOf(ContainSubstring("BdbQuit")))

	saveAndRestart("breakpoint(); return sum(", "return 0.0 if not prices else sum(", "with the fix")
	r.Expect(r.jobs("average", "retrying")).To(HaveLen(1), "the back-off goes on")
	r.enter(r.command("jobs retry"))
	r.awaitJobs("average", "succeeded", 1)
}
