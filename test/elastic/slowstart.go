package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// The shape of the slow-start scenario.
const (
	slowBursts, slowJobsPerBurst, slowMaxPods = 2, 24, 10
	slowLongest                               = 15 * time.Second
	loadSeconds, targetWaitSeconds            = 30, 60
	// slowPeriod lets every system reach zero, and makes the bursts meet KEDA's 30 s cycle at opposite points.
	slowPeriod = 465 * time.Second
	// The systems take turns, because pods that start together slow each other. KEDA's bursts begin 15
	// and 30 s before it polls. That is its average, since the broker's statistics lag by 5 to 10 s.
	kedaOffset, targetOffset = 15 * time.Second, 105 * time.Second
)

// slowStartSystems returns a pool and a Deployment at their defaults, and a pool with a wait target.
func slowStartSystems(o options) []system {
	scaled := func(seconds float64) int { return int(math.Ceil(seconds * o.scale)) }
	systems := []system{
		{Name: "pool", Title: "WorkerPool, defaults", Kind: kindPool, Mode: "http", DefaultDelay: true},
		{Name: "deployment", Title: "Deployment, KEDA's defaults", Kind: kindDeployment, Mode: "consume", GraceSeconds: 120, KEDA: true},
		{Name: "target", Title: "WorkerPool, wait target", Kind: kindPool, Mode: "http", DefaultDelay: true, TargetSeconds: scaled(targetWaitSeconds)},
	}
	for i, offset := range []time.Duration{0, kedaOffset, targetOffset} {
		systems[i].Trace = newSlowTrace(o.seed, o.scale, offset)
		systems[i].PodLimit = slowMaxPods
		systems[i].LoadSeconds = scaled(loadSeconds)
	}
	return systems
}

// newSlowTrace returns bursts with the same lengths in random order. The first job arrives at offset.
func newSlowTrace(seed uint64, scale float64, offset time.Duration) *trace {
	random := rand.New(rand.NewPCG(seed, 0))
	var t trace
	for burst := range slowBursts {
		for i, rank := range random.Perm(slowJobsPerBurst) {
			arrival := offset + time.Duration(burst)*slowPeriod + time.Duration(i)*burstLength/slowJobsPerBurst
			length := float64(shortest) * math.Pow(float64(slowLongest/shortest), float64(rank)/(slowJobsPerBurst-1))
			t.Jobs = append(t.Jobs, job{ID: len(t.Jobs), Arrival: time.Duration(float64(arrival) * scale), Length: time.Duration(length * scale)})
		}
	}
	return &t
}

// slowStartTable returns the measured figures, and beside those of a pool the simulated ones.
func (r *record) slowStartTable(ctx context.Context, o options) (string, error) {
	var text strings.Builder
	text.WriteString(r.Provenance)
	t := r.Systems[0].System.Trace
	fmt.Fprintf(&text, "Every system completed all %d jobs, which are %.0f seconds of work.\n\n", len(t.Jobs), t.work().Seconds())
	text.WriteString("| System | Start | Pod seconds | Simulated | Wait p50 | Simulated | Wait p95 | Simulated | Pod starts | Simulated |\n")
	text.WriteString("|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n")
	for _, h := range r.Systems {
		f, err := r.account(h)
		if err != nil {
			return "", err
		}
		title := h.System.Title
		if h.podsAt(0) > 0 || h.podsAt(h.System.Trace.Jobs[slowJobsPerBurst].Arrival) > 0 || h.podsAt(r.End) > 0 {
			title += " (not at zero before and after each burst)"
		}
		// The slower starts may include time in which a ready worker had no job.
		start := h.starts()[0]
		var pods, p50, p95, started string
		if h.System.Kind == kindPool {
			s, err := simulate(ctx, o, h.System, start)
			if err != nil {
				return "", fmt.Errorf("simulating %s: %w; -from reports the run again", h.System.Name, err)
			}
			pods = fmt.Sprintf("%.0f (%+.0f %%)", s.PodSeconds, 100*(s.PodSeconds/f.PodTime.Seconds()-1))
			p50, p95 = fmt.Sprintf("%.0f s", s.WaitSeconds.P50), fmt.Sprintf("%.0f s", s.WaitSeconds.P95)
			started = strconv.Itoa(s.PodsStarted)
		}
		fmt.Fprintf(&text, "| %s | %.0f s | %.0f | %s | %.0f s | %s | %.0f s | %s | %d | %s |\n", title, start.Seconds(),
			f.PodTime.Seconds(), pods, f.WaitP50.Seconds(), p50, f.WaitP95.Seconds(), p95, len(h.Pods), started)
	}
	return text.String(), nil
}

// simulation is the output of `workpulling simulate`.
type simulation struct {
	PodSeconds  float64
	PodsStarted int
	WaitSeconds struct{ P50, P95 float64 }
}

// simulate runs the command line on a pool's trace, which it leaves in the run's directory.
func simulate(ctx context.Context, o options, s system, start time.Duration) (result simulation, err error) {
	csv := bytes.NewBufferString("arrival,duration\n")
	for _, j := range s.Trace.Jobs {
		fmt.Fprintf(csv, "%.3f,%.3f\n", j.Arrival.Seconds(), j.Length.Seconds())
	}
	path := filepath.Join(o.dir, s.Name+".csv")
	if err := os.WriteFile(path, csv.Bytes(), 0o644); err != nil {
		return result, err
	}
	cmd := exec.CommandContext(ctx, o.cli, "simulate", "--trace", path, "-o", "json", "--start-time", start.Round(time.Second).String(),
		fmt.Sprintf("--max-replicas=%d", s.PodLimit))
	if s.TargetSeconds > 0 {
		cmd.Args = append(cmd.Args, fmt.Sprintf("--target-wait=%ds", s.TargetSeconds))
	}
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &result)
	}
	return result, err
}
