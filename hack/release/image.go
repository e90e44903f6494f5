package main

import (
	"bytes"
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// program describes an image. The Dockerfiles describe the same images.
type program struct {
	packages []string
	// paths holds the place of each package's binary in the image. The first is the entrypoint.
	paths []string
	env   []string
	// compression is the lowest level of gzip for the layer.
	compression int
	ldflags     string
}

var (
	operatorImage = program{
		packages: []string{"./cmd/operator", "./cmd/prestop", "./cmd/scaler", "./cmd/sidecar", "./cmd/source", "./cmd/workpulling"},
		paths: []string{
			"workpulling/operator", "workpulling/prestop", "workpulling/scaler", "workpulling/sidecar",
			"workpulling/source", "workpulling/workpulling",
		},
	}
	// sidecarImage is what every node with a producer or a worker pulls.
	sidecarImage = program{
		packages: []string{"./cmd/sidecar", "./cmd/prestop"}, paths: []string{"workpulling/sidecar", "workpulling/prestop"},
		compression: compact,
	}
	sampleImage = program{packages: []string{"./examples/sample-app"}, paths: []string{"app"}}
)

const (
	// imageUser is numeric, so that the kubelet can verify runAsNonRoot.
	imageUser = "65532:65532"
	// rootsPath is the first place where Go looks for root certificates.
	rootsPath = "etc/ssl/certs/ca-certificates.crt"
	// sidecarPrefix starts the tags of the sidecar's image, which shares the operator's repository.
	sidecarPrefix = "sidecar-"
)

// operatorWith returns the operator's image with the name of the sidecar's image in it.
func operatorWith(sidecar string) program {
	p := operatorImage
	p.env = []string{"WORKPULLING_BUILT_SIDECAR_IMAGE=" + sidecar}
	return p
}

// build compiles the program and returns its image and the paths of its binaries.
func (p program) build(ctx context.Context, baseName, arch string, compression int) (v1.Image, []string, error) {
	base, err := baseImage(ctx, baseName, arch)
	if err != nil {
		return nil, nil, err
	}
	binaries, err := compile(ctx, "linux", arch, p.ldflags, p.packages...)
	if err != nil {
		return nil, nil, err
	}
	files := []file{{rootsPath, 0o644, publicRoots()}}
	for i, binary := range binaries {
		content, err := os.ReadFile(binary)
		if err != nil {
			return nil, nil, err
		}
		files = append(files, file{p.paths[i], 0o755, content})
	}
	image, err := assemble(base, arch, path.Join("/", p.paths[0]), files, max(compression, p.compression), p.env...)
	return image, binaries, err
}

// buildIndex builds the image for each architecture.
func (p program) buildIndex(ctx context.Context, o options) (index v1.ImageIndex, binaries []string, err error) {
	index = empty.Index
	for _, arch := range o.arches {
		image, built, err := p.build(ctx, o.base, arch, compressed)
		if err != nil {
			return nil, nil, err
		}
		binaries = append(binaries, built...)
		platform := v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: platform})
	}
	return index, binaries, nil
}

// Levels of gzip for layers.
const (
	uncompressed = 0
	compressed   = 3
	compact      = 6
)

func baseImage(ctx context.Context, base, arch string) (v1.Image, error) {
	if base == "" {
		return mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON), nil
	}
	ref, err := name.ParseReference(base)
	if err != nil {
		return nil, fmt.Errorf("BASE: %w", err)
	}
	image, err := remote.Image(ref, append(registryOptions(ctx), remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch}))...)
	if err != nil {
		return nil, fmt.Errorf("pulling the base image: %w", err)
	}
	return image, nil
}

// assemble adds the files to base as one layer.
func assemble(base v1.Image, arch, entrypoint string, files []file, compression int, env ...string) (v1.Image, error) {
	content, err := tarOf(files...)
	if err != nil {
		return nil, err
	}
	layerType := types.OCILayer
	if mediaType, err := base.MediaType(); err != nil {
		return nil, err
	} else if mediaType == types.DockerManifestSchema2 {
		layerType = types.DockerLayer
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil },
		tarball.WithMediaType(layerType), tarball.WithCompressionLevel(compression), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	image, err := mutate.AppendLayers(base, layer)
	if err != nil {
		return nil, err
	}
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS, config.Architecture = "linux", arch
	config.Config.User, config.Config.Entrypoint, config.Config.Cmd = imageUser, []string{entrypoint}, nil
	config.Config.Env = append(config.Config.Env, env...)
	return mutate.ConfigFile(image, config)
}

// publicRoots returns Mozilla's root certificates as PEM. It leaves out roots that Mozilla trusts
// only with constraints, because PEM cannot express those.
func publicRoots() []byte {
	var roots []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			roots = append(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return roots
}

// defaultTag describes the commit of a clean tree, and otherwise the content.
func defaultTag(ctx context.Context, content v1.Hash) string {
	if changes, err := output(exec.CommandContext(ctx, "git", "status", "--porcelain")); err == nil && changes == "" {
		if described, err := output(exec.CommandContext(ctx, "git", "describe", "--tags", "--always")); err == nil {
			return described
		}
	}
	return "dev-" + content.Hex[:12]
}

// writeArchives writes the archives that `cluster load-image` and `docker load` read, and
// dist/images.env with their names.
func writeArchives(ctx context.Context, o options) error {
	chart, err := readChart(operatorChart)
	if err != nil {
		return err
	}
	sidecar, sidecarTag, err := buildLocalSidecar(ctx, o)
	if err != nil {
		return err
	}
	operator, _, err := operatorWith(localRepository+":"+sidecarTag).build(ctx, o.base, o.arches[0], uncompressed)
	if err != nil {
		return err
	}
	sample, _, err := sampleImage.build(ctx, o.base, o.arches[0], uncompressed)
	if err != nil {
		return err
	}
	if o.tag == "" {
		both, err := mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: operator}, mutate.IndexAddendum{Add: sample}).Digest()
		if err != nil {
			return err
		}
		o.tag = defaultTag(ctx, both)
	}
	// The further tags are those that the chart and the manifests in config name by default.
	// One archive holds both images, so that a node cannot get the operator's alone.
	images := map[string]v1.Image{o.tag: operator, "dev": operator, chart.AppVersion: operator, sidecarTag: sidecar}
	if err := writeArchive("workpulling.tar", localRepository, images); err != nil {
		return err
	}
	if err := writeArchive("sample-app.tar", sampleRepository, map[string]v1.Image{o.tag: sample, "dev": sample}); err != nil {
		return err
	}
	names := fmt.Appendf(nil, "IMAGE_REPOSITORY=%s\nAPP_REPOSITORY=%s\nIMAGE_TAG=%s\n", localRepository, sampleRepository, o.tag)
	return os.WriteFile(filepath.Join("dist", "images.env"), names, 0o644)
}

// buildLocalSidecar returns the sidecar's image and a tag for its content.
func buildLocalSidecar(ctx context.Context, o options) (v1.Image, string, error) {
	image, _, err := sidecarImage.build(ctx, o.base, o.arches[0], compact)
	if err != nil {
		return nil, "", err
	}
	manifest, err := image.Manifest()
	if err != nil {
		return nil, "", err
	}
	return image, sidecarPrefix + manifest.Config.Digest.Hex[:12], nil
}

// The repositories that the chart and the manifests in config name.
const (
	localRepository  = "workpulling/workpulling"
	sampleRepository = "workpulling/sample-app"
)

func writeArchive(archive, repository string, byTag map[string]v1.Image) error {
	archive = filepath.Join("dist", archive)
	defer step("writing %s %v to %s", repository, slices.Sorted(maps.Keys(byTag)), archive)()
	images := map[name.Tag]v1.Image{}
	for tag, image := range byTag {
		ref, err := name.NewTag(repository + ":" + tag)
		if err != nil {
			return fmt.Errorf("TAG: %w", err)
		}
		images[ref] = image
	}
	return tarball.MultiWriteToFile(archive, images)
}
