package pool

import (
	"cmp"
	"time"

	corev1 "k8s.io/api/core/v1"

	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// Snapshot is all that a plan depends on.
type Snapshot struct {
	// Workers are the pods of the pool, sorted by name.
	Workers []Worker

	// The size of the pool.

	Desired int
	// Deleting says that every worker has to leave.
	Deleting bool
	// MayCreate is false while the flow is missing or its ServiceAccount is refused, while creation
	// backs off, and while the pool gives way to a producer.
	MayCreate bool
	// maxReplicas is the limit of the pool's autoscaler, or 0.
	maxReplicas int

	// The revisions.

	// Revision and RuntimeRevision are the newest.
	Revision        string
	RuntimeRevision string
	// RollRuntime says that a worker with another runtime is out of date.
	RollRuntime bool
	// Unrecorded means that the newest revision has no ControllerRevision, so no pod may be created.
	Unrecorded bool
	// lastGood is the latest revision that has passed the first step of a rollout.
	lastGood string
	// canary is what the jobs have shown of the newest revision.
	canary canary

	// The rollout.

	MaxSurge       int
	MaxUnavailable int
	// Paused says that the rollout is frozen: by spec.paused, or while a deleted pool waits for its flows.
	Paused bool
	// PausedAt is the older revision that new workers get during a frozen rollout or a fallback, if any.
	PausedAt string
	// Failing is set if every job fails with the target revision. It blocks the rollout.
	Failing string
	// Queued is set, to a status message, while the rollout waits for those of other pools.
	Queued string
	// fallingBack means that PausedAt is lastGood, because the newest revision fails to start or fails its jobs.
	fallingBack bool
	// mayMakeRoom means that the spec's own maxUnavailable is at least one worker.
	mayMakeRoom bool
	// peakReady is status.rolloutPeakReady.
	peakReady int

	// The room for pods.

	// atPodLimit means that a ResourceQuota refused the last pod, or that podLimit refuses the next.
	atPodLimit bool
	// podLimit is status.preemption.maxPods, or nil.
	podLimit *int32
	// givesWayTo names a flow whose producer needs room. releaseDue means that an idle worker must make some.
	givesWayTo string
	releaseDue bool
	// givesQuota means that the room is that of a ResourceQuota, and not of a node.
	givesQuota bool

	// The removal of workers.

	DrainTimeout time.Duration
	// Flowless means that none of the flows exists, so no worker can report a result.
	Flowless bool
	// LeasesTell means that an expired Lease indicates a dead worker, not a control plane outage.
	LeasesTell bool
	// drainLimit is how long the spec lets a drain wait for extended jobs; 0 for no limit.
	drainLimit time.Duration
	// brokenBudget is how many broken workers may begin to drain.
	brokenBudget int
}

// Worker is one pod as the planner sees it.
type Worker struct {
	// The pod.

	Name string
	UID  string
	// Age is how long ago the pod was created.
	Age time.Duration
	// Counted says that the pod is in the selector of the pool; Mislabelled, that it lacks a label it should have.
	Counted     bool
	Mislabelled bool
	// Evictable is the state of the pod's safe-to-evict annotation.
	Evictable Evictable
	pod       *corev1.Pod
	node      workerNode

	// Its revision.

	Revision        string
	RuntimeRevision string
	defects         workerDefects

	// Its life cycle.

	// Started means that the pod may hold jobs, not that a container has started. It is false if
	// the runtime never ran, or keeps crashing before the app has ever run.
	Started bool
	Ready   bool
	// Restarting says that the preStop hook has drained a worker that stays, and its app has not been started again yet.
	Restarting bool
	// Terminating pods are being deleted, by anyone; terminal ones have ended and will not run again.
	Terminating bool
	Terminal    bool
	start       workerStart
	restarts    int32 // of the containers of the app

	// Its health.

	// Hung means that the worker asks to be replaced, because a handler does not answer.
	Hung bool
	// Lease is the state of the worker's Lease.
	Lease LeaseState
	// Unbound says that every producer reports and none has a binding of the worker.
	Unbound bool
	// replace is why it wants to be replaced, or is drained to be replaced.
	replace replaceCause
	// brokenReason is set while a producer reports it as broken. It is the reason of a failure.
	brokenReason string

	// Its removal.

	// AskedFor means that the pod has the victim annotation, which requests its removal first.
	AskedFor bool
	// Draining says that the pod was chosen to leave, for DrainingFor.
	Draining    bool
	DrainingFor time.Duration
	markedFor   drainMark
	// drain is empty unless the worker is leaving.
	drain drainState

	// What its sidecar and the producers say.

	// Work is the sidecar's own answer; nil where it was not asked or did not answer.
	Work *Work
	// queried says that the sidecar was asked in this reconcile.
	queried bool
	// configHash identifies the document that the sidecar has loaded, if it answered.
	configHash string
	// calls is how earlier calls to its control port went.
	calls callHistory
	// reported is what the producers last said of it: only InFlight, Running and Draining.
	reported Work
}

// workerNode describes the node of a worker.
type workerNode struct {
	name string
	// down says that the node is not ready, and lost that the producers have lost the worker too.
	down, lost bool
	// displaced says that the worker is lost or its node is being removed.
	displaced bool
}

// workerDefects are the reasons to replace a worker whatever the update policy says.
type workerDefects struct {
	runtimeBlocked bool // its runtime cannot start
	revoked        bool // its ServiceAccount was recreated
}

// workerStart says what keeps a worker from becoming ready.
type workerStart struct {
	// unplaced means that the pod holds no room on a node. A live one is unschedulable.
	unplaced bool
	// stuck means that it has been unready on its node for much longer than a start takes.
	stuck bool
	// failed means that a container cannot be started, or keeps crashing.
	failed bool
}

// drainMark says why a worker was marked as draining.
type drainMark struct {
	node    bool // it was displaced
	rollout bool // because of its revision
}

// Work is what a worker holds.
type Work struct {
	// InFlight counts the jobs that it has not settled.
	InFlight int
	// Running counts those that the app is working on.
	Running  int
	Idle     time.Duration
	Cordoned bool
	Draining bool
	Drained  bool

	extended *protocolv1.ExtendedJob
}

// live reports whether the worker counts as a replica.
func (w Worker) live() bool { return !w.Terminating && !w.Terminal && !w.Draining }

// leaving reports whether the worker is draining and its pod has not been deleted yet.
func (w Worker) leaving() bool { return !w.Terminating && !w.Terminal && w.Draining }

// queryable reports whether the operator has reason to call the worker's sidecar.
func (w Worker) queryable() bool { return w.Started && !w.Terminating && !w.Terminal }

// finishing reports whether the worker is known to be finishing its last jobs.
func (w Worker) finishing() bool {
	if w.Work != nil {
		return w.Work.Draining
	}
	return w.reported.Draining && w.reported.InFlight > 0
}

// knownIdle says whether it is certain that the worker holds no job.
func (w Worker) knownIdle() bool { return !w.Started || w.Work != nil && w.Work.InFlight == 0 }

// outdated says whether a rollout has to replace the worker. The update policy does not protect
// a runtime that cannot start, or a worker whose tokens are revoked.
func (s Snapshot) outdated(w Worker) bool {
	rollRuntime := s.RollRuntime || w.defects.runtimeBlocked
	return w.Revision != s.Revision || w.defects.revoked || (rollRuntime && w.RuntimeRevision != s.RuntimeRevision)
}

// targetRevision is the revision that new workers get.
func (s Snapshot) targetRevision() string { return cmp.Or(s.PausedAt, s.Revision) }

// unwanted reports whether the worker differs from one created now. Such a worker is removed first and
// is never undrained.
func (s Snapshot) unwanted(w Worker) bool {
	if s.PausedAt != "" {
		return w.Revision != s.PausedAt
	}
	return s.outdated(w)
}

// awaitsRoom reports whether new workers lack a node or quota, while none is starting and no
// leaving worker is about to free any.
func (s Snapshot) awaitsRoom() bool {
	lacking := s.atPodLimit
	for _, w := range s.Workers {
		if placed(w) && (!w.live() || !w.Ready && !s.outdated(w)) {
			return false
		}
		lacking = lacking || w.live() && w.start.unplaced
	}
	return lacking
}

// needsWorkers reports whether pods remain to be created, so that a failure to do so matters.
func (s Snapshot) needsWorkers() bool {
	return count(s.Workers, Worker.live) < s.desired() || s.phase().underway()
}

// maxPods bounds the number of pods until the next plan, including draining ones.
func (s Snapshot) maxPods() int {
	return max(s.desired()+s.MaxSurge, len(s.Workers))
}

// desired is how many workers to keep.
func (s Snapshot) desired() int {
	if s.Deleting {
		return 0
	}
	return s.Desired
}
