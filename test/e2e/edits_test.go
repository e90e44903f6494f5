//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/test/edits"
	"github.com/workpulling/workpulling/test/harness"
)

var _ = Describe("Pods", Label("elastic"), func() {
	It("outlive an edit of every field that is not about the user's own containers", Label("long"), func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, slow)
		b.near(ctx)
		b.bound(ctx, 3)
		l := b.load(ctx, "documents", 200*time.Millisecond)
		l.progresses(ctx, 5, time.Minute)
		before := b.lives(ctx)
		Expect(before).To(HaveLen(4), "three workers and a producer")
		configurations := map[string]string{}
		b.arrived(ctx, configurations)
		try := func(object string, all []edits.Edit) {
			for _, e := range all {
				By(object + " " + e.Field)
				if e.Refused {
					Expect(b.get(ctx, "patch", object, "--type=merge", "-p="+e.Patch)).Error().To(HaveOccurred())
					continue
				}
				b.edit(ctx, object, e.Patch)
				b.arrived(ctx, configurations)
				Expect(b.lives(ctx)).To(ContainElements(before), e.Field)
				if e.Undo != "" {
					b.edit(ctx, object, e.Undo)
					b.arrived(ctx, configurations)
				}
			}
		}
		try("workerpool/documents", edits.Pool)
		try("workpullingflow/documents", edits.Flow)
		b.bound(ctx, 4)
		l.progresses(ctx, 10, time.Minute)
		Expect(l.stop(ctx).Redelivered).To(BeZero(), "no edit made a job run again")
		Expect(b.lives(ctx)).To(ContainElements(before))

		By("being replaced for the resources that were edited, where updatePolicy says so")
		b.change(ctx, "workerpool/documents", `{"spec":{"runtime":{"updatePolicy":"Rolling"}}}`)
		b.gone(ctx, uidsIn(before, "worker"))
		b.become(ctx, 4)
		Expect(b.lives(ctx)).To(ContainElements(slices.DeleteFunc(slices.Clone(before), func(l life) bool { return l.role == "worker" })), "the producer has a policy of its own")
	}, SpecTimeout(time.Duration(len(edits.Pool)+len(edits.Flow))*15*time.Second))
})

// life is one start of the containers of a pod.
type life struct{ name, role, uid, restarts string }

// lives are those of the workers and of the producer.
func (b *bed) lives(ctx context.Context) (all []life) {
	GinkgoHelper()
	text, err := b.get(ctx, "get", "pods", "-l", "workpulling.dev/role", "-o", `jsonpath={range .items[*]}{.metadata.name},`+
		`{.metadata.labels.workpulling\.dev/role},{.metadata.uid},{.status.containerStatuses[*].restartCount} {.status.initContainerStatuses[*].restartCount}{"\n"}{end}`)
	Expect(err).NotTo(HaveOccurred())
	for line := range strings.Lines(text) {
		words := strings.Split(strings.TrimSpace(line), ",")
		Expect(words).To(HaveLen(4), line)
		all = append(all, life{words[0], words[1], words[2], words[3]})
	}
	return all
}

// arrived waits until the runtime of each pod applies the configuration that its ConfigMap has now, where that is another one than before. A
// change of a pod, such as an annotation, has kubelet look at once instead of in a minute.
func (b *bed) arrived(ctx context.Context, before map[string]string) {
	GinkgoHelper()
	Expect(b.get(ctx, "annotate", "pods", "-l", "workpulling.dev/role", "--overwrite", fmt.Sprintf("example.com/looked=%d", time.Now().UnixNano()))).Error().NotTo(HaveOccurred())
	var pods corev1.PodList
	var configMaps corev1.ConfigMapList
	text, err := b.get(ctx, "get", "pods", "-l", "workpulling.dev/role", "-o", "json")
	Expect(errors.Join(err, json.Unmarshal([]byte(text), &pods))).To(Succeed())
	text, err = b.get(ctx, "get", "configmaps", "-o", "json")
	Expect(errors.Join(err, json.Unmarshal([]byte(text), &configMaps))).To(Succeed())
	hashes := map[string]string{}
	for _, m := range configMaps.Items {
		hashes[m.Name] = runtimeconfig.Hash([]byte(m.Data["config.json"]))
	}
	for _, p := range pods.Items {
		volume := slices.IndexFunc(p.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == "workpulling-config" })
		hash := hashes[p.Spec.Volumes[volume].ConfigMap.Name]
		Expect(hash).NotTo(BeEmpty(), "the ConfigMap of %s", p.Name)
		if old, seen := before[string(p.UID)]; seen && old != hash {
			Eventually(b.get).WithContext(ctx).WithArguments("logs", p.Name, "--all-containers", "--tail=50").
				WithPolling(200 * time.Millisecond).Should(ContainSubstring(`"hash":"` + hash + `"`))
		}
		before[string(p.UID)] = hash
	}
}

func uidsIn(lives []life, role string) (uids []string) {
	for _, l := range lives {
		if l.role == role {
			uids = append(uids, l.uid)
		}
	}
	return uids
}

// edit changes an object and waits until the operator has seen that.
func (b *bed) edit(ctx context.Context, object, patch string) {
	GinkgoHelper()
	b.change(ctx, object, patch)
	Eventually(func(g Gomega) {
		generations, err := b.get(ctx, "get", object, "-o", "jsonpath={.metadata.generation} {.status.observedGeneration}")
		g.Expect(err).NotTo(HaveOccurred())
		words := strings.Fields(generations)
		g.Expect(words).To(HaveLen(2))
		g.Expect(words[0]).To(Equal(words[1]))
	}).WithContext(ctx).WithPolling(200 * time.Millisecond).Should(Succeed())
}

var _ = Describe("An upgrade", Label("elastic"), Serial, func() {
	It("of the operator and of the sidecar replaces no pod, before updatePolicy says so", Label("operator-upgrade"), func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, slow)
		b.near(ctx)
		b.bound(ctx, 3)
		l := b.load(ctx, "documents", 200*time.Millisecond)
		l.progresses(ctx, 5, time.Minute)
		before := b.lives(ctx)

		Expect(b.get(ctx, "get", "pods", "-l", workers, "-o", "jsonpath={.items[*].spec.initContainers[0].image}")).
			To(WithTransform(strings.Fields, HaveEach(HavePrefix(images.Repository+":sidecar-"))))

		next := images
		next.Tag = fmt.Sprintf("next-%d", time.Now().Unix())
		operators := b.operatorPods(ctx)
		name, err := kubectl.Get(ctx, "-n", harness.SystemNamespace, "get", "pod", operators[0].name, "-o", "jsonpath={.status.containerStatuses[0].image}")
		Expect(err).NotTo(HaveOccurred())
		// The status has the node's full name of the image, with any one of its tags.
		Expect(name).To(ContainSubstring(images.Repository + ":"))
		repository := name[:strings.LastIndex(name, ":")+1]
		for _, node := range b.nodes(ctx) {
			Expect(cluster(ctx, "ctr", node, "--", "--namespace=k8s.io", "images", "tag", repository+images.Tag, repository+next.Tag)).To(Succeed())
		}
		Expect(kubectl.Install(ctx, root, next, "runtimeImage="+next.Repository+":"+next.Tag)).To(Succeed())
		DeferCleanup(func(ctx context.Context) { Expect(kubectl.Install(ctx, root, images)).To(Succeed()) }, NodeTimeout(4*time.Minute))
		(&bed{namespace: harness.SystemNamespace}).gone(ctx, uidsOf(operators))
		b.shows(ctx, "workerpool/documents", "Progressing", "False Stable: 3 of 3 workers run with an older version or older resources of the runtime")
		l.progresses(ctx, 20, time.Minute)
		Expect(b.lives(ctx)).To(ConsistOf(before))

		By("taking the new sidecar where updatePolicy says so")
		b.change(ctx, "workerpool/documents", `{"spec":{"runtime":{"updatePolicy":"Rolling"}}}`)
		b.gone(ctx, uidsIn(before, "worker"))
		b.become(ctx, 3)
		Expect(b.get(ctx, "get", "pods", "-l", workers, "-o", `jsonpath={.items[*].spec.initContainers[?(@.name=="workpulling-sidecar")].image}`)).
			To(Equal(strings.TrimSpace(strings.Repeat(next.Repository+":"+next.Tag+" ", 3))))
		Expect(l.stop(ctx).Redelivered).To(BeZero(), "no job ran again, in the upgrade or in the rollout")
	}, SpecTimeout(8*time.Minute))
})
