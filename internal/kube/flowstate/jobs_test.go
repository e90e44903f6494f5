package flowstate

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/api/v1alpha1"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
)

func TestAFailingJobSaysHowLongItIsRetried(t *testing.T) {
	for _, c := range []struct {
		seconds, failingKeys int64
		want                 string
	}{
		{0, 0, ""},
		{9, 0, " for less than a minute from now"},
		{9, 1, " for less than a minute from now, or longer while failing jobs are slowed"},
		{70, 0, " for about 1 minute from now"},
		{95_000, 0, " for about 26 hours from now"},
		{900_000, 0, " for about 10 days from now"},
	} {
		report := &protocolv1.FlowStats{FailingJob: "j", FailingJobRetrySeconds: c.seconds, Jobs: &protocolv1.JobCounts{FailingKeys: c.failingKeys}}
		want := `a job fails, and the flow has 1 retrying job; job "j" has failed several attempts, and is retried` + c.want
		if got := (Flow{}).failingJob(report).Cause; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWaitsForNamesEachReason(t *testing.T) {
	report := &protocolv1.FlowStats{Jobs: &protocolv1.JobCounts{Waits: []int64{waits.StartTime: 1, waits.KeyBusy: 2, waits.Rate: 3}}}
	const want = "1 job waits for its start time; 2 jobs wait for other jobs of their key; 3 jobs wait for the flow's rate limit"
	if got := WaitsFor(report); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAFailingJobLeadsWithItsTaskItsErrorAndTheCount(t *testing.T) {
	const example = `; job "j" has failed several attempts, and is retried`
	for name, c := range map[string]struct {
		task, reason  string
		retrying      int64
		cause, filter string
	}{
		"a task":    {"send", "no route", 50000, `task "send" fails with "no route", and the flow has 50000 retrying jobs`, " --type 'send'"},
		"no task":   {"", "no route", 1, `a job fails with "no route", and the flow has 1 retrying job`, ""},
		"odd texts": {"a`b", "`rm`\n\x1b[2J", 2, `task "a\x60b" fails with "\x60rm\x60\n\x1b[2J", and the flow has 2 retrying jobs`, " --type TASK"},
		"a long error": {
			"", strings.Repeat("é", 500), 2, `a job fails with "` + strings.Repeat("é", maxQuotedReason) + `", and the flow has 2 retrying jobs`, "",
		},
	} {
		report := &protocolv1.FlowStats{FailingJob: "j", FailingJobType: c.task, FailingJobReason: c.reason, Jobs: &protocolv1.JobCounts{Retrying: c.retrying}}
		filter := " f --state retrying" + c.filter + " -n shop`"
		want := Warning(v1alpha1.ReasonJobFailing, c.cause+example, "find them with `workpulling jobs list"+filter+
			", then remove the cause and make them due with `workpulling jobs retry"+filter+", or cancel them with `workpulling jobs cancel"+filter)
		want.Job = "j"
		want.Action = Action{Verb: VerbList, State: "retrying", Type: c.task}
		if diff := cmp.Diff(want, Flow{Name: "f", Namespace: "shop"}.failingJob(report)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
