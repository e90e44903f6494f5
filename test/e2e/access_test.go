//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/utils/ptr"

	wpclient "github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/redact"
)

var _ = Describe("The roles of people", Label("access"), func() {
	It("are granted by one binding each, and allow no more than they say", func(ctx context.Context) {
		b := newBed(ctx)
		b.beside(ctx)
		b.bad(ctx, "failing-handler.yaml")
		b.change(ctx, "workpullingflow/bad-failing", `{"spec":{"results":{}}}`)
		Expect(kubectl.Apply(ctx, flowWithApp(b.namespace))).To(Succeed())
		for _, object := range []string{"workpullingflow/bad-failing", "workerpool/bad-failing", "workpullingflow/with-app"} {
			b.wait(ctx, object, "Ready")
		}
		flowOf := func(config *rest.Config) *wpclient.Flow { return b.connect(config, "").Flow("bad-failing") }
		job := func(id string) func(func(wpclient.Submission) bool) {
			return slices.Values([]wpclient.Submission{{ID: id, Payload: []byte("secret"), Delay: time.Hour}})
		}
		forbidden := func(text string) OmegaMatcher {
			return And(MatchError(wpclient.ErrForbidden), MatchError(ContainSubstring(text)))
		}
		once, none := Equal(wpclient.SubmitCounts{New: 1}), wpclient.SubmitOptions{}

		By("needing no set-up for a cluster administrator")
		Expect(flowOf(administrator()).Submit(ctx, job("1"), none)).To(once)

		By("telling a stranger the command that grants the role")
		vera := b.person(ctx, "vera", "")
		viewer := flowOf(vera)
		_, err := viewer.Status(ctx)
		Expect(err).To(forbidden("list workpullingflows"))
		b.grantAsTold(ctx, err)

		By("letting a viewer look")
		Eventually(viewer.Status).WithContext(ctx).Should(And(HaveField("LiveError", BeNil()), HaveField("Live.Workers", HaveLen(1))))
		page, err := viewer.Jobs(ctx, wpclient.JobFilter{}, 0, 0)
		Expect(page.Items, err).To(HaveLen(1))
		foreign := page.Items[0].ID
		Expect(viewer.Job(ctx, foreign)).To(HaveField("Phase", "scheduled"))
		Expect(viewer.Submit(ctx, job("1"), none)).Error().To(forbidden("--clusterrole=workpulling-submitter"))
		Expect(viewer.Payload(ctx, foreign)).Error().To(forbidden("--clusterrole=workpulling-admin"))
		Expect(viewer.Cancel(ctx, foreign, "")).Error().To(forbidden("workpulling-submitter"))
		Expect(viewer.Suspend(ctx)).To(forbidden("patch workpullingflows"))
		Expect(b.connect(vera, "workpulling-viewer").Flow("bad-failing").Payload(ctx, foreign)).Error().To(forbidden("read-payload"))

		By("keeping a viewer from other accounts, audiences and pods")
		ours := authenticationv1.TokenRequestSpec{Audiences: []string{"workpulling.dev"}, ExpirationSeconds: ptr.To[int64](600)}
		for _, account := range []string{"workpulling-submitter", "workpulling-admin", "bad-failing-worker", "bad-failing-producer"} {
			Expect(b.requestToken(ctx, vera, account, ours)).To(MatchError(ContainSubstring("cannot create resource")))
			Expect(b.forwardAs(ctx, vera, account, "bad-failing-producer-0")).To(MatchError(ContainSubstring("cannot impersonate")))
		}
		for _, spec := range []authenticationv1.TokenRequestSpec{
			{}, {Audiences: []string{"workpulling.dev", "vault"}}, {Audiences: ours.Audiences, ExpirationSeconds: ptr.To[int64](86400)},
			{Audiences: ours.Audiences, BoundObjectRef: &authenticationv1.BoundObjectReference{Kind: "Pod", APIVersion: "v1", Name: "bad-failing-producer-0"}},
		} {
			Expect(b.requestToken(ctx, vera, "workpulling-viewer", spec)).To(MatchError(ContainSubstring("audience workpulling.dev alone")))
		}
		for _, account := range []string{"", "workpulling-viewer"} {
			for _, pod := range []string{b.pods(ctx, "bad-failing")[0], "with-app-producer-0"} {
				Expect(b.forwardAs(ctx, vera, account, pod)).To(MatchError(ContainSubstring(`cannot create resource "pods/portforward"`)))
			}
		}

		By("showing a viewer a flow with an app only as far as the API server knows it, until that is granted")
		withApp := b.connect(vera, "").Flow("with-app")
		status, err := withApp.Status(ctx)
		Expect(status, err).To(And(HaveField("State", "Running"), HaveField("LiveError", forbidden("pods/portforward"))))
		b.grantAsTold(ctx, status.LiveError)
		Eventually(withApp.Status).WithContext(ctx).Should(HaveField("LiveError", BeNil()))

		By("keeping the ids of submitters apart, and them from the jobs of other accounts")
		sam, sue := flowOf(b.person(ctx, "sam", "submitter")), flowOf(b.person(ctx, "sue", "submitter"))
		Expect(sam.Submit(ctx, job("1"), none)).To(once)
		Expect(sue.Submit(ctx, job("1"), none)).To(once)
		Expect(sue.Submit(ctx, job("1"), none)).To(Equal(wpclient.SubmitCounts{Known: 1}))
		Expect(sue.Cancel(ctx, "1", "")).To(Equal(wpclient.Cancellation{Cancelled: 1}))
		samsJob, err := sam.Job(ctx, "1")
		Expect(samsJob, err).To(And(HaveField("ID", HaveSuffix(":sam|1")), HaveField("State", "stored")))
		Expect(b.connect(administrator(), "workpulling-admin").Flow("bad-failing").Submit(ctx, job("2"), wpclient.SubmitOptions{Source: "app"})).To(once)
		Expect(sam.Cancel(ctx, "app|2", "")).Error().To(forbidden("workpulling-admin"))
		Expect(sam.Payload(ctx, "1")).Error().To(forbidden("workpulling-admin"))
		Expect(sam.Drop(ctx, wpclient.DeadLetterFilter{}, "")).Error().To(forbidden("workpulling-admin"))
		Expect(sam.Export(ctx, func(queue.Snapshot) error { return nil })).To(forbidden("workpulling-admin"))

		By("letting an admin steer, under her name")
		ada := b.person(ctx, "ada", "admin")
		admin := flowOf(ada)
		Expect(admin.Payload(ctx, samsJob.ID)).To(HaveField("Body", BeEquivalentTo("secret")))
		Expect(admin.Cancel(ctx, "app|2", "")).To(Equal(wpclient.Cancellation{Cancelled: 1}))
		Expect(admin.RunNow(ctx, samsJob.ID, "")).To(Succeed())
		Expect(sam.Wait(ctx, "1")).To(HaveField("State", "dead-lettered"))
		Expect(viewer.Job(ctx, samsJob.ID)).To(HaveField("History", HaveEach(HaveField("Output", BeNil()))))
		Expect(viewer.Job(ctx, samsJob.ID)).To(HaveField("Reason", HaveSuffix(redact.Notice)))
		for _, reader := range []*wpclient.Flow{sam, admin} {
			letters, err := reader.DeadLetters(ctx, wpclient.DeadLetterFilter{}, 0, 0)
			Expect(letters.Items, err).To(ConsistOf(HaveField("Reason", "failed on purpose")))
		}
		Expect(admin.Drop(ctx, wpclient.DeadLetterFilter{ID: samsJob.ID}, "obsolete")).To(Equal(1))
		Expect(b.get(ctx, "logs", "bad-failing-producer-0")).To(ContainSubstring(":ada: obsolete"))
		Expect(admin.Export(ctx, func(queue.Snapshot) error { return nil })).To(Succeed())
		Expect(b.connect(ada, "").Flow("with-app").Status(ctx)).To(HaveField("LiveError", BeNil()))
		Expect(b.forwardAs(ctx, ada, "workpulling-admin", b.pods(ctx, "bad-failing")[0])).To(MatchError(ContainSubstring("cannot create resource")))

		By("keeping submitters from the jobs of admins, also after a repeat")
		shared, known := wpclient.SubmitOptions{Source: "team"}, Equal(wpclient.SubmitCounts{Known: 1})
		Expect(admin.Submit(ctx, job("admin"), shared)).To(once)
		Expect(sam.Submit(ctx, job("admin"), shared)).To(known)
		for _, id := range []string{"team|admin", foreign} {
			Expect(sam.Cancel(ctx, id, "")).Error().To(forbidden("--clusterrole=workpulling-admin"))
			Eventually(ctx, func() error { // spec.results may still be on its way to the producer
				_, err := sam.Result(ctx, id)
				return err
			}).Should(forbidden("--clusterrole=workpulling-admin"))
			Expect(admin.Cancel(ctx, id, "")).To(Equal(wpclient.Cancellation{Cancelled: 1}))
		}

		By("recognizing what an admin submitted through the submitter's account, as released clients do")
		Expect(b.connect(ada, "workpulling-submitter").Flow("bad-failing").Submit(ctx, job("earlier"), none)).To(once)
		Expect(admin.Submit(ctx, job("earlier"), none)).To(known)
		Expect(admin.Cancel(ctx, "earlier", "")).To(Equal(wpclient.Cancellation{Cancelled: 1}))

		By("exporting with a backup account of one's own, without a role")
		bob, as := b.person(ctx, "bob", ""), " --serviceaccount="+b.namespace+":"
		for _, command := range []string{
			"serviceaccount workpulling-backup",
			"role export --verb=export --resource=workpullingflows.workpulling.dev/jobs", "rolebinding export --role=export" + as + "workpulling-backup",
			"role backup --verb=get,list,create --resource=pods,pods/portforward,configmaps", "rolebinding backup --role=backup" + as + "bob",
			"role token --verb=create --resource=serviceaccounts/token --resource-name=workpulling-backup", "rolebinding token --role=token" + as + "bob",
		} {
			Expect(b.get(ctx, strings.Fields("create "+command)...)).Error().NotTo(HaveOccurred())
		}
		for _, account := range []string{"", "workpulling-backup"} {
			Expect(b.connect(bob, account).Flow("bad-failing").Export(ctx, func(queue.Snapshot) error { return nil })).To(Succeed())
		}

		By("reconnecting to a new producer")
		Expect(b.get(ctx, "delete", "pod", "bad-failing-producer-0")).Error().NotTo(HaveOccurred())
		Expect(sam.Submit(ctx, job("3"), none)).To(once)
		Expect(admin.Suspend(ctx)).To(Succeed())
		Eventually(viewer.Status).WithContext(ctx).Should(HaveField("Diagnosis.Reason", "Suspended"))
	}, SpecTimeout(10*time.Minute))
})

var _ = Describe("The diagnosis", Label("access"), func() {
	It("names the cause of each sample of a mistake", func(ctx context.Context) {
		b, limited := newBed(ctx), newBed(ctx)
		b.beside(ctx)
		for _, file := range []string{"failing-handler", "image", "not-listening", "small-backlog", "storage-class", "unknown-flow"} {
			b.bad(ctx, file+".yaml")
		}
		limited.bad(ctx, "quota.yaml")
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/bad/invalid-pool.yaml")).NotTo(Succeed())
		c := b.connect(administrator(), "")
		for _, flow := range []string{"bad-failing", "bad-small-backlog"} {
			b.wait(ctx, "workpullingflow/"+flow, "Ready")
			Expect(c.Flow(flow).Submit(ctx, func(yield func(wpclient.Submission) bool) {
				for i := 0; i < 5 && yield(wpclient.Submission{ID: fmt.Sprint(i), Payload: []byte("x")}); i++ {
				}
			}, wpclient.SubmitOptions{})).To(HaveField("New", 5))
		}
		for flow, reason := range map[*wpclient.Flow]string{
			c.Flow("bad-failing"): "RevisionPaused", c.Flow("bad-image"): "ImagePullFailed", c.Flow("bad-not-listening"): "HandlerNotListening",
			c.Flow("bad-small-backlog"): "PoolsAtZero", c.Flow("bad-storage-class"): "VolumePending", c.Flow("docuemnts"): "FlowNotFound",
			c.Flow("documents"): "FlowNotFound", limited.connect(administrator(), "").Flow("bad-quota"): "QuotaExceeded",
		} {
			var status wpclient.Status
			Eventually(ctx, func() wpclient.Diagnosis {
				status, _ = flow.Status(ctx) // a missing flow has a diagnosis too
				return status.Diagnosis
			}).WithTimeout(4 * time.Minute).Should(And(HaveField("Reason", reason), HaveField("Remedy", Not(BeEmpty()))))
			AddReportEntry(status.Name, status.Diagnosis.String())
			Expect(status.Diagnosis.Cause).NotTo(ContainSubstring("[hidden"), "an admin reads the handler's text")
		}
	}, SpecTimeout(10*time.Minute))
})

func flowWithApp(namespace string) string {
	return fmt.Sprintf(`apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: with-app, namespace: %s}
spec:
  queue: {type: Memory}
  producer: {template: {spec: {terminationGracePeriodSeconds: 5, containers: [{name: app, image: "%s:%s", args: [wait]}]}}}
`, namespace, images.AppRepository, images.Tag)
}

func administrator() *rest.Config {
	GinkgoHelper()
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	Expect(err).NotTo(HaveOccurred())
	return config
}

// person returns the credentials of a new user, with a role unless that is empty.
func (b *bed) person(ctx context.Context, name, role string) *rest.Config {
	GinkgoHelper()
	Expect(b.get(ctx, "create", "serviceaccount", name)).Error().NotTo(HaveOccurred())
	if role != "" {
		Expect(b.get(ctx, "create", "rolebinding", name, "--clusterrole=workpulling-"+role, "--serviceaccount="+b.namespace+":"+name)).Error().NotTo(HaveOccurred())
	}
	token, err := b.get(ctx, "create", "token", name)
	Expect(err).NotTo(HaveOccurred())
	config := rest.AnonymousClientConfig(administrator())
	config.BearerToken = strings.TrimSpace(token)
	return config
}

func (b *bed) connect(config *rest.Config, account string) *wpclient.Client {
	GinkgoHelper()
	c, err := wpclient.ForCluster(config, b.namespace, wpclient.Options{ServiceAccount: account})
	Expect(err).NotTo(HaveOccurred())
	DeferCleanup(c.Close)
	return c
}

// grantAsTold runs the commands that a refusal suggests.
func (b *bed) grantAsTold(ctx context.Context, refusal error) {
	GinkgoHelper()
	_, commands, _ := strings.Cut(refusal.Error(), "grants it with: ")
	for command := range strings.SplitSeq(commands, " && ") {
		Expect(kubectl.Get(ctx, strings.Fields(strings.TrimPrefix(command, "kubectl "))...)).Error().NotTo(HaveOccurred())
	}
}

func (b *bed) requestToken(ctx context.Context, config *rest.Config, account string, spec authenticationv1.TokenRequestSpec) error {
	_, err := corev1client.NewForConfigOrDie(config).ServiceAccounts(b.namespace).
		CreateToken(ctx, account, &authenticationv1.TokenRequest{Spec: spec}, metav1.CreateOptions{})
	return err
}

// forwardAs returns the API server's answer to a request for a port-forward, as an account unless
// that is empty.
func (b *bed) forwardAs(ctx context.Context, config *rest.Config, account, pod string) error {
	if account != "" {
		config = rest.CopyConfig(config)
		config.Impersonate.UserName = "system:serviceaccount:" + b.namespace + ":" + account
	}
	return corev1client.NewForConfigOrDie(config).RESTClient().Post().
		Namespace(b.namespace).Resource("pods").Name(strings.TrimPrefix(pod, "pod/")).SubResource("portforward").Do(ctx).Error()
}
