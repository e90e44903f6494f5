package features

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/runtest"
	"github.com/workpulling/workpulling/internal/testkit/testpostgres"
)

// project is a running project of `init --tasks`, with the client of one interface.
type project struct {
	b         *testing.B
	name      string
	root, dir string
	inputs    []mail
	results   *table
	run       *testkit.Process
	// observer prepares and checks the rows.
	observer *workpulling.Client
	// answer sends a request of the package's protocol, and clientCPU is what the client has used so far.
	answer    func(request []string) string
	clientCPU func() time.Duration
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func startProject(b *testing.B, name string, server *testpostgres.Server, inputs []mail, results *table) *project {
	b.Helper()
	root, err := filepath.Abs("../../..")
	must(b, err)
	dir, err := os.MkdirTemp("", "features") //nolint:usetesting // the path of b.TempDir is too long for a socket
	must(b, err)
	b.Cleanup(func() { _ = os.RemoveAll(dir) })
	p := &project{b: b, name: name, root: root, dir: dir, inputs: inputs, results: results}
	client := p.create()
	must(b, os.WriteFile(filepath.Join(dir, "inputs.jsonl"), jsonLines(b, inputs), 0o600))
	p.startFlow(server.URL(server.Database(b)))
	if name == "CLI" {
		p.useCLI()
	} else {
		p.startClient(client)
	}
	p.ask("fan-out", members) // opens connections and warms the compilers
	return p
}

// create puts the benchmark's program in the place of the one that init has written, and returns the client's command.
func (p *project) create() []string {
	self, err := os.Executable()
	must(p.b, err)
	language, links, client := "go", map[string]string{"app": self}, []string{"./app"}
	switch p.name {
	case "Python":
		language, client = "python", []string{"python3", "app.py"}
		links = map[string]string{"app.py": p.root + "/sdk/bench/features.py"}
		p.b.Setenv("PYTHONPATH", p.root+"/sdk/python/src")
	case "TypeScript":
		language, client = "node", []string{"node", "--import", "tsx", "app.ts"}
		links = map[string]string{"app.ts": p.root + "/sdk/bench/features.ts", "node_modules": p.root + "/sdk/node_modules"}
	case "Go", "CLI":
	default:
		p.b.Fatalf("-only names %q, which is none of Python, TypeScript, Go and CLI", p.name)
	}
	p.cli("init", "shop", "--tasks", "--language", language)
	must(p.b, os.Rename(filepath.Join(p.dir, "shop", "flow.yaml"), filepath.Join(p.dir, "flow.yaml")))
	for link, target := range links {
		must(p.b, os.Symlink(target, filepath.Join(p.dir, link)))
	}
	return append(client, "inputs.jsonl")
}

func (p *project) startFlow(databaseURL string) {
	b := p.b
	db, err := pgx.Connect(b.Context(), databaseURL)
	must(b, err)
	defer db.Close(b.Context())
	_, err = db.Exec(b.Context(), string(p.cli("outbox", "shop", "--sql"))+"; CREATE TABLE orders (address text)")
	must(b, err)
	const secret = "%s\n---\n{apiVersion: v1, kind: Secret, metadata: {name: shop-outbox}, stringData: {url: %q}}"
	must(b, os.WriteFile(filepath.Join(p.dir, "outbox.yaml"), fmt.Appendf(nil, secret, p.cli("outbox", "shop"), databaseURL), 0o600))
	b.Setenv("DATABASE_URL", databaseURL)
	b.Setenv("WORKPULLING_INTAKE_SOCKET", runtest.Socket(filepath.Join(p.dir, "workpulling-data")))
	p.run, err = testkit.StartLogged(p.command("run", "-f", "flow.yaml", "-f", "outbox.yaml", "--listen", "none"), filepath.Join(p.dir, "log"))
	must(b, err)
	b.Cleanup(func() {
		p.run.Kill()
		if b.Failed() {
			b.Log(testkit.Tail(filepath.Join(p.dir, "log")))
		}
	})
	p.observer, err = workpulling.Connect(b.Context(), "shop")
	must(b, err)
	b.Cleanup(func() { _ = p.observer.Close() })
	testkit.EventuallySucceeds(b, func() error { return db.QueryRow(b.Context(), "SELECT FROM workpulling_outbox.flows").Scan() })
	job, err := send.Submit(b.Context(), p.observer, p.inputs[0])
	must(b, err)
	_, err = job.Result(b.Context()) // waits for the worker
	must(b, err)
}

func (p *project) startClient(command []string) {
	cmd := exec.CommandContext(p.b.Context(), command[0], command[1:]...)
	cmd.Dir = p.dir
	cmd.Stderr = os.Stderr
	requests, err := cmd.StdinPipe()
	must(p.b, err)
	output, err := cmd.StdoutPipe()
	must(p.b, err)
	must(p.b, cmd.Start())
	p.b.Cleanup(func() { _ = cmd.Wait() })
	answers := bufio.NewScanner(output)
	p.clientCPU = func() time.Duration { return p.cpuTime(cmd.Process.Pid) }
	p.answer = func(request []string) string {
		if _, err := fmt.Fprintln(requests, strings.Join(request, " ")); err != nil || !answers.Scan() {
			p.b.Fatalf("the client has ended at the request %q", request)
		}
		return answers.Text()
	}
}

// cpuTime reads the CPU clock of a process, because /proc counts only in steps of 10 ms.
func (p *project) cpuTime(pid int) time.Duration {
	const schedulerClock = 2 // see clock_getcpuclockid(3)
	var used unix.Timespec
	must(p.b, unix.ClockGettime(int32(^pid<<3|schedulerClock), &used))
	return time.Duration(used.Nano())
}

func (p *project) ask(request ...any) string {
	return p.answer(strings.Fields(fmt.Sprintln(request...)))
}

// time records the median cost of a request, and returns its answer.
func (p *project) time(row string, times int, isRight func(answer string) bool, request ...any) (answer string) {
	var costs []cost
	for range times {
		client, flow, began := p.clientCPU(), p.cpuTime(p.run.PID()), time.Now()
		if answer = p.ask(request...); answer == "" {
			break
		}
		costs = append(costs, cost{time.Since(began), p.clientCPU() - client, p.cpuTime(p.run.PID()) - flow})
		if !isRight(answer) {
			p.b.Fatalf("%s: the answer %s to %v is wrong", row, answer, request)
		}
	}
	p.results.add(row, p.name, costs...)
	return answer
}

func (p *project) await(task string, want workpulling.JobCounts) {
	testkit.EventuallySucceeds(p.b, func() error {
		got, err := p.observer.Counts(p.b.Context(), task)
		if err == nil && got != want {
			return fmt.Errorf("%s has the counts %+v, want %+v", task, got, want)
		}
		return err
	})
}

func (p *project) firstJob(task string) workpulling.JobStatus {
	page, _, err := p.observer.ListJobs(p.b.Context(), workpulling.JobFilter{Type: task, State: "retrying"})
	must(p.b, err)
	return page[0]
}

func (p *project) countJobs(filter workpulling.JobFilter) int {
	jobs, err := listJobs(p.b.Context(), p.observer, filter)
	must(p.b, err)
	return len(jobs)
}

// addressBytes is the total length of the results of the first jobs.
func (p *project) addressBytes(jobs int) (sum int) {
	for _, m := range p.inputs[:jobs] {
		sum += len(m.To)
	}
	return sum
}
