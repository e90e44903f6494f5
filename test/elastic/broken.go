package main

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// The shape of the broken-worker scenario: one batch of equal jobs, for a few pods.
const (
	brokenJobs, brokenMaxPods = 90, 3
	brokenJobLength           = 4 * time.Second
	// defaultAttempts is the default of both a flow's maxAttempts and RabbitMQ 4's delivery limit.
	defaultAttempts = 20
)

// brokenWorkerSystems returns a pool, and the tuned Deployment with and without a limit on attempts.
func brokenWorkerSystems(o options) []system {
	var batch trace
	for id := range int(math.Ceil(brokenJobs * o.scale)) {
		batch.Jobs = append(batch.Jobs, job{ID: id, Length: brokenJobLength})
	}
	pool, limited, unlimited := autoscalingPool, tunedDeployment, tunedDeployment
	limited.Name, limited.Title, limited.MaxAttempts = "limited", fmt.Sprintf("%s, %d attempts", limited.Title, defaultAttempts), defaultAttempts
	unlimited.Title += ", no limit on attempts"
	systems := []system{pool, limited, unlimited}
	for i := range systems {
		systems[i].Trace, systems[i].PodLimit, systems[i].BreakFirstWorker = &batch, brokenMaxPods, true
	}
	return systems
}

// isBroken reports whether a pod fails its jobs. The broken pod is the one that started the first job.
func (h *history) isBroken(pod string) bool {
	return h.System.BreakFirstWorker && h.Executions[0].Pod == pod
}

func (r *record) brokenWorkerTable() (string, error) {
	var text strings.Builder
	text.WriteString(r.Provenance)
	t := r.Systems[0].System.Trace
	fmt.Fprintf(&text, "Each system received %d good jobs, which are %.0f seconds of work.\n\n", len(t.Jobs), t.work().Seconds())
	text.WriteString("| System | Dead letters | Failed executions | Broken pod removed after | Last job ended after | Pod seconds |\n|---|--:|--:|--:|--:|--:|\n")
	for _, h := range r.Systems {
		f, err := r.account(h)
		if err != nil {
			return "", err
		}
		var lastEnd time.Duration
		for _, e := range h.Executions {
			lastEnd = max(lastEnd, e.End)
		}
		removed := "Never"
		if at := h.Pods[h.Executions[0].Pod].Terminating; at < lastEnd {
			removed = fmt.Sprintf("%.0f s", at.Seconds())
		}
		fmt.Fprintf(&text, "| %s | %d | %d | %s | %.0f s | %.0f |\n", h.System.Title, len(h.DeadLetters), f.Repeated, removed, lastEnd.Seconds(), f.PodTime.Seconds())
	}
	return text.String(), nil
}
