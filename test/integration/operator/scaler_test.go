//go:build integration

package operator

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/app/scaler/scalerfeed"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/test/builders"
)

// scalerAccount is the ServiceAccount that may follow the numbers.
const scalerAccount = "scaler"

// callerOf is how a pod of an account meets the operator, which it knows by the CA bundle of a namespace.
func callerOf(ctx SpecContext, namespace, account, bundleOf string) transport.Peer {
	GinkgoHelper()
	var bundle corev1.ConfigMap
	Eventually(func() error {
		return env.Client.Get(ctx, client.ObjectKey{Namespace: bundleOf, Name: runtimeconfig.CAConfigMapName}, &bundle)
	}).Should(Succeed())
	caFile := filepath.Join(GinkgoT().TempDir(), "ca.crt")
	Expect(os.WriteFile(caFile, []byte(bundle.Data[runtimeconfig.OperatorCAKey]), 0o600)).To(Succeed())
	of := &corev1.ServiceAccount{ObjectMeta: named(namespace, account)}
	Expect(client.IgnoreAlreadyExists(env.Client.Create(ctx, of))).To(Succeed())
	pod := &corev1.Pod{ObjectMeta: named(namespace, account), Spec: corev1.PodSpec{
		ServiceAccountName: account, Containers: []corev1.Container{{Name: "c", Image: "example.test/c"}},
	}}
	Expect(env.Client.Create(ctx, pod)).To(Succeed())
	DeferCleanup(func(ctx SpecContext) {
		Expect(client.IgnoreNotFound(env.Client.Delete(ctx, pod, client.GracePeriodSeconds(0)))).To(Succeed())
		Expect(client.IgnoreNotFound(env.Client.Delete(ctx, of))).To(Succeed())
	})
	return transport.Peer{
		Address: reports, TLS: transport.ClientTLS(caFile, operatorHost),
		Token: func(ctx context.Context) (string, error) { return podToken(ctx, pod) },
	}
}

// follow follows the numbers until the spec ends.
func follow(peer transport.Peer) *scalerfeed.Client {
	c := scalerfeed.NewClient(scalerfeed.Options{Peer: peer, Clock: clock.RealClock{}, Log: logger()})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	DeferCleanup(func() {
		cancel()
		Expect(<-done).To(Succeed())
	})
	return c
}

// refusalOf is how the stream of the numbers ends at once, OK where it does not.
func refusalOf(ctx SpecContext, peer transport.Peer) codes.Code {
	GinkgoHelper()
	conn, err := peer.Connect()
	Expect(err).NotTo(HaveOccurred())
	defer conn.Close()
	stream, err := protocolv1.NewScaleMetricsClient(conn).Watch(ctx, &protocolv1.WatchScaleMetricsRequest{})
	if err == nil {
		_, err = stream.Recv()
	}
	return status.Code(err)
}

func numberOf(c *scalerfeed.Client, kind autoscale.Kind, namespace, name string, metric autoscale.Metric) func() (int64, error) {
	return func() (int64, error) {
		return c.Value(autoscale.Subject{Kind: kind, Namespace: namespace, Name: name}, metric)
	}
}

var _ = Describe("The numbers for autoscalers", func() {
	It("follow the flow, outlast the operator, and are for the scaler alone", func(ctx SpecContext) {
		namespace := newNamespace(ctx)
		newNode(namespace)
		Expect(env.Client.Create(ctx, builders.MakeFlow(flowName, namespace).Memory().DeletionPolicy(v1alpha1.DeletionDiscard).Obj())).To(Succeed())
		Expect(env.Client.Create(ctx, builders.MakePool(poolName, namespace, flowName).Concurrency(2).Obj())).To(Succeed())
		options := operatorOptions()
		peer := callerOf(ctx, home, scalerAccount, namespace)
		Expect(refusalOf(ctx, peer)).To(Equal(codes.Unimplemented), "nobody is named")
		options.Scaler.ServiceAccount = scalerAccount
		replaceOperatorBy(operatorConfig, options)

		By("being unknown before the producer reports")
		c := follow(peer)
		desired, backlog := numberOf(c, autoscale.Pool, namespace, poolName, autoscale.Desired), numberOf(c, autoscale.Flow, namespace, flowName, autoscale.Backlog)
		Eventually(func() string {
			_, err := desired()
			if unknown, ok := errors.AsType[*autoscale.UnknownError](err); ok {
				return unknown.Why
			}
			return ""
		}).Should(ContainSubstring("flow " + flowName + ": its producer has not reported"))

		By("following its reports")
		p := newProducer(ctx, namespace, flowName)
		p.set(func(s *protocolv1.FlowStats) {
			s.BacklogJobs, s.InFlight = 7, 2
			s.Workers = []*protocolv1.BoundWorker{{PodUid: "w", PodName: "w", Pool: poolName, InFlight: 2, Started: 2}}
		})
		Eventually(desired).Should(Equal(int64(5)))
		Expect(backlog()).To(Equal(int64(7)))

		By("following the pool")
		edit(ctx, namespace, poolName, func(o *v1alpha1.WorkerPool) { o.Spec.Concurrency = 3 })
		Eventually(desired).Should(Equal(int64(3)))

		By("lasting while one operator goes and another comes")
		stopOperator()
		Consistently(desired).WithTimeout(2 * second).Should(Equal(int64(3)))
		stopOperator = startOperator(operatorConfig, options)
		p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = 1 })
		Eventually(func(g Gomega) {
			value, err := desired()
			g.Expect(err).NotTo(HaveOccurred(), "the numbers were lost meanwhile")
			g.Expect(value).To(Equal(int64(1)))
		}).Should(Succeed())

		By("being for no other account, and not for that of another namespace")
		Expect(refusalOf(ctx, callerOf(ctx, home, "another", namespace))).To(Equal(codes.PermissionDenied))
		Expect(refusalOf(ctx, callerOf(ctx, namespace, scalerAccount, namespace))).To(Equal(codes.PermissionDenied))
		Expect(refusalOf(ctx, peer)).To(Equal(codes.OK))

		By("being gone with the objects")
		pool := &v1alpha1.WorkerPool{ObjectMeta: named(namespace, poolName)}
		Expect(env.Client.Delete(ctx, pool)).To(Succeed())
		Eventually(exists(ctx, pool)).Should(BeFalse())
		Eventually(func() error { _, err := desired(); return err }).Should(MatchError(ContainSubstring("there is no such pool")))
	})
})
