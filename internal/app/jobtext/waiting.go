package jobtext

import (
	"fmt"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Waits reports whether a job is unfinished and does not run.
func Waits(job client.Job) bool { return job.State == queue.StatusStored && job.Phase != "running" }

// WaitsFor completes "the job waits for", or returns "". flow is the zero value if it is not known.
func WaitsFor(job client.Job, flow client.Status) string {
	const suspension = "the suspended flow to be resumed"
	suspended := flow.State == runtimeconfig.StateSuspended
	switch own := ownCause(job); {
	case !Waits(job):
		return ""
	case suspended && own != "":
		return suspension + ", and for " + own
	case suspended:
		return suspension
	case own != "" && flow.Live != nil && len(flow.Live.Workers) == 0:
		return own + ", and for " + workersCause(flow)
	case own != "":
		return own
	}
	for _, d := range append([]client.Diagnosis{flow.Diagnosis}, flow.OtherProblems...) {
		if d.Reason == v1alpha1.ReasonRevisionPaused && d.Health == client.HealthError {
			return "the end of a pause. " + d.String()
		}
	}
	if flow.Diagnosis.Health == client.HealthError {
		return workersCause(flow) + ". " + flow.Diagnosis.String()
	}
	return workersCause(flow)
}

// ownCause returns what would hold the job even if a slot were free. BlockedBy has every reason but a due
// time. The history tells whose that is, which a restarted producer no longer knows.
func ownCause(job client.Job) string {
	switch n := len(job.History); {
	case job.Phase != "scheduled" || job.BlockedBy != "":
		return job.BlockedBy
	case n > 0 && job.History[n-1].Outcome == "delayed":
		return strings.TrimSuffix(waits.Delay.Meaning().Text+": "+Failure(job.History[n-1].Reason), ": ")
	case job.Attempts > 0 || job.LastFailure.Reason != "":
		return waits.Backoff.Meaning().Text
	}
	return waits.StartTime.Meaning().Text
}

func workersCause(flow client.Status) string {
	if flow.Live == nil {
		return "a worker with a free slot"
	}
	var connected, slots, busy, idle int
	for _, w := range flow.Live.Workers {
		if w.Connected && !w.Draining {
			connected++
			slots += w.Slots
			busy += w.Busy
			idle += w.Idle
		}
	}
	switch {
	case connected == 0:
		return "a worker: the flow has none that takes jobs"
	case idle > 0:
		return "its turn"
	case busy > 0 && busy == slots:
		return fmt.Sprintf("a free slot: %d of %d are busy", busy, slots)
	case flow.Diagnosis.Health == client.HealthError: // the diagnosis has the cause
		return "a worker that takes jobs"
	}
	return "a free slot: the workers are starting, paused after failures, or busy"
}

// SecondsToEmpty returns the estimate of rates, or 0 if a running job contradicts it.
func SecondsToEmpty(rates *client.Rates, live *client.Live) float64 {
	if rates == nil || live == nil {
		return 0
	}
	for _, w := range live.Workers {
		if slices.ContainsFunc(w.Jobs, func(job client.RunningJob) bool { return jobjson.Outlasts(job, rates.SecondsToEmpty) }) {
			return 0
		}
	}
	return rates.SecondsToEmpty
}

// TaskUnchecked follows the suspension of a task that is not known to exist.
const TaskUnchecked = "Check the name: the task is not known from a worker or a job."
