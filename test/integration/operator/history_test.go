//go:build integration

package operator

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
)

// revisions are those of a pool, the oldest first.
func revisions(ctx context.Context, namespace string) []appsv1.ControllerRevision {
	GinkgoHelper()
	var list appsv1.ControllerRevisionList
	Expect(env.Client.List(ctx, &list, client.InNamespace(namespace), client.MatchingLabels{v1alpha1.LabelPool: poolName})).To(Succeed())
	slices.SortFunc(list.Items, func(a, b appsv1.ControllerRevision) int { return int(a.Revision - b.Revision) })
	return list.Items
}

// imagesByNumber are the images of the revisions, "number image".
func imagesByNumber(ctx context.Context, namespace string) func() []string {
	return func() (lines []string) {
		for _, revision := range revisions(ctx, namespace) {
			var held podbuilder.Revision
			Expect(json.Unmarshal(revision.Data.Raw, &held)).To(Succeed())
			lines = append(lines, fmt.Sprintf("%d %s", revision.Revision, held.Template.Spec.Containers[0].Image))
		}
		return lines
	}
}

func setImage(ctx context.Context, namespace, image string) {
	GinkgoHelper()
	edit(ctx, namespace, poolName, func(p *v1alpha1.WorkerPool) { p.Spec.Template.Spec.Containers[0].Image = image })
}

var _ = Describe("The history of a pool", func() {
	It("holds each revision once, renumbers one that comes back, and keeps to its limit", func(ctx SpecContext) {
		namespace, _ := readyPool(ctx, 1)
		first := getPool(ctx, namespace, poolName).Spec.Template.Spec.Containers[0].Image
		Expect(imagesByNumber(ctx, namespace)()).To(Equal([]string{"1 " + first}))
		Expect(metav1.IsControlledBy(&revisions(ctx, namespace)[0], getPool(ctx, namespace, poolName))).To(BeTrue())

		edit(ctx, namespace, poolName, func(p *v1alpha1.WorkerPool) {
			p.Annotations = map[string]string{v1alpha1.AnnotationChangeCause: "two is better"}
			p.Spec.Template.Spec.Containers[0].Image = "app:2"
		})
		Eventually(imagesByNumber(ctx, namespace)).Should(Equal([]string{"1 " + first, "2 app:2"}))
		Expect(revisions(ctx, namespace)[1].Annotations).To(HaveKeyWithValue(v1alpha1.AnnotationChangeCause, "two is better"))
		setImage(ctx, namespace, first)
		Eventually(imagesByNumber(ctx, namespace)).Should(Equal([]string{"2 app:2", "3 " + first}))
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionProgressing)).Should(Equal("False/Stable"))

		atRest := atRest(namespace)
		edit(ctx, namespace, poolName, func(p *v1alpha1.WorkerPool) { p.Spec.RevisionHistoryLimit = ptr.To[int32](1) })
		Eventually(func() int64 { return getPool(ctx, namespace, poolName).Status.ObservedGeneration }).Should(Equal(getPool(ctx, namespace, poolName).Generation))
		// The flow's counts follow the rollout above by up to --status-interval.
		written := slices.DeleteFunc(writes.in(namespace)[len(atRest):], func(write string) bool {
			return strings.HasSuffix(write, "/workpullingflows/"+flowName+"/status")
		})
		Expect(written).To(ConsistOf(HaveSuffix("/workerpools/"+poolName+"/status")), "nothing but the observed generation")

		edit(ctx, namespace, poolName, func(p *v1alpha1.WorkerPool) { p.Spec.RevisionHistoryLimit = ptr.To[int32](0) })
		Eventually(imagesByNumber(ctx, namespace)).Should(Equal([]string{"3 " + first}))
		before := uids(workers(ctx, namespace, poolName))
		Expect(env.Client.Delete(ctx, &revisions(ctx, namespace)[0])).To(Succeed())
		Eventually(imagesByNumber(ctx, namespace)).Should(Equal([]string{"1 " + first}), "a deleted revision comes back")
		Expect(uids(workers(ctx, namespace, poolName))).To(Equal(before))
	})

	It("goes with the pool", func(ctx SpecContext) {
		namespace, _ := readyPool(ctx, 0)
		Eventually(func() []appsv1.ControllerRevision { return revisions(ctx, namespace) }).Should(HaveLen(1))
		Expect(env.Client.Delete(ctx, getPool(ctx, namespace, poolName))).To(Succeed())
		Eventually(func() []appsv1.ControllerRevision { return revisions(ctx, namespace) }).Should(BeEmpty())
	})
})
