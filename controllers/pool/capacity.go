package pool

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
)

// Pools that share a flow are peers. Each publishes in its status how many workers it can get, and
// controllers/scalemetrics divides the flow's jobs by that.

const (
	// schedulingGrace is how long a new pod may be without a node before the status says so.
	schedulingGrace = 3 * time.Second
	// maxStartTime is how long a pod that neither fails nor becomes ready counts as usable.
	maxStartTime = 15 * time.Minute
)

// cannotGrow are the reasons of ScalingActive with which replicas does not follow the jobs.
var cannotGrow = []string{
	v1alpha1.ReasonMetricsUnknown, v1alpha1.ReasonScaleFailed, v1alpha1.ReasonAutoscalerFailing, v1alpha1.ReasonScaledObjectPaused,
}

// shortage returns status.shortage. refused says that the last pod could not be created or has ended.
func (o *observation) shortage(refused bool) v1alpha1.WorkerShortage {
	if len(o.peers) == 0 {
		return v1alpha1.WorkerShortage{}
	}
	s := o.snapshot
	before := o.pool.Status.Shortage
	stuck := slices.Contains(cannotGrow, o.scalingActive().Reason)
	usable := 0
	failing := refused || stuck
	unplacedSince := o.now
	for _, w := range filter(s.Workers, Worker.live) {
		switch {
		case s.Failing != "" && w.Revision == s.targetRevision():
			failing = true
		case w.Ready:
			usable++
		case len(w.pod.Status.ContainerStatuses) == 0: // no kubelet has admitted it
			if created := w.pod.CreationTimestamp.Time; created.Before(unplacedSince) {
				unplacedSince = created
			}
		case w.restarts > 0 || w.Age >= maxStartTime || podhealth.Diagnose(w.pod).Found():
			failing = true
		default:
			usable++
		}
	}
	if usable >= s.desired() && !stuck {
		return v1alpha1.WorkerShortage{}
	}
	shortage := v1alpha1.WorkerShortage{Since: metav1.NewTime(unplacedSince).Rfc3339Copy(), Workers: ptr.To(int32(usable))}
	// Until the fallback, the time counts from the oldest pod without a node, so that a pool whose
	// nodes keep arriving in time keeps its demand.
	fellBack := o.now.Sub(before.Since.Time) >= autoscale.FallbackAfter(o.pool.Spec.Autoscaling.FallbackAfterSeconds)
	recent := o.now.Sub(unplacedSince) < schedulingGrace
	switch {
	case before.Workers != nil && (failing || fellBack || recent):
		shortage.Since = before.Since
	case recent && !failing:
		return v1alpha1.WorkerShortage{}
	}
	return shortage
}

// replicaRange returns status.replicaRange.
func (o *observation) replicaRange() v1alpha1.ReplicaRange {
	minReplicas, maxReplicas := o.pool.DesiredReplicas(), o.pool.DesiredReplicas()
	switch {
	case len(o.peers) == 0, o.pool.HasAutoscaling() && len(o.autoscalers) == 0:
		return v1alpha1.ReplicaRange{}
	case len(o.autoscalers) > 0:
		hpa := summarizeHPA(&o.autoscalers[0])
		minReplicas, maxReplicas = hpa.minReplicas, hpa.maxReplicas
	case o.pool.Spec.ScaleToZero != nil && maxReplicas <= 1:
		minReplicas, maxReplicas = 0, 1
	}
	return v1alpha1.ReplicaRange{Min: &minReplicas, Max: &maxReplicas}
}

// nextHandOver returns when time alone may next change the division of jobs, at most limit.
func (o *observation) nextHandOver(limit time.Duration) time.Duration {
	next := limit
	at := func(t time.Time) {
		if t.After(o.now) {
			next = min(next, t.Sub(o.now))
		}
	}
	for i := range o.peers {
		since := o.peers[i].Status.Shortage.Since
		at(since.Add(autoscale.OfferAfter))
		at(since.Add(autoscale.FallbackAfter(o.peers[i].Spec.Autoscaling.FallbackAfterSeconds)))
	}
	for _, w := range o.snapshot.Workers {
		if len(o.peers) > 0 && !w.Ready {
			at(w.pod.CreationTimestamp.Add(schedulingGrace))
		}
	}
	return next
}

// peersOf returns the other pools of a pool's flows. They belong to the cache.
func (r *Reconciler) peersOf(ctx context.Context, pool *v1alpha1.WorkerPool) (peers []v1alpha1.WorkerPool, err error) {
	listed := map[string]bool{pool.Name: true}
	for _, flow := range pool.Spec.Flows {
		var pools v1alpha1.WorkerPoolList
		err := r.Client.List(ctx, &pools, client.InNamespace(pool.Namespace), client.MatchingFields{IndexFlow: flow}, noCacheWait, client.UnsafeDisableDeepCopy)
		if err != nil {
			return nil, fmt.Errorf("the pools of flow %q cannot be listed: %w", flow, err)
		}
		for i := range pools.Items {
			if other := &pools.Items[i]; !listed[other.Name] {
				listed[other.Name] = true
				peers = append(peers, *other)
			}
		}
	}
	return peers, nil
}

func (r *Reconciler) peerRequests(ctx context.Context, o client.Object) (requests []reconcile.Request) {
	other := func(p *v1alpha1.WorkerPool) bool { return p.Name != o.GetName() }
	for _, flow := range o.(*v1alpha1.WorkerPool).Spec.Flows {
		requests = append(requests, r.requestsFor(ctx, other, client.InNamespace(o.GetNamespace()), client.MatchingFields{IndexFlow: flow})...)
	}
	return requests
}

// capacityChanged passes the pool updates that may change its peers' shares of the jobs.
var capacityChanged = predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
	a, b := &e.ObjectOld.(*v1alpha1.WorkerPool).Status, &e.ObjectNew.(*v1alpha1.WorkerPool).Status
	scaling := func(s *v1alpha1.WorkerPoolStatus) string {
		c, _ := conditions.Find(s.Conditions, nil, v1alpha1.ConditionScalingActive)
		return c.Reason
	}
	edited := e.ObjectOld.GetGeneration() != e.ObjectNew.GetGeneration()
	readinessChanged := (ptr.Deref(a.Ready, 0) > 0) != (ptr.Deref(b.Ready, 0) > 0)
	limitsChanged := !equality.Semantic.DeepEqual(a.Shortage, b.Shortage) || !equality.Semantic.DeepEqual(a.ReplicaRange, b.ReplicaRange)
	return edited || readinessChanged || limitsChanged || scaling(a) != scaling(b)
}}
