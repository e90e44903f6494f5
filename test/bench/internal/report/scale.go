package report

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/docgen"
	"github.com/workpulling/workpulling/test/bench/internal/trial"
)

// Scale is what one invocation found out about backlogs and time.
type Scale struct {
	Command  string
	Machine  Machine
	Backlogs []BacklogResult
	Soaks    []SoakResult
}

// BacklogResult is a trial over a backlog.
type BacklogResult struct {
	System  string
	Backlog int
	Figures trial.BacklogFigures
}

// SoakResult is a soak.
type SoakResult struct {
	System        string
	Rate          int
	Slice, Window time.Duration
	Figures       trial.SoakFigures
}

// Line is the result for somebody who waits.
func (r BacklogResult) Line() string {
	f := r.Figures
	leg := func(l trial.Leg) string {
		return fmt.Sprintf("%.0f jobs/s, %s a job, %s", l.JobsPerSecond, CPU.text(float64(l.CPUPerJob)), memoryText(l.Memory[0]))
	}
	return fmt.Sprintf("fill %s; steady %s; drain %s", leg(f.Fill), leg(f.Steady), leg(f.Drain))
}

// SliceLine is a part of a soak for somebody who waits.
func SliceLine(s trial.Slice) string {
	parts := []string{fmt.Sprintf("%d jobs, %s a job", s.Jobs, CPU.text(float64(s.CPUPerJob)))}
	for _, m := range s.Memory {
		parts = append(parts, m.Process+" "+memoryText(m))
	}
	return strings.Join(parts, "; ")
}

func memoryText(m trial.Memory) string {
	return fmt.Sprintf("%s own + %s mapped", mebibytes(m.Own), mebibytes(m.Mapped))
}

func mebibytes(n uint64) string { return docgen.Rounded(float64(n)/(1<<20)) + " MiB" }

// Backlog returns the backlog section of the performance page, or "" if no backlog was measured.
func (d Scale) Backlog() string {
	if len(d.Backlogs) == 0 {
		return ""
	}
	var rows [][]string
	for _, r := range d.Backlogs {
		for _, p := range []struct {
			name string
			leg  trial.Leg
		}{{"fill", r.Figures.Fill}, {"steady", r.Figures.Steady}, {"drain", r.Figures.Drain}} {
			rows = append(rows, []string{
				r.System, docgen.Number(r.Backlog), p.name, docgen.Rounded(p.leg.JobsPerSecond),
				CPU.text(float64(p.leg.CPUPerJob)), mebibytes(p.leg.Memory[0].Own),
			})
		}
	}
	out := new(strings.Builder)
	out.WriteString(d.Machine.provenance(d.Command))
	table(out, "Memory is the producer's heap and stacks at the end of the phase.",
		[]string{"System", "Backlog", "Phase", "Jobs/s", "CPU per job", "Memory"}, rows)
	return out.String()
}

// Soak returns the soak section of the performance page, or "" if no soak ran.
func (d Scale) Soak() string {
	if len(d.Soaks) == 0 {
		return ""
	}
	out := new(strings.Builder)
	out.WriteString(d.Machine.provenance(d.Command))
	for _, r := range d.Soaks {
		var rows [][]string
		for _, f := range r.Figures.Flatness {
			verdict := "flat"
			if !f.Flat() {
				verdict = "NOT flat"
			}
			rows = append(rows, []string{f.Process, mebibytes(f.Second), mebibytes(f.Last), verdict})
		}
		table(out, fmt.Sprintf("%s handled %s jobs at %s per second, with a deduplication window of %s. Median resident memory:",
			r.System, docgen.Number(r.Figures.Jobs), docgen.Number(r.Rate), r.Window),
			[]string{"Process", "Second third", "Last third", "Verdict"}, rows)
	}
	return out.String()
}

// Timeline returns a table of each soak's parts. It is too long for the page.
func (d Scale) Timeline() string {
	out := new(strings.Builder)
	for _, r := range d.Soaks {
		header := []string{"Part", "Jobs", "p50", "p99", "CPU per job"}
		for _, f := range r.Figures.Flatness {
			header = append(header, f.Process+", own", "mapped")
		}
		var rows [][]string
		for i, s := range r.Figures.Slices {
			row := []string{strconv.Itoa(i + 1), docgen.Number(s.Jobs), P50.text(float64(s.P50)), P99.text(float64(s.P99)), CPU.text(float64(s.CPUPerJob))}
			for _, m := range s.Memory {
				row = append(row, mebibytes(m.Own), mebibytes(m.Mapped))
			}
			rows = append(rows, row)
		}
		table(out, fmt.Sprintf("%s in parts of %s:", r.System, r.Slice), header, rows)
	}
	return out.String()
}
