package fencing

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/go-logr/logr"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"
	"k8s.io/utils/lru"

	"github.com/workpulling/workpulling/runtime/transport"
)

// Options configure the Guard of one flow.
type Options struct {
	Namespace, Flow string
	// StatefulSet names the flow's producers. They may submit and look up jobs without a Role, because
	// a standby forwards what the app in its pod sends to the pod's socket.
	StatefulSet string
	// Audience is the only token audience that is accepted.
	Audience string
	// AllowedServiceAccounts currently restricts whose pods may bind. Nil or empty allows all.
	AllowedServiceAccounts func() []string
	// TrustNamespace reports whether the namespace's pods may now submit without a token. Nil is never.
	TrustNamespace func() bool
	// IsSource reports whether a ServiceAccount of the namespace belongs to one of the flow's
	// JobSources, whose pods may submit without a Role. Nil means that none does. The account of
	// an outbox is part of the flow's app.
	IsSource func(serviceAccount string) (isSource, isOutbox bool)
	// OnPodGone is called for every deleted pod of the namespace.
	OnPodGone func(podUID string)
	// OnPodTerminating is called when the deletion of a pod of the namespace begins.
	OnPodTerminating func(podUID string)
	// OnIncarnationOver is called when a process loses its pod's Lease to a newer one or to deletion.
	OnIncarnationOver func(podUID, bootNonce, reason string)
	// StateDir holds the keys and the snapshot for a process that starts during an API server outage.
	// No app may share it: whoever writes there decides which tokens are valid. If it is "" or does
	// not exist, nothing is saved. FlowUID ties the files to the flow.
	StateDir, FlowUID string
	Log               logr.Logger
	Clock             clock.PassiveClock
	// Random returns jitter in [0, 1).
	Random func() float64
}

// Guard is the transport.Authenticator of one flow.
type Guard struct {
	options             Options
	ownToken            func() (string, error)
	keys                *keyCache
	workers, submitters *tokenAuthenticator
	authorizer          *authorizer
	objects             *objectLookup
	leases              *leaseTracker
	neighbours          *Neighbours
	snapshots           *snapshotStore
	badStateFiles       uint64
}

var (
	_ transport.Authenticator            = (*Guard)(nil)
	_ transport.IncarnationAuthenticator = (*Guard)(nil)
)

// New returns a Guard with the state that an earlier process saved. Run fills its caches.
func New(o Options, clients Clients) *Guard {
	if o.Clock == nil {
		o.Clock = clock.RealClock{}
	}
	if o.OnPodGone == nil {
		o.OnPodGone = func(string) {}
	}
	if o.OnPodTerminating == nil {
		o.OnPodTerminating = func(string) {}
	}
	if o.OnIncarnationOver == nil {
		o.OnIncarnationOver = func(string, string, string) {}
	}
	if o.AllowedServiceAccounts == nil {
		o.AllowedServiceAccounts = func() []string { return nil }
	}
	if o.Random == nil {
		o.Random = rand.Float64
	}
	g := &Guard{options: o, ownToken: clients.OwnToken, neighbours: newNeighbours(o, clients.Dynamic)}
	g.keys = &keyCache{
		source: clients.Keys, ownToken: clients.OwnToken, file: newStateFile(o, "identity-keys.json"),
		clock: o.Clock, random: o.Random, log: o.Log,
	}
	g.snapshots = &snapshotStore{file: newStateFile(o, "identity-seen.json"), flow: o.Flow, clock: o.Clock, log: o.Log}
	for what, err := range map[string]error{"keys": g.keys.load(), "pods": g.snapshots.load()} {
		if err != nil {
			g.badStateFiles++
			o.Log.Error(err, "Ignoring an unusable state file; callers must wait until the API server answers", "what", what)
		}
	}
	saved, _ := g.snapshots.lastSaved()
	g.objects = newObjectLookup(o, clients, g.snapshots)
	g.leases = newLeaseTracker(o, clients.Dynamic, saved.Leases, g.snapshots.saveWithin)
	g.authorizer = newAuthorizer(o, clients.Access, g.snapshots.saveWithin)
	g.authorizer.restore(saved.Grants)

	// Workers have their own review cache, so that submitters cannot evict their results.
	workerReviews := &tokenReviews{audience: o.Audience, client: clients.WorkerTokens, cache: newReviewCache(o.Clock)}
	submitterReviews := &tokenReviews{audience: o.Audience, client: clients.SubmitterTokens, cache: g.authorizer.cache, grants: g.authorizer.grants}
	verified := lru.New(cacheEntries)
	g.workers = &tokenAuthenticator{forWorkers: true, audience: o.Audience, keys: g.keys, verified: verified, reviews: workerReviews}
	g.workers.objects = g.objects
	g.submitters = &tokenAuthenticator{audience: o.Audience, keys: g.keys, verified: verified, reviews: submitterReviews}
	return g
}

// Neighbours returns the check for callers without a token. It works while Run runs.
func (g *Guard) Neighbours() *Neighbours { return g.neighbours }

// Run maintains the caches and state files until ctx ends. No file is written after it returns.
func (g *Guard) Run(ctx context.Context) error {
	defer g.keys.closeFile()
	if err := errors.Join(g.addHandlers(), g.leases.addHandlers()); err != nil {
		return err
	}
	ctx = klog.NewContext(ctx, g.options.Log)
	var loops sync.WaitGroup
	for _, loop := range []func(context.Context){
		g.objects.pools.RunWithContext, g.objects.pods.RunWithContext, g.leases.informer.RunWithContext,
		g.leases.reportMissedDeletions, g.reportMissedPodDeletions, g.neighbours.run, g.refreshKeys, g.saveSnapshots,
	} {
		loops.Go(func() { loop(ctx) })
	}
	loops.Wait()
	return nil
}

// everySecond calls do at once, and then every second until ctx ends.
func everySecond(ctx context.Context, do func()) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for ctx.Err() == nil {
		do()
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
	}
}

func (g *Guard) refreshKeys(ctx context.Context) {
	everySecond(ctx, func() {
		if g.keys.refreshDue() {
			g.keys.refresh(ctx)
			g.probeReviewPermission(ctx)
		}
	})
}

// saveSnapshots saves changes until ctx ends, and then once more. It does not wait for the watches
// to sync, because a token can be revoked before that.
func (g *Guard) saveSnapshots(ctx context.Context) {
	everySecond(ctx, func() {
		if g.snapshots.saveDue() {
			g.snapshots.save(g.currentSnapshot)
		}
	})
	if g.snapshots.savePending() {
		g.snapshots.save(g.currentSnapshot)
	}
}

// currentSnapshot carries the saved pods and pools over until both watches have synced.
func (g *Guard) currentSnapshot() snapshot {
	s, synced := g.snapshots.lastSaved()
	if synced {
		pods, pools := listCached[*metav1.PartialObjectMetadata](g.objects.pods), listCached[*unstructured.Unstructured](g.objects.pools)
		s = newSnapshot(pods, pools, g.options.Flow, g.options.StatefulSet)
	}
	s.Leases = g.leases.observationsOf(s.Pods)
	s.Grants = g.authorizer.grants.pruneAndList(g.options.Clock.Now())
	return s
}

// reportMissedPodDeletions waits for the watches to sync, and then reports the saved pods that no
// longer exist. They were deleted before the watch began, so no event will report them.
func (g *Guard) reportMissedPodDeletions(ctx context.Context) {
	if !waitForSync(ctx, g.objects.pods) || !waitForSync(ctx, g.objects.pools) {
		return
	}
	existing := map[types.UID]bool{}
	for _, pod := range listCached[*metav1.PartialObjectMetadata](g.objects.pods) {
		existing[pod.UID] = true
	}
	for _, pod := range g.snapshots.markSynced() {
		if !existing[pod.UID] {
			g.reportPodGone(pod.UID)
		}
	}
	g.snapshots.saveWithin(0)
}

// DeletedPods returns those of the pod UIDs that no longer exist in the namespace. It waits for the
// watch of pods, which reports later deletions to Options.OnPodGone.
func (g *Guard) DeletedPods(ctx context.Context, uids []string) ([]string, error) {
	return g.objects.deletedPods(ctx, uids)
}

// addHandlers subscribes to the events of pods and pools.
func (g *Guard) addHandlers() error {
	transformErr := g.objects.pods.SetTransform(trimPodMetadata)
	_, podErr := g.objects.pods.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(any) { g.snapshots.saveWithin(saveChangeWithin) },
		UpdateFunc: g.onPodUpdate,
		DeleteFunc: g.onPodDelete,
	})
	_, poolErr := g.objects.pools.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(any) { g.snapshots.saveWithin(saveChangeWithin) },
		UpdateFunc: func(any, any) { g.snapshots.saveWithin(saveChangeWithin) },
		DeleteFunc: func(any) { g.snapshots.saveWithin(saveRemovalWithin) },
	})
	return errors.Join(transformErr, podErr, poolErr)
}

func (g *Guard) onPodDelete(object any) {
	if pod, ok := deletedObject(object).(*metav1.PartialObjectMetadata); ok {
		g.snapshots.saveWithin(saveRemovalWithin)
		g.reportPodGone(pod.UID)
	}
}

// onPodUpdate treats a new UID under the same name as a deletion that the watch missed.
func (g *Guard) onPodUpdate(oldObject, newObject any) {
	before, beforeOK := oldObject.(*metav1.PartialObjectMetadata)
	after, afterOK := newObject.(*metav1.PartialObjectMetadata)
	if beforeOK && afterOK && before.UID != after.UID {
		g.reportPodGone(before.UID)
		g.snapshots.saveWithin(saveRemovalWithin)
		return
	}
	if beforeOK && afterOK && before.DeletionTimestamp == nil && after.DeletionTimestamp != nil {
		g.options.OnPodTerminating(string(after.UID))
	}
	g.snapshots.saveWithin(saveChangeWithin)
}

func (g *Guard) reportPodGone(uid types.UID) {
	g.leases.forget(string(uid))
	g.options.OnPodGone(string(uid))
}
