package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	_ "k8s.io/client-go/plugin/pkg/client/auth" // the auth providers that kubectl has
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/workpulling/workpulling/internal/kube/restclient"
)

// Without a kubeconfig, say so instead of trying localhost:8080 as kubectl does.
func init() { clientcmd.ClusterDefaults.Server = "" }

var (
	errNoCluster  = errors.New("no cluster is configured; set --kubeconfig or the variable KUBECONFIG")
	errKubeconfig = errors.New("reading the kubeconfig")
)

// clusterFlags are kubectl's flags, which select a cluster and a namespace. They do not come from
// k8s.io/cli-runtime, which would link kustomize and the types of every API group.
type clusterFlags struct {
	set        *pflag.FlagSet
	kubeconfig string
	overrides  clientcmd.ConfigOverrides
	userExtras []string // each is KEY=VALUE
}

func (f *clusterFlags) add(cmd *cobra.Command) {
	f.set = &pflag.FlagSet{}
	names := clientcmd.RecommendedConfigOverrideFlags("")
	names.ClusterOverrideFlags.APIServer.ShortName = "s"
	names.ContextOverrideFlags.Namespace = clientcmd.FlagInfo{} // unlike kubectl's, it would cut off a prefix "ns/"
	clientcmd.BindOverrideFlags(&f.overrides, f.set, names)
	f.set.StringVarP(&f.overrides.Context.Namespace, "namespace", "n", "", "")
	f.set.StringVar(&f.kubeconfig, "kubeconfig", "", "")
	f.set.StringArrayVar(&f.userExtras, "as-user-extra", nil, "KEY=VALUE of the user to impersonate; may be repeated")
	f.set.String("cache-dir", "", "kubectl's cache directory; workpulling itself caches nothing there")
	// Twenty more flags would bury a command's own in its help.
	listed := map[string]string{
		"namespace":  "namespace of the flow or pool",
		"context":    "kubeconfig context to use",
		"kubeconfig": "path of the kubeconfig; kubectl's other connection flags, such as --as, work too",
	}
	f.set.VisitAll(func(flag *pflag.Flag) {
		usage, ok := listed[flag.Name]
		if flag.Hidden = !ok; ok {
			flag.Usage = usage
		}
	})
	cmd.PersistentFlags().AddFlagSet(f.set)
	must(cmd.MarkPersistentFlagFilename("kubeconfig"))
	must(cmd.RegisterFlagCompletionFunc("context", completeNames(f.contexts)))
	must(cmd.RegisterFlagCompletionFunc("namespace", completeNames(f.namespaces)))
}

// given returns the name of one of the flags that is set, or "".
func (f *clusterFlags) given() (name string) {
	f.set.VisitAll(func(flag *pflag.Flag) {
		if flag.Changed {
			name = flag.Name
		}
	})
	return name
}

// isOwnPod reports whether no flag or kubeconfig names a cluster or a user, so that the pod's own apply.
func (f *clusterFlags) isOwnPod() bool {
	named := os.Getenv(clientcmd.RecommendedConfigPathEnvVar) != ""
	f.set.VisitAll(func(flag *pflag.Flag) {
		if flag.Changed && flag.Name != "namespace" && flag.Name != clientcmd.FlagTimeout {
			named = true
		}
	})
	raw, err := f.loader().RawConfig()
	return !named && err == nil && len(raw.Contexts) == 0
}

// config is how to reach the cluster, and the namespace.
func (f *clusterFlags) config() (*rest.Config, string, error) {
	loader := f.loader()
	config, err := loader.ClientConfig()
	if err == nil {
		var namespace string
		if namespace, _, err = loader.Namespace(); err == nil {
			return config, namespace, nil
		}
	}
	if clientcmd.IsEmptyConfig(err) {
		return nil, "", &usageError{errNoCluster}
	}
	return nil, "", usagef("%w: %w", errKubeconfig, err)
}

func (f *clusterFlags) loader() clientcmd.ClientConfig {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath, rules.DefaultClientConfig = f.kubeconfig, &clientcmd.DefaultClientConfig
	overrides := f.overrides
	overrides.ClusterDefaults = clientcmd.ClusterDefaults
	if len(f.userExtras) > 0 {
		extras := map[string][]string{}
		for _, extra := range f.userExtras {
			if key, value, ok := strings.Cut(extra, "="); ok {
				extras[key] = append(extras[key], value)
			}
		}
		overrides.AuthInfo.ImpersonateUserExtra = extras
	}
	if f.set.Changed("password") {
		return clientcmd.NewInteractiveDeferredLoadingClientConfig(rules, &overrides, os.Stdin)
	}
	// An interactive loader may ask for a password on standard input, which can hold jobs.
	return clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &overrides)
}

// core returns a client for pods and namespaces, and the namespace.
func (f *clusterFlags) core() (rest.Interface, string, error) {
	config, namespace, err := f.config()
	if err != nil {
		return nil, "", err
	}
	core, err := restclient.For(config, corev1.SchemeGroupVersion)
	if err != nil {
		return nil, "", fmt.Errorf("making a client: %w", err)
	}
	return core, namespace, nil
}

func (f *clusterFlags) contexts(context.Context) ([]string, error) {
	raw, err := f.loader().RawConfig()
	return slices.Sorted(maps.Keys(raw.Contexts)), err
}

func (f *clusterFlags) namespaces(ctx context.Context) (names []string, err error) {
	core, _, err := f.core()
	if err != nil {
		return nil, err
	}
	var list corev1.NamespaceList
	if err := core.Get().Resource("namespaces").Do(ctx).Into(&list); err != nil {
		return nil, err
	}
	for i := range list.Items {
		names = append(names, list.Items[i].Name)
	}
	return names, nil
}
