package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"k8s.io/client-go/rest"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

func TestConnectionFlagsOverrideTheKubeconfig(t *testing.T) {
	kubeconfig := filepath.Join(t.TempDir(), "config")
	must(os.WriteFile(kubeconfig, []byte(`
clusters: [{name: c, cluster: {server: "https://127.0.0.1:1"}}]
users: [{name: u, user: {token: stored}}]
contexts: [{name: x, context: {cluster: c, user: u, namespace: stored}}]
`), 0o600))
	var flags clusterFlags
	cmd := &cobra.Command{}
	flags.add(cmd)
	must(cmd.ParseFlags(append(strings.Fields("--context x -s https://127.0.0.1:2 -n shop --token given --request-timeout 3s --cache-dir none "+
		"--as ana --as-group staff --as-user-extra scope=a=b --as-user-extra scope=c"), "--kubeconfig", kubeconfig)))
	config, namespace, err := flags.config()
	if err != nil {
		t.Fatal(err)
	}
	ana := rest.ImpersonationConfig{UserName: "ana", Groups: []string{"staff"}, Extra: map[string][]string{"scope": {"a=b", "c"}}}
	want := []any{"https://127.0.0.1:2", "shop", "given", 3 * time.Second, ana}
	if diff := cmp.Diff(want, []any{config.Host, namespace, config.BearerToken, config.Timeout, config.Impersonate}); diff != "" {
		t.Errorf("server, namespace, token, timeout and user (-want +got):\n%s", diff)
	}
}

func TestAKubeconfigMayUseTheOIDCProvider(t *testing.T) {
	provider := &clientcmdapi.AuthProviderConfig{Name: "oidc", Config: map[string]string{"client-id": "a", "idp-issuer-url": "https://login.invalid"}}
	if _, err := rest.TransportFor(&rest.Config{AuthProvider: provider}); err != nil {
		t.Error(err)
	}
}

// A newcomer compiles the CLI first, and each of these adds megabytes of source to that.
func TestTheCLILinksNoHeavyKubernetesClient(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "../../../cmd/workpulling").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, heavy := range []string{
		"k8s.io/cli-runtime", "sigs.k8s.io/kustomize", "sigs.k8s.io/controller-runtime",
		"k8s.io/client-go/kubernetes", "k8s.io/client-go/applyconfigurations", "k8s.io/client-go/discovery",
	} {
		if strings.Contains(string(out), "\n"+heavy) {
			t.Errorf("%s is linked; use internal/kube/restclient or the dynamic client", heavy)
		}
	}
}
