package pool

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// failureShownFor is how long a failure stays in the status after its pod has recovered or gone.
const failureShownFor = 10 * time.Minute

// workerFailure is the latest failure of a worker, whose pod may be gone.
type workerFailure struct {
	podhealth.Failure
	revision string
	// The failure was first seen at since, and the pod last suffered from it at until.
	since, until time.Time
	// replaced means that the pool has been healthy since the failure.
	replaced bool
	// ended says that a kubelet ended the pod, which nobody had deleted.
	ended bool
}

// workerFailures are a pool's recent failures by pod UID. A job's failure has a separate key, so that
// it does not overwrite the pod's.
type workerFailures map[string]workerFailure

// observeFailures notes why workers have failed, for the status and for the producers.
func (r *Reconciler) observeFailures(o *observation, state *poolState) {
	state.failures.update(o)
	o.failures = state.failures
	answers := map[string]flowstats.WorkerFailure{}
	for uid, f := range o.failures {
		switch {
		case f.Reason == v1alpha1.ReasonJobOutOfMemory, f.Reason == v1alpha1.ReasonBrokenWorkerReplaced: // the job's own reason says it
		case f.ExitedAt.IsZero():
			answers[uid] = flowstats.WorkerFailure{Problem: f.Problem}
		default:
			answers[uid] = flowstats.WorkerFailure{Problem: f.Problem, At: f.since}
		}
	}
	for _, s := range o.flows {
		r.Stats.SetWorkerFailures(s.key(o.pool.Namespace), o.pool.Name, answers)
	}
}

func (fs workerFailures) update(o *observation) {
	for _, w := range o.snapshot.Workers {
		last := podhealth.LastFailure(w.pod)
		if w.node.lost {
			last = podhealth.Failure{Problem: w.nodeProblem()}
		} else if w.node.displaced && w.Draining && !last.Found() {
			last.Problem = flowstate.New(v1alpha1.ReasonPodEvicted, "pod "+w.Name+" was drained because node "+w.pod.Spec.NodeName+" was to be removed",
				"let long jobs save checkpoints")
		}
		// The finding stays while the pod is killed and its producers lose it.
		ignoring := o.ignoresTermination(w) || fs[w.UID].Reason == v1alpha1.ReasonTerminationIgnored
		if ignoring && last.Reason == v1alpha1.ReasonPodEvicted {
			last.Problem = w.terminationIgnored()
		}
		fs.record(w.UID, w, last, podhealth.Unrecovered(w.pod).Found(), o.now)
	}
	for _, s := range o.flows {
		for _, bound := range s.stats.Stats.GetWorkers() {
			if s.stats.Connected && bound.GetOutOfMemory() {
				fs.recordOutOfMemory(o, bound)
			}
		}
	}
	healthy := len(fs) > 0 && o.healthy()
	for key, f := range fs {
		f.replaced = f.replaced || healthy
		if f.RemedyWithoutPod != "" && !slices.ContainsFunc(o.snapshot.Workers, func(w Worker) bool { return w.UID == key }) {
			f.Remedy = f.RemedyWithoutPod
		}
		fs[key] = f
		if o.now.Sub(f.until) >= failureShownFor {
			delete(fs, key)
		}
	}
}

// recordOutOfMemory notes a kill that the container has survived, so that its pod does not show it.
func (fs workerFailures) recordOutOfMemory(o *observation, bound *protocolv1.BoundWorker) {
	i := slices.IndexFunc(o.snapshot.Workers, func(w Worker) bool { return w.UID == bound.PodUid })
	if i < 0 {
		return
	}
	w := o.snapshot.Workers[i]
	problem := flowstate.New(v1alpha1.ReasonJobOutOfMemory, "a job in pod "+w.Name+" ran out of memory",
		"raise the container's resources.limits.memory, or run fewer jobs at once")
	fs.record(w.UID+"/job", w, podhealth.Failure{Problem: problem}, true, o.now)
}

func (fs workerFailures) record(key string, w Worker, failure podhealth.Failure, ongoing bool, now time.Time) {
	if !failure.Found() {
		return
	}
	f := fs[key]
	// A container's exit keeps its first cause: a pod that has recovered no longer shows a failed probe.
	if !f.ExitedAt.Equal(failure.ExitedAt) || f.ExitedAt.IsZero() && f.Cause != failure.Cause {
		f = workerFailure{Failure: failure, revision: w.Revision, since: now, until: now}
		// The node's clock is used only for exits that happened well before they were observed.
		if !f.ExitedAt.IsZero() && now.Sub(f.ExitedAt) > podhealth.StatusLag {
			f.since, f.until = f.ExitedAt, f.ExitedAt
		}
	}
	if f.Cause == failure.Cause {
		f.Remedy = failure.Remedy
	}
	f.ended = f.ended || w.Terminal && !w.Terminating
	if ongoing {
		f.until = now
	}
	fs[key] = f
}

// latest returns the newest of the failures that match.
func (fs workerFailures) latest(matches func(workerFailure) bool) flowstate.Problem {
	var last workerFailure
	for _, key := range slices.Sorted(maps.Keys(fs)) {
		if f := fs[key]; matches(f) && f.since.After(last.since) {
			last = f
		}
	}
	return last.Problem
}

// endedRepeatedly returns why kubelets have evicted or rejected at least two pods of a revision.
func (fs workerFailures) endedRepeatedly(revision string) flowstate.Problem {
	ended := maps.Clone(fs)
	maps.DeleteFunc(ended, func(_ string, f workerFailure) bool { return !f.ended || f.revision != revision })
	if len(ended) < 2 {
		return flowstate.Problem{}
	}
	return ended.latest(func(workerFailure) bool { return true })
}

// resetEnded makes endedRepeatedly count from zero, for a new try of a revision.
func (fs workerFailures) resetEnded() {
	for key, f := range fs {
		f.ended = false
		fs[key] = f
	}
}

// recentFailure is the problem of the condition WorkersDisrupted. An eviction may be routine, so it
// hides no other failure.
func (o *observation) recentFailure() flowstate.Problem {
	return cmp.Or(o.brokenProblem(),
		o.failures.latest(func(f workerFailure) bool { return f.Reason != v1alpha1.ReasonPodEvicted }),
		o.failures.latest(func(workerFailure) bool { return true }))
}

// lostPod returns the latest failure, with one of the reasons, of a pod of the target revision that
// has not been replaced.
func (o *observation) lostPod(reasons ...string) flowstate.Problem {
	return o.failures.latest(func(f workerFailure) bool {
		return !f.replaced && f.revision == o.snapshot.targetRevision() && slices.Contains(reasons, f.Reason)
	})
}

// claimTime is how long Kubernetes may take to create a pod's resource claims and try to schedule it.
const claimTime = 15 * time.Second

// claimWait returns the claims that a worker lacks, and how much longer that is not a problem.
func (w Worker) claimWait() (wait time.Duration, missing flowstate.Problem) {
	if !w.live() || w.pod == nil {
		return 0, flowstate.Problem{}
	}
	return max(claimTime-w.Age, 0), podhealth.MissingClaims(w.pod)
}
