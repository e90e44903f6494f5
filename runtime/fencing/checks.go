package fencing

import (
	"context"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
)

// AuthenticateWorker accepts the token of a pod that a WorkerPool of this flow controls, until the
// end of the pod's grace period.
func (g *Guard) AuthenticateWorker(ctx context.Context, token string) (protocol.WorkerIdentity, error) {
	who, err := g.workers.authenticate(ctx, token)
	if err != nil {
		return protocol.WorkerIdentity{}, err
	}
	if refusal := classifyToken(who, g.options.Namespace, g.options.AllowedServiceAccounts()); refusal != nil {
		return protocol.WorkerIdentity{}, refusal
	}
	pod, err := g.objects.findPod(ctx, who.podName, who.podUID)
	if err != nil {
		return protocol.WorkerIdentity{}, err
	}
	owner, refusal := classifyPod(pod, who, g.keys.current().serverTime(g.options.Clock.Now()))
	if refusal != nil {
		return protocol.WorkerIdentity{}, refusal
	}
	pool, err := g.objects.findPool(ctx, owner)
	if err != nil {
		return protocol.WorkerIdentity{}, err
	}
	if refusal := classifyPool(pool, owner, g.options.Flow); refusal != nil {
		return protocol.WorkerIdentity{}, refusal
	}
	return protocol.WorkerIdentity{
		PodUID: who.podUID, PodName: who.podName, Pool: owner.Name, Terminating: pod.DeletionTimestamp != nil,
		Revision: pod.Labels[v1alpha1.LabelRevision], Node: singleValue(who.user.Extra[extraNode]),
	}, nil
}

// AuthenticateIncarnation checks that a process of an authenticated worker holds its pod's Lease.
func (g *Guard) AuthenticateIncarnation(ctx context.Context, worker protocol.WorkerIdentity, bootNonce string) error {
	return asError(g.leases.checkHolder(ctx, worker.PodUID, bootNonce))
}

// classifyToken refuses a verified identity that cannot be a worker of the flow (B-082, B-267).
func classifyToken(who identity, namespace string, allowedAccounts []string) *transport.Refusal {
	switch {
	case who.serviceAccount == "" || who.namespace != namespace:
		return refuse(transport.LabelServiceAccount, retryLater, "a worker must use a ServiceAccount of the flow's namespace "+namespace)
	case who.podName == "" || who.podUID == "":
		return refuse(transport.LabelTokenUnbound, retryLater, "the token is not bound to a pod: use a projected token")
	case len(allowedAccounts) > 0 && !slices.Contains(allowedAccounts, who.serviceAccount):
		return refuse(transport.LabelServiceAccount, retryLater,
			fmt.Sprintf("the flow does not allow ServiceAccount %s (spec.allowedServiceAccounts)", who.serviceAccount))
	}
	return nil
}

// classifyPod returns the WorkerPool that controls the token's pod, or a refusal. pod is the object
// under the pod name in the token, or nil. now is by the API server's clock.
func classifyPod(pod *metav1.PartialObjectMetadata, who identity, now time.Time) (*metav1.OwnerReference, *transport.Refusal) {
	switch {
	case pod == nil || string(pod.UID) != who.podUID:
		return nil, refuse(transport.LabelPodUnknown, retrySoon, "no pod "+who.podName+" with the UID of the token")
	case pod.DeletionTimestamp != nil && now.After(pod.DeletionTimestamp.Time):
		return nil, refuse(transport.LabelPodTerminating, retryLater, "the pod is being deleted, and its grace period is over")
	}
	owner := metav1.GetControllerOf(pod)
	if owner == nil || !isWorkerPool(owner) {
		return nil, refuse(transport.LabelPodForeign, retryLater, "no WorkerPool controls the pod")
	}
	return owner, nil
}

// expiredDuringDeletion reports whether a token was still valid when the deletion of pod, which may
// be nil, began. The kubelet refreshes no volume of a terminating pod, and so no token.
func expiredDuringDeletion(pod *metav1.PartialObjectMetadata, expires time.Time) bool {
	if pod == nil || pod.DeletionTimestamp == nil || pod.DeletionGracePeriodSeconds == nil {
		return false
	}
	// DeletionTimestamp is the end of the grace period.
	began := pod.DeletionTimestamp.Add(-time.Duration(*pod.DeletionGracePeriodSeconds) * time.Second)
	return expires.After(began)
}

// classifyPool refuses unless pool, which may be nil, is the owner and names the flow (B-083).
func classifyPool(pool *unstructured.Unstructured, owner *metav1.OwnerReference, flow string) *transport.Refusal {
	if pool == nil || pool.GetUID() != owner.UID {
		return refuse(transport.LabelPodForeign, retrySoon, "the WorkerPool "+owner.Name+" that controls the pod is gone")
	}
	if !namesFlow(pool, flow) {
		return refuse(transport.LabelPodForeign, retryLater, "the WorkerPool "+owner.Name+" does not pull from the flow "+flow)
	}
	return nil
}

// isProducerPod reports whether pod, which may be nil, is the token's pod and in statefulSet.
func isProducerPod(pod *metav1.PartialObjectMetadata, who identity, statefulSet string) bool {
	if pod == nil || string(pod.UID) != who.podUID {
		return false
	}
	owner := metav1.GetControllerOfNoCopy(pod)
	return owner != nil && isStatefulSet(owner, statefulSet)
}

func isWorkerPool(owner *metav1.OwnerReference) bool {
	return owner.Kind == v1alpha1.KindWorkerPool && inGroup(owner, v1alpha1.GroupVersion.Group)
}

func isStatefulSet(owner *metav1.OwnerReference, name string) bool {
	return owner.Kind == "StatefulSet" && inGroup(owner, "apps") && owner.Name == name
}

func inGroup(owner *metav1.OwnerReference, group string) bool {
	gv, err := schema.ParseGroupVersion(owner.APIVersion)
	return err == nil && gv.Group == group
}

func namesFlow(pool *unstructured.Unstructured, flow string) bool {
	flows, _, err := unstructured.NestedStringSlice(pool.Object, "spec", "flows")
	return err == nil && slices.Contains(flows, flow)
}

func jobsMaySubmit(pool *unstructured.Unstructured) bool {
	value, _, _ := unstructured.NestedString(pool.Object, "spec", "jobsMaySubmit")
	return value == string(v1alpha1.SwitchEnabled)
}
