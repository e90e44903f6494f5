package flowstate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Startable returns how many of the jobs that no worker holds could start now or shortly. It leaves
// out the jobs that are scheduled for later, and those that keys or limits hold back. A report
// without job counts, as from an outdated producer, counts its whole backlog, so that pools keep their workers.
func Startable(s *protocolv1.FlowStats) int64 {
	if s.GetJobs() == nil {
		return s.GetBacklogJobs()
	}
	return max(s.Jobs.WantedSlots-s.InFlight, 0)
}

// Waits returns the counts of a report's waiting jobs by reason.
func Waits(s *protocolv1.FlowStats) waits.Counts { return countsOf(s.GetJobs().GetWaits()) }

// countsOf reads reported counts. An older producer has fewer reasons, and a newer one's further reasons are left out.
func countsOf(reported []int64) (n waits.Counts) {
	copy(n[:], reported)
	return n
}

// WaitsFor says in one clause for each reason what a report's jobs wait for.
func WaitsFor(s *protocolv1.FlowStats) string { return describeWaits(Waits(s)) }

func describeWaits(counts waits.Counts) string {
	var clauses []string
	for why, n := range counts {
		if text := " for " + waits.Reason(why).Meaning().Text; n > 0 {
			clauses = append(clauses, Count(n, "job waits"+text, "jobs wait"+strings.ReplaceAll(text, " its ", " their ")))
		}
	}
	return strings.Join(clauses, "; ")
}

// stall says why stored jobs do not move although workers are bound.
func (f Flow) stall(s *protocolv1.FlowStats) Problem {
	if s.GetStallMessage() == "" {
		return Problem{}
	}
	remedy := "look at the waiting jobs with " + f.listJobs("", "unfinished")
	if paused := s.GetPausedRevisions(); len(paused) > 0 {
		remedy += "; if a service that they need is down, repair it soon, because the pause saves their attempts only while no job succeeds" +
			"; if they are bad, cancel them, reject them in the handler, or set spec.redelivery.pausePolicy to Never" +
			"; if the workers themselves are at fault, " +
			f.Either("replace them with "+f.Command("workpulling rollout restart "+paused[0].Pool), "restart the run")
	}
	return New(v1alpha1.ReasonJobsStalled, s.GetStallMessage(), remedy).Causing("jobs do not move").listing("stored")
}

// delays says that the handlers keep delaying jobs, as while a dependency is down.
func (f Flow) delays(s *protocolv1.FlowStats) Problem {
	if s.GetDelayReason() == "" {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonJobsDelayed, "the handlers keep delaying jobs: "+s.GetDelayReason(),
		"unless that is intended, find what the app waits for with "+f.listJobs("", "unfinished")+" and in its log, and cancel jobs that can never run").listing("stored")
}

func (f Flow) timingOut(s *protocolv1.FlowStats) Problem {
	if s.GetTimingOutJob() == "" {
		return Problem{}
	}
	cause := fmt.Sprintf("job %q keeps exceeding its handler's timeout", s.GetTimingOutJob())
	if s.GetTimingOutJob() == s.GetFailingJob() {
		cause += ", and " + RetryOutlook(s)
	}
	return Warning(v1alpha1.ReasonJobTimesOut, cause,
		fmt.Sprintf("raise timeoutSeconds under spec.handler of pool %s, or the task's timeout if it has one, "+
			"let the handler extend its timeout, or cancel the job", s.GetTimingOutPool())).
		about(Subject{Job: s.GetTimingOutJob()})
}

// maxQuotedReason, in characters, leaves room in a condition for the rest of its message.
const maxQuotedReason = 240

func (f Flow) failingJob(s *protocolv1.FlowStats) Problem {
	explained := []string{s.GetTimingOutJob(), s.GetLastAttemptJob(), s.GetWaitingSuspect()}
	if s.GetFailingJob() == "" || slices.Contains(explained, s.GetFailingJob()) {
		return Problem{}
	}
	example := fmt.Sprintf("job %q has failed several attempts, and %s", s.GetFailingJob(), RetryOutlook(s))
	failing, filter := "a job", ""
	if task := s.GetFailingJobType(); task != "" {
		failing = "task " + quote(task)
		filter = " --type " + argument(task, "TASK")
	}
	failing += " fails"
	if reason := s.GetFailingJobReason(); reason != "" {
		failing += " with " + quote(fmt.Sprintf("%.*s", maxQuotedReason, reason))
	}
	retrying := Count(max(s.GetJobs().GetRetrying(), 1), "retrying job", "retrying jobs")
	cause := fmt.Sprintf("%s, and the flow has %s; %s", failing, retrying, example)
	p := Warning(v1alpha1.ReasonJobFailing, cause, f.retryOrCancel(filter)).about(Subject{Job: s.GetFailingJob()}).listing("retrying")
	p.Action.Type = s.GetFailingJobType()
	return p
}

// retryOrCancel is the remedy for the retrying jobs that some flags select. It leaves out the jobs that
// have not failed, because they may be good.
func (f Flow) retryOrCancel(flags string) string {
	command := func(verb string) string {
		return f.Command("workpulling jobs " + verb + " " + f.Name + " --state retrying" + flags)
	}
	return "find them with " + command("list") + ", then remove the cause and make them due with " + command("retry") +
		", or cancel them with " + command("cancel")
}

// RetryOutlook says how long the report's failing job is still retried, if the producer knows.
func RetryOutlook(s *protocolv1.FlowStats) string {
	if s.GetFailingJobRetrySeconds() == 0 {
		return "is retried"
	}
	outlook := "is retried for " + Roughly(time.Duration(s.GetFailingJobRetrySeconds())*time.Second) + " from now"
	if len(s.GetPausedRevisions()) > 0 || s.GetJobs().GetFailingKeys() > 0 {
		outlook += ", or longer while failing jobs are slowed"
	}
	return outlook
}

// Roughly words an estimate coarsely, because every change of the text is a status write.
func Roughly(d time.Duration) string {
	const day = 24 * time.Hour
	in := func(unit time.Duration) int64 { return int64(d.Round(unit) / unit) }
	switch {
	case d < time.Minute:
		return "less than a minute"
	case d < time.Hour:
		return "about " + Count(in(time.Minute), "minute", "minutes")
	case d < 2*day:
		return "about " + Count(in(time.Hour), "hour", "hours")
	}
	return fmt.Sprintf("about %d days", in(day))
}

// waitingSuspect says that a job is kept off the last sound worker.
func (f Flow) waitingSuspect(s *protocolv1.FlowStats) Problem {
	if s.GetWaitingSuspect() == "" {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonJobHeldBack,
		fmt.Sprintf("job %q was running when its worker crashed or asked to be replaced, and is held back until a worker can be spared", s.GetWaitingSuspect()),
		"it starts by itself; if this lasts, "+f.Either("add a worker (with autoscaling, raise minReplicas)", "add a worker with --replicas")+", or start it with "+
			f.jobCommand("retry", s.GetWaitingSuspect())+" once a worker runs no other such job").
		about(Subject{Job: s.GetWaitingSuspect()})
}

// WorkersNotConnected describes ready workers of which none is bound, as after a producer's restart.
func (f Flow) WorkersNotConnected() Problem {
	remedy := "if this lasts, " + f.Either("check that their nodes are up and that no NetworkPolicy or service mesh keeps them from port 9443 of the producer, and read "+
		f.Command("workpulling logs "+f.Name+" --sidecar"), "see the output of the run")
	return New(v1alpha1.ReasonWorkersUnready, "no ready worker is connected to the producer", remedy)
}

// ListDeadLetters returns the command that lists the flow's dead letters.
func (f Flow) ListDeadLetters() string { return f.Command("workpulling dead-letters list " + f.Name) }

// deadLetters says that jobs wait for a person's decision.
func (f Flow) deadLetters(s *protocolv1.FlowStats) Problem {
	if s.GetDeadLetters() == 0 {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonJobsDeadLettered, Count(s.GetDeadLetters(), "job is a dead letter", "jobs are dead letters"),
		"read why with "+f.ListDeadLetters()+", then redrive or drop").listing("dead-lettered")
}

// BacklogFull says that waiting jobs keep new ones out.
func BacklogFull(s *protocolv1.FlowStats) Problem {
	switch {
	case !s.GetBacklogFull() || s.GetBacklogJobs() == 0:
		return Problem{}
	case Startable(s) == 0 && Waits(s)[waits.TaskSuspended] > 0:
		return Warning(v1alpha1.ReasonBacklogFull, "the backlog is full, and has jobs of a suspended task, so submitters have to wait",
			"resume the task, cancel its jobs, or raise spec.backlog")
	case Startable(s) == 0:
		return Warning(v1alpha1.ReasonBacklogFull, "the backlog is full of scheduled or blocked jobs, so submitters have to wait", "raise spec.backlog")
	}
	return Warning(v1alpha1.ReasonBacklogFull, "the backlog is full, so submitters have to wait", "add workers, or raise spec.backlog")
}

// Callback says that the receiver of outcomes does not accept them.
func Callback(s *protocolv1.FlowStats) Problem {
	if s.GetCallbackMessage() == "" {
		return Problem{}
	}
	remedy := cmp.Or(s.GetCallbackRemedy(), "repair the receiver, or correct spec.callback.url")
	return Warning(v1alpha1.ReasonCallbackFailed, s.GetCallbackMessage(), remedy).
		Causing("the callback fails, so outcomes are kept and sent again")
}
