package flowstate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/runtime/jobjson"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
)

func TestLimitedTasksSayWhatTheirJobsWaitFor(t *testing.T) {
	report := &protocolv1.FlowStats{LimitedTasks: []*protocolv1.LimitedTask{
		{Name: "book", Concurrency: 1, Per: "account", Running: 2, Waits: []int64{waits.TaskValue: 1}},
		{Name: "locate", Suspended: true, Concurrency: 3, StartsPerSecond: 2, Waits: []int64{waits.TaskSuspended: 5}},
		{Name: "rolled", Concurrency: 1, PerDiffers: true},
	}}
	want := []jobjson.LimitedTask{
		{
			Type: "book", Concurrency: 1, Per: "account", Limits: "1 at a time per account", Running: 2, Waiting: 1,
			WaitsFor: "1 job waits for its task's concurrency limit for the value of its argument",
		},
		{
			Type: "locate", Suspended: true, Concurrency: 3, StartsPerSecond: 2, Limits: "suspended, 3 at a time, 2/s", Waiting: 5,
			WaitsFor: "5 jobs wait for their suspended task to be resumed",
		},
		{Type: "rolled", Concurrency: 1, PerDiffers: true, Limits: "1 at a time in all while the workers' per differ"},
	}
	if diff := cmp.Diff(want, LimitedTasks(report)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestARateIsShownAsItWasDeclared(t *testing.T) {
	for want, rate := range map[string]float64{
		"2/s": 2, "1000000/s": 1e6, "100/m": 100.0 / 60, "1000/h": 1000.0 / 3600, "5/d": 5.0 / 86400, "30/m": 0.5, "3.142/s": 3.14159,
	} {
		if got := describeRate(rate); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestReportsOfOtherReleasesHaveFewerOrMoreReasons(t *testing.T) {
	for reasons, want := range map[waits.Reason]int64{waits.Batch + 1: 0, waits.Reasons: 1, waits.Reasons + 3: 1} {
		counts := Waits(&protocolv1.FlowStats{Jobs: &protocolv1.JobCounts{Waits: slices.Repeat([]int64{1}, int(reasons))}})
		if counts[waits.Batch] != 1 || counts[waits.TaskSuspended] != want {
			t.Errorf("%d reasons are read as %v", reasons, counts)
		}
	}
}

func TestOnlyATasksRunningJobsMakeRoomForItsWaitingOnes(t *testing.T) {
	const many = 1_000_000
	report := &protocolv1.FlowStats{
		Jobs: &protocolv1.JobCounts{Waits: []int64{
			waits.KeyBusy: 10, waits.TaskConcurrency: many, waits.TaskRate: many, waits.TaskSuspended: many,
		}},
		LimitedTasks: []*protocolv1.LimitedTask{
			{Running: 2, Waits: []int64{waits.TaskConcurrency: many}},
			{Running: 3, Waits: []int64{waits.TaskRate: many}},
			{Running: 4, Waits: []int64{waits.TaskSuspended: many}},
		},
	}
	if got := AwaitingAnEnd(report); got != 12 {
		t.Errorf("got %d, want 12", got)
	}
}

func TestSetTaskSuspendedKeepsASetWithinItsBounds(t *testing.T) {
	var full []string
	for n := range v1alpha1.MaxSuspendedTasks {
		full = append(full, fmt.Sprint(n))
	}
	for name, c := range map[string]struct {
		names, want        []string
		task               string
		suspended, refused bool
	}{
		"added":       {names: []string{"a"}, task: "b", suspended: true, want: []string{"a", "b"}},
		"added again": {names: full, task: "0", suspended: true, want: full},
		"removed":     {names: full, task: "0", want: full[1:]},
		"absent":      {names: []string{"a"}, task: "b", want: []string{"a"}},
		"too many":    {names: full, task: "a", suspended: true, refused: true},
		"empty":       {suspended: true, refused: true},
		"not text":    {task: "\xff", suspended: true, refused: true},
		"too long":    {task: strings.Repeat("a", v1alpha1.MaxTaskNameLength+1), suspended: true, refused: true},
	} {
		got, err := SetTaskSuspended(c.names, c.task, c.suspended)
		if diff := cmp.Diff(c.want, got); diff != "" || (err != nil) != c.refused {
			t.Errorf("%s: error %v (-want +got):\n%s", name, err, diff)
		}
	}
}
