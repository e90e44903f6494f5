package client

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func problemsOfFailingKey(key, failingTask string) []flowstate.Problem {
	o := healthy()
	o.reports(&protocolv1.FlowStats{
		Jobs: &protocolv1.JobCounts{FailingKeys: 1}, TroubledKeys: &protocolv1.TroubledKeys{Failing: key}, KeyFailure: "the handler answered 500",
		FailingJob: "a", FailingJobType: failingTask,
	})
	return o.report.Problems
}

func TestAFailingTaskHasOneWarning(t *testing.T) {
	flow := ForDataDirectory(t.TempDir()).Flow("f")
	for key, want := range map[string][]string{"send": {"JobFailing"}, "acme": {"KeysFailing", "JobFailing"}} {
		var got []string
		for _, p := range flow.explainFailingKey(t.Context(), problemsOfFailingKey(key, "send")) {
			got = append(got, p.Reason)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("key %s (-want +got):\n%s", key, diff)
		}
	}
}

func TestAFailingKeyShowsTheExceptionAndTheTask(t *testing.T) {
	const slowed = " keep failing, and get only part of the slots until one succeeds: "
	for _, c := range []struct{ key, reason, want string }{
		{"send", "the handler answered 500; response: KeyError: `a`", `the jobs of task "send"` + slowed + `"the handler answered 500; response: KeyError: \x60a\x60"`},
		{"acme", "the worker was lost", `the jobs of key "acme"` + slowed + "the handler answered 500"},
	} {
		job := Job{Key: c.key, Type: "send", LastFailure: Failure{Reason: c.reason}}
		if got := withFailureOf(job, problemsOfFailingKey(c.key, "")[0].Cause); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
