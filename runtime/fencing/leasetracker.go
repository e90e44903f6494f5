package fencing

import (
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/flowcontrol"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Limits of direct reads of Leases, and separately of addresses. The watches make such reads rare.
const (
	directReadRate, directReadBurst = 10, 20
	directReadTimeout               = 2 * time.Second
)

// leaseSource is how a version of a Lease arrived.
type leaseSource int

const (
	fromWatch leaseSource = iota
	fromDirectRead
)

// leaseTracker tracks which process of each worker pod holds the pod's Lease. Its maps are keyed by
// pod UID.
type leaseTracker struct {
	namespace  string
	resource   dynamic.ResourceInterface
	informer   cache.SharedIndexInformer
	readLimit  flowcontrol.PassiveRateLimiter
	clock      clock.PassiveClock
	onEnded    func(podUID, bootNonce, reason string)
	saveWithin func(time.Duration)
	saved      map[string]leaseObservation // by an earlier process

	mu             sync.Mutex
	observed       map[string]leaseObservation
	skipReadsUntil time.Time
	// aheadOfWatch holds the UID of a Lease that a direct read found before the watch did. Until the
	// watch reports that Lease, its updates are about older ones.
	aheadOfWatch map[string]string
}

func newLeaseTracker(o Options, client dynamic.Interface, saved map[string]leaseObservation, saveWithin func(time.Duration)) *leaseTracker {
	t := &leaseTracker{
		namespace: o.Namespace, resource: client.Resource(leaseResource).Namespace(o.Namespace),
		informer:  newDynamicInformer(client, leaseResource, o.Namespace, v1alpha1.LabelRole+"="+v1alpha1.RoleWorker),
		readLimit: flowcontrol.NewTokenBucketPassiveRateLimiterWithClock(directReadRate, directReadBurst, o.Clock),
		clock:     o.Clock, onEnded: o.OnIncarnationOver, saveWithin: saveWithin, saved: saved,
		observed: map[string]leaseObservation{}, aheadOfWatch: map[string]string{},
	}
	maps.Copy(t.observed, saved)
	return t
}

// checkHolder refuses a process that does not hold its pod's Lease. It reads the Lease at most once.
func (t *leaseTracker) checkHolder(ctx context.Context, podUID, boot string) *transport.Refusal {
	refusal, needsRead := classifyIncarnation(boot, t.observation(podUID), notRead)
	if needsRead {
		read := t.readLease(ctx, podUID)
		refusal, _ = classifyIncarnation(boot, t.observation(podUID), read)
	}
	return refusal
}

// readLease updates a pod's observation from the API server, unless a read has just failed.
func (t *leaseTracker) readLease(ctx context.Context, podUID string) readResult {
	t.mu.Lock()
	skip := t.clock.Now().Before(t.skipReadsUntil)
	t.mu.Unlock()
	if skip {
		return readFailed
	}
	if allowed := t.readLimit.TryAccept(); !allowed {
		return readThrottled
	}
	// A failure relaxes the check for every pod, so a caller must not cause one by hanging up.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), directReadTimeout)
	defer cancel()
	lease, err := t.resource.Get(ctx, runtimeconfig.WorkerLeaseName(podUID), metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return readNotFound
	case err != nil:
		t.mu.Lock()
		defer t.mu.Unlock()
		t.skipReadsUntil = t.clock.Now().Add(outageAssumedFor)
		return readFailed
	}
	t.applyUpdate(podUID, recordOfUnstructured(lease), fromDirectRead)
	return readFound
}

func (t *leaseTracker) addHandlers() error {
	if err := t.informer.SetTransform(trimLease); err != nil {
		return err
	}
	onUpdate := func(object any) {
		if lease, ok := object.(*unstructured.Unstructured); ok {
			t.applyUpdate(podUIDOfLease(lease), recordOfUnstructured(lease), fromWatch)
		}
	}
	_, err := t.informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    onUpdate,
		UpdateFunc: func(_, object any) { onUpdate(object) },
		DeleteFunc: func(object any) {
			if lease, ok := deletedObject(object).(*unstructured.Unstructured); ok {
				t.applyDeletion(podUIDOfLease(lease), string(lease.GetUID()))
			}
		},
	})
	return err
}

// reportMissedDeletions waits for the watch to sync, and then handles the saved Leases that no
// longer exist. They were deleted before the watch began, so no event will report them.
func (t *leaseTracker) reportMissedDeletions(ctx context.Context) {
	if !waitForSync(ctx, t.informer) {
		return
	}
	for podUID, saved := range t.saved {
		if _, exists := getCached[*unstructured.Unstructured](t.informer, t.namespace, runtimeconfig.WorkerLeaseName(podUID)); !exists {
			t.applyDeletion(podUID, saved.UID) // by UID, because a direct read may have found a newer Lease
		}
	}
}

// applyUpdate records a version of a pod's Lease, and reports the process that it displaces.
func (t *leaseTracker) applyUpdate(podUID string, lease LeaseRecord, source leaseSource) {
	if podUID == "" {
		return
	}
	t.mu.Lock()
	before := t.observed[podUID]
	next, endedBoot := before.afterUpdate(podUID, lease)
	switch awaited := t.aheadOfWatch[podUID]; {
	case source == fromDirectRead:
		if next.UID != before.UID {
			t.aheadOfWatch[podUID] = next.UID
		}
	case awaited == lease.UID: // the watch has caught up
		delete(t.aheadOfWatch, podUID)
	case awaited != "": // the watch is still behind
		next, endedBoot = before, ""
	}
	if next.Boot != "" {
		t.observed[podUID] = next
	}
	t.mu.Unlock()
	if next.Boot != before.Boot || next.UID != before.UID {
		t.saveWithin(saveChangeWithin)
	}
	if endedBoot != "" {
		t.onEnded(podUID, endedBoot, "a newer process of the pod holds its Lease")
	}
}

// applyDeletion records the deletion of a pod's Lease, and reports the process that held it.
func (t *leaseTracker) applyDeletion(podUID, leaseUID string) {
	t.mu.Lock()
	next, endedBoot := t.observed[podUID].afterDeletion(leaseUID)
	if endedBoot != "" {
		t.observed[podUID] = next
		delete(t.aheadOfWatch, podUID)
	}
	t.mu.Unlock()
	t.saveWithin(saveRemovalWithin)
	if endedBoot != "" {
		t.onEnded(podUID, endedBoot, "its Lease was deleted")
	}
}

func (t *leaseTracker) forget(podUID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.observed, podUID)
	delete(t.aheadOfWatch, podUID)
}

func (t *leaseTracker) observation(podUID string) leaseObservation {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.observed[podUID]
}

// observationsOf returns nil if there are none, to equal a snapshot that was read from the file.
func (t *leaseTracker) observationsOf(pods []savedPod) map[string]leaseObservation {
	t.mu.Lock()
	defer t.mu.Unlock()
	observations := map[string]leaseObservation{}
	for _, pod := range pods {
		if o, found := t.observed[string(pod.UID)]; found {
			observations[string(pod.UID)] = o
		}
	}
	if len(observations) == 0 {
		return nil
	}
	return observations
}

// podUIDOfLease returns the pod UID in the name of a worker's Lease, or "" for any other name.
func podUIDOfLease(lease *unstructured.Unstructured) string {
	if podUID, ok := strings.CutPrefix(lease.GetName(), runtimeconfig.WorkerLeaseName("")); ok {
		return podUID
	}
	return ""
}

func recordOfUnstructured(lease *unstructured.Unstructured) LeaseRecord {
	holder, _, _ := unstructured.NestedString(lease.Object, "spec", "holderIdentity")
	transitions, _, _ := unstructured.NestedInt64(lease.Object, "spec", "leaseTransitions")
	return LeaseRecord{UID: string(lease.GetUID()), Version: lease.GetResourceVersion(), Holder: holder, Transitions: int32(transitions)} //nolint:gosec // an int32 in the API
}

// trimLease drops the fields that the tracker does not read.
func trimLease(object any) (any, error) {
	lease, ok := object.(*unstructured.Unstructured)
	if !ok {
		return object, nil
	}
	record := recordOfUnstructured(lease)
	trimmed := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": lease.GetAPIVersion(), "kind": lease.GetKind(),
		"spec": map[string]any{"holderIdentity": record.Holder, "leaseTransitions": int64(record.Transitions)},
	}}
	trimmed.SetNamespace(lease.GetNamespace())
	trimmed.SetName(lease.GetName())
	trimmed.SetUID(lease.GetUID())
	trimmed.SetResourceVersion(lease.GetResourceVersion())
	return trimmed, nil
}
