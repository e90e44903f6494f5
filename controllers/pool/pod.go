package pool

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/operator/children"
)

func (r *Reconciler) builder() podbuilder.Builder {
	return podbuilder.Builder{Options: r.Pods, Image: r.Image}
}

// newWorker builds the pod of a new worker of pool.
func (r *Reconciler) newWorker(ctx context.Context, pool *v1alpha1.WorkerPool) (_ *corev1.Pod, err error) {
	builder := r.builder()
	builder.NoWorkerSpread = !r.Nodes.SpreadsWorkers(r.Clock.Now())
	if builder.NeedsAccount(&pool.Spec.Template) {
		if builder.AccountPullSecrets, err = children.PullSecretsOf(ctx, r.Live, pool.Namespace, pool.ServiceAccount()); err != nil {
			return nil, err
		}
	}
	pod, err := builder.WorkerPod(pool, r.NewName(pool.Name))
	if err != nil {
		return nil, err
	}
	config, _, err := r.storedConfig(ctx, pool, pod.Labels[v1alpha1.LabelRevision])
	for _, volume := range pod.Spec.Volumes {
		if volume.ConfigMap != nil && volume.ConfigMap.Name == podbuilder.ConfigName(pool) {
			volume.ConfigMap.Name = config
		}
	}
	return pod, err
}
