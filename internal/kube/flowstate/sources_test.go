package flowstate

import (
	"strings"
	"testing"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestAFlowThatHasLostItsOutboxWarns(t *testing.T) {
	problems := Flow{Name: "orders"}.Problems(&protocolv1.FlowStats{State: "Running", QueueAvailable: true, LostOutbox: "2027-01-09"})
	if len(problems) != 1 || problems[0].Reason != v1alpha1.ReasonOutboxUnread || !strings.Contains(problems[0].Remedy, "workpulling outbox orders") {
		t.Errorf("the problems are %+v", problems)
	}
}

func TestReadAheadIsBlockedOnlyByJobsThatWorkersCannotFinish(t *testing.T) {
	type jobs = protocolv1.SourceJobs
	for name, c := range map[string]struct {
		jobs     *jobs
		depth    int64
		severity v1alpha1.Severity
		remedy   string
	}{
		"a released producer":   {depth: 9},
		"no limit":              {jobs: &jobs{DeadLetters: 900}, depth: 9},
		"busy at the limit":     {jobs: &jobs{MaxJobs: 50, Unfinished: 45, DeadLetters: 5}, depth: 9},
		"room is left":          {jobs: &jobs{MaxJobs: 50, Unfinished: 6, DeadLetters: 30}, depth: 9},
		"nothing at the broker": {jobs: &jobs{MaxJobs: 50, DeadLetters: 50}},
		"only dead letters":     {&jobs{MaxJobs: 50, DeadLetters: 50}, 9, v1alpha1.SeverityError, "redrive"},
		"mostly dead letters":   {&jobs{MaxJobs: 50, Unfinished: 4, DeadLetters: 45}, 9, v1alpha1.SeverityWarning, "redrive"},
		"blocked jobs":          {&jobs{MaxJobs: 50, Unfinished: 49, HeldBack: 47}, 9, v1alpha1.SeverityWarning, "raise the limit"},
		"a blocked backlog":     {&jobs{BacklogBlocked: true}, 9, v1alpha1.SeverityWarning, "spec.backlog"},
	} {
		got := Flow{Name: "orders"}.ReadAheadBlocked(&protocolv1.SourceStatus{Reason: runtimeconfig.SourceReading, Depth: &c.depth, Jobs: c.jobs})
		if got.Severity != c.severity || !strings.Contains(got.Remedy, c.remedy) {
			t.Errorf("%s: the problem is %+v, want severity %q and %q", name, got, c.severity, c.remedy)
		}
	}
}
