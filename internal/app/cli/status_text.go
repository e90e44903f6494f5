package cli

import (
	"cmp"
	"fmt"
	"math"
	"strconv"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
)

// jobsPerWorker is how many of a worker's running jobs the text shows.
const jobsPerWorker = 4

func listFlows(flows []client.Status) table {
	t := table{{"FLOW", "STATE", "HEALTH", "WAITING", "RUNNING", "DEAD LETTERS", "WORKERS"}}
	for _, flow := range flows {
		waiting, running, dead := "-", "-", "-"
		if c := flow.Counts; c != nil {
			waiting, running, dead = fmt.Sprint(c.Waiting()), fmt.Sprint(c.Running), fmt.Sprint(c.DeadLetters)
		}
		var ready, desired int32
		for _, pool := range flow.Pools {
			ready, desired = ready+pool.Ready, desired+pool.Desired
		}
		t.add(flow.Name, flow.State, string(flow.Diagnosis.Health), waiting, running, dead, fmt.Sprintf("%d/%d", ready, desired))
	}
	return t
}

// describeFlow returns the text of one flow's status. diagnosis is escaped already.
func describeFlow(s flowStatus, diagnosis string) string {
	blocks := []string{diagnosis, summarizeFlow(s).String(), listPools(s.Pools).String()}
	if s.Live != nil {
		blocks = append(blocks, describeTasks(s.Live.Tasks), listLimitedTasks(s.Live.LimitedTasks).String(), listSchedules(s.Live.Schedules).String(),
			listWorkers(s.Live.Workers).String(), listSources(s.Live.Sources).String())
	}
	return paragraphs(blocks...)
}

func summarizeFlow(s flowStatus) (t table) {
	t.addField("Flow", s.Name+unlessZero(" in namespace %s", s.Namespace))
	t.addField("State", s.State+unlessZero(", %s queue", s.Queue))
	t.addField("Last loss", s.LastLoss)
	if c := s.Counts; c != nil {
		t.addField("Jobs", fmt.Sprintf("%d running, %d runnable, %d blocked, %d scheduled", c.Running, c.Runnable, c.Blocked, c.Scheduled))
		t.addField("Blocked by", s.BlockedBy)
		t.addField("Retrying", s.retrying)
		t.addField("Dead letters", fmt.Sprint(c.DeadLetters))
	}
	if r := s.Rates; r != nil && s.Counts != nil {
		t.addField("Per second", fmt.Sprintf("%s stored, %s succeeded, %s failed", rateText(r.Stored), rateText(r.Confirmed), rateText(r.FailedAttempts)))
		if left := jobtext.SecondsToEmpty(r, s.Live); left > 0 {
			t.addField("Empty in", "about "+span(max(left, 1)))
		} else if r.SecondsToEmpty == 0 && s.Counts.Runnable > 0 {
			t.addField("Empty in", "unknown: the backlog is not shrinking, or too few jobs ended during the sample")
		}
	}
	if live := s.Live; live != nil && s.Counts != nil { // before the load, totals of zero would look like a loss
		if live.WaitSeconds > 0 {
			t.addField("Longest wait", span(live.WaitSeconds))
		}
		t.addField("Callbacks", unlessZero("%d pending", live.PendingCallbacks))
		t.addField("Since start", fmt.Sprintf("%d stored, %d succeeded", live.Totals.Stored, live.Totals.Confirmed)+
			unlessZero(", %d cancelled", live.Totals.Cancelled)+unlessZero(", %d dead-lettered", live.Totals.DeadLettered))
	}
	if s.Live != nil {
		for _, why := range s.Live.LoweredLimits {
			t.addField("Limit", why)
		}
	}
	if s.LiveError != nil {
		t.addField("No live data", s.LiveError.Message)
	}
	return t
}

func rateText(rate float64) string {
	if rate >= 10 {
		return fmt.Sprintf("%.0f", rate)
	}
	return strconv.FormatFloat(math.Round(rate*100)/100, 'f', -1, 64)
}

func listPools(pools []client.Pool) table {
	t := table{{"POOL", "READY", "DRAINING", "MIN", "MAX", "SCALING", "PROBLEM"}}
	for _, pool := range pools {
		var low, high string
		if r := pool.Autoscaling; r.MaxReplicas > 0 {
			low, high = fmt.Sprint(r.MinReplicas), fmt.Sprint(r.MaxReplicas)
		}
		t.add(pool.Name, fmt.Sprintf("%d/%d", pool.Ready, pool.Desired), unlessZero("%d", pool.Draining), low, high, pool.Scaling, pool.Problem)
	}
	return t.compact()
}

func listWorkers(workers []client.Worker) table {
	t := table{{"WORKER", "STATE", "BUSY", "JOB", "FOR", "PROGRESS", "TASK"}}
	for _, w := range workers {
		first := len(t)
		shown := w.Jobs[:min(len(w.Jobs), jobsPerWorker)]
		for _, job := range shown {
			t.add("", "", "", job.ID, span(job.Seconds), progressText(job.Progress), job.Type)
		}
		if more := w.Busy - len(shown); more > 0 {
			t.add("", "", "", fmt.Sprintf("(%d more)", more), "", "", "")
		} else if len(shown) == 0 {
			t.add("", "", "", "", "", "", "")
		}
		copy(t[first], []string{w.Name, workerState(w), fmt.Sprintf("%d/%d", w.Busy, w.Slots)})
	}
	return t.compact()
}

func workerState(w client.Worker) string {
	switch {
	case !w.Connected:
		return "disconnected"
	case w.Draining:
		return "draining"
	case w.Busy > 0:
		return "busy"
	case w.Idle == 0:
		return "not taking jobs"
	}
	return "idle"
}

func listSources(sources []client.Source) table {
	t := table{{"SOURCE", "STATE", "AT THE BROKER", "ONLY IN THE FLOW", "SET ASIDE", "SKIPPED REPEATS", "MESSAGE"}}
	for _, source := range sources {
		depth := "unknown"
		if source.Depth != nil {
			depth = fmt.Sprint(*source.Depth)
		}
		jobs := ""
		if source.Jobs != nil {
			jobs = fmt.Sprint(*source.Jobs) + unlessZero(" (limit %d)", source.MaxJobs)
		}
		t.add(source.Name, source.State, depth, jobs, unlessZero("%d", source.SetAside), unlessZero("%d", source.SkippedRepeats),
			cmp.Or(source.Message, source.SetAsideMessage))
	}
	return t.compact()
}
