//go:build integration

package scale

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/internal/fakeworker"
)

// sidecars are those of all workers, as far as the operator can see. They hold no jobs.
type sidecars struct {
	t      testing.TB
	client client.Client
	reader client.Reader
	leases sync.WaitGroup

	mu     sync.Mutex
	byPod  map[types.NamespacedName]*sidecar
	byPool map[types.NamespacedName]*poolSidecars
}

// poolSidecars are the sidecars of one pool.
type poolSidecars struct {
	members map[*sidecar]bool
	// changed holds a value while the pool's producer has a change to report.
	changed chan struct{}
}

func (p *poolSidecars) notify() {
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// of returns the sidecars of a pool. The caller holds the mutex.
func (s *sidecars) of(pool types.NamespacedName) *poolSidecars {
	if s.byPool[pool] == nil {
		s.byPool[pool] = &poolSidecars{members: map[*sidecar]bool{}, changed: make(chan struct{}, 1)}
	}
	return s.byPool[pool]
}

// changes signals when the result of bound changes.
func (s *sidecars) changes(pool types.NamespacedName) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.of(pool).changed
}

// sidecar is that of one worker.
type sidecar struct {
	*fakeworker.Sidecar
	uid, name, revision string
	pool                types.NamespacedName
	stopLease           context.CancelFunc
}

func newSidecars(t testing.TB, c client.Client, reader client.Reader) *sidecars {
	t.Helper()
	s := &sidecars{t: t, client: c, reader: reader, byPod: map[types.NamespacedName]*sidecar{}, byPool: map[types.NamespacedName]*poolSidecars{}}
	t.Cleanup(func() {
		s.mu.Lock()
		for _, w := range s.byPod {
			w.stopLease()
			w.Stop()
		}
		s.mu.Unlock()
		s.leases.Wait()
	})
	return s
}

// open has a worker answer at its address.
func (s *sidecars) open(pod *corev1.Pod, address string) error {
	// The certificates are read at each handshake, because a pod can start before the cache has them.
	config := &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		return fakeworker.TLSConfig(hello.Context(), s.reader, pod)
	}}
	pool := types.NamespacedName{Namespace: pod.Namespace, Name: pod.Labels[v1alpha1.LabelPool]}
	s.mu.Lock()
	defer s.mu.Unlock()
	control, err := fakeworker.Start(pod, address, config, s.of(pool).notify)
	if err != nil {
		return err
	}
	control.SetIdle(time.Minute)
	living, stop := context.WithCancel(context.Background())
	w := &sidecar{Sidecar: control, uid: string(pod.UID), name: pod.Name, revision: pod.Labels[v1alpha1.LabelRevision], pool: pool, stopLease: stop}
	s.byPod[client.ObjectKeyFromObject(pod)] = w
	s.of(pool).members[w] = true
	s.of(pool).notify()
	s.leases.Go(func() { s.keepLease(living, pod) })
	return nil
}

func (s *sidecars) close(key types.NamespacedName) {
	s.mu.Lock()
	w, found := s.byPod[key]
	if found {
		delete(s.byPod, key)
		delete(s.of(w.pool).members, w)
		s.of(w.pool).notify()
	}
	s.mu.Unlock()
	if found {
		w.stopLease()
		w.Stop()
	}
}

// bound are the workers of a pool, as its producer would list them.
func (s *sidecars) bound(pool types.NamespacedName) []*protocolv1.BoundWorker {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []*protocolv1.BoundWorker
	for w := range s.of(pool).members {
		list = append(list, &protocolv1.BoundWorker{PodUid: w.uid, PodName: w.name, Pool: pool.Name, Revision: w.revision, Draining: w.Status().Draining})
	}
	slices.SortFunc(list, func(a, b *protocolv1.BoundWorker) int { return strings.Compare(a.PodUid, b.PodUid) })
	return list
}

// keepLease makes the Lease of a worker and renews it until the worker ends, at the pace that the
// operator has configured for a bound worker.
func (s *sidecars) keepLease(ctx context.Context, pod *corev1.Pod) {
	var config corev1.ConfigMap
	var document runtimeconfig.Worker
	// The operator made it before the pod, so only a cache that is behind can lack it.
	if wait.PollUntilContextCancel(ctx, 100*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		return s.reader.Get(ctx, types.NamespacedName{Namespace: pod.Namespace, Name: podbuilder.ConfigOf(pod)}, &config) == nil, nil
	}) != nil {
		return
	}
	if err := json.Unmarshal([]byte(config.Data["config.json"]), &document); err != nil {
		s.t.Errorf("the configuration of %s: %v", pod.Name, err)
		return
	}
	unbound := time.Duration(document.LeaseRenewSec) * time.Second
	bound := max(unbound, time.Duration(document.LeaseRenewBoundSec)*time.Second)
	lease := &coordinationv1.Lease{
		Namespace: pod.Namespace, Name: runtimeconfig.WorkerLeaseName(string(pod.UID)),
		Labels: map[string]string{
			v1alpha1.LabelRole: v1alpha1.RoleWorker, v1alpha1.LabelPool: pod.Labels[v1alpha1.LabelPool], runtimeconfig.LabelManagedBy: runtimeconfig.ManagedByWorker,
		},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID}}, Spec: coordinationv1.LeaseSpec{
			HolderIdentity: ptr.To(string(pod.UID) + "/boot"), LeaseTransitions: ptr.To[int32](1),
			LeaseDurationSeconds: ptr.To(int32(runtimeconfig.LeaseDuration(unbound) / time.Second)), RenewTime: ptr.To(metav1.NowMicro()),
		},
	}
	if err := s.client.Create(ctx, lease); err != nil && ctx.Err() == nil {
		s.t.Logf("making the Lease of %s: %v", pod.Name, err)
	}
	// As in a sidecar, the first renewal comes at any moment of an interval.
	for next := rand.N(bound); ; next = bound {
		select {
		case <-ctx.Done():
			return
		case now := <-time.After(next):
			before := lease.DeepCopy()
			lease.Spec.RenewTime = ptr.To(metav1.NewMicroTime(now))
			_ = s.client.Patch(ctx, lease, client.MergeFrom(before)) // one that fails is made up for by the next
		}
	}
}
