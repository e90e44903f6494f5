package pool

import (
	"cmp"
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
	"github.com/workpulling/workpulling/controllers/podbuilder"
)

func (r *Reconciler) builder() podbuilder.Builder {
	return podbuilder.Builder{Options: r.Pods, Image: r.Image}
}

// newWorker builds the pod of a new worker of pool.
func (r *Reconciler) newWorker(ctx context.Context, pool *v1alpha1.WorkerPool, from inheritance, badNodes ...string) (_ *corev1.Pod, err error) {
	builder := r.builder()
	// The spread favours the node that a broken worker has left, and weighs as much as an affinity.
	builder.NoWorkerSpread = len(badNodes) > 0 || !r.Nodes.SpreadsWorkers(r.Clock.Now())
	if builder.NeedsAccount(&pool.Spec.Template) {
		if builder.AccountPullSecrets, err = children.PullSecretsOf(ctx, r.Live, pool.Namespace, pool.ServiceAccount()); err != nil {
			return nil, err
		}
	}
	pod, err := builder.WorkerPod(pool, r.NewName(pool.Name))
	if err != nil {
		return nil, err
	}
	pod.OwnerReferences = slices.Clone(from.owners)
	usermetadata.Inherit(pod, from.metadata)
	avoidNodes(&pod.Spec, badNodes)
	config, _, err := r.storedConfig(ctx, pool, pod.Labels[v1alpha1.LabelRevision])
	for _, volume := range pod.Spec.Volumes {
		if volume.ConfigMap != nil && volume.ConfigMap.Name == podbuilder.ConfigName(pool) {
			volume.ConfigMap.Name = config
		}
	}
	return pod, err
}

// avoidNodes makes the scheduler prefer any other node.
func avoidNodes(spec *corev1.PodSpec, nodes []string) {
	if len(nodes) == 0 {
		return
	}
	term := corev1.PreferredSchedulingTerm{Weight: 100}
	for _, node := range nodes { // a field selector takes one value
		term.Preference.MatchFields = append(term.Preference.MatchFields,
			corev1.NodeSelectorRequirement{Key: "metadata.name", Operator: corev1.NodeSelectorOpNotIn, Values: []string{node}})
	}
	spec.Affinity = cmp.Or(spec.Affinity.DeepCopy(), &corev1.Affinity{})
	spec.Affinity.NodeAffinity = cmp.Or(spec.Affinity.NodeAffinity, &corev1.NodeAffinity{})
	preferred := &spec.Affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution
	if len(*preferred) > 0 {
		// Karpenter launches a node by the heaviest preference alone, which must remain the user's.
		heaviest := slices.MaxFunc(*preferred, func(a, b corev1.PreferredSchedulingTerm) int { return cmp.Compare(a.Weight, b.Weight) })
		term.Weight = max(heaviest.Weight-1, 1)
	}
	*preferred = append(*preferred, term)
}
