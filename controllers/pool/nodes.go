package pool

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/disruption"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

// disruptionChanged ignores new nodes: at startup every pool is reconciled anyway.
var disruptionChanged = predicate.Funcs{
	CreateFunc: func(event.CreateEvent) bool { return false },
	UpdateFunc: func(e event.UpdateEvent) bool {
		return disruption.Changed(e.ObjectOld.(*corev1.Node), e.ObjectNew.(*corev1.Node))
	},
}

func (r *Reconciler) poolsOnNode(ctx context.Context, node client.Object) (requests []reconcile.Request) {
	var pods corev1.PodList
	if err := r.Client.List(ctx, &pods, client.MatchingFields{indexNode: node.GetName()}, noCacheWait, client.UnsafeDisableDeepCopy); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "Cannot list the workers of a node")
	}
	for i := range pods.Items {
		requests = append(requests, poolOfWorker(ctx, &pods.Items[i])...)
	}
	return requests
}

// observeNodes marks the workers whose node is down or is being removed.
func (r *Reconciler) observeNodes(ctx context.Context, o *observation) error {
	if !r.Nodes.Watched() && r.Nodes.HasKarpenter(o.now) {
		o.nodeWarning = disruption.Unwatched
	}
	var node corev1.Node
	for i := range o.snapshot.Workers {
		w := &o.snapshot.Workers[i]
		w.markedFor.node = w.pod.Annotations[v1alpha1.AnnotationDraining] == disruption.DrainReason
		if !r.Nodes.Watched() {
			w.node.down = podhealth.UnreadyWithNode(w.pod)
			continue
		}
		err := r.Client.Get(ctx, client.ObjectKey{Name: w.pod.Spec.NodeName}, &node, noCacheWait, client.UnsafeDisableDeepCopy)
		switch {
		case err == nil:
			w.node.displaced = disruption.Displaced(w.pod, &node, o.effectivePool().Spec.Template.Spec.NodeName != "")
			w.node.down = !w.node.displaced && disruption.WentDown(w.pod, &node)
		case client.IgnoreNotFound(err) == nil:
			w.node.displaced = w.markedFor.node // the pod is not scheduled yet, or its node is gone
			w.node.down = w.node.name != "" && w.Started && !w.Ready
		default:
			return fmt.Errorf("reading the node of worker %s: %w", w.Name, err)
		}
	}
	return nil
}

// lostAfter lets a worker reconnect to a producer that has just started.
const lostAfter = 10 * time.Second

// observeLostWorkers displaces the workers that both Kubernetes and the producers have lost. Neither
// is enough: an outage of the control plane makes working nodes unready. It takes and returns since when
// each worker has been missing.
func (o *observation) observeLostWorkers(before map[string]time.Time) map[string]time.Time {
	since := map[string]time.Time{}
	for i := range o.snapshot.Workers {
		w := &o.snapshot.Workers[i]
		if !w.node.down || slices.ContainsFunc(o.flows, func(flow observedFlow) bool { return flow.binds(*w) }) {
			continue
		}
		w.node.lost = w.markedFor.node
		if slices.ContainsFunc(o.flows, observedFlow.counting) {
			since[w.UID] = cmp.Or(before[w.UID], o.now)
			w.node.lost = w.node.lost || o.now.Sub(since[w.UID]) >= lostAfter
		}
		w.node.displaced = w.node.displaced || w.node.lost
	}
	return since
}

// nodeProblem names the node of a worker if it is down, or is zero.
func (w Worker) nodeProblem() flowstate.Problem {
	switch {
	case w.node.lost:
		return flowstate.New(v1alpha1.ReasonWorkerNodeLost,
			fmt.Sprintf("worker %s was lost with node %s, so its jobs go to other workers", w.Name, w.node.name),
			"the pool replaces the worker; check the node with `kubectl describe node "+w.node.name+"`")
	case w.node.down:
		return flowstate.New(v1alpha1.ReasonWorkerNodeLost, fmt.Sprintf("node %s of worker %s is gone or not ready", w.node.name, w.Name),
			"see `kubectl describe node "+w.node.name+"`; the worker is replaced if its producers lose it too")
	}
	return flowstate.Problem{}
}
