//go:build e2e

package install

import (
	"cmp"
	"context"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/workpulling/workpulling/test/harness"
)

const (
	system  = "--namespace=" + harness.SystemNamespace
	samples = "workpulling-samples"
)

func helm() string { return cmp.Or(os.Getenv("HELM"), "helm") }

func TestMakeInstallAndAFirstJob(t *testing.T) {
	source, r := clone(t), startCluster(t)
	install := []string{"make", "install", "IMAGE=" + r.Address + "/team/workpulling", "PULL_SECRET=registry", "ARCH=" + runtime.GOARCH}
	out, err := source.try(t, install...)
	if err == nil {
		t.Fatal("the registry needs no password")
	}
	wantText(t, out, "docker login "+r.Address)

	r.LogIn(t)
	t.Log(source.run(t, append(install, "HELM_ARGS=--set replicas=1")...))
	out = source.run(t, "make", "sample", "ARCH="+runtime.GOARCH)
	t.Log(out)
	wantText(t, out, "The job is confirmed", `"eventID":"README.md"`)

	// A second run keeps the values, and repairs a CRD as an upgrade would.
	source.run(t, "kubectl", "patch", "crd", "workerpools.workpulling.dev", "--type=merge", "--field-manager=helm", "-p", `{"spec": {"names": {"categories": ["old"]}}}`)
	source.run(t, install...)
	wantText(t, source.run(t, helm(), "get", "values", "workpulling", system), "replicas: 1")
	wantText(t, source.run(t, "kubectl", "get", "crd", "workerpools.workpulling.dev", "-o=jsonpath={.spec.names.categories}"), "workpulling")

	source.run(t, helm(), "uninstall", "workpulling", system, "--wait")
	wantText(t, source.run(t, "kubectl", "get", "workerpools,workpullingflows", "-n", samples, "-o=name"),
		"workerpool.workpulling.dev/documents", "workpullingflow.workpulling.dev/documents")
}

func TestReleaseInstallsWithoutTheCheckout(t *testing.T) {
	source, r := clone(t), startCluster(t)
	r.LogIn(t)
	image := r.Address + "/workpulling"
	t.Log(source.run(t, "make", "release", "VERSION=v1.2.3", "IMAGE="+image, "PUSH=1"))
	files := directory(t.TempDir() + "/release")
	check(t, os.Rename(source.path("dist", "release"), string(files)))
	t.Log(files.run(t, "ls", "-l"))
	wantText(t, files.run(t, "sha256sum", "--check", "checksums.txt"), "_image.tar: OK", "_sidecar.tar: OK", ".whl: OK", "node-1.2.3.tgz: OK", "_windows_amd64.zip: OK", "_darwin_arm64.tar.gz: OK",
		"install.yaml: OK", "workpulling.yaml: OK", "sbom.cdx.json: OK", "workpulling-crds-1.2.3.tgz: OK")

	// Install the plugin as krew does: unpack the archive and link the binary.
	plugins := directory(t.TempDir())
	plugins.run(t, "tar", "-xf", files.path("workpulling_1.2.3_linux_"+runtime.GOARCH+".tar.gz"))
	check(t, os.Symlink("workpulling", plugins.path("kubectl-workpulling")))
	t.Setenv("PATH", string(plugins)+":"+os.Getenv("PATH"))
	wantText(t, files.run(t, "kubectl", "workpulling", "version"), "workpulling v1.2.3")

	files.run(t, "kubectl", "create", "namespace", harness.SystemNamespace)
	files.run(t, "kubectl", "create", "secret", "docker-registry", "registry", system, "--from-file=.dockerconfigjson="+r.DockerConfig)
	files.run(t, helm(), "install", "workpulling", "oci://"+image+"/charts/workpulling", "--version=1.2.3", system, "--wait",
		"--set=replicas=1,imagePullSecrets[0].name=registry,runtime.imagePullSecrets[0].name=registry")
	wantText(t, files.run(t, "kubectl", "get", "pods", system, "-o=jsonpath={..containers[*].image}"), image+"@sha256:")
	source.run(t, "make", "sample", "ARCH="+runtime.GOARCH) // only for the workers' app
	runJobs(t, 200)
	sidecar, err := r.Digest("workpulling", "sidecar-1.2.3")
	check(t, err)
	wantText(t, files.run(t, "kubectl", "get", "pods", "-A", "-o=jsonpath={..initContainers[*].image}"), image+"@"+sidecar)

	// install.yaml replaces the chart. Its removal keeps the CRDs, too.
	files.run(t, helm(), "uninstall", "workpulling", system, "--wait")
	files.run(t, "kubectl", "apply", "--server-side", "-f", "install.yaml")
	files.run(t, "kubectl", "patch", "deployment/workpulling", system, "-p", `{"spec": {"template": {"spec": {"imagePullSecrets": [{"name": "registry"}]}}}}`)
	files.run(t, "kubectl", "rollout", "status", "deployment/workpulling", system, "--timeout=5m")
	files.run(t, "kubectl", "delete", "-f", "install.yaml", "-l", "app.kubernetes.io/instance=workpulling")
	files.run(t, "kubectl", "workpulling", "rollout", "history", "documents", "-n", samples)
}

// runJobs submits documents to the sample and checks every result.
func runJobs(t *testing.T, count int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	documents, err := harness.Documents(ctx, count, 64<<10)
	check(t, err)
	kubectl := harness.Use(os.Getenv("KUBECONFIG"))
	submitter := harness.Submitter{Kubectl: kubectl, Namespace: samples, Flow: "documents", Source: "/release", Connections: 8}
	check(t, submitter.Bring(ctx, documents))
	_, err = submitter.Submit(ctx, func(harness.Progress) {})
	check(t, err)
	_, err = submitter.Check(ctx, func(harness.Progress) {})
	check(t, err)
	effects, err := (&harness.Effects{Kubectl: kubectl, Namespace: samples}).List(ctx, submitter.Source)
	check(t, err)
	verdict := harness.Judge(documents, effects)
	t.Logf("%+v", verdict)
	if !verdict.Clean() || verdict.Effects != count {
		t.Errorf("not every job has its result")
	}
}
