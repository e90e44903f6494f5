//go:build integration

package scale

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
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
)

// sidecars are those of all workers, as far as the operator can see. They hold no jobs.
type sidecars struct {
	protocolv1.UnimplementedWorkerControlServer
	t      testing.TB
	client client.Client
	reader client.Reader
	server *grpc.Server
	served sync.WaitGroup

	mu        sync.Mutex
	byAddress map[string]*sidecar
	byPod     map[types.NamespacedName]*sidecar
	byPool    map[types.NamespacedName]*poolSidecars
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
	uid, name, revision string
	pool                types.NamespacedName
	address             string
	listener            net.Listener
	stop                context.CancelFunc

	// cordoned and draining are guarded by the mutex of all.
	cordoned, draining bool
}

func newSidecars(t testing.TB, c client.Client, reader client.Reader) *sidecars {
	t.Helper()
	s := &sidecars{
		t: t, client: c, reader: reader,
		byAddress: map[string]*sidecar{}, byPod: map[types.NamespacedName]*sidecar{}, byPool: map[types.NamespacedName]*poolSidecars{},
	}
	s.server = grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: s.tlsFor})))
	protocolv1.RegisterWorkerControlServer(s.server, s)
	t.Cleanup(func() {
		s.mu.Lock()
		for _, w := range s.byPod {
			w.stop()
		}
		s.mu.Unlock()
		s.server.Stop()
		s.served.Wait()
	})
	return s
}

// open has a worker answer at its address.
func (s *sidecars) open(ctx context.Context, pod *corev1.Pod, address string) error {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(address, strconv.Itoa(runtimeconfig.PortTransport)))
	if err != nil {
		return err
	}
	living, stop := context.WithCancel(context.Background())
	w := &sidecar{
		uid: string(pod.UID), name: pod.Name, revision: pod.Labels[v1alpha1.LabelRevision],
		pool:    types.NamespacedName{Namespace: pod.Namespace, Name: pod.Labels[v1alpha1.LabelPool]},
		address: address, listener: listener, stop: stop,
	}
	s.mu.Lock()
	s.byAddress[address], s.byPod[client.ObjectKeyFromObject(pod)] = w, w
	s.of(w.pool).members[w] = true
	s.of(w.pool).notify()
	s.mu.Unlock()
	s.served.Go(func() { _ = s.server.Serve(listener) })
	s.served.Go(func() { s.keepLease(living, pod) })
	return nil
}

func (s *sidecars) close(key types.NamespacedName) {
	s.mu.Lock()
	w, found := s.byPod[key]
	if found {
		delete(s.byPod, key)
		delete(s.of(w.pool).members, w)
		s.of(w.pool).notify()
		delete(s.byAddress, w.address)
	}
	s.mu.Unlock()
	if found {
		w.stop()
		_ = w.listener.Close()
	}
}

// bound are the workers of a pool, as its producer would list them.
func (s *sidecars) bound(pool types.NamespacedName) []*protocolv1.BoundWorker {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []*protocolv1.BoundWorker
	for w := range s.of(pool).members {
		list = append(list, &protocolv1.BoundWorker{PodUid: w.uid, PodName: w.name, Pool: pool.Name, Revision: w.revision, Draining: w.draining})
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
	lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{
		Namespace: pod.Namespace, Name: runtimeconfig.WorkerLeaseName(string(pod.UID)),
		Labels: map[string]string{
			v1alpha1.LabelRole: v1alpha1.RoleWorker, v1alpha1.LabelPool: pod.Labels[v1alpha1.LabelPool], runtimeconfig.LabelManagedBy: runtimeconfig.ManagedByWorker,
		},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID}},
	}, Spec: coordinationv1.LeaseSpec{
		HolderIdentity: ptr.To(string(pod.UID) + "/boot"), LeaseTransitions: ptr.To[int32](1),
		LeaseDurationSeconds: ptr.To(int32(runtimeconfig.LeaseDuration(unbound) / time.Second)), RenewTime: ptr.To(metav1.NowMicro()),
	}}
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

// tlsFor serves with the certificate of the pool that the operator has asked for by its name, to the operator alone.
func (s *sidecars) tlsFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	host, _, _ := net.SplitHostPort(hello.Conn.LocalAddr().String())
	s.mu.Lock()
	w := s.byAddress[host]
	s.mu.Unlock()
	if w == nil {
		return nil, fmt.Errorf("nobody listens at %s any more", host)
	}
	var secret corev1.Secret
	if err := s.reader.Get(hello.Context(), types.NamespacedName{Namespace: w.pool.Namespace, Name: runtimeconfig.TLSSecretName}, &secret, client.UnsafeDisableDeepCopy); err != nil {
		return nil, err
	}
	entry := runtimeconfig.WorkerName(w.pool.Name)
	certificate, err := tls.X509KeyPair(secret.Data[entry+runtimeconfig.TLSCertSuffix], secret.Data[entry+runtimeconfig.TLSKeySuffix])
	if err != nil {
		return nil, err
	}
	roots, err := operatorRoots(hello.Context(), s.reader, w.pool.Namespace)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{certificate}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: roots,
		NextProtos: []string{"h2"},
	}, nil
}

// operatorRoots verify the operator for the pods of a namespace.
func operatorRoots(ctx context.Context, reader client.Reader, namespace string) (*x509.CertPool, error) {
	var bundle corev1.ConfigMap
	if err := reader.Get(ctx, types.NamespacedName{Namespace: namespace, Name: runtimeconfig.CAConfigMapName}, &bundle); err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(bundle.Data[runtimeconfig.OperatorCAKey])) {
		return nil, errors.New("the bundle holds no certificate")
	}
	return roots, nil
}

// asked is the worker that a call has reached, with the mutex held.
func (s *sidecars) asked(ctx context.Context, expected string) (*sidecar, error) {
	caller, _ := peer.FromContext(ctx)
	host, _, _ := net.SplitHostPort(caller.LocalAddr.String())
	w := s.byAddress[host]
	if w == nil || expected != "" && expected != w.uid {
		return nil, status.Error(codes.FailedPrecondition, "another pod")
	}
	return w, nil
}

func (w *sidecar) describe() *protocolv1.WorkerStatus {
	return &protocolv1.WorkerStatus{
		PodUid: w.uid, Registered: true, Cordoned: w.cordoned || w.draining, Draining: w.draining, Drained: w.draining, IdleSeconds: 60, AppReady: true,
	}
}

// GetStatus implements the service.
func (s *sidecars) GetStatus(ctx context.Context, _ *protocolv1.GetStatusRequest) (*protocolv1.WorkerStatus, error) {
	return s.change(ctx, "", func(*sidecar) {})
}

// CordonIfIdle implements the service: every worker is idle.
func (s *sidecars) CordonIfIdle(ctx context.Context, r *protocolv1.CordonIfIdleRequest) (*protocolv1.CordonIfIdleReply, error) {
	now, err := s.change(ctx, r.ExpectedPodUid, func(w *sidecar) { w.cordoned = true })
	return &protocolv1.CordonIfIdleReply{Cordoned: true, Status: now}, err
}

// StartDrain implements the service.
func (s *sidecars) StartDrain(ctx context.Context, r *protocolv1.StartDrainRequest) (*protocolv1.WorkerStatus, error) {
	return s.change(ctx, r.ExpectedPodUid, func(w *sidecar) { w.draining = true })
}

// Uncordon implements the service.
func (s *sidecars) Uncordon(ctx context.Context, r *protocolv1.UncordonRequest) (*protocolv1.WorkerStatus, error) {
	return s.change(ctx, r.ExpectedPodUid, func(w *sidecar) { w.cordoned, w.draining = false, false })
}

func (s *sidecars) change(ctx context.Context, expected string, how func(*sidecar)) (*protocolv1.WorkerStatus, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w, err := s.asked(ctx, expected)
	if err != nil {
		return nil, err
	}
	draining := w.draining
	how(w)
	if w.draining != draining {
		s.of(w.pool).notify()
	}
	return w.describe(), nil
}
