package sizing

import (
	"flag"
	"fmt"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
)

var (
	// The flag is not called -trace, because go test would take that one and overwrite the file.
	traceFile = flag.String("jobs", "", "a further trace for BenchmarkAgainstHPA: a header, then arrival,duration in order")
	plotFile  = flag.String("plot", "", "where BenchmarkAgainstHPA writes its SVG")
	traceSeed = flag.Uint64("seed", 3, "the seed of BenchmarkAgainstHPA's traces")

	starts = []time.Duration{5 * time.Second, 30 * time.Second, 2 * time.Minute}
	// targetFactors are multiples of the start time.
	targetFactors = []float64{2, 4, 10}
)

// comparison has the results for one trace and start time. ours has a point for each target factor.
type comparison struct {
	name      string
	start     time.Duration
	hpa, ours []point
}

func compare(tb testing.TB, name string, jobs []Job, start time.Duration, step float64) comparison {
	c := comparison{name: name, start: start, hpa: hpaFrontier(jobs, start, step)}
	for _, factor := range targetFactors {
		c.ours = append(c.ours, pointOf(simulate(tb, jobs, withTarget(duration(factor*start.Seconds())), start)))
	}
	return c
}

// ratios relates the wait to the target, and the cost to that of the cheapest HPA. The HPA may use
// the whole target, or the planner's wait if that is longer.
func (c comparison) ratios(i int) (wait, cost float64, missed bool) {
	target, p := targetFactors[i]*c.start.Seconds(), c.ours[i]
	wait, cost = p.Wait/target, p.Cost/cheapest(c.hpa, max(target, p.Wait))
	return wait, cost, wait > 1.25 || cost > 1.1
}

func withTarget(target time.Duration) Settings {
	return Settings{Max: 10000, Concurrency: 1, ScaleDownDelay: 5 * time.Minute, TargetWait: target}
}

func simulate(tb testing.TB, jobs []Job, s Settings, start time.Duration) Result {
	r, err := Simulate(tb.Context(), jobs, s, start)
	if err != nil {
		tb.Fatal(err)
	}
	return r
}

func TestTargetsAreMetAtTheCostOfTheBestHPA(t *testing.T) {
	testkit.Long(t)
	// Each start can be a node and a model download, so the starts for a hundred jobs have a bound too.
	maxStarts := map[string][]float64{"steady": {17, 6, 2}, "daily": {16, 6, 3}, "bursts": {74, 51, 25}, "heavy tail": {18, 8, 3}}
	for _, s := range shapes[:4] {
		c := compare(t, s.name, s.generate(7, 60), 30*time.Second, 2)
		for i, factor := range targetFactors {
			if wait, cost, missed := c.ratios(i); missed || cost == 0 {
				t.Errorf("%s, target %g s: p95 is %.2f of the target at %.2f of the HPA's cost", s.name, factor*c.start.Seconds(), wait, cost)
			}
			if starts := c.ours[i].Starts; starts > maxStarts[s.name][i] {
				t.Errorf("%s, target %g s: %.0f starts for a hundred jobs", s.name, factor*c.start.Seconds(), starts)
			}
		}
	}
}

// Long jobs fill the slots now and then, and no job ends. That must not start a worker for each short one.
func TestAFewLongJobsStartFewWorkers(t *testing.T) {
	testkit.Long(t)
	const maxCost = 1.15 // no HPA costs less than 1
	for _, c := range []struct{ share, long, maxStarts float64 }{
		{0.0002, 3600, 0.05}, {0.001, 3600, 0.25}, {0.01, 600, 0.8}, {0.1, 3600, 13}, {0.5, 600, 12},
	} {
		jobs := mix(7, c.share, c.long)
		got := pointOf(simulate(t, jobs, withTarget(8*time.Minute), 2*time.Minute))
		if got.Wait > 480 || got.Cost > maxCost || got.Starts > c.maxStarts {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

// BenchmarkAgainstHPA prints test/results/sizing.csv. The cost is empty if no HPA setting achieves the wait.
func BenchmarkAgainstHPA(b *testing.B) {
	if *plotFile == "" {
		b.Skip("it takes minutes; run make bench-sizing")
	}
	var plotted []comparison
	strictMisses := 0
	fmt.Println("trace,start_seconds,target_seconds,p95_percent_of_target,cost_percent_of_hpa,pods_started_per_1000_jobs")
	printRows := func(name string, jobs []Job, step float64, plot bool) {
		for _, start := range starts {
			c := compare(b, name, jobs, start, step)
			for i, factor := range targetFactors {
				target := factor * start.Seconds()
				wait, cost, _ := c.ratios(i)
				costPercent := ""
				if cost > 0 {
					costPercent = fmt.Sprintf("%.0f", 100*cost)
				}
				fmt.Printf("%q,%g,%g,%.0f,%s,%.0f\n", name, start.Seconds(), target, 100*wait, costPercent, 10*c.ours[i].Starts)
				if c.ours[i].Cost > 1.1*cheapest(c.hpa, 1.25*target) {
					strictMisses++
				}
			}
			if plot {
				plotted = append(plotted, c)
			}
		}
	}
	if *traceFile != "" {
		printRows("recorded", recordedTrace(b), 1.3, true)
	}
	for i, s := range shapes {
		for _, length := range []float64{3, 20, 300} {
			printRows(fmt.Sprintf("%s, %g s", s.name, length), s.generate(*traceSeed, length), 1.3, i < 4 && length == 20)
		}
	}
	for _, long := range []float64{600, 3600} {
		for _, share := range []float64{0.0002, 0.001, 0.01, 0.1, 0.5} {
			printRows(fmt.Sprintf("%g %% of %g s", 100*share, long), mix(*traceSeed, share, long), 2, false)
		}
	}
	b.Log("Rows over 110 % of an HPA that may wait 1.25 times the target:", strictMisses)
	if err := os.WriteFile(*plotFile, []byte(plot(plotted)), 0o600); err != nil {
		b.Fatal(err)
	}
}

func recordedTrace(b *testing.B) []Job {
	b.Helper()
	text, err := os.ReadFile(*traceFile)
	if err != nil {
		b.Fatal(err)
	}
	lines := strings.Fields(string(text))[1:]
	jobs := make([]Job, len(lines))
	for i, line := range lines {
		if _, err := fmt.Sscanf(line, "%f,%f", &jobs[i].Arrival, &jobs[i].Duration); err != nil {
			b.Fatalf("line %d: %v", i+2, err)
		}
	}
	return jobs
}

// plot draws cost against wait, with a panel for each comparison.
func plot(all []comparison) string {
	const width, height, left, top = 240.0, 120.0, 50.0, 55.0
	var svg strings.Builder
	add := func(format string, args ...any) { fmt.Fprintf(&svg, format+"\n", args...) }
	add(`<svg xmlns="http://www.w3.org/2000/svg" width="900" height="%d" font-family="sans-serif" font-size="12">`, len(all)/len(starts)*(height+top)+35)
	add(`<rect width="100%%" height="100%%" fill="white"/>`)
	add(`<text x="%g" y="20">Pod seconds for each second of work, against p95 wait. Line: the cheapest HPA in hindsight. Dots: targets of 2, 4 and 10 start times.</text>`, left)
	for i, c := range all {
		maxWait, maxCost := 10*c.start.Seconds(), 1+math.Ceil(7.5*(c.ours[0].Cost-1))/5
		x := func(wait float64) float64 { return width * min(wait/maxWait, 1) }
		y := func(cost float64) float64 { return height * max(maxCost-cost, 0) / (maxCost - 1) }
		add(`<g transform="translate(%g %g)">`, left+float64(i%len(starts))*(width+left), top+float64(i/len(starts))*(height+top))
		add(`<text y="-8" font-weight="bold">%s; start %g s</text>`, c.name, c.start.Seconds())
		add(`<path d="M0 0V%gH%g" fill="none" stroke="#bbb"/>`, height, width)
		for _, share := range []float64{0, 0.5, 1} {
			add(`<text x="%g" y="%g" text-anchor="middle">%g s</text>`, share*width, height+16, share*maxWait)
			add(`<text x="-6" y="%g" text-anchor="end">%.1f</text>`, (1-share)*height+4, 1+share*(maxCost-1))
		}
		path := ""
		for _, p := range c.hpa {
			if p.Cost > maxCost || p.Wait > maxWait {
				continue
			}
			if path == "" {
				path = fmt.Sprintf("M%.0f 0", x(p.Wait))
			}
			path += fmt.Sprintf("H%.0fV%.0f", x(p.Wait), y(p.Cost))
		}
		add(`<path d="%sH%g" fill="none" stroke="#555"/>`, path, width)
		for _, p := range c.ours {
			add(`<circle cx="%.0f" cy="%.0f" r="4" fill="#0969da"/>`, x(p.Wait), y(p.Cost))
		}
		add(`</g>`)
	}
	add(`</svg>`)
	return svg.String()
}
