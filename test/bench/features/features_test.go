package features

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/base/docgen"
	"github.com/workpulling/workpulling/internal/testkit/testpostgres"
	"github.com/workpulling/workpulling/test/bench/internal/report"
)

var (
	only  = flag.String("only", "Python,TypeScript,Go,CLI", "the interfaces to time")
	write = flag.String("write", "", "the results file that receives the table")
)

// The usual sizes. The second run multiplies them by ten.
const (
	members = 1000
	calls   = 200
	failing = members / 10
	backlog = 10_000
)

const (
	// repeats is how often a single call is timed.
	repeats = 9
	// limitedRate is the rate of the task locate, in each program.
	limitedRate = 2
)

// timeFeatures times each row of the table. The later rows list the jobs that the earlier ones have made.
func timeFeatures(p *project, scale int) {
	p.time("Fan-out of 1,000, with final step", 1, exactly(p.addressBytes(members*scale)), "fan-out", members*scale)
	p.time("`map` of 1,000", 1, exactly(members*scale), "map", members*scale)
	p.time("200 unique calls", 1, exactly(calls*scale/10), "unique", calls*scale)
	p.time("200 transactions", 1, exactly(calls*scale), "transactions", calls*scale)

	p.ask("batch", "average", members*scale)
	p.await("average", workpulling.JobCounts{Scheduled: int64(failing * scale), DeadLetters: int64(failing * scale)})
	job := p.firstJob("average")
	p.time("List 100 retrying jobs", 3, exactly(failing*scale), "list", "-", "retrying")
	p.time("Look up one", repeats, exactly(job.Attempts), "look-up", job.ID)
	p.time("Read its input", repeats, exactly(job.PayloadBytes), "input", job.ID)
	must(p.b, os.WriteFile(filepath.Join(p.dir, "repaired"), nil, 0o600))
	p.time("Retry all", 1, exactly(failing*scale), "retry", "average")
	p.await("average", workpulling.JobCounts{DeadLetters: int64(failing * scale)})
	p.time("List 100 dead letters", 3, exactly(failing*scale), "dead-letters")

	began := time.Now()
	batch := p.time("Submit 10,000 rate-limited jobs", 1, func(string) bool { return true }, "batch", "locate", backlog*scale)
	isBacklog := func(answer string) bool {
		return between(backlog*scale-2-int(limitedRate*time.Since(began).Seconds()), backlog*scale)(answer)
	}
	const beside = "Run 1,000 others beside them"
	if p.time(beside, 1, exactly(p.addressBytes(members)), "fan-out", members) == "" {
		p.time(beside, 1, exactly(members), "map", members)
	}
	p.time("Their batch's counts", repeats, exactly(backlog*scale), "progress", batch)
	p.time("`counts(type=…)`", repeats, isBacklog, "count", "locate")
	all := p.countJobs(workpulling.JobFilter{})
	p.time("List all jobs", 1, between(all, all+1), "list", "-", "-") // the flow's schedule may add a job
	p.time("List by type: 1,000", 1, exactly(members*scale), "list", "average", "-")
	p.time("List by state: 10,000", 1, isBacklog, "list", "-", "blocked")
	p.time("`--contains`", 1, exactly(1), "contains", p.inputs[backlog*scale/2].To)
}

func exactly(want int) func(string) bool { return between(want, want) }

func between(low, high int) func(string) bool {
	return func(answer string) bool {
		n, err := strconv.Atoi(answer)
		return err == nil && low <= n && n <= high
	}
}

// randomMails differ in each run, so that nothing can be tuned to them.
func randomMails(count int) []mail {
	letters := []rune("eeettaaooinnsshrdlucmfwyp     ,.ÄéßЖ語\"\n")
	// The task average fails for these. If most of its jobs failed, the flow would slow it down.
	domains := map[int]string{3: "retry.invalid", 8: "reject.invalid"}
	mails := make([]mail, count)
	for i := range mails {
		text := make([]rune, 10+int(150*rand.ExpFloat64()))
		for j := range text {
			text[j] = letters[rand.N(len(letters))]
		}
		mails[i] = mail{To: fmt.Sprintf("%x@%s", rand.Uint64(), cmp.Or(domains[i%10], "example.com")), Text: string(text)}
	}
	return mails
}

func jsonLines(b *testing.B, mails []mail) []byte {
	b.Helper()
	var lines []byte
	for _, m := range mails {
		line, err := json.Marshal(m)
		must(b, err)
		lines = append(append(lines, line...), '\n')
	}
	return lines
}

// cost is what one request has taken.
type cost struct{ wall, clientCPU, flowCPU time.Duration }

// table holds the costs of each row and interface, at both sizes.
type table struct {
	rows  []string
	costs map[[2]string][]cost
}

func (t *table) add(row, name string, costs ...cost) {
	if !slices.Contains(t.rows, row) {
		t.rows = append(t.rows, row)
	}
	if len(costs) > 0 {
		slices.SortFunc(costs, func(a, b cost) int { return cmp.Compare(a.wall, b.wall) })
		median := costs[len(costs)/2]
		cell := [2]string{row, name}
		t.costs[cell] = append(t.costs[cell], median)
		fmt.Printf("%s, %s: %s ms; CPU of the client %s ms, of the flow %s ms\n", name, row, milliseconds(median.wall), milliseconds(median.clientCPU), milliseconds(median.flowCPU))
	}
}

func (t *table) markdown(title string, names []string, figure func(cost) time.Duration) string {
	var out strings.Builder
	fmt.Fprintf(&out, "| %s | %s |\n|---|%s\n", title, strings.Join(names, " | "), strings.Repeat("--:|", len(names)))
	for _, row := range t.rows {
		cells := []string{row}
		for _, name := range names {
			var figures []string
			for _, c := range t.costs[[2]string{row, name}] {
				figures = append(figures, milliseconds(figure(c)))
			}
			cells = append(cells, strings.Join(figures, "/"))
		}
		fmt.Fprintf(&out, "| %s |\n", strings.Join(cells, " | "))
	}
	return out.String()
}

// milliseconds rounds to two significant digits.
func milliseconds(d time.Duration) string {
	rounded, _ := strconv.ParseFloat(fmt.Sprintf("%.2g", d.Seconds()*1000), 64)
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}

func BenchmarkFeatures(b *testing.B) {
	server := testpostgres.Start(b, "fsync=on", "synchronous_commit=on")
	names, inputs := strings.Split(*only, ","), randomMails(10*backlog)
	results := &table{costs: map[[2]string][]cost{}}
	began := report.CPUTimes()
	for _, name := range names {
		for _, scale := range []int{1, 10} {
			passed := b.Run(fmt.Sprintf("%s/%dx", name, scale), func(b *testing.B) {
				timeFeatures(startProject(b, name, server, inputs[:backlog*scale], results), scale)
			})
			if !passed {
				return
			}
		}
	}
	machine := report.ThisMachine(os.TempDir(), began)
	text := fmt.Sprintf("`make bench-features` at commit %s: %s, %d cores, load average %s.\n\n%s", machine.Commit, machine.CPU, machine.Cores, machine.Load,
		results.markdown("Milliseconds", names, func(c cost) time.Duration { return c.wall }))
	fmt.Println(results.markdown("CPU milliseconds of the client", names, func(c cost) time.Duration { return c.clientCPU }))
	fmt.Println(results.markdown("CPU milliseconds of the flow", names, func(c cost) time.Duration { return c.flowCPU }))
	fmt.Println(text)
	if *write != "" {
		must(b, docgen.Replace(*write, "features", text))
	}
}
