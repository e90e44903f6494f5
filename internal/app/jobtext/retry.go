package jobtext

import (
	"cmp"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Retrying reports whether a job waits after it has failed.
func Retrying(job client.Job) bool {
	return Waits(job) && (job.Attempts > 0 || job.LastFailure.Reason != "")
}

// State returns the word for a job's state that also selects it in a filter, as the SDKs have it.
func State(job client.Job) string {
	switch {
	case Retrying(job):
		return jobjson.StateRetrying
	case job.State == queue.StatusDeadLettered:
		return jobjson.StateFailed
	}
	return jobjson.Word(cmp.Or(job.Phase, job.State))
}

// MaySucceed reports whether a retrying job is doing anything but wait out a failure.
func MaySucceed(job client.Job) bool { return job.Phase != waits.Scheduled || job.DelayReason != "" }

// RetryOutcome says what a retry of the jobs in a state has done.
func RetryOutcome(state string, c client.RetryCounts) string {
	left := c.Matched - c.Retried
	done := "Retried " + flowstate.Count(c.Retried, "job", "jobs") + "."
	why := "at a worker, finished, or delayed by the handler"
	if state == jobjson.StateHeld {
		done = "Released " + flowstate.Count(c.Retried, "final step", "final steps") + "."
		why = "no longer held"
	}
	if left > 0 {
		return done + " Left " + flowstate.Count(left, "job", "jobs") + " alone: " + why + "."
	}
	return done
}
