package main

import (
	"context"
	"fmt"
	"os"
	"slices"
)

// The charts' directories, and the Helm releases that install uses for them.
const (
	operatorChart   = "charts/workpulling"
	crdChart        = "charts/workpulling-crds"
	operatorRelease = "workpulling"
	crdRelease      = "workpulling-crds"
)

const operatorSelector = "app.kubernetes.io/component=operator"

// install pushes the images and installs or upgrades the chart. An upgrade keeps earlier values.
func install(ctx context.Context, o options) error {
	repository, err := parseRepository(o.image)
	if err != nil {
		return err
	}
	cluster, err := kubectl(ctx, nil, "config", "current-context")
	if err != nil {
		return fmt.Errorf("choosing the cluster: %w", err)
	}
	fmt.Fprintf(os.Stderr, "Installing into the namespace %s of the kube context %s.\n", o.namespace, cluster)
	h, err := findHelm(ctx)
	if err != nil {
		return err
	}
	separateCRDs, err := h.run(ctx, "list", "-n", o.namespace, "--short", "--filter", "^"+crdRelease+"$")
	if err != nil {
		return err
	}
	sidecar, err := sidecarImage.buildAndPush(ctx, o, sidecarPrefix)
	if err != nil {
		return err
	}
	image, err := operatorWith(sidecar.Repository+"@"+sidecar.Digest).buildAndPush(ctx, o, "")
	if err != nil {
		return err
	}
	// Compiling takes minutes, in which the user may switch to another context.
	if now, err := kubectl(ctx, nil, "config", "current-context"); err != nil || now != cluster {
		return fmt.Errorf("the kube context is no longer %s, so nothing was installed", cluster)
	}
	values := []string{
		"--set-string", "image.repository=" + image.Repository,
		"--set-string", "image.tag=" + image.Tag,
		"--set-string", "image.digest=" + image.Digest,
	}
	if o.pullSecret != "" {
		if err := ensurePullSecret(ctx, o.namespace, o.pullSecret, func() ([]byte, error) { return dockerConfig(repository, os.Stderr) }); err != nil {
			return err
		}
		values = append(values,
			"--set-string", "imagePullSecrets[0].name="+o.pullSecret, "--set-string", "runtime.imagePullSecrets[0].name="+o.pullSecret)
	}
	defer step("installing the chart and waiting for the operator")()
	upgrade := []string{"upgrade", "--install", "-n", o.namespace, "--create-namespace", "--reset-then-reuse-values", "--wait"}
	if separateCRDs != "" {
		if _, err := h.run(ctx, slices.Concat(upgrade, []string{crdRelease, crdChart})...); err != nil {
			return err
		}
	}
	defer reportPullFailure(ctx, o, image.Digest)()
	notes, err := h.run(ctx, slices.Concat(upgrade, []string{operatorRelease, operatorChart}, values, o.helmArgs)...)
	if err != nil {
		// Both are only hints.
		pods, _ := kubectl(ctx, nil, "get", "pods", "-n", o.namespace)
		log, _ := kubectl(ctx, nil, "logs", "-n", o.namespace, "-l", operatorSelector, "--tail=10")
		if cause, remedy := readPullFailure(ctx, o, image.Digest); cause != "" {
			log = cause + "\n" + remedy
		}
		return fmt.Errorf("%w\n%s\n%s", err, pods, log)
	}
	fmt.Println(notes)
	return nil
}
