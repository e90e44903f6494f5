// Package keda runs the KEDA that hack/tools/keda pins on a local cluster, whose nodes see the
// files of this machine. It runs the operator and the metrics adapter, but no admission webhooks.
package keda

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/workpulling/workpulling/test/harness"
)

const apiService = "apiservice/v1beta1.external.metrics.k8s.io"

// overlay runs KEDA's own manifests with binaries of this machine. The image only gives them a
// root directory.
const overlay = `resources: [crd, general, rbac, manager, metrics-server, service_account]
patches:
  - target: {kind: Deployment}
    patch: |-
      - {op: replace, path: /spec/template/spec/containers/0/image, value: %q}
      - {op: replace, path: /spec/template/spec/containers/0/imagePullPolicy, value: IfNotPresent}
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: AWS_EC2_METADATA_DISABLED, value: "true"}}
      - {op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: {name: host, mountPath: /host, readOnly: true}}
      - {op: add, path: /spec/template/spec/volumes/-, value: {name: host, hostPath: {path: %q}}}
  - target: {kind: Deployment, name: keda-operator}
    patch: |-
      - {op: replace, path: /spec/template/spec/containers/0/command, value: [/host/operator]}
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --enable-webhook-patching=false}
  - target: {kind: Deployment, name: keda-metrics-apiserver}
    patch: |-
      - {op: replace, path: /spec/template/spec/containers/0/command, value: [/host/adapter]}
`

// Install builds KEDA in the repository at root, runs it in the namespace keda, and waits until it
// serves external metrics. The returned function removes KEDA and every ScaledObject.
func Install(ctx context.Context, kubectl *harness.Kubectl, root string, images harness.Images) (remove func(context.Context) error, err error) {
	provider, err := kubectl.Get(ctx, "get", apiService, "--ignore-not-found", "-o", "jsonpath={.spec.service.name}")
	if err != nil {
		return nil, err
	}
	if provider != "" && provider != "keda-metrics-apiserver" {
		return nil, fmt.Errorf("the Service %s already provides external metrics: remove %s before installing KEDA", provider, apiService)
	}
	manifests, err := build(ctx, kubectl, root, images)
	if err != nil {
		return nil, fmt.Errorf("building KEDA: %w", err)
	}
	remove = func(ctx context.Context) error {
		return errors.Join(
			// These have finalizers, so they must go while KEDA still runs.
			kubectl.Do(ctx, "delete", "scaledobjects,triggerauthentications", "--all", "--all-namespaces", "--timeout=1m"),
			kubectl.Stream(ctx, strings.NewReader(manifests), nil, "delete", "--ignore-not-found", "-f", "-"),
		)
	}
	if err := start(ctx, kubectl, manifests); err != nil {
		// An unavailable APIService would block the deletion of every namespace.
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Minute)
		defer cancel()
		return nil, errors.Join(err, remove(cleanup))
	}
	return remove, nil
}

func start(ctx context.Context, kubectl *harness.Kubectl, manifests string) error {
	// The ScaledJob CRD is too large for the annotation of a client-side apply.
	if err := kubectl.Stream(ctx, strings.NewReader(manifests), nil, "apply", "--server-side", "-f", "-"); err != nil {
		return err
	}
	return kubectl.Do(ctx, "-n", "keda", "wait", "deployment/keda-operator", apiService, "--for=condition=Available", "--timeout=5m")
}

// build writes the programs to bin/keda and returns the manifests that run them.
func build(ctx context.Context, kubectl *harness.Kubectl, root string, images harness.Images) (string, error) {
	bin, err := filepath.Abs(filepath.Join(root, "bin", "keda"))
	if err != nil {
		return "", err
	}
	if _, err := runGo(ctx, root, "build", "-trimpath", "-o", bin+"/", "tool"); err != nil {
		return "", err
	}
	source, err := runGo(ctx, root, "list", "-m", "-f", "{{.Dir}}", "github.com/kedacore/keda/v2")
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "keda-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(source, "config"))); err != nil {
		return "", err
	}
	kustomization := fmt.Appendf(nil, overlay, images.AppRepository+":"+images.Tag, bin)
	if err := os.WriteFile(filepath.Join(dir, "kustomization.yaml"), kustomization, 0o600); err != nil {
		return "", err
	}
	return kubectl.Get(ctx, "kustomize", dir)
}

func runGo(ctx context.Context, root string, args ...string) (string, error) {
	command := exec.CommandContext(ctx, "go", args...)
	command.Dir = filepath.Join(root, "hack", "tools", "keda")
	command.Env = append(os.Environ(), "CGO_ENABLED=0")
	command.Stderr = os.Stderr
	out, err := command.Output()
	return strings.TrimSpace(string(out)), err
}
