package flowstate

import (
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/api/v1alpha1"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// BrokenWorker describes one of n broken workers. worker is its name, with its node if that is known.
func BrokenWorker(worker, reason string, n int, remedy string) Problem {
	cause := "worker " + worker + " is broken" + likeOthers(n)
	return Warning(v1alpha1.ReasonWorkerBroken, cause+": it fails jobs that its peers finish, so it gets only trial jobs (last failure: "+reason+")", remedy)
}

// BrokenWorkerReplaced describes a broken worker that is gone or leaving.
func BrokenWorkerReplaced(worker, reason string) Problem {
	return Warning(v1alpha1.ReasonBrokenWorkerReplaced,
		"worker "+worker+" was replaced, because it failed jobs that its peers finished (last failure: "+reason+")",
		"if this repeats, look for a fault of its machine or device")
}

// brokenWorkers says as much as a producer knows. A pool's status adds the node and the policy.
func (f Flow) brokenWorkers(s *protocolv1.FlowStats) Problem {
	w, n := firstWorkerWith(s, (*protocolv1.BoundWorker).GetBrokenReason)
	if n == 0 {
		return Problem{}
	}
	return BrokenWorker(w.PodName, w.BrokenReason, n, f.Either(
		"unless its pool keeps broken workers, the operator replaces it; if this lasts, check the node that "+
			f.Command("kubectl get pod "+w.PodName+" -o wide")+" shows",
		"unless its pool keeps broken workers, the run restarts it; if this lasts, check its output and the device that it uses")).about(Subject{Worker: w.PodName})
}

// pausedWorkers names a worker that keeps failing while it is open whether the worker or its jobs are at fault.
func (f Flow) pausedWorkers(s *protocolv1.FlowStats) Problem {
	w, n := firstWorkerWith(s, (*protocolv1.BoundWorker).GetPauseReason)
	if n == 0 {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonWorkerPaused,
		"worker "+w.PodName+" keeps failing"+likeOthers(n)+", so it gets only trial jobs until one succeeds (last failure: "+w.PauseReason+")",
		"it counts as broken once other workers have finished its jobs, unless those are all of one key; to find the cause now, "+f.Either(
			"read "+f.Command("kubectl logs "+w.PodName)+", and check the node that "+f.Command("kubectl get pod "+w.PodName+" -o wide")+" shows",
			"check its output and the device that it uses")).about(Subject{Worker: w.PodName})
}

// firstWorkerWith counts the workers that have a reason, and returns the first of them by name.
func firstWorkerWith(s *protocolv1.FlowStats, reason func(*protocolv1.BoundWorker) string) (first *protocolv1.BoundWorker, n int) {
	for _, w := range s.GetWorkers() {
		if reason(w) == "" {
			continue
		}
		if n == 0 || w.PodName < first.PodName {
			first = w
		}
		n++
	}
	return first, n
}

func likeOthers(n int) string {
	if n <= 1 {
		return ""
	}
	return ", like " + Count(n-1, "other", "others")
}

// overdueReplacement says that nobody replaces a worker that starts no more jobs.
func (f Flow) overdueReplacement(s *protocolv1.FlowStats) Problem {
	i := slices.IndexFunc(s.GetWorkers(), (*protocolv1.BoundWorker).GetReplaceOverdue)
	if i < 0 {
		return Problem{}
	}
	name := s.Workers[i].PodName
	return Warning(v1alpha1.ReasonReplacementOverdue, "worker "+name+" starts no more jobs, and still waits to be replaced", f.Either(
		"check that the operator runs and is not older than the workers, or run "+f.Command("kubectl delete pod "+name),
		"see the output of the run")).about(Subject{Worker: name})
}

// lastAttempt says that a job waits for another worker than the one that has failed it.
func lastAttempt(s *protocolv1.FlowStats) Problem {
	if s.GetLastAttemptJob() == "" {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonLastAttemptKept,
		fmt.Sprintf("job %q has failed on worker %s, and keeps its last attempt for another worker", s.GetLastAttemptJob(), s.GetLastAttemptWorker()),
		"wait until another worker is free, add a worker, or cancel the job").
		about(Subject{Job: s.GetLastAttemptJob(), Worker: s.GetLastAttemptWorker()})
}
