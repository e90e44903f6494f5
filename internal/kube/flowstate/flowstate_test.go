package flowstate

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// Every reason leads back to the code that it was made from.
func TestFailureCodeIsTheWayBack(t *testing.T) {
	for reason, f := range failedWrites {
		if got := FailureCode(reason); got != f.code {
			t.Errorf("%s %s: %q, want %q", f.stage, reason, got, f.code)
		}
	}
	if got := FailureCode(v1alpha1.ReasonProtocolViolation); got != runtimeconfig.FailureProtocol {
		t.Errorf("protocol violation: %q", got)
	}
}

func TestFailureReason(t *testing.T) {
	cases := map[failedWrite]string{
		{"Load", ""}: v1alpha1.ReasonLoadFailed, {"Load", "conflict"}: v1alpha1.ReasonLoadFailed, {"Load", "format"}: v1alpha1.ReasonQueueFormatUnsupported,
		{"Store", "fenced"}: v1alpha1.ReasonStoreFenced, {"Store", "conflict"}: v1alpha1.ReasonStoreConflict,
		{"Accept", "fenced"}: v1alpha1.ReasonAcceptFenced, {"Accept", "conflict"}: v1alpha1.ReasonAcceptConflict,
		{"Confirm", "fenced"}: v1alpha1.ReasonConfirmFenced, {"Confirm", "conflict"}: v1alpha1.ReasonConfirmConflict, {"Confirm", ""}: v1alpha1.ReasonConfirmFailed,
		{"Protocol", "protocol"}: v1alpha1.ReasonProtocolViolation, {"Store", ""}: v1alpha1.ReasonProtocolViolation,
	}
	for in, want := range cases {
		if got := failureReason(in.stage, in.code); got != want {
			t.Errorf("stage %s, code %q: %s, want %s", in.stage, in.code, got, want)
		}
	}
}

func TestProblemsOfAReport(t *testing.T) {
	type stats = protocolv1.FlowStats
	blocked := &protocolv1.JobCounts{BlockedKeys: 1}
	for name, tc := range map[string]struct {
		report *stats
		want   []string
	}{
		"healthy": {&stats{State: "Running", QueueAvailable: true}, nil},
		"loading": {&stats{State: "Loading", QueueAvailable: true, DeadLetters: 1}, []string{"Transient QueueLoading"}},
		"a halt hides stale counts": {
			&stats{State: "Failed", FailureStage: "Load", FailureCode: "regressed", DeadLetters: 1}, []string{"Error QueueRegressed"},
		},
		"a lock explains the failed load": {&stats{State: "Loading", QueueCode: "locked", FailureStage: "Load"}, []string{"Error QueueLocked"}},
		"a standby without its database":  {&stats{State: "Standby"}, []string{"Error StoreUnavailable"}},
		"a code of a later release":       {&stats{State: "Running", QueueAvailable: true, QueueCode: "new"}, []string{"Error StoreUnavailable"}},
		"one confirmation fails":          {&stats{State: "Running", QueueAvailable: true, FailureStage: "Confirm"}, []string{"Error ConfirmFailed"}},
		"a nearly full volume":            {&stats{State: "Running", QueueAvailable: true, Volume: &protocolv1.VolumeUsage{}}, []string{"Warning VolumeNearlyFull"}},
		"an old snapshot":                 {&stats{State: "Running", QueueAvailable: true, OldSnapshot: &protocolv1.OldSnapshot{}}, []string{"Warning OldSnapshot"}},
		"evicted results":                 {&stats{State: "Running", QueueAvailable: true, EvictedResults: 1}, []string{"Warning ResultsEvicted"}},
		"logs over the allowance":         {&stats{State: "Running", QueueAvailable: true, HistoryLoss: 3}, []string{"Warning LogsDropped"}},
		"no memory for logs":              {&stats{State: "Running", QueueAvailable: true, HistoryLoss: 4}, []string{"Warning LogsDropped"}},
		"a wrong new password":            {&stats{State: "Running", QueueAvailable: true, ConnectionMessage: "refused"}, []string{"Warning ConnectionChangeFailed"}},
		"one problem hides no other": {
			&stats{State: "Running", QueueCode: "full", StallMessage: "x", Jobs: blocked, BacklogFull: true, BacklogJobs: 1, CallbackMessage: "x", DeadLetters: 1},
			[]string{"Error QueueFull", "Error JobsStalled", "Warning KeysBlocked", "Warning BacklogFull", "Warning CallbackFailed", "Warning JobsDeadLettered"},
		},
	} {
		var got []string
		for _, p := range (Flow{Name: "f"}).Problems(tc.report) {
			got = append(got, string(p.Severity)+" "+p.Reason)
			if !InReport(p.Reason) {
				t.Errorf("%s: InReport does not know %s", name, p.Reason)
			}
			if p.Severity != v1alpha1.SeverityTransient && p.Remedy == "" || strings.Contains(p.Remedy, "kubectl") {
				t.Errorf("%s: the remedy of %s in a standalone run is %q", name, p.Reason, p.Remedy)
			}
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestAFullVolumeNamesWhatFillsIt(t *testing.T) {
	const mib = 1 << 20
	for name, tc := range map[string]struct {
		queue, results, backlog, letters int64
		cause, remedy                    string
	}{
		"results":      {queue: 100, results: 90, cause: "90.0 MiB for 7 results, 10.0 MiB for job records", remedy: "lower spec.results.retentionSeconds or spec.results.maxBytes"},
		"waiting jobs": {queue: 100, backlog: 80, cause: "80.0 MiB for 80 waiting jobs", remedy: "add workers"},
		"dead letters": {queue: 100, letters: 3, cause: "100.0 MiB for 3 dead letters", remedy: "redrive or drop"},
		"other files":  {queue: 10, backlog: 2, cause: "90.0 MiB for files outside the queue", remedy: "delete other files"},
		"finished ids": {queue: 100, cause: "100.0 MiB for job records", remedy: "lower spec.deduplicationWindowSeconds"},
	} {
		got := Flow{Queue: v1alpha1.QueueLocal}.QueueProblem(&protocolv1.FlowStats{
			QueueCode: runtimeconfig.QueueFull, BacklogJobs: tc.backlog, BacklogBytes: tc.backlog * mib, DeadLetters: tc.letters,
			Volume: &protocolv1.VolumeUsage{SizeBytes: 100 * mib, UsedBytes: 100 * mib, QueueBytes: tc.queue * mib, ResultBytes: tc.results * mib, Results: 7},
		})
		if !strings.Contains(got.Cause, "it uses "+tc.cause) || !strings.HasPrefix(got.Remedy, tc.remedy) {
			t.Errorf("%s: %s", name, got.Message())
		}
	}
}

func TestProblemsOfAStatus(t *testing.T) {
	quota := New(v1alpha1.ReasonQuotaExceeded, "a; b", "c; d")
	failing := Warning(v1alpha1.ReasonJobFailing, "it fails", "cancel it").about(Subject{Job: "j"})
	if diff := cmp.Diff([]Problem{quota, failing}, OfStatus([]v1alpha1.Problem{quota.ToAPI(), failing.ToAPI()})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
