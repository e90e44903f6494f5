//go:build integration

package scale

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sync/errgroup"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/test/builders"
	"github.com/workpulling/workpulling/test/integration/audit"
	"github.com/workpulling/workpulling/test/integration/environment"
)

const (
	runtimeImage = "workpulling/runtime:test"
	// operatorHost is the name of the operator's Service, which nothing resolves here.
	operatorHost = "operator.test"
	// administrator is how the API server calls the test.
	administrator = "admin"
	// pace limits the requests per second of each controller in the controller manager. The operator
	// has the same limit for each kind of object.
	pace, paceBurst = 100, 200
	// editors is how many objects the test creates or scales at a time. One at a time would make the
	// test's own requests the slowest part of a phase.
	editors = 8
)

// size is how much there is. Each flow has a pool of its own.
type size struct{ flows, workers, namespaces int }

// all are the workers of all pools.
func (s size) all() int { return s.flows * s.workers }

// bed is a control plane, what plays the nodes, and an operator.
type bed struct {
	t     testing.TB
	env   *environment.Environment
	home  string
	cache cache.Cache
	sites *sidecars

	requests []audit.Request
	tail     *audit.Tail

	kubeconfig string // of the operator
	// its addresses
	reports, metrics, profiles string
	scraper                    *scraper
	operator                   *process
	speakers                   *producers

	// pools are the pools, or the Deployments in their place, whose pods have labelPrefix before each label.
	pools       []types.NamespacedName
	labelPrefix string
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newBed starts everything but the operator.
func newBed(t testing.TB) *bed {
	t.Helper()
	if !environment.Own() {
		t.Skip("needs a control plane of its own, with its audit log")
	}
	// Warnings and complaints of the libraries are about this test's own load.
	ctrl.SetLogger(logr.Discard())
	log := audit.New(t, administrator)
	options := log.Options()
	options.APIServerArgs = append(options.APIServerArgs, "--service-cluster-ip-range=10.0.0.0/16", "--profiling")
	// Nobody sends heartbeats of the nodes that are played.
	options.ControllerManagerArgs = []string{
		"--controllers=*,-node-lifecycle-controller,-pod-garbage-collector-controller", "--service-cluster-ip-range=10.0.0.0/16",
		fmt.Sprintf("--kube-api-qps=%d", pace), fmt.Sprintf("--kube-api-burst=%d", paceBurst),
	}
	env, err := environment.Start(t.Context(), options)
	must(t, err)
	t.Cleanup(func() { must(t, env.Stop()) })
	b := &bed{t: t, env: env, tail: log.Follow(t), reports: testkit.FreeAddress(t), metrics: testkit.FreeAddress(t), profiles: testkit.FreeAddress(t)}
	b.home, err = env.Namespace(t.Context(), "operator")
	must(t, err)
	b.authorize()
	b.cache = b.newCache()
	b.sites = newSidecars(t, env.Client, b.cache)
	b.speakers = &producers{t: t, client: env.Client, reader: b.cache, sites: b.sites, address: b.reports}
	startKubelet(t, env.Client, b.cache, b.sites)
	return b
}

func (b *bed) create(objects ...client.Object) {
	b.t.Helper()
	for _, o := range objects {
		must(b.t, b.env.Client.Create(b.t.Context(), o))
	}
}

// authorize makes the accounts of the operator and of who scrapes it, and the operator's kubeconfig.
func (b *bed) authorize() {
	b.t.Helper()
	rights, err := environment.OperatorRights(b.home)
	must(b.t, err)
	b.create(rights...)
	b.allowForwarding()
	account := func(name string) string {
		b.create(&corev1.ServiceAccount{Namespace: b.home, Name: name})
		token, err := environment.RequestToken(b.t.Context(), b.env.Client, b.home, name, authenticationv1.TokenRequestSpec{ExpirationSeconds: ptr.To[int64](8 * 3600)})
		must(b.t, err)
		return token
	}
	b.scraper = newScraper(b.metrics, account("scraper"))
	b.create(
		&rbacv1.ClusterRole{Name: "scraper", Rules: []rbacv1.PolicyRule{{NonResourceURLs: []string{"/metrics"}, Verbs: []string{"get"}}}},
		&rbacv1.ClusterRoleBinding{
			Name: "scraper", RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "scraper"},
			Subjects: []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: b.home, Name: "scraper"}},
		},
	)
	b.kubeconfig = filepath.Join(b.t.TempDir(), "operator.kubeconfig")
	const only = "operator"
	must(b.t, clientcmd.WriteToFile(clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{only: {Server: b.env.Config.Host, CertificateAuthorityData: b.env.Config.CAData}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{only: {Token: account("workpulling-operator")}},
		Contexts:       map[string]*clientcmdapi.Context{only: {Cluster: only, AuthInfo: only}},
		CurrentContext: only,
	}, b.kubeconfig))
}

// allowForwarding gives the operator the optional right that the chart gives it by default.
func (b *bed) allowForwarding() {
	b.t.Helper()
	name := metav1.ObjectMeta{Name: "forwarder"}
	b.create(
		&rbacv1.ClusterRole{ObjectMeta: name, Rules: []rbacv1.PolicyRule{
			{APIGroups: []string{""}, Resources: []string{"pods/portforward"}, Verbs: []string{"get", "create"}},
		}},
		&rbacv1.ClusterRoleBinding{
			ObjectMeta: name, RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: name.Name},
			Subjects: []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: environment.OperatorUser(b.home)}},
		},
	)
}

// newCache is what the played nodes and producers look into, and the test.
func (b *bed) newCache() cache.Cache {
	b.t.Helper()
	ours := cache.ByObject{Field: fields.OneTermEqualSelector("metadata.name", runtimeconfig.TLSSecretName)}
	c, err := cache.New(b.env.Config, cache.Options{
		Scheme: environment.Scheme(), DefaultTransform: cache.TransformStripManagedFields(), ByObject: map[client.Object]cache.ByObject{&corev1.Secret{}: ours},
	})
	must(b.t, err)
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = c.Start(ctx) })
	b.t.Cleanup(func() {
		stop()
		running.Wait()
	})
	return c
}

// startOperator starts an operator beside or after any other.
func (b *bed) startOperator(args ...string) {
	b.t.Helper()
	_, port, err := net.SplitHostPort(b.reports)
	must(b.t, err)
	b.operator = launch(b.t, b.kubeconfig, append([]string{
		"--namespace=" + b.home, "--runtime-image=" + runtimeImage, "--operator-address=" + net.JoinHostPort(operatorHost, port),
		"--reports-bind-address=" + b.reports, "--metrics-bind-address=" + b.metrics, "--health-probe-bind-address=0",
		"--pprof-bind-address=" + b.profiles, fmt.Sprintf("--leader-elect=%t", *elects),
		"--token-reviewer-cluster-role=" + environment.TokenReviewer(b.home),
	}, args...)...)
}

// spaces makes namespaces.
func (b *bed) spaces(n int) []string {
	b.t.Helper()
	names := make([]string, n)
	for i := range names {
		var err error
		names[i], err = b.env.Namespace(b.t.Context(), "scale")
		must(b.t, err)
	}
	return names
}

// each calls do for 0 to n-1, with as many calls at a time as there are editors.
func (b *bed) each(n int, do func(i int) error) {
	b.t.Helper()
	var group errgroup.Group
	group.SetLimit(editors)
	for i := range n {
		group.Go(func() error { return do(i) })
	}
	must(b.t, group.Wait())
}

// populate makes the namespaces, flows and pools.
func (b *bed) populate(s size) {
	b.t.Helper()
	spaces := b.spaces(s.namespaces)
	b.pools = make([]types.NamespacedName, s.flows)
	b.each(s.flows, func(i int) error {
		namespace := spaces[i%s.namespaces]
		flow := builders.MakeFlow(fmt.Sprintf("orders-%d", i), namespace).Memory().DeletionPolicy(v1alpha1.DeletionDiscard).Obj()
		pool := builders.MakePool(fmt.Sprintf("packers-%d", i), namespace, flow.Name).Replicas(int32(s.workers)).Obj()
		if err := b.env.Client.Create(b.t.Context(), flow); err != nil {
			return err
		}
		b.pools[i] = client.ObjectKeyFromObject(pool)
		b.speakers.start(client.ObjectKeyFromObject(flow), flow.UID, b.pools[i])
		return b.env.Client.Create(b.t.Context(), pool)
	})
}

// scale sets the replicas of all pools, or of the Deployments in their place. kind is an empty
// object of that type.
func (b *bed) scale(kind client.Object, replicas int) {
	b.t.Helper()
	patch := client.RawPatch(types.MergePatchType, fmt.Appendf(nil, `{"spec": {"replicas": %d}}`, replicas))
	b.each(len(b.pools), func(i int) error {
		object := kind.DeepCopyObject().(client.Object)
		object.SetNamespace(b.pools[i].Namespace)
		object.SetName(b.pools[i].Name)
		return b.env.Client.Patch(b.t.Context(), object, patch)
	})
}

// await waits until everything is ready, and says how long that took.
func (b *bed) await(what string, limit time.Duration, lacks func() string) time.Duration {
	b.t.Helper()
	began := time.Now()
	for told := began; ; {
		checked := time.Now()
		lack := lacks()
		if lack == "" {
			return time.Since(began)
		}
		if time.Since(told) > 30*time.Second {
			told = time.Now()
			b.t.Logf("%s: %.200s", what, lack)
		}
		// A check of many objects must not take the CPU from what is measured.
		<-time.After(min(max(10*time.Since(checked), 100*time.Millisecond), time.Second))
		if b.operator != nil && b.operator.Exited() {
			b.t.Fatalf("%s: the operator has ended", what)
		}
		if time.Since(began) > limit {
			b.t.Fatalf("%s: after %s %s", what, limit, lack)
		}
	}
}

// unready says what is missing until every flow serves, and every pool has so many ready and
// registered workers and no other pod.
func (b *bed) unready(replicas int) string {
	var flows v1alpha1.WorkPullingFlowList
	var pools v1alpha1.WorkerPoolList
	must(b.t, b.cache.List(b.t.Context(), &flows, client.UnsafeDisableDeepCopy))
	must(b.t, b.cache.List(b.t.Context(), &pools, client.UnsafeDisableDeepCopy))
	if want := 2 * len(b.pools); len(pools.Items)+len(flows.Items) < want {
		return fmt.Sprintf("%d of %d are seen", len(pools.Items)+len(flows.Items), want)
	}
	is := func(count *int32) bool { return int(ptr.Deref(count, 0)) == replicas }
	pools.Items = slices.DeleteFunc(pools.Items, func(p v1alpha1.WorkerPool) bool {
		return p.Status.ObservedGeneration == p.Generation && is(p.Status.Ready) && is(p.Status.Registered) &&
			conditionOf(p.Status.Conditions, v1alpha1.ConditionReady) == "True/"+v1alpha1.ReasonWorkersReady &&
			conditionOf(p.Status.Conditions, v1alpha1.ConditionDrained) == "True/"+v1alpha1.ReasonNothingDraining &&
			conditionOf(p.Status.Conditions, v1alpha1.ConditionProgressing) == "False/"+v1alpha1.ReasonStable
	})
	if n := len(pools.Items); n > 0 {
		return fmt.Sprintf("%d pools are not ready, such as %s: %+v", n, pools.Items[0].Name, pools.Items[0].Status)
	}
	flows.Items = slices.DeleteFunc(flows.Items, func(f v1alpha1.WorkPullingFlow) bool {
		return is(f.Status.Workers) && conditionOf(f.Status.Conditions, v1alpha1.ConditionReady) == "True/"+v1alpha1.ReasonServing &&
			conditionOf(f.Status.Conditions, v1alpha1.ConditionWorkersBound) == "True/"+v1alpha1.ReasonWorkersBound
	})
	if n := len(flows.Items); n > 0 {
		return fmt.Sprintf("%d flows are not ready, such as %s: %+v", n, flows.Items[0].Name, flows.Items[0].Status)
	}
	return b.count(replicas)
}

// count says whether the pods are more or fewer than so many for each pool.
func (b *bed) count(replicas int) string {
	if n, want := len(b.workers()), replicas*len(b.pools); n != want {
		return fmt.Sprintf("there are %d workers of %d", n, want)
	}
	return ""
}

// workers are the pods of the pools or Deployments.
func (b *bed) workers() []corev1.Pod {
	b.t.Helper()
	var pods corev1.PodList
	must(b.t, b.cache.List(b.t.Context(), &pods, client.MatchingLabels{b.labelPrefix + v1alpha1.LabelRole: v1alpha1.RoleWorker}, client.UnsafeDisableDeepCopy))
	return pods.Items
}

// asked are the requests of users since a moment, up to now. What an operator asks for in its own namespace is about who leads, and about the
// certificate authority, and does not depend on how much there is.
func (b *bed) asked(since time.Time, of func(user string) bool) []audit.Request {
	b.t.Helper()
	b.requests = append(b.requests, b.tail.Next(b.t)...)
	var list []audit.Request
	for i := range b.requests {
		if r := &b.requests[i]; !r.At.Before(since) && of(r.User.Username) && r.Object.Namespace != b.home {
			list = append(list, *r)
		}
	}
	return list
}

func (b *bed) byOperator(user string) bool { return user == environment.OperatorUser(b.home) }

// stored says whether a request asks for something to be stored: a review is not, nor a try.
func stored(r audit.Request) bool {
	return r.Writes() && !strings.HasSuffix(r.Object.Resource, "reviews") && !strings.Contains(r.URI, "dryRun=")
}

// rest waits until some users have stored nothing for so long, counted from no earlier than since.
func (b *bed) rest(of func(user string) bool, since time.Time, quiet time.Duration) {
	b.t.Helper()
	b.await("coming to rest", *patience, func() string {
		if time.Since(since) < quiet {
			return "it has only begun"
		}
		if recent := audit.Only(b.asked(time.Now().Add(-quiet), of), stored); len(recent) > 0 {
			return fmt.Sprintf("writes go on: %v", audit.Counts(recent))
		}
		return ""
	})
}

// sortedCounts are requests by kind, the most first.
func sortedCounts(list []audit.Request) string {
	counts := audit.Counts(list)
	var lines []string
	for kind, n := range counts {
		lines = append(lines, fmt.Sprintf("%6d %s", n, kind))
	}
	slices.Sort(lines)
	slices.Reverse(lines)
	return strings.Join(lines, "\n")
}
