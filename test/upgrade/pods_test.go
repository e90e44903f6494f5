//go:build e2e

package upgrade

import (
	"context"
	"slices"

	"github.com/google/go-cmp/cmp"
	. "github.com/onsi/gomega"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

// pod holds what shows whether a pod was restarted or replaced.
type pod struct {
	Name string
	UID  types.UID
	// Image is that of Workpulling's containers, not the app's.
	Image    string
	Restarts int32
	Ready    bool
}

func summarize(p *corev1.Pod) pod {
	s := pod{Name: p.Name, UID: p.UID, Ready: p.DeletionTimestamp == nil && podhealth.IsReady(p)}
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		if c.Name != "app" {
			s.Image = c.Image
		}
	}
	for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		s.Restarts += c.RestartCount
	}
	return s
}

// listPods returns the pods of a role, sorted by name. A restarted container fails the spec at once.
func listPods(ctx context.Context, g Gomega, role string) []pod {
	var list corev1.PodList
	g.Expect(api.List(ctx, &list, client.InNamespace(namespace), client.MatchingLabels{v1alpha1.LabelRole: role})).To(Succeed())
	var pods []pod
	for i := range list.Items {
		p := summarize(&list.Items[i])
		if p.Restarts > 0 {
			StopTrying("a container restarted").Attach("pod", p).Now()
		}
		pods = append(pods, p)
	}
	return pods
}

// outcome checks what a step did to the pods of one role.
type outcome func(g Gomega, before, after []pod)

// kept fails the spec at once if a pod was replaced, added or removed.
func kept(g Gomega, before, after []pod) {
	if diff := cmp.Diff(before, after, cmp.Comparer(func(a, b pod) bool { return a.UID == b.UID })); diff != "" {
		StopTrying("pods changed although their update policy does not say so (-before +after):\n" + diff).Now()
	}
	g.Expect(after).To(HaveEach(HaveField("Ready", true)))
}

// replacedBy expects as many pods as before, all of them new, ready and of the given version.
func replacedBy(v *version) outcome {
	return func(g Gomega, before, after []pod) {
		g.Expect(after).To(HaveLen(len(before)))
		g.Expect(after).To(HaveEach(And(HaveField("Image", v.sidecarImage), HaveField("Ready", true))))
		for _, p := range before {
			g.Expect(after).NotTo(ContainElement(HaveField("UID", p.UID)))
		}
	}
}
