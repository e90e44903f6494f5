package harness

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
)

// recordingTree makes a tree with the real prepare.sh the working directory. Its other programs
// reach no cluster: they append the one that they would use to the file "calls".
func recordingTree(t *testing.T) {
	prepare, err := os.ReadFile("../../hack/demo/prepare.sh")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	const record = "#!/bin/sh\necho $0 $KUBECONFIG $HELM_KUBEAPISERVER $KUBERNETES_SERVICE_HOST >>calls"
	for path, text := range map[string]string{
		"hack/demo/prepare.sh": string(prepare),
		"hack/images.sh":       "#!/bin/sh\n",
		"hack/progress.sh":     "#!/bin/sh\nshift; \"$@\"",
		"dist/images.env":      "IMAGE_REPOSITORY=a\nAPP_REPOSITORY=b\nIMAGE_TAG=c",
		"bin/cluster":          "#!/bin/sh\ncase $1 in up) echo started ;; assets) echo bin ;; esac",
		"bin/helm":             record,
		"bin/kubectl":          record,
		"user/kubectl":         record,
		"user/load":            record,
	} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o700)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOnlyOurOwnVariableSelectsAnExistingCluster(t *testing.T) {
	for name, c := range map[string]struct{ kubeconfig, load, want string }{
		"unset": {load: "user/load", want: "bin/kubectl started\nbin/helm started\n"},
		"set":   {kubeconfig: "named", want: "user/kubectl named\nbin/helm named\n"},
	} {
		t.Run(name, func(t *testing.T) {
			recordingTree(t)
			for name, value := range map[string]string{
				testkit.KubeconfigVariable: c.kubeconfig, "WORKPULLING_CLUSTER_BIN": "bin/cluster", "HELM": "bin/helm",
				"KUBECONFIG": "production", "KUBECTL": "user/kubectl", "LOAD_IMAGE": c.load,
				"HELM_KUBEAPISERVER": "https://production.invalid", "KUBERNETES_SERVICE_HOST": "production.invalid",
			} {
				t.Setenv(name, value)
			}
			kubectl, _, err := Prepare(t.Context(), ".", t.Output())
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(kubectl.Do(t.Context(), "version"), kubectl.helm(t.Context(), "list")); err != nil {
				t.Fatal(err)
			}
			calls, _ := os.ReadFile("calls")
			if diff := cmp.Diff(c.want, string(calls)); diff != "" {
				t.Errorf("programs and their clusters (-want +got):\n%s", diff)
			}
		})
	}
}
