package main

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"golang.org/x/mod/semver"
)

const releaseDir = "dist/release"

// parseVersion returns the version without its "v". Image tags cannot hold build metadata.
func parseVersion(text string) (string, error) {
	version := strings.TrimPrefix(text, "v")
	if semver.Canonical("v"+version) != "v"+version {
		return "", fmt.Errorf("VERSION is %q; set it to a version such as v1.2.3 or v1.2.3-rc.1", text)
	}
	return version, nil
}

// writeRelease replaces the content of releaseDir. It pushes last, when every file is built.
func writeRelease(ctx context.Context, o options) error {
	version, err := parseVersion(o.version)
	if err != nil {
		return err
	}
	repository, err := parseRepository(o.image)
	if err != nil && (o.push || o.image != "") {
		return err
	}
	chartRepo := strings.TrimSuffix(strings.TrimPrefix(cmp.Or(o.chartRepo, o.image+"/charts"), "oci://"), "/")
	if o.push {
		if err := checkDestinations(repository, chartRepo); err != nil {
			return err
		}
	}
	h, err := findHelm(ctx)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(releaseDir); err != nil {
		return err
	}
	if err := os.MkdirAll(releaseDir, 0o755); err != nil {
		return err
	}
	if o.sdks { // first, because only these need more than Go
		if err := writeSDKs(ctx, version); err != nil {
			return err
		}
	}
	sidecar, err := sidecarImage.release(ctx, o, sidecarPrefix+version, "workpulling_"+version+"_sidecar.tar")
	if err != nil {
		return err
	}
	operator := operatorWith(sidecar.Repository + "@" + sidecar.Digest)
	operator.ldflags = versionFlag + version
	image, err := operator.release(ctx, o, version, "workpulling_"+version+"_image.tar")
	if err != nil {
		return err
	}
	charts, err := packageCharts(ctx, h, releaseDir, image.pushedImage)
	if err != nil {
		return err
	}
	archives, clis, err := writeCLIArchives(ctx, releaseDir, version)
	if err != nil {
		return err
	}
	chart, err := readChart(operatorChart)
	if err != nil {
		return err
	}
	plugin := krewPlugin{version, chart.Home, cmp.Or(o.url, chart.Home+"/releases/download/v"+version), archives}
	for _, document := range []struct {
		name    string
		content func() ([]byte, error)
	}{
		{"install.yaml", func() ([]byte, error) { return installManifest(ctx, h, charts[0], o.namespace) }},
		{"workpulling.yaml", plugin.manifest}, // krew wants the plugin's name
		{"sbom.cdx.json", func() ([]byte, error) { return sbomOf(version, append(image.binaries, clis...)) }},
		{"checksums.txt", func() ([]byte, error) { return checksumsOf(releaseDir) }},
	} {
		content, err := document.content()
		if err == nil {
			err = os.WriteFile(filepath.Join(releaseDir, document.name), content, 0o644)
		}
		if err != nil {
			return fmt.Errorf("writing %s: %w", document.name, err)
		}
	}
	fmt.Printf("%s holds version %s, which pins %s@%s.\n", releaseDir, version, image.Repository, image.Digest)
	if !o.push {
		fmt.Println("Nothing was pushed. To push both images and the charts, add IMAGE=registry/name PUSH=1.")
		return nil
	}
	for _, built := range []releasedImage{sidecar, image} {
		if err := push(ctx, repository, built.Tag, built.index); err != nil {
			return err
		}
	}
	defer step("pushing the charts to oci://%s", chartRepo)()
	for _, chart := range charts {
		if _, err := h.run(ctx, append([]string{"push", chart, "oci://" + chartRepo}, o.helmArgs...)...); err != nil {
			return err
		}
	}
	return nil
}

func writeSDKs(ctx context.Context, version string) error {
	defer step("building the SDKs' packages")()
	_, err := output(exec.CommandContext(ctx, "hack/sdk-packages.sh", version, releaseDir))
	return err
}

// releasedImage is an image of a release, with the name that it has once it is pushed.
type releasedImage struct {
	pushedImage
	index    v1.ImageIndex
	binaries []string
}

// release builds the image and writes it to an archive in releaseDir.
func (p program) release(ctx context.Context, o options, tag, archive string) (releasedImage, error) {
	index, binaries, err := p.buildIndex(ctx, o)
	if err != nil {
		return releasedImage{}, err
	}
	digest, err := index.Digest()
	if err != nil {
		return releasedImage{}, err
	}
	image := pushedImage{cmp.Or(o.image, localRepository), tag, digest.String()}
	return releasedImage{image, index, binaries}, writeLayout(filepath.Join(releaseDir, archive), image, index)
}

// canonicalName gives all hosts in Docker Hub's domain one name, because Helm users know another.
func canonicalName(repository name.Repository) string {
	_, hub, _ := strings.Cut(name.DefaultRegistry, ".")
	if strings.HasSuffix(repository.RegistryStr(), "."+hub) {
		return name.DefaultRegistry + "/" + repository.RepositoryStr()
	}
	return repository.Name()
}

// chartRepositories returns where Helm puts the charts: it appends each one's name to chartRepo.
func chartRepositories(image name.Repository, chartRepo string) (charts []name.Repository, _ error) {
	for _, dir := range []string{operatorChart, crdChart} {
		chart, err := parseRepository(chartRepo + "/" + filepath.Base(dir))
		switch {
		case err != nil:
			return nil, fmt.Errorf("CHART_REPO is %q; set it to a registry and a path, such as CHART_REPO=registry.example.com/team/charts", chartRepo)
		case canonicalName(chart) == canonicalName(image):
			return nil, fmt.Errorf("a chart would overwrite the image in %s, because both have the version as their tag; change IMAGE or CHART_REPO", image)
		case strings.HasPrefix(canonicalName(chart), name.DefaultRegistry+"/") && strings.Count(chart.RepositoryStr(), "/") > 1:
			return nil, fmt.Errorf("cannot push to %s, because Docker Hub has no nested repositories; set CHART_REPO=%s/ACCOUNT", chart, chart.Registry)
		}
		charts = append(charts, chart)
	}
	return charts, nil
}

// checkDestinations checks every repository that a release pushes to, so that a refusal does not
// leave it half published.
func checkDestinations(image name.Repository, chartRepo string) error {
	charts, err := chartRepositories(image, chartRepo)
	if err != nil {
		return err
	}
	errs := []error{checkPush(image, "IMAGE")}
	for _, chart := range charts {
		errs = append(errs, checkPush(chart, "CHART_REPO"))
	}
	return errors.Join(errs...)
}

// writeLayout writes the image as a tar archive of an OCI image layout.
func writeLayout(path string, image pushedImage, index v1.ImageIndex) error {
	dir, err := os.MkdirTemp("", "image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	store, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	names := map[string]string{"org.opencontainers.image.ref.name": image.Tag, "io.containerd.image.name": image.Repository + ":" + image.Tag}
	if err := store.AppendIndex(index, layout.WithAnnotations(names)); err != nil {
		return err
	}
	out, err := os.Create(path)
	if err != nil {
		return err
	}
	archive := tar.NewWriter(out)
	return errors.Join(archive.AddFS(os.DirFS(dir)), archive.Close(), out.Close())
}

// checksumsOf lists the files of dir in the format of sha256sum.
func checksumsOf(dir string) (list []byte, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		content, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return nil, err
		}
		list = fmt.Appendf(list, "%x  %s\n", sha256.Sum256(content), entry.Name())
	}
	return list, nil
}
