package flowstate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// refusesJobs allows for a queue that has room again, because the report stays for a minute.
const refusesJobs = "new jobs are refused, or were within the last minute"

// QueueProblem says why the queue takes no jobs.
func (f Flow) QueueProblem(s *protocolv1.FlowStats) Problem {
	switch s.GetQueueCode() {
	case runtimeconfig.QueueConnectionMissing:
		return New(v1alpha1.ReasonConnectionSecretMissing, fmt.Sprintf("Secret %s does not exist or has no key %q", f.Secret, f.SecretKey),
			fmt.Sprintf("the producer goes on by itself a minute after `kubectl create secret generic -n %s %s "+
				"--from-literal=%s='postgres://USER:PASSWORD@HOST/DATABASE'`", f.Namespace, f.Secret, f.SecretKey))
	case runtimeconfig.QueueForeign: // the operator adds a remedy from the volume claim
		return New(v1alpha1.ReasonQueueForeign, s.GetQueueMessage(), "")
	case runtimeconfig.QueueLocked:
		return New(v1alpha1.ReasonQueueLocked, s.GetQueueMessage(), "the producer goes on by itself when that process ends: "+
			f.Either("bring the node it runs on back, or shut that down", "stop it")+"; leave queue.lock alone")
	case runtimeconfig.QueueNoMemory:
		return f.lacksMemory(s)
	case runtimeconfig.QueueFull:
		return f.lackOfRoom(New(v1alpha1.ReasonQueueFull, s.GetQueueMessage(), ""), s).Causing(refusesJobs)
	}
	works := s.GetQueueAvailable() && s.GetQueueCode() == ""
	what := "operations of the queue fail: "
	switch state := s.GetState(); {
	case works && state == runtimeconfig.StateLoading:
		return New(v1alpha1.ReasonQueueLoading, strings.TrimSuffix("the producer loads the queue: "+s.GetQueueMessage(), ": "), "")
	case works:
		return Problem{}
	case state == runtimeconfig.StateStandby:
		what = "the queue cannot be opened: "
	case state == runtimeconfig.StateLoading:
		what = "the queue cannot be loaded: "
	}
	return New(v1alpha1.ReasonStoreUnavailable, what+s.GetQueueMessage(), f.repairStore(s.GetQueueMessage()))
}

func (f Flow) nearlyFull(s *protocolv1.FlowStats) Problem {
	if !s.GetQueueAvailable() || s.GetVolume() == nil {
		return Problem{}
	}
	return f.lackOfRoom(Warning(v1alpha1.ReasonVolumeNearlyFull,
		"large jobs may be refused and large results dropped, because the volume is nearly full", ""), s)
}

// connectionChange says that the connection which the next restart would use does not work.
func (f Flow) connectionChange(s *protocolv1.FlowStats) Problem {
	if !s.GetQueueAvailable() || s.GetConnectionMessage() == "" {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonConnectionChangeFailed, s.GetConnectionMessage(), f.repairStore(s.GetConnectionMessage()))
}

func heldSnapshot(s *protocolv1.FlowStats) Problem {
	if !s.GetQueueAvailable() {
		return Problem{}
	}
	return OldSnapshot(s.GetOldSnapshot())
}

// droppedLogs says that attempts are stored without what spec.history asks for.
func droppedLogs(s *protocolv1.FlowStats) Problem {
	const effect = "logs or inputs of jobs are being dropped"
	switch history.Loss(s.GetHistoryLoss()) {
	case history.OverAllowance:
		return Warning(v1alpha1.ReasonLogsDropped, "they exceed the flow's allowance, of which retries may use half",
			"repair any task that keeps failing, log less, or keep finished jobs for a shorter time").Causing(effect)
	case history.NoMemory:
		return Warning(v1alpha1.ReasonLogsDropped, "they arrive faster than the queue stores them",
			"log less, or raise the producer's memory limit").Causing(effect)
	default:
		return Problem{}
	}
}

// OldSnapshot says that a database snapshot, which may be nil, slows the queue.
func OldSnapshot(s *protocolv1.OldSnapshot) Problem {
	if s == nil {
		return Problem{}
	}
	cause := fmt.Sprintf("%s has held a database snapshot for at least %d min, which makes writes slower and slower", s.GetHolder(), s.GetMinutes())
	return Warning(v1alpha1.ReasonOldSnapshot, cause, "end that transaction or let it finish")
}

// repairStore returns the remedy for a queue's error. Producers report only its text, with the server's SQLSTATE.
func (f Flow) repairStore(failure string) string {
	if f.Queue != v1alpha1.QueuePostgreSQL {
		return "check the queue's volume"
	}
	action := "check the database for an outage, a lock or an unfinished restore, or correct "
	switch {
	case strings.Contains(failure, "(SQLSTATE 42704)"): // undefined object
		action = "remove that parameter from "
	case strings.Contains(failure, "(SQLSTATE 42501)"): // insufficient privilege
		action = "grant the queue's role that right, such as CONNECT and CREATE on the database, or name another role in "
	}
	return action + f.Either(
		fmt.Sprintf("Secret %s, key %q: producers keep trying, and read a changed Secret within a minute or two", f.Secret, f.SecretKey),
		"the connection string and restart the run")
}

func (f Flow) lacksMemory(s *protocolv1.FlowStats) Problem {
	cause := "the producer's memory is used up by the index of the backlog"
	if f.Queue == v1alpha1.QueueMemory {
		cause = "the producer's memory is used up by jobs, dead letters and the ids of spec.deduplicationWindowSeconds"
	}
	if loadingOrStandby(s) {
		return New(v1alpha1.ReasonInsufficientMemory, cause+", so no job runs, but none is lost", runtimeconfig.MemoryRemedy)
	}
	return New(v1alpha1.ReasonInsufficientMemory, cause, "add workers, or "+runtimeconfig.MemoryRemedy).Causing(refusesJobs)
}

// lackOfRoom adds to p what fills the queue, and how to make room.
func (f Flow) lackOfRoom(p Problem, s *protocolv1.FlowStats) Problem {
	enlarge := f.Either("raise spec.queue.local.size where the StorageClass lets volumes grow", "enlarge the file system of --data")
	switch contents := f.volumeContents(s); {
	case f.Queue == v1alpha1.QueuePostgreSQL:
		p.Remedy = "make room in the database, or end its read-only state"
	case f.Queue == v1alpha1.QueueMemory:
		p.Remedy = "use a Local or PostgreSQL queue"
	case len(contents) == 0:
		p.Remedy = "add workers, or " + enlarge
	default:
		parts := make([]string, len(contents))
		for i, c := range contents {
			parts[i] = sizeText(c.bytes) + " for " + c.name
		}
		p.Cause += fmt.Sprintf(" (of %s, it uses %s)", sizeText(s.GetVolume().GetSizeBytes()), strings.Join(parts, ", "))
		p.Remedy = contents[0].remedy + ", or " + enlarge
	}
	if owed := s.GetOwedFailureJobs(); owed > 0 {
		p.Cause += "; " + Count(owed, "failure job waits", "failure jobs wait") + " for room"
	}
	return p
}

// content is one kind of data on a volume, and the way to remove it.
type content struct {
	bytes        int64
	name, remedy string
}

// volumeContents returns what takes at least a hundredth of a Local queue's volume, the largest first.
func (f Flow) volumeContents(s *protocolv1.FlowStats) []content {
	v := s.GetVolume()
	all := []content{
		{v.GetResultBytes(), Count(v.GetResults(), "result", "results"), orLowerResults("lower spec.results.retentionSeconds", s)},
		{s.GetBacklogBytes(), Count(s.GetBacklogJobs(), "waiting job", "waiting jobs"), "add workers, cancel jobs"},
		{v.GetUsedBytes() - v.GetQueueBytes(), "files outside the queue", "delete other files"},
		f.otherRecords(s, v.GetQueueBytes()-v.GetResultBytes()-s.GetBacklogBytes()),
	}
	slices.SortStableFunc(all, func(a, b content) int { return cmp.Compare(b.bytes, a.bytes) })
	return slices.DeleteFunc(all, func(c content) bool { return v == nil || c.bytes <= v.GetUsedBytes()/100 })
}

// batchBytesPerJob is about what a batch takes for each job with a short id.
const batchBytesPerJob = 180

// otherRecords describes the part of a queue whose kinds are counted, but not measured.
func (f Flow) otherRecords(s *protocolv1.FlowStats, bytes int64) content {
	var names, remedies []string
	add := func(n int64, one, many, remedy string) {
		if n > 0 {
			names, remedies = append(names, Count(n, one, many)), append(remedies, remedy)
		}
	}
	closable := false
	for _, b := range s.GetLargestBatches() {
		if b.GetJobs()*batchBytesPerJob >= bytes/20 {
			names = append(names, fmt.Sprintf("the records of batch %q with %s", b.GetName(), Count(b.GetJobs(), "job", "jobs")))
			closable = closable || b.GetOpen()
		}
	}
	if closable {
		remedies = append(remedies, "close open batches with "+f.Command("workpulling batches close "+f.Name+" BATCH"))
	}
	add(s.GetDeadLetters(), "dead letter", "dead letters", "redrive or drop dead letters")
	if s.GetOwedFailureJobs() == 0 { // otherwise they are, or include, the requests for those jobs
		add(s.GetPendingCallbacks(), "pending callback", "pending callbacks", "check the receiver of spec.callback")
	}
	add(s.GetInFlight(), "job at a worker", "jobs at workers", "let the workers finish")
	if s.GetBacklogJobs() > 0 { // a small job's record is larger than its payload
		remedies = append(remedies, "add workers")
	}
	return content{
		bytes, strings.Join(append(names, "job records and the queue's reserve"), ", "),
		strings.Join(append(remedies, orLowerResults("lower spec.deduplicationWindowSeconds", s)), ", "),
	}
}

func sizeText(bytes int64) string {
	if bytes >= 1<<30 {
		return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
	}
	return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
}
