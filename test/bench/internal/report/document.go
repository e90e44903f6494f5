package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/docgen"
	"github.com/workpulling/workpulling/test/bench/internal/breakdown"
	"github.com/workpulling/workpulling/test/bench/internal/trial"
)

// Document is everything that one invocation found out.
type Document struct {
	Command  string    `json:"command"`
	Machine  Machine   `json:"machine"`
	Results  []Result  `json:"results"`
	Settings []Setting `json:"settings"`
	Ratios   []Ratio   `json:"ratios"`
}

// Setting is how a system was set.
type Setting struct {
	System string `json:"system"`
	Text   string `json:"text"`
}

// minShare is the smallest share of a CPU profile that the document names.
const minShare = 0.10

// Markdown returns all figures and the descriptions of the systems, or "" without results.
func (d Document) Markdown() string {
	out := new(strings.Builder)
	out.WriteString(d.Figures())
	if out.Len() > 0 {
		d.settings(out)
	}
	return out.String()
}

// Summary returns the command, the machine and the ratios, which the performance page shows.
func (d Document) Summary() string {
	if len(d.Results) == 0 {
		return ""
	}
	out := new(strings.Builder)
	out.WriteString(d.Machine.provenance(d.Command))
	d.ratios(out)
	return out.String()
}

// Figures is Markdown without the descriptions of the systems.
func (d Document) Figures() string {
	if len(d.Results) == 0 {
		return ""
	}
	out := new(strings.Builder)
	out.WriteString(d.Summary())
	d.flood(out)
	d.timed(out, trial.Paced, "Latency", "Jobs arrive at a fixed rate. Latency runs from a job's scheduled time to the call of its handler.")
	d.timed(out, trial.Single, "Serial submissions", "One caller waits until each job is stored before it submits the next. Times are those of the call.")
	d.spent(out)
	d.skipped(out)
	return out.String()
}

// table writes an introduction and a table, or nothing if there are no rows.
func table(out *strings.Builder, introduction string, header []string, rows [][]string) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(out, "\n%s\n\n| %s |\n|%s\n", introduction, strings.Join(header, " | "), strings.Repeat("---|", len(header)))
	for _, row := range rows {
		fmt.Fprintf(out, "| %s |\n", strings.Join(row, " | "))
	}
}

func (d Document) ratios(out *strings.Builder) {
	var rows [][]string
	for _, r := range d.Ratios {
		c := r.Comparison
		ours, _, _ := strings.Cut(c.Ours, "/")
		reference, _, _ := strings.Cut(c.Reference, "/")
		rows = append(rows, []string{c.Load, ours + ": " + c.Of.text(r.Ours), reference + ": " + c.Of.text(r.Reference), string(c.Of), docgen.Rounded(r.Ratio)})
	}
	table(out, "A ratio is Workpulling's figure divided by the reference's. Higher is better for jobs/s, lower for latency and CPU.",
		[]string{"Load", "Workpulling", "Reference", "Figure", "Ratio"}, rows)
}

// text is a figure for people.
func (q Quantity) text(figure float64) string {
	switch q {
	case P50, P99:
		return docgen.Rounded(figure/float64(time.Millisecond)) + " ms"
	case CPU:
		return docgen.Rounded(figure/float64(time.Microsecond)) + " µs"
	default:
		return docgen.Rounded(figure)
	}
}

func (d Document) of(mode trial.Mode) (chosen []Result) {
	for _, r := range d.Results {
		if r.Row.Mode == mode && r.Skipped == "" {
			chosen = append(chosen, r)
		}
	}
	return chosen
}

// flood lists the rows with the first row's payload and workers in full. The other rows form a
// grid of jobs per second, with a column for each payload and number of workers.
func (d Document) flood(out *strings.Builder) {
	results := d.of(trial.Flood)
	var rows [][]string
	var systems, shapes []string
	grid := map[[2]string]string{}
	for _, r := range results {
		s := r.Summary
		if r.Row.shape() == results[0].Row.shape() {
			rows = append(rows, r.cells(docgen.Rounded(s.JobsPerSecond), docgen.Rounded(s.Least)+"–"+docgen.Rounded(s.Most), CPU.text(float64(s.CPUPerJob))))
			continue
		}
		if !slices.Contains(systems, r.Row.System) {
			systems = append(systems, r.Row.System)
		}
		if !slices.Contains(shapes, r.Row.shape()) {
			shapes = append(shapes, r.Row.shape())
		}
		grid[[2]string{r.Row.System, r.Row.shape()}] = r.cells(docgen.Rounded(s.JobsPerSecond))[1]
	}
	if len(rows) == 0 {
		return
	}
	table(out, fmt.Sprintf("### Throughput\n\nFull load. Payload: %d B. Workers: %d.", results[0].Row.PayloadBytes, results[0].Row.Workers),
		[]string{"System", "Jobs/s", "Range of the runs", "CPU per job"}, rows)
	rows = nil
	for _, system := range systems {
		row := []string{system}
		for _, s := range shapes {
			row = append(row, grid[[2]string{system, s}])
		}
		rows = append(rows, row)
	}
	table(out, "Jobs per second by payload × workers:", append([]string{"System"}, shapes...), rows)
}

func (d Document) timed(out *strings.Builder, mode trial.Mode, title, about string) {
	var rows [][]string
	for _, r := range d.of(mode) {
		s := r.Summary
		rows = append(rows, r.cells(docgen.Rounded(s.JobsPerSecond), P50.text(float64(s.P50)), P99.text(float64(s.P99)), CPU.text(float64(s.CPUPerJob))))
	}
	table(out, "### "+title+"\n\n"+about, []string{"System", "Jobs/s", "p50", "p99", "CPU per job"}, rows)
}

func (d Document) spent(out *strings.Builder) {
	var rows [][]string
	for _, r := range d.Results {
		if len(r.Shares) > 0 {
			rows = append(rows, []string{r.Row.Key(), breakdown.Text(r.Shares, minShare)})
		}
	}
	table(out, "### CPU profiles\n\nFrom one extra run of each row. They cover all Go processes, including the driver, but no database server.",
		[]string{"Row", "Largest shares"}, rows)
}

// cells is a table row: the system and its figures, or the system and its failure.
func (r Result) cells(figures ...string) []string {
	if !r.Measured() {
		figures = make([]string, len(figures))
		figures[0] = "failed: " + r.why()
	}
	return append([]string{r.Row.System}, figures...)
}

// why is the first line of the first failure.
func (r Result) why() string {
	if len(r.Failures) == 0 {
		return "no run"
	}
	first, _, _ := strings.Cut(r.Failures[0], "\n")
	return strings.ReplaceAll(first, "|", "/")
}

func (d Document) skipped(out *strings.Builder) {
	told := map[string]bool{}
	for _, r := range d.Results {
		if r.Skipped == "" || told[r.Row.System] {
			continue
		}
		if len(told) == 0 {
			fmt.Fprint(out, "\n### Not measured\n\n")
		}
		told[r.Row.System] = true
		fmt.Fprintf(out, "- %s: %s\n", r.Row.System, r.Skipped)
	}
}

func (d Document) settings(out *strings.Builder) {
	fmt.Fprint(out, "\n### Systems\n\n")
	for _, s := range d.Settings {
		fmt.Fprintf(out, "- `%s`: %s.\n", s.System, s.Text)
	}
}
