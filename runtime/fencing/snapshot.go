package fencing

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// maxSavedPods limits a snapshot. A pod beyond it cannot bind after a restart during an outage.
const maxSavedPods = 10_000

// snapshot is the cluster state that the checks need during an outage. Fields can be added: readers
// ignore unknown ones, and treat missing ones as empty.
type snapshot struct {
	Pods  []savedPod  `json:"pods"`
	Pools []savedPool `json:"pools"`
	// Leases is keyed by pod UID.
	Leases map[string]leaseObservation `json:"leases,omitempty"`
	Grants []grant                     `json:"grants,omitempty"`
}

// savedPod is a worker or a producer of the flow.
type savedPod struct {
	Name        string     `json:"name"`
	UID         types.UID  `json:"uid"`
	Revision    string     `json:"revision,omitempty"`
	Terminating bool       `json:"terminating,omitempty"`
	Owner       savedOwner `json:"owner"`
	// GraceEnds, in Unix seconds, and GraceSeconds are set for a terminating pod, except by older releases.
	GraceEnds    int64 `json:"graceEnds,omitempty"`
	GraceSeconds int64 `json:"graceSeconds,omitempty"`
}

// savedOwner is a pod's controller.
type savedOwner struct {
	APIVersion string    `json:"apiVersion"`
	Kind       string    `json:"kind"`
	Name       string    `json:"name"`
	UID        types.UID `json:"uid"`
}

// savedPool is a pool that names the flow.
type savedPool struct {
	Name          string    `json:"name"`
	UID           types.UID `json:"uid"`
	JobsMaySubmit bool      `json:"jobsMaySubmit,omitempty"`
}

// newSnapshot selects the flow's pools and pods, and sorts them so that snapshots can be compared.
func newSnapshot(pods []*metav1.PartialObjectMetadata, pools []*unstructured.Unstructured, flow, statefulSet string) snapshot {
	var s snapshot
	flowPools := map[types.UID]bool{}
	for _, pool := range pools {
		if namesFlow(pool, flow) {
			flowPools[pool.GetUID()] = true
			s.Pools = append(s.Pools, savedPool{Name: pool.GetName(), UID: pool.GetUID(), JobsMaySubmit: jobsMaySubmit(pool)})
		}
	}
	for _, pod := range pods {
		owner := metav1.GetControllerOf(pod)
		if owner == nil || !(isWorkerPool(owner) && flowPools[owner.UID] || isStatefulSet(owner, statefulSet)) {
			continue
		}
		saved := savedPod{
			Name: pod.Name, UID: pod.UID, Revision: pod.Labels[v1alpha1.LabelRevision], Terminating: pod.DeletionTimestamp != nil,
			Owner: savedOwner{APIVersion: owner.APIVersion, Kind: owner.Kind, Name: owner.Name, UID: owner.UID},
		}
		if saved.Terminating {
			saved.GraceEnds, saved.GraceSeconds = pod.DeletionTimestamp.Unix(), ptr.Deref(pod.DeletionGracePeriodSeconds, 0)
		}
		s.Pods = append(s.Pods, saved)
	}
	slices.SortFunc(s.Pools, func(a, b savedPool) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(s.Pods, func(a, b savedPod) int { return cmp.Compare(a.Name, b.Name) })
	s.Pods = s.Pods[:min(len(s.Pods), maxSavedPods)]
	return s
}

// object rebuilds as much of the pod as the functions of checks.go read.
func (p savedPod) object() *metav1.PartialObjectMetadata {
	out := &metav1.PartialObjectMetadata{
		Name: p.Name, UID: p.UID, Labels: map[string]string{v1alpha1.LabelRevision: p.Revision},
		OwnerReferences: []metav1.OwnerReference{{
			APIVersion: p.Owner.APIVersion, Kind: p.Owner.Kind, Name: p.Owner.Name, UID: p.Owner.UID, Controller: ptr.To(true),
		}},
	}
	if p.Terminating {
		out.DeletionTimestamp, out.DeletionGracePeriodSeconds = new(metav1.Unix(p.GraceEnds, 0)), &p.GraceSeconds
	}
	return out
}

// object rebuilds as much of the pool as the functions of checks.go read.
func (p savedPool) object(flow string) *unstructured.Unstructured {
	spec := map[string]any{"flows": []any{flow}}
	if p.JobsMaySubmit {
		spec["jobsMaySubmit"] = string(v1alpha1.SwitchEnabled)
	}
	out := &unstructured.Unstructured{Object: map[string]any{"spec": spec}}
	out.SetName(p.Name)
	out.SetUID(p.UID)
	return out
}
