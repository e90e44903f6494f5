package fencing

import (
	"context"
	"fmt"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// HolderOf returns the holder identity of a worker process in its pod's Lease.
func HolderOf(who protocol.Incarnation) string { return who.PodUID + "/" + who.BootNonce }

// holderBoot returns the boot nonce in a holder identity, and whether that is a process of the pod.
// The nonce must be a valid id: it is kept as long as the pod, and a Lease can hold a megabyte.
func holderBoot(holder, podUID string) (string, bool) {
	uid, boot, found := strings.Cut(holder, "/")
	return boot, found && uid == podUID && protocol.CheckID("boot nonce", boot) == nil
}

// WorkerPod is the pod whose Lease a worker holds.
type WorkerPod struct{ Namespace, Pool, Name, UID string }

// WorkerLease is a client for a worker pod's Lease, which the worker creates and the pod owns. It
// also needs create, which RBAC cannot limit by name; an admission policy limits it instead.
type WorkerLease struct {
	*Lease
	pod WorkerPod
}

// NewWorkerLease returns a client for the pod's Lease.
func NewWorkerLease(config *rest.Config, pod WorkerPod, c clock.PassiveClock) (*WorkerLease, error) {
	lease, err := NewLease(config, pod.Namespace, runtimeconfig.WorkerLeaseName(pod.UID), c)
	if err != nil {
		return nil, err
	}
	return &WorkerLease{Lease: lease, pod: pod}, nil
}

// NewWorkerLeaseFromFiles uses the token and CA in a directory such as a pod's ServiceAccount volume.
func NewWorkerLeaseFromFiles(dir string, pod WorkerPod) (*WorkerLease, error) {
	config, err := inClusterConfig(dir)
	if err != nil {
		return nil, err
	}
	return NewWorkerLease(config, pod, clock.RealClock{})
}

// Create creates the Lease, held by holder. It fails if the Lease exists.
func (l *WorkerLease) Create(ctx context.Context, holder string, duration time.Duration) (LeaseRecord, error) {
	ctx, cancel := context.WithTimeout(ctx, leaseTimeout)
	defer cancel()
	now := metav1.NewMicroTime(l.clock.Now())
	wanted := &coordinationv1.Lease{
		Namespace: l.namespace, Name: l.name,
		Labels: map[string]string{
			v1alpha1.LabelRole: v1alpha1.RoleWorker, v1alpha1.LabelPool: l.pod.Pool, runtimeconfig.LabelManagedBy: runtimeconfig.ManagedByWorker,
		},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: l.pod.Name, UID: types.UID(l.pod.UID)}},
		Spec: coordinationv1.LeaseSpec{
			HolderIdentity: &holder, AcquireTime: &now, RenewTime: &now, LeaseTransitions: ptr.To[int32](1),
			LeaseDurationSeconds: ptr.To(max(int32(duration/time.Second), 1)),
		},
	}
	var lease coordinationv1.Lease
	if err := l.client.Post().Namespace(l.namespace).Resource("leases").Body(wanted).Do(ctx).Into(&lease); err != nil {
		return LeaseRecord{}, fmt.Errorf("creating the Lease: %w", err)
	}
	return recordOf(&lease), nil
}
