package pool

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestStartTimeComesFromSoundFirstStarts(t *testing.T) {
	ready := func(uid string, scheduled, ready int64) Worker {
		pod := &corev1.Pod{CreationTimestamp: metav1.Unix(0, 0)}
		pod.Status.Conditions = []corev1.PodCondition{
			{Type: corev1.PodScheduled, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Unix(scheduled, 0)},
			{Type: corev1.PodReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Unix(ready, 0)},
		}
		return Worker{UID: uid, Ready: true, pod: pod}
	}
	starts := func(seconds ...int64) (workers []Worker) {
		for i, s := range seconds {
			workers = append(workers, ready(fmt.Sprint(i), 0, s))
		}
		return workers
	}
	unready := func(status corev1.PodStatus) Worker { return Worker{UID: "a", pod: &corev1.Pod{Status: status}} }
	pending := unready(corev1.PodStatus{Conditions: []corev1.PodCondition{
		{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable},
	}})
	unpulled := unready(corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{
		{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff"}}},
	}})
	crashed, updated := ready("a", 0, 900), ready("a", 0, 200)
	crashed.restarts, updated.Revision = 3, "new"
	for name, tc := range map[string]struct {
		observations [][]Worker
		seconds      float64
	}{
		"a new node":            {[][]Worker{nil, {pending}, {ready("a", 90, 120)}}, 120},
		"pending for an hour":   {[][]Worker{nil, {pending}, {ready("a", 3600, 3630)}}, 30},
		"readiness flaps":       {[][]Worker{nil, {ready("a", 0, 30)}, {unready(corev1.PodStatus{})}, {ready("a", 0, 900)}}, 30},
		"found by a new leader": {[][]Worker{{ready("a", 0, 900)}, {ready("a", 0, 900)}}, 0},
		"a failed pull":         {[][]Worker{nil, {unpulled}, {ready("a", 0, 900)}}, 0},
		"crashes":               {[][]Worker{nil, {crashed}}, 0},
		"a slow clock":          {[][]Worker{nil, {ready("a", 0, -5)}}, 1},
		"an outlier, then zero": {[][]Worker{nil, starts(30, 31, 500), nil}, 31},
		"faster lately":         {[][]Worker{nil, starts(90, 90, 90, 90, 10, 10, 10)}, 10},
		"a new revision":        {[][]Worker{nil, starts(30, 30, 30), {updated}}, 200},
	} {
		var s startTimes
		for _, workers := range tc.observations {
			s.observe(workers, maxNodeStart)
		}
		if diff := cmp.Diff(tc.seconds, s.median().Seconds()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestExecutionTotalsAddThePoolsIncreases(t *testing.T) {
	report := func(session string, n uint64) *protocolv1.FlowStats {
		return &protocolv1.FlowStats{Session: session, Executions: map[string]*protocolv1.Executions{
			"packers": {Count: n, Microseconds: n * 2e6}, "others": {Count: 7 * n},
		}}
	}
	var totals executionTotals
	for _, step := range []struct {
		name    string
		reports flowReports
		want    uint64
	}{
		{"the first reports", flowReports{"a": report("1", 100), "b": {Session: "1"}}, 0},
		{"both flows", flowReports{"a": report("1", 102), "b": report("1", 3)}, 5},
		{"a new session", flowReports{"a": report("1", 103), "b": report("2", 50)}, 6},
		{"a forgotten revision", flowReports{"a": report("1", 10), "b": report("2", 51)}, 7},
		{"a removed flow", flowReports{"a": report("1", 11)}, 8},
	} {
		totals.add("packers", step.reports)
		if totals.count != step.want || totals.seconds != float64(2*step.want) {
			t.Errorf("%s: got %d executions in %v s, want %d of 2 s", step.name, totals.count, totals.seconds, step.want)
		}
	}
}

func TestOnlyUnstartedJobsOfThePoolAreBuffered(t *testing.T) {
	reports := flowReports{
		"a": {Workers: []*protocolv1.BoundWorker{{Pool: "packers", InFlight: 4, Started: 1}, {Pool: "others", InFlight: 9}}},
		"b": {Workers: []*protocolv1.BoundWorker{{Pool: "packers", InFlight: 3, Started: 1, Draining: true}}},
	}
	for held, want := range map[int]int{0: 0, 2: 1, 6: 5, 20: 5} {
		if got := reports.buffered("packers", held, nil); got != want {
			t.Errorf("of %d held slots: got %d, want %d", held, got, want)
		}
	}
}

func TestFailuresTakeTimeButEndNoJob(t *testing.T) {
	var totals executionTotals
	totals.add("p", flowReports{"f": {}})
	totals.add("p", flowReports{"f": {Executions: map[string]*protocolv1.Executions{"p": {Count: 1002, Failed: 1000, Microseconds: 68e6}}}})
	if totals.count != 2 || totals.seconds != 68 {
		t.Errorf("got %d jobs in %v s, want 2 in 68 s", totals.count, totals.seconds)
	}
}
