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
	"slices"
	"strings"
	"time"
)

// The shape of the slow-start scenario. It has few pods, because all seeds share the machine.
const (
	slowSeeds, slowJobs, slowMaxPods = 3, 24, 3
	slowArrivals, slowLongest        = 2 * time.Minute, 15 * time.Second
	loadSeconds, targetWaitSeconds   = 30, 60
	// defaultDelaySeconds is the default of both scaleDownDelaySeconds and an HPA's window.
	defaultDelaySeconds = 300
)

// slowStartSystems returns two pools and a Deployment for each seed.
func slowStartSystems(o options) (systems []system) {
	scaled := func(seconds float64) int { return int(math.Ceil(seconds * o.scale)) }
	for i := range uint64(slowSeeds) {
		seed := o.seed + i
		for _, s := range []system{
			{Name: "delay", Title: "WorkerPool, defaults", Kind: kindPool, Mode: "http"},
			{Name: "target", Title: "WorkerPool, wait target", Kind: kindPool, Mode: "http", TargetSeconds: scaled(targetWaitSeconds)},
			{Name: "hpa", Title: "Deployment, HPA", APIVersion: "apps/v1", Kind: kindDeployment, Mode: "consume", HPA: true},
		} {
			s.Name, s.Title = fmt.Sprintf("%s-%d", s.Name, seed), fmt.Sprintf("Seed %d: %s", seed, s.Title)
			s.Trace, s.PodLimit = newSlowTrace(seed, o.scale), slowMaxPods
			s.LoadSeconds, s.DelaySeconds = scaled(loadSeconds), scaled(defaultDelaySeconds)
			systems = append(systems, s)
		}
	}
	return systems
}

// newSlowTrace returns jobs that arrive at random, the first at 0. Every seed has the same lengths.
func newSlowTrace(seed uint64, scale float64) *trace {
	random := rand.New(rand.NewPCG(seed, 0))
	arrivals := make([]time.Duration, slowJobs)
	for i := range slowJobs - 1 {
		arrivals[i] = time.Duration(random.Float64() * float64(slowArrivals) * scale)
	}
	slices.Sort(arrivals)
	var t trace
	for id, rank := range random.Perm(slowJobs) {
		length := float64(shortest) * math.Pow(float64(slowLongest/shortest), float64(rank)/(slowJobs-1))
		t.Jobs = append(t.Jobs, job{ID: id, Arrival: arrivals[id], Length: time.Duration(length * scale)})
	}
	return &t
}

// slowStartTable returns the measured figures, and beside those of a pool the simulated ones.
func (r *record) slowStartTable(ctx context.Context, o options) (string, error) {
	var text strings.Builder
	text.WriteString(r.Provenance)
	t := r.Systems[0].System.Trace
	fmt.Fprintf(&text, "Every system completed all %d jobs, which are %.0f seconds of work.\n\n", len(t.Jobs), t.work().Seconds())
	text.WriteString("| System | Start | Pod seconds | Simulated | Wait p50 | Simulated | Wait p95 | Simulated |\n|---|--:|--:|--:|--:|--:|--:|--:|\n")
	for _, h := range r.Systems {
		f, err := r.account(h)
		if err != nil {
			return "", err
		}
		// The slower starts may include time in which a ready worker had no job.
		start := h.starts()[0]
		var pods, p50, p95 string
		if h.System.Kind == kindPool {
			s, err := simulate(ctx, o, h.System, start)
			if err != nil {
				return "", fmt.Errorf("simulating %s: %w; -from reports the run again", h.System.Name, err)
			}
			pods = fmt.Sprintf("%.0f (%+.0f %%)", s.PodSeconds, 100*(s.PodSeconds/f.PodTime.Seconds()-1))
			p50, p95 = fmt.Sprintf("%.0f s", s.WaitSeconds.P50), fmt.Sprintf("%.0f s", s.WaitSeconds.P95)
		}
		fmt.Fprintf(&text, "| %s | %.0f s | %.0f | %s | %.0f s | %s | %.0f s | %s |\n", h.System.Title, start.Seconds(),
			f.PodTime.Seconds(), pods, f.WaitP50.Seconds(), p50, f.WaitP95.Seconds(), p95)
	}
	return text.String(), nil
}

// simulation is the output of `workpulling simulate`.
type simulation struct {
	PodSeconds  float64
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
		fmt.Sprintf("--max-replicas=%d", s.PodLimit), fmt.Sprintf("--scale-down-delay=%ds", s.DelaySeconds))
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
