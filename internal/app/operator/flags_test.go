package operator

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"

	"github.com/workpulling/workpulling/controllers/certs"
	"github.com/workpulling/workpulling/controllers/networkpolicy"
)

func TestFlags(t *testing.T) {
	cases := map[string]struct {
		args   []string
		change func(*Options)
	}{
		"none": {nil, func(*Options) {}},
		"some": {[]string{"--namespace=ops", "--leader-elect=false", "--concurrency=3", "--status-interval=1m", "--pprof-bind-address=127.0.0.1:6060"}, func(o *Options) {
			o.Namespace, o.LeaderElection, o.Concurrency, o.StatusInterval, o.ProfilesAddress = "ops", false, 3, time.Minute, "127.0.0.1:6060"
		}},
		"namespaces":        {[]string{"--watch-namespaces", " shop, ,store,"}, func(o *Options) { o.WatchNamespaces = []string{"shop", "store"} }},
		"the last one wins": {[]string{"--watch-namespaces=shop", "--watch-namespaces=store"}, func(o *Options) { o.WatchNamespaces = []string{"store"} }},
		"all namespaces":    {[]string{"--watch-namespaces=shop", "--watch-namespaces="}, func(*Options) {}},
		"policies": {[]string{
			"--network-policies", `--network-policy-submitters=[]`, `--network-policy-scrapers=[{"podSelector":{}}]`,
			"--network-policy-app-ports=Closed", "--operator-pod-labels=b=2,a=1", "--metrics-host=m",
		}, func(o *Options) {
			o.NetworkPolicies, o.Submitters, o.Scrapers = true, networkpolicy.Peers{}, networkpolicy.SameNamespace()
			o.AppPorts, o.Pods, o.MetricsHost = networkpolicy.AppPortsClosed, Labels{"a": "1", "b": "2"}, "m"
		}},
		"the runtime's defaults": {[]string{
			"--runtime-image-pull-secret=a", "--runtime-image-pull-secret=b",
			`--runtime-resources={"limits":{"cpu":1}}`, `--runtime-env=[{"name":"A","value":"a"}]`,
		}, func(o *Options) {
			o.RuntimePullSecrets, o.RuntimeEnv = []string{"a", "b"}, []corev1.EnvVar{{Name: "A", Value: "a"}}
			o.RuntimeResources = &corev1.ResourceRequirements{Limits: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1")}}
		}},
		"a limit of rollouts":         {[]string{"--max-concurrent-rollouts=2"}, func(o *Options) { o.MaxConcurrentRollouts = 2 }},
		"no spread":                   {[]string{"--worker-spread=Never"}, func(o *Options) { o.WorkerSpread = "Never" }},
		"no word to node autoscalers": {[]string{"--safe-to-evict=false"}, func(o *Options) { o.SafeToEvict = false }},
		"an issuer": {[]string{"--certificate-issuer=ClusterIssuer/corporate"}, func(o *Options) {
			o.CertificateIssuer = certs.IssuerRef{Group: "cert-manager.io", Kind: "ClusterIssuer", Name: "corporate"}
		}},
		"a scaler": {[]string{"--scaler-service=s", "--scaler-secret=t", "--scaler-external-metrics", "--scaler-service-account=a"}, func(o *Options) {
			o.Scaler = Scaler{Service: "s", Secret: "t", ServiceAccount: "a", ExternalMetrics: true}
		}},
		"confined":           {[]string{"--confined", "--watch-namespaces=shop"}, func(o *Options) { o.Confined, o.WatchNamespaces = true, []string{"shop"} }},
		"of other libraries": {[]string{"--zap-log-level=debug", "--kubeconfig="}, func(*Options) {}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got, want := Defaults(), Defaults()
			tc.change(&want)
			if err := Flags(&got, &zap.Options{}).Parse(tc.args); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("options (-want +got):\n%s", diff)
			}
		})
	}
}

// What the page of flags shows as a default is what the flag takes.
func TestDefaultsCanBeGiven(t *testing.T) {
	want := Defaults()
	flags := Flags(&want, &zap.Options{})
	for _, name := range []string{"network-policy-submitters", "network-policy-scrapers", "operator-pod-labels"} {
		got := Defaults()
		got.Submitters, got.Scrapers, got.Pods = networkpolicy.Peers{}, networkpolicy.Peers{}, Labels{}
		again := Flags(&got, &zap.Options{})
		if err := again.Set(name, flags.Lookup(name).DefValue); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if shown, want := again.Lookup(name).Value.String(), flags.Lookup(name).DefValue; shown != want {
			t.Errorf("%s is %q, want %q", name, shown, want)
		}
	}
}

func TestAnIssuerThatIsNone(t *testing.T) {
	options := Defaults()
	if err := Flags(&options, &zap.Options{}).Parse([]string{"--certificate-issuer=corporate"}); err == nil {
		t.Error("a name without a kind passes for an issuer")
	}
}

func TestRuntimeDefaultsThatNoPodCouldHaveAreRefused(t *testing.T) {
	for arg, want := range map[string]string{
		`--runtime-image-pull-secret=a,b`:                               "RFC 1123",
		`--runtime-resources={"limit":{"cpu":1}}`:                       `unknown field "limit"`,
		`--runtime-resources={"requests":{"cpu":2},"limits":{"cpu":1}}`: "above its limit",
		`--runtime-env=[{"name":"POD_UID"}]`:                            "set by the operator",
		`--runtime-env=[{"value":"a"}]`:                                 "non-empty",
		`--runtime-env=[{"name":"A","value":"a","valueFrom":{}}]`:       "both value and valueFrom",
	} {
		flags := Flags(&Options{}, &zap.Options{})
		flags.SetOutput(io.Discard)
		if err := flags.Parse([]string{arg}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", arg, err, want)
		}
	}
}
