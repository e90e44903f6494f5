// Package problemtest has the reports with which every view of a flow's problems is tested.
package problemtest

import (
	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/internal/base/history"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// TroubledReport is the report of a running producer with problems.
type TroubledReport struct {
	Stats *protocolv1.FlowStats
	// Want has each problem's reason followed by its job, key and worker, the most urgent first.
	Want []string
}

// TroubledReports returns every problem that a flow's status takes from a report, alone and in pairs.
func TroubledReports() (reports []TroubledReport) {
	type (
		stats   = protocolv1.FlowStats
		counts  = protocolv1.JobCounts
		keys    = protocolv1.TroubledKeys
		workers = []*protocolv1.BoundWorker
	)
	all := []struct {
		want  string
		facts *stats
	}{
		{"QueueFull", &stats{QueueCode: "full", QueueMessage: "no space"}},
		{"ConfirmFailed", &stats{FailureStage: "Confirm", FailureReason: "timeout"}},
		{"JobsStalled", &stats{StallMessage: "no credit"}},
		{"VolumeNearlyFull", &stats{Volume: &protocolv1.VolumeUsage{}}},
		{"ConnectionChangeFailed", &stats{ConnectionMessage: "wrong password"}},
		{"MetadataDamaged", &stats{DamagedMetadata: 1}},
		{"OldSnapshot", &stats{OldSnapshot: &protocolv1.OldSnapshot{}}},
		{"KeysBlocked/k1", &stats{Jobs: &counts{BlockedKeys: 1}, TroubledKeys: &keys{Blocked: "/k1"}}},
		{"ReplacementOverdue/w1", &stats{Workers: workers{{PodName: "/w1", ReplaceOverdue: true}}}},
		{"WorkerBroken/w2", &stats{Workers: workers{{PodName: "/w2", BrokenReason: "500"}}}},
		{"WorkerPaused/w3", &stats{Workers: workers{{PodName: "/w3", PauseReason: "500"}}}},
		{"JobsDelayed", &stats{DelayReason: "429"}},
		{"JobTimesOut/j1", &stats{TimingOutJob: "/j1"}},
		{"KeysFailing/k2/w4", &stats{TroubledKeys: &keys{Hung: "/k2", HungWorker: "/w4"}}},
		{"KeysFailing/k3", &stats{Jobs: &counts{FailingKeys: 1}, TroubledKeys: &keys{Failing: "/k3"}}},
		{"KeysFull/k4", &stats{Jobs: &counts{FullKeys: 1}, TroubledKeys: &keys{Full: "/k4"}}},
		{"LastAttemptKept/j2/w5", &stats{LastAttemptJob: "/j2", LastAttemptWorker: "/w5"}},
		{"JobHeldBack|then|ann|may", &stats{HeldStep: &protocolv1.HeldStep{Batch: "ann|may", DeadLetter: "/j9"}}},
		{"JobHeldBack", &stats{IncompleteBatch: "ann|may", IncompleteBatches: 2}},
		{"JobHeldBack/j3", &stats{WaitingSuspect: "/j3"}},
		{"JobFailing/j4", &stats{FailingJob: "/j4", FailingJobType: "send", FailingJobReason: "500"}},
		{"ScheduleInvalid", &stats{ScheduleProblems: []*protocolv1.ScheduleProblem{{Name: "a", Invalid: "no date"}}}},
		{"SuspendedTaskUnknown", &stats{LimitedTasks: []*protocolv1.LimitedTask{{Name: "a", Suspended: true, Suggestion: `you may mean "b"`}}}},
		{"ScheduleHeldUp/j5", &stats{ScheduleProblems: []*protocolv1.ScheduleProblem{{Name: "b", HeldUpBy: "/j5"}}}},
		{"BacklogFull", &stats{BacklogFull: true, BacklogJobs: 1}},
		{"CallbackFailed", &stats{CallbackMessage: "status 502"}},
		{"JobsDeadLettered", &stats{DeadLetters: 1}},
		{"ResultsEvicted", &stats{EvictedResults: 1}},
		{"LogsDropped", &stats{HistoryLoss: int64(history.OverAllowance)}},
	}
	for i, first := range all {
		alone := &stats{State: "Running", QueueAvailable: true, Epoch: 1, Workers: workers{{PodName: "sound"}}}
		proto.Merge(alone, first.facts)
		reports = append(reports, TroubledReport{alone, []string{first.want}})
		for _, second := range all[i+1:] {
			pair := proto.CloneOf(alone)
			proto.Merge(pair, second.facts)
			reports = append(reports, TroubledReport{pair, []string{first.want, second.want}})
		}
	}
	return reports
}
