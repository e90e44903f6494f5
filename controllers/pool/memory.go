package pool

import (
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// memory is what this process knows of its pools and no object holds. All of it may be lost: a new leader asks again.
type memory struct {
	mu    sync.Mutex
	pools map[types.UID]*remembered
	// accounts are the last checks for other pods under each ServiceAccount. Pools share them.
	accounts map[types.NamespacedName]accountCheck
}

// remembered belongs to one pool. One reconcile at a time uses it.
type remembered struct {
	// trusted says that the cache has been compared with the API server, and every worker asked, since the process started and since
	// the last write with an unknown outcome.
	trusted bool
	// known are the UIDs and names of the pods seen last; one that is missing may have lost the label that the cache selects by.
	known map[types.UID]string
	// drainingSince is when this process first saw each pod drain.
	drainingSince map[types.UID]time.Time
	// drains are by UID. Concurrent steps change the states, but not the map.
	drains map[string]*drainState
	// deletedSince is when this process first saw that the pool is deleted.
	deletedSince time.Time
	// cordons are the workers that may be cordoned.
	cordons cordonBook
	// reach has its own lock, because probes update it between reconciles.
	reach *reachability
	// leases is what was seen of the workers' Leases.
	leases leaseBook
	// written are the pods that were written since the last list of the pool's pods.
	written written
	// refusal is why the last creation failed, with the spec of refusedGeneration.
	refusal           flowstate.Problem
	refusedGeneration int64
	// evictable is what was seen of the workers' jobs, for node autoscalers.
	evictable evictableBook
	// starts measures how long new workers take.
	starts startTimes
	// reloads are the workers that may lack an edit.
	reloads reloads
	// strandedSince is since when the newest revision is wanted and no pod has a node.
	strandedSince time.Time
	// pods is how many pods the last reconcile saw.
	pods int
	// heldSince is when the status that waits to be written was first held back.
	heldSince time.Time
	// scale is what was seen for spec.autoscaling or spec.scaleToZero.
	scale scaleMemory
	// demand has its own lock, because reports update it between reconciles.
	demand demandTracker
	// failures outlive their pods, which are deleted as soon as they have ended.
	failures workerFailures
}

func newMemory() *memory {
	return &memory{pools: map[types.UID]*remembered{}, accounts: map[types.NamespacedName]accountCheck{}}
}

func (m *memory) of(pool types.UID) *remembered {
	m.mu.Lock()
	defer m.mu.Unlock()
	r, found := m.pools[pool]
	if !found {
		r = &remembered{known: map[types.UID]string{}, drainingSince: map[types.UID]time.Time{}, leases: leaseBook{seen: map[types.UID]leaseSeen{}}}
		r.reach, r.failures = newReachability(), workerFailures{}
		m.pools[pool] = r
	}
	return r
}

// find returns nil for a pool that has not been reconciled, or was forgotten.
func (m *memory) find(pool types.UID) *remembered {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.pools[pool]
}

func (m *memory) forget(pool types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.pools, pool)
}

// drainingFor returns how long the pod has been draining, and starts the count at the first call.
func (r *remembered) drainingFor(pod types.UID, now time.Time) time.Duration {
	since, found := r.drainingSince[pod]
	if !found {
		r.drainingSince[pod] = now
		return 0
	}
	return now.Sub(since)
}

// deletedFor returns how long the pool has been deleted, and starts the count at the first call.
func (r *remembered) deletedFor(now time.Time) time.Duration {
	if r.deletedSince.IsZero() {
		r.deletedSince = now
	}
	return now.Sub(r.deletedSince)
}

// keep drops what is known of other pods.
func (r *remembered) keep(pods map[types.UID]string) {
	r.known = pods
	r.leases.keep(pods)
	for uid := range r.drainingSince {
		if _, found := pods[uid]; !found {
			delete(r.drainingSince, uid)
		}
	}
}

// written are the pods that were written since the last list of them, by name. Several steps of one reconcile note theirs at a time.
type written struct {
	mu   sync.Mutex
	pods map[string]writtenPod
}

// writtenPod is what a write left behind: the UID of the pod, and its version where the API server told one.
type writtenPod struct {
	uid     types.UID
	version string
	deleted bool
}

// begin notes that a pod is about to be written, end what came of it.
func (w *written) begin(pod string) { w.end(pod, writtenPod{}) }

func (w *written) end(pod string, of writtenPod) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pods == nil {
		w.pods = map[string]writtenPod{}
	}
	if before := w.pods[pod]; of.version == "" && !of.deleted {
		of = before
	}
	w.pods[pod] = of
}

func (w *written) clear() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pods = nil
}
