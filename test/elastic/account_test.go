package main

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/workpulling/workpulling/test/integration/audit"
)

// twoJobs has times in nanoseconds, to keep the tables short.
var twoJobs = &record{End: 100, Trace: trace{Drain: 20, Jobs: []job{{ID: 0, Arrival: 1}, {ID: 1, Arrival: 2}}}}

func TestAccount(t *testing.T) {
	first, second := &execution{Job: 0, Start: 4, End: 9, Completed: true}, &execution{Job: 1, Start: 30, End: 40, Completed: true}
	for name, tc := range map[string]struct {
		history history
		want    figures
	}{
		"a killed execution is wasted, and the wait lasts until the next": {
			history{Executions: []*execution{first, {Job: 1, Start: 5, End: 25}, second}},
			figures{Repeated: 1, Wasted: 20, WaitP50: 3, WaitP95: 28, WaitP99: 28},
		},
		"of two completed executions the later is wasted": {
			history{Executions: []*execution{{Job: 1, Start: 10, End: 45, Completed: true}, first, second}},
			figures{Repeated: 1, Wasted: 35, WaitP50: 3, WaitP95: 28, WaitP99: 28},
		},
		"pods count while they terminate, until the run ends": {
			history{Executions: []*execution{first, second}, Writes: map[string]int{"create pods": 3, "patch pods": 4}, Pods: map[string]*podLife{
				"evicted":     {Node: drainedNode, Created: 10, Terminating: 21, End: 50},
				"terminating": {Node: drainedNode, Created: 0, Terminating: 15, End: 30},
				"left":        {Node: "node-1", Created: 5, Terminating: never, End: never},
			}},
			figures{PodTime: 40 + 30 + 95, Evicted: 1, Writes: 7, WaitP50: 3, WaitP95: 28, WaitP99: 28},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := twoJobs.account(&tc.history)
			if diff := cmp.Diff(tc.want, got); err != nil || diff != "" {
				t.Errorf("account() = %v (-want +got):\n%s", err, diff)
			}
		})
	}
}

func TestLostJobFailsTheReport(t *testing.T) {
	r := *twoJobs
	r.Systems = []*history{{Executions: []*execution{{Job: 0, End: 5, Completed: true}, {Job: 1, End: 5}}}}
	if _, err := r.table(); err == nil || !strings.Contains(err.Error(), "jobs [1]") {
		t.Errorf("table() = %v, want an error that names job 1", err)
	}
}

func TestBrokenWorkerTable(t *testing.T) {
	const s = time.Second
	h := &history{
		System: system{Title: "limited", Trace: &twoJobs.Trace, BreakFirstWorker: true}, Submitted: 2, DeadLetters: []int{0},
		Executions: []*execution{{Job: 0, Pod: "a", End: s}, {Job: 0, Pod: "a", Start: s, End: 2 * s}, {Job: 1, Pod: "b", End: 5 * s, Completed: true}},
		Pods:       map[string]*podLife{"a": {Terminating: 3 * s, End: 4 * s}, "b": {Terminating: 6 * s, End: 6 * s}},
	}
	if !h.isBroken("a") || h.isBroken("b") || h.unfinished() != 0 {
		t.Errorf("broken: a %v, b %v; %d unfinished jobs", h.isBroken("a"), h.isBroken("b"), h.unfinished())
	}
	const want = "| limited | 1 | 2 | 3 s | 5 s | 10 |\n"
	if got, err := (&record{End: 9 * s, Systems: []*history{h}}).brokenWorkerTable(); err != nil || !strings.HasSuffix(got, want) {
		t.Errorf("got %q and the error %v, want the row %q", got, err, want)
	}
}

func TestMissingJobs(t *testing.T) {
	active := &podLife{Terminating: never, End: never}
	running, done := []*execution{{Pod: "a", End: never}}, []*execution{{Pod: "a", End: 1, Completed: true}}
	for name, tc := range map[string]struct {
		history       history
		created, want int
	}{
		"one for each message":         {history{Submitted: 2}, 0, 2},
		"a Job without a pod counts":   {history{Submitted: 2}, 1, 1},
		"a starting pod counts":        {history{Submitted: 2, Pods: map[string]*podLife{"a": active}}, 1, 1},
		"an exiting pod takes nothing": {history{Submitted: 2, Executions: done, Pods: map[string]*podLife{"a": active}}, 1, 1},
		"the limit holds":              {history{Submitted: 50, Executions: running, Pods: map[string]*podLife{"a": active}}, 1, maxPods - 1},
		"a terminating pod is outside the limit": {
			history{Submitted: 50, Executions: running, Pods: map[string]*podLife{"a": {Terminating: 1, End: never}}}, 1, maxPods,
		},
	} {
		if got := tc.history.missingJobs(tc.created, 2); got != tc.want {
			t.Errorf("%s: missingJobs() = %d, want %d", name, got, tc.want)
		}
	}
}

func TestCountWritesAttributesByNamespaceOrAccount(t *testing.T) {
	request := func(verb, resource, namespace, user string) (r audit.Request) {
		r.Verb, r.Object.Resource, r.Object.Namespace, r.User.Username = verb, resource, namespace, user
		return r
	}
	got := countWrites([]audit.Request{
		request("patch", "pods", "pool", "system:node:node-1"),
		request("get", "pods", "pool", "system:node:node-1"),
		request("patch", "pods", "job", "system:node:node-1"),
		request("create", "tokenreviews", "", "system:serviceaccount:pool:producer"),
		request("create", "tokenreviews", "", "system:serviceaccount:pools:producer"),
	}, "pool")
	if diff := cmp.Diff(map[string]int{"patch pods": 1, "create tokenreviews": 1}, got); diff != "" {
		t.Errorf("countWrites() (-want +got):\n%s", diff)
	}
}

func TestRecorderTellsKilledFromCompletedExecutions(t *testing.T) {
	h := &history{}
	r := &recorder{start: time.Now(), histories: map[string]*history{"pool": h}}
	for _, lines := range [][2]string{{"pool a 1\n", "done\n"}, {"pool b 2\n"}, {}} {
		worker, conn := net.Pipe()
		go func() {
			defer worker.Close()
			if lines[0] != "" {
				fmt.Fprint(worker, lines[0])
				_, _ = fmt.Fscanln(worker, new(bool))
				fmt.Fprint(worker, lines[1])
			}
		}()
		r.recordExecution(conn)
	}
	want := []*execution{{Job: 1, Pod: "a", Completed: true}, {Job: 2, Pod: "b"}}
	if diff := cmp.Diff(want, h.Executions, cmpopts.IgnoreFields(execution{}, "Start", "End")); diff != "" {
		t.Errorf("executions (-want +got):\n%s", diff)
	}
}

func TestAStartEndsWithThePodsFirstJob(t *testing.T) {
	h := history{
		Pods:       map[string]*podLife{"a": {Created: 1}, "b": {Created: 7}, "idle": {}},
		Executions: []*execution{{Pod: "a", Start: 6}, {Pod: "b", Start: 9}, {Pod: "a", Start: 20}},
	}
	if diff := cmp.Diff([]time.Duration{2, 5}, h.starts()); diff != "" {
		t.Errorf("starts (-want +got):\n%s", diff)
	}
}
