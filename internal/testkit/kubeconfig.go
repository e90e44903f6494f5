package testkit

import (
	"os"
	"strings"
)

// KubeconfigVariable names a cluster that tests may use instead of starting one. KUBECONFIG does
// not, because it usually names a cluster that matters.
const KubeconfigVariable = "WORKPULLING_TEST_KUBECONFIG"

// UseKubeconfig makes path the only way to a cluster, for this process and its children. An empty
// path leaves none.
func UseKubeconfig(path string) {
	for _, entry := range os.Environ() {
		// Helm's variables override a kubeconfig, and those of Kubernetes replace an empty one.
		if strings.HasPrefix(entry, "HELM_KUBE") || strings.HasPrefix(entry, "KUBERNETES_") {
			name, _, _ := strings.Cut(entry, "=")
			_ = os.Unsetenv(name) // fails only for an invalid name
		}
	}
	if path == "" {
		path = os.DevNull // an empty KUBECONFIG would mean ~/.kube/config
	}
	if err := os.Setenv("KUBECONFIG", path); err != nil {
		panic(err)
	}
}
