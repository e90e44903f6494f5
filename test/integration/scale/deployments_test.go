//go:build integration

package scale

import (
	"flag"
	"fmt"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/test/builders"
)

var deployments = flag.Bool("deployments", false, "measure Deployments of the same pods under kube-controller-manager too")

// deployed are Deployments of the same pods as the pools have, on the same simulated nodes.
type deployed struct{ *bed }

// measureDeployments takes Deployments through the phases that pools go through.
func measureDeployments(t *testing.T, s size) []phase {
	t.Helper()
	d := deployed{newBed(t)}
	d.labelPrefix = "its."
	m := &meter{bed: d.bed, of: ofDeployments, profiler: newProfiler(d.bed, "deployments")}
	m.lifecycle(s, d, &appsv1.Deployment{})
	m.report()
	return m.phases
}

// ofDeployments are the controllers that see to Deployments.
func ofDeployments(user string) bool {
	const controller = "system:serviceaccount:kube-system:"
	return user == controller+"deployment-controller" || user == controller+"replicaset-controller"
}

// populate makes the namespaces and Deployments.
func (d deployed) populate(s size) {
	d.t.Helper()
	spaces := d.spaces(s.namespaces)
	d.pools = make([]types.NamespacedName, s.flows)
	d.each(s.flows, func(i int) error {
		namespace, name := spaces[i%s.namespaces], fmt.Sprintf("packers-%d", i)
		worker, err := podbuilder.WorkerPod(builders.MakePool(name, namespace, "orders").Obj(), runtimeImage, name)
		if err != nil {
			return err
		}
		labels := map[string]string{"app": name}
		for key, value := range worker.Labels {
			labels[d.labelPrefix+key] = value
		}
		d.pools[i] = types.NamespacedName{Namespace: namespace, Name: name}
		return d.env.Client.Create(d.t.Context(), &appsv1.Deployment{
			Namespace: namespace, Name: name,
			Spec: appsv1.DeploymentSpec{
				Replicas: ptr.To(int32(s.workers)), Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": name}},
				Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels, Annotations: worker.Annotations}, Spec: worker.Spec},
			},
		})
	})
}

// unready says how many Deployments do not have so many available pods, or whose pods are not that many.
func (d deployed) unready(replicas int) string {
	d.t.Helper()
	var list appsv1.DeploymentList
	must(d.t, d.cache.List(d.t.Context(), &list, client.UnsafeDisableDeepCopy))
	ready := 0
	for i := range list.Items {
		s := &list.Items[i].Status
		if s.ObservedGeneration == list.Items[i].Generation && int(s.AvailableReplicas) == replicas && int(s.Replicas) == replicas {
			ready++
		}
	}
	if ready < len(d.pools) {
		return fmt.Sprintf("%d of %d are ready", ready, len(d.pools))
	}
	return d.count(replicas)
}
