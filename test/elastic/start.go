package main

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

// In the start scenario the systems take turns, so that no two pods start together.
const startRounds, startTurn = 5, 4 * time.Second

// startSystems returns systems that start a pod for each job. The first is the baseline.
func startSystems(o options) []system {
	systems := []system{
		{Name: "plain", Title: "Plain pod", Kind: kindJob, Mode: "once"},
		{Name: "http", Title: "Worker, HTTP handler", Kind: kindPool, Mode: "http"},
		{Name: "command", Title: "Worker, command", Kind: kindPool, Mode: "command"},
	}
	for i := range systems {
		var t trace
		for round := range int(math.Ceil(startRounds * o.scale)) {
			t.Jobs = append(t.Jobs, job{ID: round, Arrival: time.Duration(round*len(systems)+i) * startTurn})
		}
		systems[i].Trace = &t
	}
	return systems
}

// starts returns the sorted times from the creation of a pod to the start of its first job.
func (h *history) starts() []time.Duration {
	byPod := map[string]time.Duration{}
	for _, e := range slices.Backward(h.Executions) {
		byPod[e.Pod] = e.Start - h.Pods[e.Pod].Created
	}
	return slices.Sorted(maps.Values(byPod))
}

func (r *record) startTable() (string, error) {
	var text strings.Builder
	text.WriteString(r.Provenance)
	text.WriteString("| Pod | Starts | Fastest | Median | Slowest | Median over a plain pod |\n|---|--:|--:|--:|--:|--:|\n")
	for _, h := range r.Systems {
		if _, err := r.account(h); err != nil {
			return "", err
		}
		starts := h.starts()
		median, plain := percentile(starts, 50), percentile(r.Systems[0].starts(), 50)
		fmt.Fprintf(&text, "| %s | %d | %.1f s | %.1f s | %.1f s | %+.1f s |\n", h.System.Title, len(starts),
			starts[0].Seconds(), median.Seconds(), slices.Max(starts).Seconds(), (median - plain).Seconds())
	}
	return text.String(), nil
}
