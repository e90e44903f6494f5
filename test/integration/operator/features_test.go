//go:build integration

package operator

import (
	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

var _ = Describe("Keys, limits, results and a callback", func() {
	It("reach the running producer, which is left running if it is outdated, and hold a deletion", func(ctx SpecContext) {
		namespace, p := servingFlow(ctx, nil)
		pod := &corev1.Pod{ObjectMeta: named(namespace, "orders-producer-0")}
		Expect(exists(ctx, pod)()).To(BeTrue())
		uid := pod.UID
		editFlow(ctx, namespace, func(f *v1alpha1.WorkPullingFlow) {
			f.Spec.Keys = &v1alpha1.KeysSpec{Ordering: v1alpha1.OrderingStrict}
			f.Spec.Limits = &v1alpha1.LimitsSpec{StartsPerSecond: ptr.To(resource.MustParse("0.3")), MaxConcurrency: 7}
			f.Spec.Results, f.Spec.Callback.URL, f.Spec.WakeAheadSeconds = &v1alpha1.ResultsSpec{}, "http://shop.test/", 90
		})
		Eventually(func() (runtimeconfig.Producer, error) {
			config := &corev1.ConfigMap{ObjectMeta: named(namespace, "orders-producer")}
			exists(ctx, config)()
			return decodeProducer(config.Data["config.json"])
		}).Should(And(
			HaveField("StrictKeys", true), HaveField("SkipDeadLetters", false), HaveField("StartsPerSecond", 0.3), HaveField("MaxConcurrency", 7),
			HaveField("ResultRetentionSec", int64(86400)), HaveField("ResultsMaxBytes", int64(1<<30)), HaveField("IDsFollowResults", true),
			HaveField("CallbackURL", "http://shop.test/"), HaveField("WakeAheadSec", int64(90))))

		By("reporting a producer before 0.8")
		p.set(func(s *protocolv1.FlowStats) { s.Level = 0 })
		Eventually(readyMessage(ctx, namespace)).Should(And(HavePrefix("ProducerOutdated: "), ContainSubstring("before 0.8")))
		Eventually(flowCondition(ctx, namespace, flowName, v1alpha1.ConditionStalled)).Should(Equal("True/ProducerOutdated"))
		Expect(getFlow(ctx, namespace, flowName).Status.Jobs).To(BeNil())

		By("showing what a current producer reports")
		p.set(func(s *protocolv1.FlowStats) {
			s.Level, s.BacklogJobs = protocol.Level, 5
			s.Jobs = &protocolv1.JobCounts{Scheduled: 2, Blocked: 3, BlockedKeys: 1}
			s.PendingCallbacks, s.CallbackMessage = 4, "the receiver answered 503"
		})
		Eventually(flowCondition(ctx, namespace, flowName, v1alpha1.ConditionReady)).Should(Equal("True/KeysBlocked"))
		Expect(flowCondition(ctx, namespace, flowName, v1alpha1.ConditionCallbackFailing)()).To(Equal("True/CallbackFailed"))
		Expect(getFlow(ctx, namespace, flowName).Status.Jobs).To(Equal(&v1alpha1.JobsStatus{
			Scheduled: ptr.To[int64](2), Blocked: ptr.To[int64](3), Runnable: ptr.To[int64](0), Running: ptr.To[int64](0),
		}))
		Expect(exists(ctx, pod)()).To(BeTrue())
		Expect(pod.UID).To(Equal(uid))

		By("keeping a deleted flow until its callbacks are delivered")
		p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs, s.Jobs = 0, &protocolv1.JobCounts{} })
		Expect(env.Client.Delete(ctx, getFlow(ctx, namespace, flowName))).To(Succeed())
		Eventually(readyMessage(ctx, namespace)).Should(HavePrefix("Deleting: 4 callbacks are not delivered; the receiver answered 503"))
		p.set(func(s *protocolv1.FlowStats) { s.PendingCallbacks, s.CallbackMessage = 0, "" })
		Eventually(readyMessage(ctx, namespace)).Should(Equal("gone"))
	})
})
