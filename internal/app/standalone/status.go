package standalone

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/app/standalone/manifest"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Status is one flow at one moment, as `-o json` prints it.
type Status struct {
	Time time.Time `json:"time"`
	Flow string    `json:"flow"`
	// State is Loading, Running, Suspended or Failed.
	State string `json:"state"`
	// Counted is false while the flow is loading or halted. The numbers of its jobs then mean nothing.
	Counted bool `json:"counted"`
	// Stored are jobs that no worker holds, InFlight those that one does.
	Stored   int `json:"stored"`
	InFlight int `json:"inFlight"`
	// Scheduled, Blocked, Runnable and Running count each job of Stored and InFlight once.
	Scheduled int `json:"scheduled"`
	Blocked   int `json:"blocked"`
	Runnable  int `json:"runnable"`
	Running   int `json:"running"`
	// BlockedKeys are the ordered keys whose jobs wait behind a dead letter.
	BlockedKeys int `json:"blockedKeys"`
	// SuspendedTasks are the tasks of which no job starts.
	SuspendedTasks []string `json:"suspendedTasks,omitempty"`
	// PendingCallbacks are outcomes that the callback has not delivered. CallbackFailure says why not.
	PendingCallbacks int64  `json:"pendingCallbacks"`
	CallbackFailure  string `json:"callbackFailure,omitempty"`
	// Confirmed and Cancelled count from the start of this run.
	Confirmed   uint64 `json:"confirmed"`
	Cancelled   uint64 `json:"cancelled"`
	DeadLetters int64  `json:"deadLetters"`
	// Lost are the jobs that a Memory queue has forgotten at the ends of earlier runs, or that a
	// durable queue lost when it went back to an earlier state.
	Lost int64 `json:"lost"`
	// Redelivered counts the deliveries of this run that were not the first of their job.
	Redelivered uint64 `json:"redelivered"`
	// JobsPerSecond is the pace of confirmations over the last seconds.
	JobsPerSecond float64 `json:"jobsPerSecond"`
	// WorkersReady are those whose app answers, of Workers.
	WorkersReady int `json:"workersReady"`
	Workers      int `json:"workers"`
	// Problems are all that is wrong with the flow, the most urgent first.
	Problems []flowstate.Problem `json:"problems,omitempty"`
	// Message is what is wrong with the queue; empty while nothing is.
	Message string `json:"message,omitempty"`
	// Stall says why stored jobs do not move although the flow is running; empty while they do.
	Stall string `json:"stall,omitempty"`
	// QueueFormat is the version of the queue's stored format.
	QueueFormat uint64 `json:"queueFormat,omitempty"`
	// Sources are the flow's JobSources.
	Sources []SourceStatus `json:"sources,omitempty"`

	cursor int64 // of the store: it moves with each new job, except those of schedules
	quiet  bool  // nothing is on its way to the queue
	// onlySchedules is set if nothing but the jobs of schedules is left to do.
	onlySchedules     bool
	behindDeadLetters int                 // of Stored
	progress          string              // of the load and the recovery
	notices           []flowstate.Problem // the problems that the status line does not show
	lasting           []flowstate.Problem // those that would be left to a person if the run ended now
}

const (
	stateLoading = "Loading"
	stateRunning = "Running"
	stateFailed  = "Failed"
)

// status asks the producer of a flow.
func (r *run) status(ctx context.Context, flow manifest.Flow, now time.Time) Status {
	sidecar := r.producers[flow.Name]
	for {
		stats, statsErr := sidecar.Stats(ctx)
		report, err := sidecar.Report(ctx) // after Stats, so that it counts the callbacks of finished jobs
		if err != nil {
			return Status{Time: now, Flow: flow.Name, State: stateLoading}
		}
		// A standby has only a report. If the state has changed between the two calls, ask again.
		if report.State == runtimeconfig.StateStandby || statsErr == nil && jobs.FlowState(stats) == report.State {
			return statusOf(flowstate.FlowOf("", flow.WorkPullingFlow), now, stats, report)
		}
	}
}

// statusOf translates the figures of a producer.
func statusOf(flow flowstate.Flow, now time.Time, stats endpoint.ProducerStats, report *protocolv1.FlowStats) Status {
	s := Status{
		Time: now, Flow: flow.Name, State: report.State, QueueFormat: stats.QueueFormat, Problems: flow.Problems(report),
		PendingCallbacks: report.PendingCallbacks, CallbackFailure: report.CallbackMessage,
		Stored: stats.BacklogJobs + stats.DelayedJobs, InFlight: stats.InFlight,
		Confirmed: stats.Confirmed, DeadLetters: stats.DeadLetters, Lost: stats.LostVolatile, Redelivered: stats.Redelivered,
		Scheduled: stats.Jobs.Scheduled, Blocked: stats.Jobs.Blocked, Runnable: stats.Jobs.Runnable, Running: stats.Jobs.Running,
		BlockedKeys: stats.BlockedKeys, Cancelled: stats.Cancelled,
		cursor: stats.Cursor - int64(stats.Occurrences.Stored), onlySchedules: onlySchedules(stats),
		quiet: stats.DirtyConfirms == 0 && !stats.FailureJobsMayFollow, behindDeadLetters: behindDeadLetters(stats), progress: stats.LoadProgress,
	}
	if stats.AwaitedWorkers > 0 && s.Stored > 0 {
		s.progress = "waiting a few seconds for the workers of the last run, which may still hold jobs"
	}
	for _, task := range stats.LimitedTasks {
		if task.Suspended {
			s.SuspendedTasks = append(s.SuspendedTasks, task.Name)
		}
	}
	if s.State == runtimeconfig.StateStandby {
		s.State = stateLoading
	}
	s.Counted = runtimeconfig.HasCounts(s.State, uint64(stats.Epoch))
	if s.State == stateRunning {
		s.Stall = report.StallMessage
	}
	for _, p := range s.Problems {
		s.place(p)
	}
	s.lasting = lastingProblems(flow, stats, report)
	if stats.Failure != nil {
		if len(stats.Failures) == 0 {
			s.Message = "an earlier run failed, and the queue was not checked again: " + s.Message
		}
		if regressed, ok := errors.AsType[*queue.RegressedError](stats.Failure.Cause); ok {
			s.Lost += regressed.Lost()
		}
	}
	return s
}

// lastingProblems leaves out what ends by itself, the jobs of schedules that the next run goes on with, and the warnings about the
// queue's room, which say nothing about outcomes. It adds the batches that still await their final step, whose submitter would find no run.
func lastingProblems(flow flowstate.Flow, stats endpoint.ProducerStats, report *protocolv1.FlowStats) []flowstate.Problem {
	if stats.UnsealedBatches > 0 {
		report = proto.CloneOf(report)
		report.IncompleteBatch = stats.UnsealedBatch
		report.IncompleteBatches = int64(stats.UnsealedBatches)
	}
	return slices.DeleteFunc(flow.Problems(report), func(p flowstate.Problem) bool {
		aboutQueue := p.Severity == v1alpha1.SeverityWarning && flowstate.ConditionOf(p.Reason) == v1alpha1.ConditionQueueAvailable
		aboutRoom := aboutQueue && p.Reason != v1alpha1.ReasonMetadataDamaged
		aboutSchedules := onlySchedules(stats) && isAboutUnfinishedJobs(p)
		return aboutRoom || aboutSchedules || p.Severity == v1alpha1.SeverityTransient
	})
}

// isAboutUnfinishedJobs reports whether a problem is that jobs fail or wait, although they can go on without a person.
func isAboutUnfinishedJobs(p flowstate.Problem) bool {
	needsPerson := []string{v1alpha1.ReasonJobHeldBack, v1alpha1.ReasonScheduleInvalid, v1alpha1.ReasonSuspendedTaskUnknown}
	return flowstate.ConditionOf(p.Reason) == v1alpha1.ConditionDeliveryStalled && !slices.Contains(needsPerson, p.Reason)
}

func onlySchedules(stats endpoint.ProducerStats) bool {
	own := stats.Occurrences.Unfinished
	others := stats.BacklogJobs + stats.DelayedJobs + stats.InFlight + stats.DirtyConfirms - own
	held := behindDeadLetters(stats) == others && stats.WantedSlots <= own
	return own > 0 && (others <= 0 || held)
}

// behindDeadLetters counts the jobs that, if no other is left, start only after a person has acted.
func behindDeadLetters(stats endpoint.ProducerStats) int {
	held := stats.Waits[waits.KeyDead]
	if held > 0 { // with no other job left, only those can be ahead of these
		held += stats.Waits[waits.Unique] + stats.Waits[waits.TaskValue]
	}
	if !stats.BatchesLag {
		held += stats.Waits[waits.Batch]
	}
	return int(held)
}

// place gives a problem its field of the status line, or else makes it a notice.
func (s *Status) place(p flowstate.Problem) {
	condition := flowstate.ConditionOf(p.Reason)
	atLimit := p.Reason == v1alpha1.ReasonBacklogFull || p.Reason == v1alpha1.ReasonResultsEvicted || p.Reason == v1alpha1.ReasonLogsDropped
	ofQueue := condition == v1alpha1.ConditionQueueAvailable && !atLimit
	switch {
	case p.Reason == v1alpha1.ReasonOutboxUnread: // it has no condition, and no source to report it
		s.notices = append(s.notices, p)
	case condition == "", p.Severity == v1alpha1.SeverityTransient, p.Reason == v1alpha1.ReasonJobsStalled,
		p.Reason == v1alpha1.ReasonCallbackFailed, p.Reason == v1alpha1.ReasonJobsDeadLettered: // these have their own fields
	case s.Message == "" && (ofQueue || condition == v1alpha1.ConditionDeliveryFailed || p.Reason == v1alpha1.ReasonJobsDelayed):
		s.Message = p.Message()
	case p.Reason == v1alpha1.ReasonKeysBlocked && s.State == stateRunning && s.Stall == "" && s.InFlight+s.Runnable == 0:
		s.Stall = p.Message()
	default:
		s.notices = append(s.notices, p)
	}
}

// done says that nothing is left to do without a person: every job is settled and its callback
// delivered, or it is a dead letter or waits behind one. Delayed, limited and suspended jobs are waited for, but
// those of spec.schedules are not.
func (s Status) done() bool {
	settled := s.quiet && s.Stored == s.behindDeadLetters && s.InFlight == 0
	return s.State == stateRunning && (settled || s.onlySchedules) && s.PendingCallbacks == 0 &&
		!slices.ContainsFunc(s.Sources, SourceStatus.pending)
}

// pace measures the rate of a counter over the last paceWindow.
type pace struct{ samples []sample }

type sample struct {
	at    time.Time
	count uint64
}

const paceWindow = 5 * time.Second

// add takes the counter in and returns its rate per second. A counter that went back begins anew.
func (p *pace) add(at time.Time, count uint64) float64 {
	if n := len(p.samples); n > 0 && count < p.samples[n-1].count {
		p.samples = nil
	}
	p.samples = append(p.samples, sample{at, count})
	for len(p.samples) > 2 && at.Sub(p.samples[1].at) >= paceWindow {
		p.samples = p.samples[1:]
	}
	first := p.samples[0]
	if elapsed := at.Sub(first.at).Seconds(); elapsed > 0 {
		return float64(count-first.count) / elapsed
	}
	return 0
}

// stillness notes since when nothing has been left to do.
type stillness struct {
	since   time.Time
	cursors map[string]int64
}

// after says whether all flows have been done or halted for patience, without a new job.
func (s *stillness) after(patience time.Duration, now time.Time, statuses []Status) bool {
	cursors, still := map[string]int64{}, true
	for _, status := range statuses {
		cursors[status.Flow] = status.cursor
		known, ok := s.cursors[status.Flow]
		still = still && (status.done() || status.State == stateFailed) && ok && known == status.cursor
	}
	s.cursors = cursors
	if !still {
		s.since = now
		return false
	}
	return now.Sub(s.since) >= patience
}
