package pool

import (
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// stateStore is what this process knows of its pools and no object holds. All of it may be lost: a new leader asks again.
type stateStore struct {
	mu    sync.Mutex
	pools map[types.UID]*poolState
	// accounts are the last checks for other pods under each ServiceAccount. Pools share them.
	accounts map[types.NamespacedName]accountCheck
}

// poolState belongs to one pool. One reconcile at a time uses it.
type poolState struct {
	// cacheTrusted says that the cache has been compared with the API server, and every worker asked, since the process started and since
	// the last write with an unknown outcome.
	cacheTrusted bool
	// knownPods are the UIDs and names of the pods seen last; one that is missing may have lost the label that the cache selects by.
	knownPods map[types.UID]string
	// drainingSince is when this process first saw each pod drain.
	drainingSince map[types.UID]time.Time
	// drains are by UID. Concurrent steps change the states, but not the map.
	drains map[string]*drainState
	// deletedSince is when this process first saw that the pool is deleted.
	deletedSince time.Time
	// cordons are the workers that may be cordoned.
	cordons cordonTracker
	// reach has its own lock, because probes update it between reconciles.
	reach *reachability
	// leases is what was seen of the workers' Leases.
	leases leaseTracker
	// expectations are the pods that were written since the last list of the pool's pods.
	expectations podExpectations
	// refusal is why the last creation failed, with the spec of refusedGeneration.
	refusal           flowstate.Problem
	refusedGeneration int64
	// evictable is what was seen of the workers' jobs, for node autoscalers.
	evictable evictionTracker
	// starts measures how long new workers take.
	starts startTimes
	// reloads are the workers that may lack an edit.
	reloads reloads
	// unscheduledSince is since when the newest revision is wanted and no pod has a node.
	unscheduledSince time.Time
	// podCount is how many pods the last reconcile saw.
	podCount int
	// statusDelayedSince is when the status that waits to be written was first held back.
	statusDelayedSince time.Time
	// scale is what was seen for spec.autoscaling or spec.scaleToZero.
	scale scaleState
	// demand has its own lock, because reports update it between reconciles.
	demand demandTracker
	// failures outlive their pods, which are deleted as soon as they have ended.
	failures workerFailures
}

func newStateStore() *stateStore {
	return &stateStore{pools: map[types.UID]*poolState{}, accounts: map[types.NamespacedName]accountCheck{}}
}

func (s *stateStore) getOrCreate(pool types.UID) *poolState {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, found := s.pools[pool]
	if !found {
		r = &poolState{knownPods: map[types.UID]string{}, drainingSince: map[types.UID]time.Time{}, leases: leaseTracker{seen: map[types.UID]observedLease{}}}
		r.reach, r.failures = newReachability(), workerFailures{}
		s.pools[pool] = r
	}
	return r
}

// find returns nil for a pool that has not been reconciled, or was forgotten.
func (s *stateStore) find(pool types.UID) *poolState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pools[pool]
}

func (s *stateStore) forget(pool types.UID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.pools, pool)
}

// drainingFor returns how long the pod has been draining, and starts the count at the first call.
func (s *poolState) drainingFor(pod types.UID, now time.Time) time.Duration {
	since, found := s.drainingSince[pod]
	if !found {
		s.drainingSince[pod] = now
		return 0
	}
	return now.Sub(since)
}

// deletedFor returns how long the pool has been deleted, and starts the count at the first call.
func (s *poolState) deletedFor(now time.Time) time.Duration {
	if s.deletedSince.IsZero() {
		s.deletedSince = now
	}
	return now.Sub(s.deletedSince)
}

// retain drops what is known of other pods.
func (s *poolState) retain(pods map[types.UID]string) {
	s.knownPods = pods
	s.leases.retain(pods)
	for uid := range s.drainingSince {
		if _, found := pods[uid]; !found {
			delete(s.drainingSince, uid)
		}
	}
}

// podExpectations are the pods that were written since the last list of them, by name. Several steps of one reconcile note theirs at a time.
type podExpectations struct {
	mu   sync.Mutex
	pods map[string]expectedPod
}

// expectedPod is what a write left behind: the UID of the pod, and its version where the API server told one.
type expectedPod struct {
	uid     types.UID
	version string
	deleted bool
}

// begin notes that a pod is about to be written, end what came of it.
func (e *podExpectations) begin(pod string) { e.end(pod, expectedPod{}) }

func (e *podExpectations) end(pod string, result expectedPod) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.pods == nil {
		e.pods = map[string]expectedPod{}
	}
	if before := e.pods[pod]; result.version == "" && !result.deleted {
		result = before
	}
	e.pods[pod] = result
}

func (e *podExpectations) clear() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.pods = nil
}
