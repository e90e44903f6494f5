package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/test/integration/audit"
)

// record is everything that a run observed. Times count from the start of the trace.
type record struct {
	// Provenance names the command, commit and machine.
	Provenance string
	Scenario   string
	// Trace is that of the systems without one of their own.
	Trace   trace
	End     time.Duration
	Systems []*history
}

// history is what happened to one system.
type history struct {
	System system
	// Submitted counts the jobs that the broker or the intake has stored.
	Submitted  int
	Executions []*execution
	Pods       map[string]*podLife
	// DeadLetters are the jobs that RabbitMQ has given up on.
	DeadLetters []int
	// Writes counts API requests by verb and resource.
	Writes map[string]int
}

// never is the time of what has not happened.
const never = time.Duration(math.MaxInt64)

// execution is one run of a job.
type execution struct {
	Job        int
	Pod        string
	Start, End time.Duration
	Completed  bool
}

// podLife is the life of one worker pod. It ends when all containers have stopped or the pod is gone.
type podLife struct {
	Node                      string
	Created, Terminating, End time.Duration
}

// active reports whether the pod counts against maxPods at a time.
func (p *podLife) active(at time.Duration) bool {
	return p.Created <= at && at < min(p.Terminating, p.End)
}

// figures are one row of the table.
type figures struct {
	Repeated, Evicted, Writes                  int
	Wasted, PodTime, WaitP50, WaitP95, WaitP99 time.Duration
}

// account computes a system's figures. It fails if a job is neither complete nor a dead letter.
func (r *record) account(h *history) (figures, error) {
	var f figures
	useful := map[int]*execution{}
	byEnd := func(a, b *execution) int { return cmp.Compare(a.End, b.End) }
	for _, e := range slices.SortedFunc(slices.Values(h.Executions), byEnd) {
		if e.Completed && useful[e.Job] == nil {
			useful[e.Job] = e
			continue
		}
		f.Repeated++
		f.Wasted += min(e.End, r.End) - e.Start
	}
	var waits []time.Duration
	var lost []int
	for _, j := range cmp.Or(h.System.Trace, &r.Trace).Jobs {
		if e := useful[j.ID]; e != nil {
			waits = append(waits, e.Start-j.Arrival)
		} else if !slices.Contains(h.DeadLetters, j.ID) {
			lost = append(lost, j.ID)
		}
	}
	if len(lost) > 0 {
		return figures{}, fmt.Errorf("%s never completed the jobs %v", h.System.Name, lost)
	}
	slices.Sort(waits)
	f.WaitP50, f.WaitP95, f.WaitP99 = percentile(waits, 50), percentile(waits, 95), percentile(waits, 99)
	for _, p := range h.Pods {
		f.PodTime += max(min(p.End, r.End)-max(p.Created, 0), 0)
		if p.Node == drainedNode && p.active(r.Trace.Drain) {
			f.Evicted++
		}
	}
	for _, n := range h.Writes {
		f.Writes += n
	}
	return f, nil
}

// percentile uses the nearest rank.
func percentile(sorted []time.Duration, percent int) time.Duration {
	return sorted[(len(sorted)*percent+99)/100-1]
}

// unfinished is the number of ready and unacknowledged messages, without the delay of the broker's
// statistics: a consumer acknowledges a message as soon as it has completed it.
func (h *history) unfinished() int {
	completed := map[int]bool{}
	for _, e := range h.Executions {
		if e.Completed {
			completed[e.Job] = true
		}
	}
	return max(h.Submitted-len(completed)-len(h.DeadLetters), 0)
}

// countWrites counts the writes that a system causes: those in its namespace, whoever sends them,
// and the token and access reviews that its pods request. Refused writes count too.
func countWrites(requests []audit.Request, namespace string) map[string]int {
	return audit.Counts(audit.Only(requests, func(r audit.Request) bool {
		return r.Writes() && (r.Object.Namespace == namespace || strings.HasPrefix(r.User.Username, "system:serviceaccount:"+namespace+":"))
	}))
}

// podsAt counts the pods that exist at a time, including starting and terminating ones.
func (h *history) podsAt(at time.Duration) (n int) {
	for _, p := range h.Pods {
		if p.Created <= at && at < p.End {
			n++
		}
	}
	return n
}

// runningAt counts the executions that run at a time.
func (h *history) runningAt(at time.Duration) (n int) {
	for _, e := range h.Executions {
		if e.Start <= at && at < e.End {
			n++
		}
	}
	return n
}
