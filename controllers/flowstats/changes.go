package flowstats

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// idle reports whether the flow has no use for a worker, although it may hold jobs.
func idle(s *protocolv1.FlowStats) bool { return flowstate.Startable(s) == 0 && s.InFlight == 0 }

// sameDemand reports whether two reports ask every pool for the same number of workers.
func sameDemand(a, b *protocolv1.FlowStats) bool {
	sameJobs := flowstate.Startable(a) == flowstate.Startable(b) && a.InFlight == b.InFlight
	sameSlots := a.Jobs.GetWantedSlots() == b.Jobs.GetWantedSlots()
	sameOutage := a.Jobs.GetOutage() == b.Jobs.GetOutage()
	sameLoad := func(x, y *protocolv1.BoundWorker) bool { return x.InFlight == y.InFlight && x.Draining == y.Draining }
	return sameJobs && sameSlots && sameOutage && slices.EqualFunc(a.Workers, b.Workers, sameLoad)
}

// statusDiffers reports whether two snapshots would give the flow different statuses.
func statusDiffers(a, b Snapshot) bool {
	if a.Connected != b.Connected || (a.Stats == nil) != (b.Stats == nil) || !sameStandbys(a, b) {
		return true
	}
	if a.Stats == nil {
		return false
	}
	return !proto.Equal(statusFields(a.Stats), statusFields(b.Stats)) || !slices.Equal(reasons(a.Stats), reasons(b.Stats))
}

// reasons returns those of the problems that a status takes from a report. The jobs and failures that
// they name change too often to be worth a write.
func reasons(s *protocolv1.FlowStats) (list []string) {
	for _, p := range (flowstate.Flow{}).Problems(s) {
		// JobFailing comes and goes with the job that it names, so statusFields compares it.
		if flowstate.InReport(p.Reason) && p.Reason != v1alpha1.ReasonJobFailing {
			list = append(list, p.Reason)
		}
	}
	return list
}

// statusFields returns a copy of stats for comparison. It clears what no status shows, such as totals
// and ages, and what reasons covers. It reduces to 0 or 1 the counts of which a status shows only
// whether they are zero.
func statusFields(stats *protocolv1.FlowStats) *protocolv1.FlowStats {
	v, _ := proto.Clone(stats).(*protocolv1.FlowStats)
	v.AcceptedTotal = 0
	v.ConfirmedTotal = 0
	v.RedeliveredTotal = 0
	v.OldestBacklogAgeSeconds = 0
	v.FreeDemand = 0
	v.BacklogBytes = 0
	v.CreditWithheld = false
	v.Watermark = ""
	v.WaitingSuspect = ""
	v.UnexplainedWorkers = nil
	v.Executions = nil
	v.KeyFailure = ""
	v.TimingOutJob = ""
	v.LastAttemptJob = ""
	v.OperatorUnreachable = false
	if v.FailingJob != "" {
		v.FailingJob = flowstate.RetryOutlook(stats) // in a flow with many bad jobs, the id changes all the time
		v.FailingJobRetrySeconds = 0
		v.FailingJobReason = "" // each try may give another text
	} else if v.Jobs != nil {
		v.Jobs.Retrying = 0
	}
	v.DelayReason = ""
	for _, p := range v.ScheduleProblems {
		p.StoreError = "" // each try may give another text
	}
	if v.Position != nil && Loaded(v) {
		v.Position.LastSequence = min(v.Position.LastSequence, 1)
	}
	if v.Jobs != nil {
		v.Jobs.WantedSlots = min(flowstate.Startable(stats), 1)
		v.Jobs.FailingKeys = 0
		v.Jobs.FullKeys = 0
		v.Jobs.Outage = false
		v.Jobs.Waits = nil
	}
	for _, task := range v.LimitedTasks {
		task.Running = 0
	}
	for _, s := range v.Sources {
		s.StoredTotal = 0
	}
	for _, p := range v.PausedRevisions {
		p.Failures = 0
		p.Reason = ""
	}
	for _, w := range v.Workers {
		w.InFlight = min(w.InFlight, 1)
		w.Started = min(w.Started, 1)
		if w.PauseReason != "" {
			w.PauseReason = "failed" // each trial job may give another reason
		}
	}
	return v
}

// sameStandbys compares the standbys by the fields that a status shows.
func sameStandbys(a, b Snapshot) bool {
	return slices.EqualFunc(a.Standbys, b.Standbys, func(x, y *protocolv1.FlowStats) bool {
		sameQueueState := x.QueueAvailable == y.QueueAvailable && x.QueueCode == y.QueueCode
		return x.PodUid == y.PodUid && sameQueueState && x.FailureStage == y.FailureStage && sameFenced(x, y)
	})
}

// sameFenced reports whether two reports list the same epochs as fenced.
func sameFenced(x, y *protocolv1.FlowStats) bool {
	return slices.EqualFunc(x.Fenced, y.Fenced, func(a, b *protocolv1.FencedIncarnation) bool { return a.Epoch == b.Epoch })
}

// urgentChange reports whether a person or a controller is likely to be waiting for the change from a
// to b: another state, a problem that begins or ends, an emptied queue, or a change of the workers.
func urgentChange(a, b Snapshot) bool {
	if !sameStandbys(a, b) || a.Stats == nil || b.Stats == nil || a.Connected != b.Connected {
		return true
	}
	x, y := a.Stats, b.Stats
	return producerChanged(x, y) || queueChanged(x, y) || jobsChanged(x, y) || workersChanged(x, y)
}

// producerChanged reports whether the producer's pod, state or configuration differs, or that of a source.
func producerChanged(x, y *protocolv1.FlowStats) bool {
	replaced := x.PodUid != y.PodUid || !sameFenced(x, y)
	stateChanged := x.State != y.State || x.FailureStage != y.FailureStage || x.FailureReason != y.FailureReason
	reconfigured := x.ConfigHash != y.ConfigHash
	return replaced || stateChanged || reconfigured || !sameSourceStates(x, y)
}

// queueChanged reports whether a problem of the queue has begun, changed or ended.
func queueChanged(x, y *protocolv1.FlowStats) bool {
	availabilityChanged := x.QueueAvailable != y.QueueAvailable || x.QueueCode != y.QueueCode
	strandedChanged := len(x.StrandedQueues) != len(y.StrandedQueues)
	return availabilityChanged || strandedChanged || x.BacklogFull != y.BacklogFull
}

// jobsChanged reports whether work, or a problem with jobs, has appeared or disappeared.
func jobsChanged(x, y *protocolv1.FlowStats) bool {
	workChanged := empty(x) != empty(y) || idle(x) != idle(y)
	return workChanged || jobProblemsOf(x) != jobProblemsOf(y)
}

// jobProblems says which problems a flow's jobs have. Their counts and texts change too often to be urgent.
type jobProblems struct {
	stalled, deadLetters, blockedKeys, failingCallbacks bool
}

func jobProblemsOf(s *protocolv1.FlowStats) jobProblems {
	return jobProblems{
		stalled:          s.StallMessage != "",
		deadLetters:      s.DeadLetters != 0,
		blockedKeys:      s.Jobs.GetBlockedKeys() != 0,
		failingCallbacks: s.CallbackMessage != "",
	}
}

// workersChanged reports whether the workers, their needs or the success of a revision differ.
func workersChanged(x, y *protocolv1.FlowStats) bool {
	joinedOrLeft := !slices.Equal(workerUIDs(x), workerUIDs(y))
	needsChanged := wantsRestart(x) != wantsRestart(y) || !maps.Equal(replacementNeeds(x), replacementNeeds(y))
	sameSuccess := func(a, b *protocolv1.RevisionRecord) bool { return a.Succeeded == b.Succeeded }
	revisionsChanged := !slices.EqualFunc(x.Revisions, y.Revisions, sameSuccess)
	return joinedOrLeft || needsChanged || revisionsChanged || x.LastAttemptWorker != y.LastAttemptWorker
}

// replacementNeed is what decides whether and when a worker is replaced.
type replacementNeed struct {
	cause                    uint32
	running, overdue, broken bool
}

// replacementNeeds returns, by pod UID, the need of each worker that is broken or awaits replacement.
func replacementNeeds(s *protocolv1.FlowStats) map[string]replacementNeed {
	needs := map[string]replacementNeed{}
	for _, w := range s.Workers {
		if w.Replace != 0 || w.BrokenReason != "" {
			needs[w.PodUid] = replacementNeed{w.Replace, w.Replace != 0 && w.Started > 0, w.ReplaceOverdue, w.BrokenReason != ""}
		}
	}
	return needs
}

func wantsRestart(s *protocolv1.FlowStats) bool {
	return slices.ContainsFunc(s.Workers, (*protocolv1.BoundWorker).GetRestartWanted)
}

func empty(s *protocolv1.FlowStats) bool {
	return s.BacklogJobs == 0 && s.InFlight == 0 && s.PendingCallbacks == 0
}

func workerUIDs(s *protocolv1.FlowStats) []string {
	uids := make([]string, 0, len(s.Workers))
	for _, w := range s.Workers {
		uids = append(uids, w.PodUid)
	}
	slices.Sort(uids)
	return uids
}
