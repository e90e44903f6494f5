//go:build e2e

package main

import (
	"go/version"
	"io"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// The test reads the archive of `make images`, so that CI need not build the image again.
func TestSidecarImageStaysSmall(t *testing.T) {
	const maxBytes = 21_500_000
	measuredWith := "go" + string(regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindSubmatch(must(os.ReadFile("../../go.mod")))[1])
	if version.Lang(runtime.Version()) != measuredWith {
		t.Skipf("the limit is for %s, and each Go has its own library and gzip", measuredWith)
	}
	open := func() (io.ReadCloser, error) { return os.Open("../../dist/workpulling.tar") }
	images := must(tarball.LoadManifest(open))
	at := slices.IndexFunc(images, func(d tarball.Descriptor) bool { return strings.Contains(d.RepoTags[0], ":"+sidecarPrefix) })
	if at < 0 {
		t.Fatalf("the archive has no sidecar image: %v", images)
	}
	tag := must(name.NewTag(images[at].RepoTags[0]))
	layers := must(must(tarball.Image(open, &tag)).Layers())
	size := must(layers[len(layers)-1].Size()) // earlier layers belong to the base image
	t.Logf("the sidecar's layer has %d bytes", size)
	if size >= maxBytes {
		t.Errorf("it must stay under %d bytes; look for new imports in %v", maxBytes, sidecarImage.packages)
	}
}
