package intake

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/producer/jobs"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// StatusReporter is an optional capability of a Flow. With it the status tells of callbacks and sources.
type StatusReporter interface {
	Sources() []*protocolv1.SourceStatus
	// Callbacks returns how many outcomes wait for the callback, and why it fails if it does.
	Callbacks() (pending int64, failure string)
}

// statusJobs is about how many running jobs a status names.
const statusJobs = 1000

// statusView is the flow at one moment. It is made from memory, without a read of the queue.
type statusView struct {
	State            string       `json:"state"`
	Session          string       `json:"session"`
	Counts           *countsView  `json:"counts,omitempty"`
	Totals           totalsView   `json:"totals"`
	WaitSeconds      float64      `json:"waitSeconds"`
	BacklogFull      bool         `json:"backlogFull"`
	BlockedKeys      int          `json:"blockedKeys"`
	KeepsResults     bool         `json:"keepsResults"`
	PendingCallbacks int64        `json:"pendingCallbacks"`
	Workers          []workerView `json:"workers"`
	Sources          []sourceView `json:"sources,omitempty"`
	LoweredLimits    []string     `json:"loweredLimits,omitempty"`
	// Problems is never null, which tells clients that this producer decides them.
	Problems []flowstate.Problem `json:"problems"`

	Failure          string `json:"failure,omitempty"`
	QueueProblem     string `json:"queueProblem,omitempty"`
	QueueLacksMemory bool   `json:"queueLacksMemory,omitempty"`
	QueueFull        bool   `json:"queueFull,omitempty"`
	Stall            string `json:"stall,omitempty"`
	CallbackFailure  string `json:"callbackFailure,omitempty"`
}

type countsView struct {
	Scheduled   int64 `json:"scheduled"`
	Blocked     int64 `json:"blocked"`
	Runnable    int64 `json:"runnable"`
	Running     int64 `json:"running"`
	DeadLetters int64 `json:"deadLetters"`
}

type totalsView struct {
	Stored         uint64 `json:"stored"`
	Confirmed      uint64 `json:"confirmed"`
	FailedAttempts uint64 `json:"failedAttempts"`
	DeadLettered   uint64 `json:"deadLettered"`
	Cancelled      uint64 `json:"cancelled"`
}

type workerView struct {
	Name      string           `json:"name"`
	Pool      string           `json:"pool"`
	Slots     int              `json:"slots"`
	Busy      int              `json:"busy"`
	Idle      int              `json:"idle"`
	Draining  bool             `json:"draining"`
	Connected bool             `json:"connected"`
	Jobs      []runningJobView `json:"jobs"`
}

type sourceView struct {
	Name     string `json:"name"`
	State    string `json:"state"`
	Message  string `json:"message,omitempty"`
	Depth    *int64 `json:"depth,omitempty"`
	SetAside int64  `json:"setAside,omitempty"`

	SetAsideMessage string `json:"setAsideMessage,omitempty"`
	Jobs            *int64 `json:"jobs,omitempty"`
	MaxJobs         int64  `json:"maxJobs,omitempty"`
	SkippedRepeats  uint64 `json:"skippedRepeats,omitempty"`
}

type runningJobView struct {
	ID       string       `json:"id"`
	Sequence int64        `json:"sequence"`
	Seconds  float64      `json:"seconds"`
	Progress progressView `json:"progress,omitzero"`
}

func (i *Intake) showStatus(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	stats, err := s.Producer.Stats(r.Context())
	if err != nil {
		return err
	}
	workers, err := s.Producer.Activity(r.Context(), statusJobs)
	if err != nil {
		return err
	}
	flow, report, err := i.report(r.Context(), stats)
	if err != nil {
		return err
	}
	view := statusView{
		State: report.State, Session: stats.Session, Problems: append([]flowstate.Problem{}, flow.Problems(report)...),
		Stall: report.StallMessage, CallbackFailure: report.CallbackMessage, PendingCallbacks: report.PendingCallbacks,
		Totals:      totalsView{stats.Accepted, stats.Confirmed, stats.Nacked, stats.DeadLettered, stats.Cancelled},
		WaitSeconds: seconds(stats.OldestBacklogAge), BacklogFull: stats.BacklogFull, BlockedKeys: stats.BlockedKeys,
		KeepsResults: s.Producer.KeepsResults(), Workers: make([]workerView, len(workers)),
	}
	if !report.QueueAvailable {
		view.QueueProblem, view.QueueLacksMemory = report.QueueMessage, report.QueueCode == runtimeconfig.QueueNoMemory
		view.QueueFull = report.QueueCode == runtimeconfig.QueueFull || view.QueueLacksMemory && stats.Phase == delivery.PhaseRunning
	}
	if n := report.Jobs; runtimeconfig.HasCounts(report.State, report.Epoch) {
		view.Counts = &countsView{n.Scheduled, n.Blocked, n.Runnable, n.Running, report.DeadLetters}
	}
	if i.options.LoweredLimits != nil {
		view.LoweredLimits = i.options.LoweredLimits()
	}
	if f := stats.Failure; f != nil {
		view.Failure = fmt.Sprintf("stage %s: %v", f.Stage, f.Cause)
	}
	for _, source := range report.Sources {
		view.Sources = append(view.Sources, sourceView{
			source.GetName(), source.GetReason(), source.GetMessage(), source.Depth, source.GetSetAside(), source.GetSetAsideMessage(),
			flowstate.SourceJobs(source), source.GetJobs().GetMaxJobs(), source.GetSkippedRepeats(),
		})
	}
	for n, worker := range workers {
		view.Workers[n] = workerViewOf(worker)
	}
	slices.SortFunc(view.Workers, func(a, b workerView) int { return cmp.Or(cmp.Compare(a.Pool, b.Pool), cmp.Compare(a.Name, b.Name)) })
	writeJSON(w, http.StatusOK, typeJSON, view)
	return nil
}

// report returns the report that the operator gets too, or as much of it as the Flow can give.
func (i *Intake) report(ctx context.Context, stats endpoint.ProducerStats) (flowstate.Flow, *protocolv1.FlowStats, error) {
	if host, ok := i.options.Flow.(jobs.Reporter); ok {
		flow, report, err := host.Report(ctx)
		if report.GetState() == runtimeconfig.StateStandby { // it has just lost the queue
			err = endpoint.ErrUnavailable
		}
		return flow, report, err
	}
	report := jobs.Report(stats)
	if reporter, ok := i.options.Flow.(StatusReporter); ok {
		report.Sources = reporter.Sources()
		report.PendingCallbacks, report.CallbackMessage = reporter.Callbacks()
	}
	return flowstate.Flow{Name: i.options.Name}, report, nil
}

func workerViewOf(w delivery.WorkerActivity) workerView {
	view := workerView{
		Name: w.Worker.PodName, Pool: w.Worker.Pool, Slots: w.Slots, Busy: w.Busy, Idle: w.Idle, Draining: w.Draining, Connected: w.Connected,
		Jobs: make([]runningJobView, len(w.Jobs)),
	}
	for n, job := range w.Jobs {
		view.Jobs[n] = runningJobView{
			ID: job.Ref.MessageID, Sequence: job.Ref.StoreSeq, Seconds: seconds(job.Held),
			Progress: progressView{Percent: job.Progress.Percent, Message: job.Progress.Message},
		}
	}
	return view
}

func seconds(d time.Duration) float64 { return d.Round(time.Millisecond).Seconds() }
