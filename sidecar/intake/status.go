package intake

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/workpulling/workpulling/internal/kube/flowreport"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// statusJobs is about how many running jobs a status names.
const statusJobs = 1000

func poolFailures(report *protocolv1.FlowStats) map[string]string {
	failures := map[string]string{}
	for _, worker := range report.Workers {
		if worker.BrokenReason != "" {
			failures[worker.Pool] = worker.BrokenReason
		}
	}
	for _, revision := range report.PausedRevisions {
		failures[revision.Pool] = revision.Reason
	}
	return failures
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
	// A report omits the handler's response.
	if report.FailingJob != "" && report.FailingJob == stats.FailingJob {
		report.FailingJobReason = stats.FailingJobFailure.Reason
	}
	s.HideInStatus(r.Context(), report, workers)
	view := flowreport.Status{
		State: report.State, Session: stats.Session, Problems: append([]flowstate.Problem{}, flow.Problems(report)...),
		Stall: report.StallMessage, CallbackFailure: report.CallbackMessage, PendingCallbacks: report.PendingCallbacks,
		OwedFailureJobs: report.OwedFailureJobs,
		Totals: jobjson.Totals{
			Stored: stats.Accepted, Confirmed: stats.Confirmed, FailedAttempts: stats.Nacked, DeadLettered: stats.DeadLettered, Cancelled: stats.Cancelled,
		},
		WaitSeconds: seconds(stats.OldestBacklogAge), BacklogFull: stats.BacklogFull, BlockedKeys: stats.BlockedKeys, WaitsFor: flowstate.WaitsFor(report),
		KeepsResults: s.Producer.KeepsResults(), Workers: make([]jobjson.Worker, len(workers)), Tasks: tasksView(stats.Tasks, workers),
		PoolFailures: poolFailures(report), LimitedTasks: flowstate.LimitedTasks(report), DeclaredTasks: stats.DeclaredTasks,
	}
	if !report.QueueAvailable {
		view.QueueProblem, view.QueueLacksMemory = report.QueueMessage, report.QueueCode == runtimeconfig.QueueNoMemory
		view.QueueFull = report.QueueCode == runtimeconfig.QueueFull || view.QueueLacksMemory && stats.Phase == delivery.PhaseRunning
	}
	if n := report.Jobs; runtimeconfig.HasCounts(report.State, report.Epoch) {
		view.Counts = &jobjson.Counts{
			Scheduled: n.Scheduled, Blocked: n.Blocked, Runnable: n.Runnable, Running: n.Running,
			DeadLetters: report.DeadLetters, Retrying: n.Retrying,
		}
	}
	if i.options.DispatchSuspended != nil {
		view.SuspendDispatch = new(i.options.DispatchSuspended())
		view.IntakeClosed = !stats.Intake.Open
	}
	if i.options.Scheduler != nil {
		view.Schedules = i.options.Scheduler.Schedules(stats)
	}
	if i.options.LoweredLimits != nil {
		view.LoweredLimits = i.options.LoweredLimits()
	}
	if f := stats.Failure; f != nil {
		view.Failure = fmt.Sprintf("stage %s: %v", f.Stage, f.Cause)
	}
	for _, source := range report.Sources {
		view.Sources = append(view.Sources, jobjson.Source{
			Name: source.GetName(), State: source.GetReason(), Message: source.GetMessage(), Depth: source.Depth,
			SetAside: source.GetSetAside(), SetAsideMessage: source.GetSetAsideMessage(),
			Jobs: flowstate.SourceJobs(source), MaxJobs: source.GetJobs().GetMaxJobs(), SkippedRepeats: source.GetSkippedRepeats(),
		})
	}
	for n, worker := range workers {
		view.Workers[n] = workerViewOf(worker)
	}
	slices.SortFunc(view.Workers, func(a, b jobjson.Worker) int { return cmp.Or(cmp.Compare(a.Pool, b.Pool), cmp.Compare(a.Name, b.Name)) })
	writeJSON(w, http.StatusOK, typeJSON, view)
	return nil
}

// showTasks answers with the part of the status that a submitter may read too.
func showTasks(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	if _, err := s.Capabilities(r.Context()); err != nil { // the stored table is not loaded yet
		return err
	}
	writeJSON(w, http.StatusOK, typeJSON, cmp.Or(s.Producer.DeclaredTasks(), &protocol.TaskTable{Tasks: []protocol.Task{}, Others: true}))
	return nil
}

func showCounts(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	q, err := filterOf(r, jobs.DefaultPage, jobs.MaxPage, "type")
	if err != nil {
		return err
	}
	counts, err := s.Producer.CountJobs(r.Context(), q.Type)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, typeJSON, counts)
	return nil
}

// report returns the report that the operator gets too, or else the producer's part of it.
func (i *Intake) report(ctx context.Context, stats endpoint.ProducerStats) (flowstate.Flow, *protocolv1.FlowStats, error) {
	if i.options.Report == nil {
		return flowstate.Flow{Name: i.options.Name}, jobs.Report(stats), nil
	}
	flow, report, err := i.options.Report(ctx)
	if report.GetState() == runtimeconfig.StateStandby { // it has just lost the queue
		err = endpoint.ErrUnavailable
	}
	return flow, report, err
}

func workerViewOf(w delivery.WorkerActivity) jobjson.Worker {
	view := jobjson.Worker{
		Name: w.Worker.PodName, Pool: w.Worker.Pool, Slots: w.Slots, Busy: w.Busy, Idle: w.Idle, Draining: w.Draining, Connected: w.Connected,
		Jobs: make([]jobjson.RunningJob, len(w.Jobs)),
	}
	for n, job := range w.Jobs {
		view.Jobs[n] = jobjson.RunningJob{
			ID: job.Ref.MessageID, Sequence: job.Ref.StoreSeq, Seconds: seconds(job.Running), Type: job.Type,
			Progress: jobjson.Progress{Percent: job.Progress.Percent, Message: job.Progress.Message},
		}
	}
	return view
}

func seconds(d time.Duration) float64 { return d.Round(time.Millisecond).Seconds() }
