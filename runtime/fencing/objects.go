package fencing

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"
)

// syncGrace is how long lookups wait for the caches after a start. Without it, every worker that
// reconnects would cause a request to the API server.
const syncGrace = 2 * time.Second

// objectLookup finds pods and pools in the caches, at the API server or in the saved snapshot.
type objectLookup struct {
	namespace, flow string
	clients         Clients
	pods, pools     cache.SharedIndexInformer
	saved           *snapshotStore
	clock           clock.PassiveClock
	syncGraceOver   func() <-chan struct{}    // the first call starts the timer
	lastFailure     atomic.Pointer[time.Time] // of a read that had a fallback
}

func newObjectLookup(o Options, clients Clients, saved *snapshotStore) *objectLookup {
	return &objectLookup{
		namespace: o.Namespace, flow: o.Flow, clients: clients, saved: saved, clock: o.Clock,
		pods:  newPodInformer(clients.Metadata, o.Namespace),
		pools: newDynamicInformer(clients.Dynamic, poolResource, o.Namespace, ""),
		syncGraceOver: sync.OnceValue(func() <-chan struct{} {
			over := make(chan struct{})
			time.AfterFunc(syncGrace, func() { close(over) })
			return over
		}),
	}
}

// findPod returns the pod of that name, which may have another UID, or nil if there is none. The
// cache can lack a new pod, so the API server is asked unless the cache has this UID.
func (l *objectLookup) findPod(ctx context.Context, name, uid string) (*metav1.PartialObjectMetadata, error) {
	e := evidence[*metav1.PartialObjectMetadata]{synced: l.awaitCache(ctx, l.pods)}
	e.cached, _ = getCached[*metav1.PartialObjectMetadata](l.pods, l.namespace, name)
	if e.cached != nil && string(e.cached.UID) == uid {
		return e.cached, nil
	}
	e.saved = l.saved.pod(name, uid)
	var err error
	e.read, err = l.readLive(ctx, e.hasFallback(), func(ctx context.Context) (err error) {
		e.live, err = l.clients.Metadata.Resource(podResource).Namespace(l.namespace).Get(ctx, name, metav1.GetOptions{})
		return err
	})
	if e.read == readNotFound || e.read == readFound && string(e.live.UID) != uid {
		l.saved.forgetPod(name)
	}
	pod, decided := e.resolve()
	if !decided {
		return nil, undecided("the API server did not answer about the pod: " + shortCause(err))
	}
	return pod, nil
}

// knownPod returns the pod with that name and UID without a request to the API server, or nil.
func (l *objectLookup) knownPod(ctx context.Context, name, uid string) *metav1.PartialObjectMetadata {
	if !l.awaitCache(ctx, l.pods) {
		return l.saved.pod(name, uid)
	}
	if pod, ok := getCached[*metav1.PartialObjectMetadata](l.pods, l.namespace, name); ok && string(pod.UID) == uid {
		return pod
	}
	return nil
}

// podPageSize bounds the memory of a list of pods.
const podPageSize = 500

// deletedPods implements Guard.DeletedPods. The cache can lack a new pod, so only a list from the
// API server proves a deletion.
func (l *objectLookup) deletedPods(ctx context.Context, uids []string) ([]string, error) {
	if !waitForSync(ctx, l.pods) {
		return nil, fmt.Errorf("waiting for the watch of pods: %w", ctx.Err())
	}
	missing := sets.New(uids...)
	for _, pod := range listCached[*metav1.PartialObjectMetadata](l.pods) {
		missing.Delete(string(pod.UID))
	}
	options := metav1.ListOptions{Limit: podPageSize}
	for missing.Len() > 0 {
		page, err := l.clients.Metadata.Resource(podResource).Namespace(l.namespace).List(ctx, options)
		if err != nil {
			return nil, fmt.Errorf("listing pods: %w", err)
		}
		for i := range page.Items {
			missing.Delete(string(page.Items[i].UID))
		}
		if page.Continue == "" {
			break
		}
		options.Continue = page.Continue
	}
	return sets.List(missing), nil
}

// findPool returns the pool with the owner's name, or nil if there is none. The cache can lag, so
// the API server is asked unless the cached pool passes classifyPool.
func (l *objectLookup) findPool(ctx context.Context, owner *metav1.OwnerReference) (*unstructured.Unstructured, error) {
	e := evidence[*unstructured.Unstructured]{synced: l.awaitCache(ctx, l.pools)}
	e.cached, _ = getCached[*unstructured.Unstructured](l.pools, l.namespace, owner.Name)
	if e.cached != nil && classifyPool(e.cached, owner, l.flow) == nil {
		return e.cached, nil
	}
	e.saved = l.saved.pool(owner.Name, owner.UID)
	var err error
	e.read, err = l.readLive(ctx, e.hasFallback(), func(ctx context.Context) (err error) {
		e.live, err = l.clients.Dynamic.Resource(poolResource).Namespace(l.namespace).Get(ctx, owner.Name, metav1.GetOptions{})
		return err
	})
	if e.read == readNotFound || e.read == readFound && classifyPool(e.live, owner, l.flow) != nil {
		l.saved.forgetPool(owner.Name)
	}
	pool, decided := e.resolve()
	if !decided {
		return nil, undecided("the API server did not answer about the pool: " + shortCause(err))
	}
	return pool, nil
}

// findPoolOfAnyFlow is findPool for submitters. It trusts a cached pool that names other flows,
// because each submission from an earlier stage of a pipeline would otherwise cause a request.
func (l *objectLookup) findPoolOfAnyFlow(ctx context.Context, owner *metav1.OwnerReference) (*unstructured.Unstructured, error) {
	if pool, ok := getCached[*unstructured.Unstructured](l.pools, l.namespace, owner.Name); ok && pool.GetUID() == owner.UID {
		return pool, nil
	}
	return l.findPool(ctx, owner)
}

// awaitCache waits for a cache to sync, within syncGrace, and reports whether it has.
func (l *objectLookup) awaitCache(ctx context.Context, informer cache.SharedIndexInformer) bool {
	if informer.HasSynced() {
		return true
	}
	select {
	case <-informer.HasSyncedChecker().Done():
	case <-l.syncGraceOver():
	case <-ctx.Done():
	}
	return informer.HasSynced()
}

var errRecentFailure = errors.New("a request to the API server has just failed")

// readLive calls get. With a fallback it waits only briefly, and skips get after a recent failure.
func (l *objectLookup) readLive(ctx context.Context, hasFallback bool, get func(context.Context) error) (readResult, error) {
	if !hasFallback {
		err := get(ctx)
		return readResultOf(err), err
	}
	if last := l.lastFailure.Load(); last != nil && l.clock.Since(*last) < outageAssumedFor {
		return readFailed, errRecentFailure
	}
	// A failure makes saved objects count, so a caller must not cause one by hanging up.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fallbackAfter)
	defer cancel()
	err := get(ctx)
	result := readResultOf(err)
	if result == readFailed {
		now := l.clock.Now()
		l.lastFailure.Store(&now)
	}
	return result, err
}

// readResult is the outcome of reading one object directly from the API server.
type readResult int

const (
	notRead readResult = iota
	readFound
	readNotFound
	readFailed    // any other error, including a denial
	readThrottled // not sent, because of our own rate limit
)

func readResultOf(err error) readResult {
	switch {
	case err == nil:
		return readFound
	case apierrors.IsNotFound(err):
		return readNotFound
	}
	return readFailed
}

// evidence is what each source has of one object. T is a pointer, and nil means nothing.
type evidence[T comparable] struct {
	cached T
	synced bool // the cache has synced once; it can lag, and it is frozen during an outage
	read   readResult
	live   T // set if read is readFound
	saved  T // from an earlier process, and not contradicted since
}

// hasFallback reports whether the saved object may replace a failed read. A synced cache rules
// that out: an object that it lacks is deleted or very new, and only the API server knows which.
func (e evidence[T]) hasFallback() bool {
	var none T
	return !e.synced && e.saved != none
}

// resolve returns the object from the most reliable source, or nil if it does not exist. decided
// is false if no source can tell.
func (e evidence[T]) resolve() (object T, decided bool) {
	var none T
	switch {
	case e.read == readFound:
		return e.live, true
	case e.read == readNotFound:
		return none, true
	case e.read == notRead:
		return e.cached, true
	case e.hasFallback():
		return e.saved, true
	}
	return none, false
}
