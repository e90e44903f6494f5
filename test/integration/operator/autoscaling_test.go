//go:build integration

package operator

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/go-logr/logr"
	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	authv1 "k8s.io/api/authentication/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	operatorpkg "github.com/workpulling/workpulling/internal/app/operator"
	"github.com/workpulling/workpulling/internal/app/scaler"
	"github.com/workpulling/workpulling/internal/app/scaler/aggregation"
	"github.com/workpulling/workpulling/internal/app/scaler/scalerfeed"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/test/integration/environment"
)

const scalerName = "workpulling-scaler"

// installScaler gives operator and scaler the rights of config/scaler, and runs an operator that knows the scaler.
func installScaler(ctx SpecContext) {
	GinkgoHelper()
	if !environment.Own() {
		Skip("the API server of another cluster does not reach this process")
	}
	for _, file := range []string{"rbac.yaml", "service.yaml"} {
		for _, object := range configured("scaler", file) {
			if object.GetKind() == "Service" {
				continue // that of the specs leads out of the cluster
			}
			create(ctx, object)
		}
	}
	options := operatorOptions()
	options.Scaler = operatorpkg.Scaler{Service: scalerName, Secret: scalerName + "-tls", ServiceAccount: scalerName, ExternalMetrics: true}
	replaceOperatorBy(operatorConfig, options)
	DeferCleanup(func(ctx SpecContext) {
		secret := &corev1.Secret{ObjectMeta: named(home, options.Scaler.Secret)}
		Expect(client.IgnoreNotFound(env.Client.Delete(ctx, secret))).To(Succeed())
	})
}

// configured are the objects of a file of config, in the namespace of this suite's operator.
func configured(path ...string) []*unstructured.Unstructured {
	GinkgoHelper()
	root, err := environment.RepositoryRoot()
	Expect(err).NotTo(HaveOccurred())
	objects, err := environment.ReadManifest(filepath.Join(append([]string{root, "config"}, path...)...))
	Expect(err).NotTo(HaveOccurred())
	for _, object := range objects {
		if object.GetNamespace() == "workpulling-system" {
			object.SetNamespace(home)
		}
		subjects, _, _ := unstructured.NestedSlice(object.Object, "subjects")
		for _, subject := range subjects {
			subject.(map[string]any)["namespace"] = home
		}
		if len(subjects) > 0 {
			object.Object["subjects"] = subjects
		}
	}
	return objects
}

// running is a scaler that runs in this process.
type running struct {
	options scaler.Options
	ended   chan error
	stop    func()
}

// startScaler runs a scaler with its own rights. The API server reaches it through a Service that leads to this machine.
func startScaler(ctx SpecContext) *running {
	GinkgoHelper()
	address := testkit.FreeAddress(GinkgoTB())
	_, port, err := net.SplitHostPort(address)
	Expect(err).NotTo(HaveOccurred())
	create(ctx, &corev1.Service{ObjectMeta: named(home, scalerName), Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: "127.0.0.1"}})
	create(ctx, registration(home, scalerName, port))
	dir := GinkgoTB().TempDir()
	mountSecret(ctx, dir)
	r := &running{options: scaler.Options{
		Namespace: home, Service: scalerName, OperatorAddress: reports, TLSDir: dir, TokenFile: scalerToken(ctx, dir), ExternalMetricsAddress: address,
		ProbeAddress: testkit.FreeAddress(GinkgoTB()), MetricsAddress: testkit.FreeAddress(GinkgoTB()), Kubeconfig: scalerKubeconfig(ctx, dir),
	}}
	r.run()
	DeferCleanup(func() { r.stop() })
	return r
}

func (r *running) run() {
	ctx, cancel := context.WithCancel(context.Background())
	r.ended = make(chan error, 1)
	go func() { r.ended <- scaler.Run(ctx, r.options, toOperator, logger()) }()
	stopped := false
	r.stop = func() {
		cancel()
		if !stopped {
			Eventually(r.ended).WithTimeout(30 * second).Should(Receive(BeNil()))
			stopped = true
		}
	}
}

// toOperator is scaler.Assemble where nothing resolves the name of the operator.
func toOperator(options scaler.Options, log logr.Logger) (scaler.Parts, error) {
	feed := scalerfeed.NewClient(scalerfeed.Options{Clock: clock.RealClock{}, Log: log, Peer: transport.Peer{
		Address: options.OperatorAddress, TLS: transport.ClientTLS(filepath.Join(options.TLSDir, "ca.crt"), operatorHost), TokenFile: options.TokenFile,
	}})
	return scaler.Parts{Source: feed, Follow: feed.Run}, nil
}

// registration is the APIService of config/scaler, for a Service.
func registration(namespace, name, port string) *unstructured.Unstructured {
	GinkgoHelper()
	object := configured("scaler", "apiservice.yaml")[0]
	number, err := strconv.ParseInt(port, 10, 32)
	Expect(err).NotTo(HaveOccurred())
	for field, value := range map[string]any{"namespace": namespace, "name": name, "port": number} {
		Expect(unstructured.SetNestedField(object.Object, value, "spec", "service", field)).To(Succeed())
	}
	return object
}

// mountSecret is kubelet: it brings the Secret into a directory.
func mountSecret(ctx context.Context, dir string) {
	GinkgoHelper()
	secret := &corev1.Secret{ObjectMeta: named(home, scalerName+"-tls")}
	Eventually(exists(ctx, secret)).Should(BeTrue())
	for name, data := range secret.Data {
		Expect(os.WriteFile(filepath.Join(dir, name), data, 0o600)).To(Succeed())
	}
}

// scalerToken writes a token of a pod of the scaler, for the operator.
func scalerToken(ctx SpecContext, dir string) string {
	GinkgoHelper()
	pod := &corev1.Pod{ObjectMeta: named(home, scalerName), Spec: corev1.PodSpec{
		ServiceAccountName: scalerName, Containers: []corev1.Container{{Name: "scaler", Image: runtimeImage}},
	}}
	create(ctx, pod)
	token, err := podToken(ctx, pod)
	Expect(err).NotTo(HaveOccurred())
	path := filepath.Join(dir, "token")
	Expect(os.WriteFile(path, []byte(token), 0o600)).To(Succeed())
	return path
}

// scalerKubeconfig writes how the scaler reaches the API server.
func scalerKubeconfig(ctx SpecContext, dir string) string {
	GinkgoHelper()
	token, err := environment.RequestToken(ctx, env.Client, home, scalerName, authv1.TokenRequestSpec{ExpirationSeconds: ptr.To[int64](3600)})
	Expect(err).NotTo(HaveOccurred())
	config := clientcmdapi.NewConfig()
	config.Clusters["c"] = &clientcmdapi.Cluster{Server: env.Config.Host, CertificateAuthorityData: env.Config.CAData, CertificateAuthority: env.Config.CAFile}
	config.AuthInfos["u"] = &clientcmdapi.AuthInfo{Token: token}
	config.Contexts["x"] = &clientcmdapi.Context{Cluster: "c", AuthInfo: "u"}
	config.CurrentContext = "x"
	path := filepath.Join(dir, "kubeconfig")
	Expect(clientcmd.WriteToFile(*config, path)).To(Succeed())
	return path
}

// available says what the API server thinks of the scaler.
func available(ctx context.Context) func() string {
	return func() string {
		object := configured("scaler", "apiservice.yaml")[0]
		if err := env.Client.Get(ctx, client.ObjectKey{Name: aggregation.Name}, object); err != nil {
			return err.Error()
		}
		conditions, _, _ := unstructured.NestedSlice(object.Object, "status", "conditions")
		for _, c := range conditions {
			if c := c.(map[string]any); c["type"] == "Available" {
				return fmt.Sprintf("%s/%s: %s", c["status"], c["reason"], c["message"])
			}
		}
		return "unheard of"
	}
}

// ask reads an external metric as somebody, and returns its value or what the API server says.
func ask(ctx context.Context, as *rest.Config, namespace, metric, selector string) string {
	GinkgoHelper()
	clients, err := kubernetes.NewForConfig(as)
	Expect(err).NotTo(HaveOccurred())
	request := clients.RESTClient().Get().AbsPath("/apis/external.metrics.k8s.io/v1beta1/namespaces/"+namespace+"/"+metric).Param("labelSelector", selector)
	raw, err := request.DoRaw(ctx)
	if err != nil {
		return err.Error() + " " + string(raw)
	}
	var list struct{ Items []struct{ Value string } }
	Expect(json.Unmarshal(raw, &list)).To(Succeed())
	Expect(list.Items).To(HaveLen(1))
	return list.Items[0].Value
}

// hpaCondition is "status/reason message" of a condition of an autoscaler.
func hpaCondition(ctx context.Context, namespace string, kind autoscalingv2.HorizontalPodAutoscalerConditionType) func() string {
	return func() string {
		hpa := &autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: named(namespace, "packers")}
		if !exists(ctx, hpa)() {
			return "absent"
		}
		for _, c := range hpa.Status.Conditions {
			if c.Type == kind {
				return fmt.Sprintf("%s/%s %s", c.Status, c.Reason, c.Message)
			}
		}
		return "unheard of"
	}
}

// sampleAutoscaler is config/samples/hpa-backlog.yaml for the pool of these specs, without what makes it slow.
func sampleAutoscaler(namespace string) *autoscalingv2.HorizontalPodAutoscaler {
	GinkgoHelper()
	object := configured("samples", "hpa-backlog.yaml")[0]
	text, err := json.Marshal(object.Object)
	Expect(err).NotTo(HaveOccurred())
	hpa := &autoscalingv2.HorizontalPodAutoscaler{}
	Expect(json.Unmarshal(text, hpa)).To(Succeed())
	hpa.ObjectMeta = named(namespace, "packers")
	hpa.Spec.ScaleTargetRef.Name, hpa.Spec.MaxReplicas = poolName, 6
	hpa.Spec.Metrics[0].External.Metric.Selector.MatchLabels["pool"] = poolName
	hpa.Spec.Behavior.ScaleDown.StabilizationWindowSeconds = ptr.To[int32](0)
	hpa.Spec.Behavior.ScaleDown.Policies = []autoscalingv2.HPAScalingPolicy{{Type: autoscalingv2.PercentScalingPolicy, Value: 100, PeriodSeconds: 1}}
	return hpa
}

var _ = Describe("A scaler", func() {
	It("lets a real HorizontalPodAutoscaler follow the jobs, up and down, and hold what it cannot know", func(ctx SpecContext) {
		installScaler(ctx)
		namespace, _ := readyPool(ctx, 1)
		p := newProducer(ctx, namespace, flowName)
		r := startScaler(ctx)
		Eventually(available(ctx)).Should(HavePrefix("True/Passed"))

		By("answering those who may ask, by the rights of the cluster")
		p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = 4 })
		Eventually(func() string { return ask(ctx, env.Config, namespace, "workpulling_backlog", "flow="+flowName) }).Should(Equal("4"))
		Eventually(func() string { return ask(ctx, env.Config, namespace, "workpulling_desired", "pool="+poolName) }).Should(Equal("4"))
		Expect(ask(ctx, env.Config, namespace, "workpulling_desired", "")).To(ContainSubstring("does not name one flow or one pool"))
		Expect(ask(ctx, env.Config, namespace, "workpulling_desired", "pool=nobody")).To(ContainSubstring("desired of pool " + namespace + "/nobody is not known"))
		stranger := rest.CopyConfig(env.Config)
		stranger.Impersonate = rest.ImpersonationConfig{UserName: "stranger"}
		Expect(ask(ctx, stranger, namespace, "workpulling_backlog", "flow="+flowName)).To(ContainSubstring("forbidden"))
		clients, err := kubernetes.NewForConfig(env.Config)
		Expect(err).NotTo(HaveOccurred())
		listed, err := clients.Discovery().ServerResourcesForGroupVersion("external.metrics.k8s.io/v1beta1")
		Expect(err).NotTo(HaveOccurred())
		Expect(listed.APIResources).To(HaveLen(4))

		By("scaling up and down")
		create(ctx, sampleAutoscaler(namespace))
		replicas := func() int32 { return ptr.Deref(getPool(ctx, namespace, poolName).Spec.Replicas, -1) }
		Eventually(replicas).Should(Equal(int32(4)))
		p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = 50 })
		Eventually(replicas).Should(Equal(int32(6)), "the bound of the autoscaler")
		p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = 2 })
		Eventually(replicas).Should(Equal(int32(2)))
		Eventually(func() []corev1.Pod { return workers(ctx, namespace, poolName) }).Should(HaveLen(2))

		By("holding what is there while the number is not known, and saying so")
		p.set(func(s *protocolv1.FlowStats) { s.State = runtimeconfig.StateLoading })
		Eventually(hpaCondition(ctx, namespace, autoscalingv2.ScalingActive)).Should(And(HavePrefix("False/FailedGetExternalMetric"), ContainSubstring("loads the queue")))
		Consistently(replicas).WithTimeout(5 * second).Should(Equal(int32(2)))
		p.set(func(s *protocolv1.FlowStats) { s.State, s.BacklogJobs = "", 3 })
		Eventually(replicas).Should(Equal(int32(3)))
		Eventually(hpaCondition(ctx, namespace, autoscalingv2.ScalingActive)).Should(HavePrefix("True"))

		By("holding while there is no scaler, under a backlog")
		p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = 0 })
		Eventually(replicas).Should(Equal(int32(1)))
		p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = 3 })
		Eventually(replicas).Should(Equal(int32(3)))
		r.stop()
		Eventually(hpaCondition(ctx, namespace, autoscalingv2.ScalingActive)).Should(HavePrefix("False/FailedGetExternalMetric"))
		p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = 0 })
		Consistently(replicas).WithTimeout(5 * second).Should(Equal(int32(3)))
		r.run()
		Eventually(replicas).Should(Equal(int32(1)))
	})

	It("leaves the place of another source of external metrics alone, and takes one that is left", func(ctx SpecContext) {
		installScaler(ctx)
		r := startScaler(ctx)
		Eventually(available(ctx)).Should(HavePrefix("True/Passed"))

		By("ending when another takes its place, and serving nothing then")
		place := configured("scaler", "apiservice.yaml")[0]
		Expect(env.Client.Delete(ctx, place)).To(Succeed())
		foreign := registration("keda", "keda-operator-metrics-apiserver", "443")
		Expect(unstructured.SetNestedField(foreign.Object, "dGhlaXJz", "spec", "caBundle")).To(Succeed())
		create(ctx, foreign)
		Eventually(r.ended).WithTimeout(30 * second).Should(Receive(MatchError(ContainSubstring("belongs to the Service keda/keda-operator-metrics-apiserver"))))
		r.run()
		Consistently(func() error { return dial(r.options.ExternalMetricsAddress) }).WithTimeout(12 * second).ShouldNot(Succeed())
		Eventually(func() string { return get(ctx, "http://"+r.options.ProbeAddress+"/readyz") }).Should(ContainSubstring("belongs to the Service keda/"))
		Expect(get(ctx, "http://"+r.options.ProbeAddress+"/healthz")).To(ContainSubstring("ok"))
		Expect(exists(ctx, foreign)()).To(BeTrue())
		bundle, _, _ := unstructured.NestedString(foreign.Object, "spec", "caBundle")
		Expect(bundle).To(Equal("dGhlaXJz"), "the operator changes nothing of it")

		By("serving when the other is gone")
		Expect(env.Client.Delete(ctx, foreign)).To(Succeed())
		_, port, err := net.SplitHostPort(r.options.ExternalMetricsAddress)
		Expect(err).NotTo(HaveOccurred())
		create(ctx, registration(home, scalerName, port))
		Eventually(available(ctx)).Should(HavePrefix("True/Passed"))
		Eventually(func() string { return get(ctx, "http://"+r.options.ProbeAddress+"/readyz") }).Should(ContainSubstring("ok"))
	})

	It("is trusted again by the API server when somebody has damaged how", func(ctx SpecContext) {
		installScaler(ctx)
		startScaler(ctx)
		Eventually(available(ctx)).Should(HavePrefix("True/Passed"))
		place := configured("scaler", "apiservice.yaml")[0]
		patch := []byte(`{"spec":{"caBundle":null}}`)
		Expect(env.Client.Patch(ctx, place, client.RawPatch("application/merge-patch+json", patch))).To(Succeed())
		Eventually(func() string {
			Expect(exists(ctx, place)()).To(BeTrue())
			bundle, _, _ := unstructured.NestedString(place.Object, "spec", "caBundle")
			return bundle
		}).ShouldNot(BeEmpty())
		Eventually(available(ctx)).Should(HavePrefix("True/Passed"))
	})
})

var _ = Describe("The sample of a PodDisruptionBudget", func() {
	It("counts the workers through the scale subresource", func(ctx SpecContext) {
		namespace, _ := readyPool(ctx, 3)
		object := configured("samples", "pdb.yaml")[0]
		object.SetNamespace(namespace)
		Expect(unstructured.SetNestedField(object.Object, poolName, "spec", "selector", "matchLabels", v1alpha1.LabelPool)).To(Succeed())
		create(ctx, object)
		budget := &policyv1.PodDisruptionBudget{ObjectMeta: named(namespace, object.GetName())}
		looks := 0
		Eventually(func() []int32 {
			// The controller looks for new kinds every 30 s, and before that it comes back to the budget more and more rarely.
			looks++
			patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"look":"%d"}}}`, looks)
			Expect(env.Client.Patch(ctx, budget, client.RawPatch("application/merge-patch+json", patch))).To(Succeed())
			return []int32{budget.Status.ExpectedPods, budget.Status.CurrentHealthy, budget.Status.DesiredHealthy, budget.Status.DisruptionsAllowed}
		}).WithPolling(second).Should(Equal([]int32{3, 3, 2, 1}))
		Expect(budget.Spec.MaxUnavailable).To(HaveValue(Equal(intstr.FromInt32(1))))
		edit(ctx, namespace, poolName, func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = ptr.To[int32](5) })
		Eventually(func() int32 { exists(ctx, budget)(); return budget.Status.ExpectedPods }).Should(Equal(int32(5)))
		Eventually(workers).WithArguments(ctx, namespace, poolName).Should(HaveLen(5))
	})
})

func dial(address string) error {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err != nil {
		return err
	}
	return conn.Close()
}

// get is what a server answers, or why it does not.
func get(ctx context.Context, url string) string {
	GinkgoHelper()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	Expect(err).NotTo(HaveOccurred())
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	Expect(err).NotTo(HaveOccurred())
	return string(text)
}
