package intake

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/workpulling/workpulling/internal/jobs"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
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

	Failure          string `json:"failure,omitempty"`
	QueueProblem     string `json:"queueProblem,omitempty"`
	QueueLacksMemory bool   `json:"queueLacksMemory,omitempty"`
	QueueFull        bool   `json:"queueFull,omitempty"`
	Stall            string `json:"stall,omitempty"`
	CallbackFailure  string `json:"callbackFailure,omitempty"`
}

type countsView struct {
	Scheduled   int   `json:"scheduled"`
	Blocked     int   `json:"blocked"`
	Runnable    int   `json:"runnable"`
	Running     int   `json:"running"`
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
	view := statusView{
		State: jobs.FlowState(stats), Session: stats.Session, Stall: stats.Stall,
		QueueProblem: stats.QueueMessage, QueueLacksMemory: stats.QueueLacksMemory,
		Totals:      totalsView{stats.Accepted, stats.Confirmed, stats.Nacked, stats.DeadLettered, stats.Cancelled},
		WaitSeconds: seconds(stats.OldestBacklogAge), BacklogFull: stats.BacklogFull, BlockedKeys: stats.BlockedKeys,
		KeepsResults: s.Producer.KeepsResults(), Workers: make([]workerView, len(workers)),
	}
	if full := jobs.FullCause(stats); full != nil {
		view.QueueFull, view.QueueProblem = true, cmp.Or(view.QueueProblem, full.Error())
		view.QueueLacksMemory = view.QueueLacksMemory || errors.Is(full, queue.ErrNoMemory)
	}
	if runtimeconfig.HasCounts(view.State, uint64(stats.Epoch)) {
		view.Counts = &countsView{stats.Jobs.Scheduled, stats.Jobs.Blocked, stats.Jobs.Runnable, stats.Jobs.Running, stats.DeadLetters}
	}
	if i.options.LoweredLimits != nil {
		view.LoweredLimits = i.options.LoweredLimits()
	}
	if f := stats.Failure; f != nil {
		view.Failure = fmt.Sprintf("stage %s: %v", f.Stage, f.Cause)
	}
	if reporter, ok := i.options.Flow.(StatusReporter); ok {
		for _, source := range reporter.Sources() {
			view.Sources = append(view.Sources, sourceView{
				source.GetName(), source.GetReason(), source.GetMessage(), source.Depth, source.GetSetAside(), source.GetSetAsideMessage(),
			})
		}
		view.PendingCallbacks, view.CallbackFailure = reporter.Callbacks()
	}
	for n, worker := range workers {
		view.Workers[n] = workerViewOf(worker)
	}
	slices.SortFunc(view.Workers, func(a, b workerView) int { return cmp.Or(cmp.Compare(a.Pool, b.Pool), cmp.Compare(a.Name, b.Name)) })
	writeJSON(w, http.StatusOK, typeJSON, view)
	return nil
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
