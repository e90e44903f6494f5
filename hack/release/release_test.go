package main

import (
	"archive/tar"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/validate"
	"go.yaml.in/yaml/v3"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestImageIsValidReproducibleAndOpenToEveryUser(t *testing.T) {
	build := func() v1.Image {
		files := []file{{rootsPath, 0o644, []byte("roots")}, {"bin/a", 0o755, []byte("a")}, {"bin/b", 0o755, nil}}
		return must(assemble(must(baseImage(t.Context(), "", "arm64")), "arm64", "/bin/a", files, compressed, "A=b"))
	}
	image := build()
	stored := must(layout.Write(t.TempDir(), empty.Index))
	if err := errors.Join(stored.AppendImage(image), validate.Index(must(stored.ImageIndex()))); err != nil {
		t.Error(err)
	}
	if first, second := must(image.Digest()), must(build().Digest()); first != second {
		t.Errorf("two builds have the digests %s and %s", first, second)
	}
	config := must(image.ConfigFile())
	if diff := cmp.Diff(v1.Config{User: "65532:65532", Entrypoint: []string{"/bin/a"}, Env: []string{"A=b"}}, config.Config); diff != "" || config.Architecture != "arm64" {
		t.Errorf("architecture %s, config (-want +got):\n%s", config.Architecture, diff)
	}
	modes := map[string]int64{}
	for layer := tar.NewReader(must(must(image.Layers())[0].Uncompressed())); ; {
		header, err := layer.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		modes[must(header, err).Name] = header.Mode
	}
	want := map[string]int64{"etc/": 0o755, "etc/ssl/": 0o755, "etc/ssl/certs/": 0o755, rootsPath: 0o644, "bin/": 0o755, "bin/a": 0o755, "bin/b": 0o755}
	if diff := cmp.Diff(want, modes); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
}

func TestRootsIncludePublicAuthorities(t *testing.T) {
	var names strings.Builder
	for block, rest := pem.Decode(publicRoots()); block != nil; block, rest = pem.Decode(rest) {
		names.WriteString(must(x509.ParseCertificate(block.Bytes)).Subject.CommonName + "\n")
	}
	for _, name := range []string{"ISRG Root X1", "Amazon Root CA 1", "DigiCert Global Root G2"} {
		if !strings.Contains(names.String(), name+"\n") {
			t.Errorf("the roots lack %s", name)
		}
	}
}

func TestDockerfilesBuildTheSamePrograms(t *testing.T) {
	for path, image := range map[string]program{"Dockerfile": operatorImage, "examples/sample-app/Dockerfile": sampleImage} {
		text := string(must(os.ReadFile(filepath.Join("..", "..", path))))
		for _, want := range []string{`"` + strings.Join(image.packages, `", "`) + `"]`, `ENTRYPOINT ["/` + image.paths[0] + `"]`, "USER " + imageUser, rootsPath} {
			if !strings.Contains(text, want) {
				t.Errorf("%s lacks %s", path, want)
			}
		}
	}
}

func TestImageNeedsARegistryAndNoTag(t *testing.T) {
	for image, valid := range map[string]bool{
		"registry.example.com/team/workpulling": true, "localhost:5000/workpulling": true,
		"": false, "team/workpulling": false, "registry.example.com": false, "registry.example.com/workpulling:v1": false, "registry.example.com/Team": false,
	} {
		if _, err := parseRepository(image); (err == nil) != valid {
			t.Errorf("%q: %v", image, err)
		}
	}
}

func TestVersionMustFitChartsAndTags(t *testing.T) {
	for text, want := range map[string]string{"v1.2.3": "1.2.3", "1.2.3-rc.1": "1.2.3-rc.1", "": "", "1.2": "", "1.2.3+build": "", "../1.2.3": ""} {
		if got, err := parseVersion(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}

func TestChartValuesTakeThePinnedImage(t *testing.T) {
	want := pushedImage{Repository: "registry.example.com:5000/w", Digest: "sha256:abc"}
	text := must(pinImage(string(must(os.ReadFile(filepath.Join("..", "..", operatorChart, "values.yaml")))), want))
	var values struct{ Image pushedImage }
	if err := yaml.Unmarshal([]byte(text), &values); err != nil || values.Image != want {
		t.Errorf("the image is %+v: %v", values.Image, err)
	}
	if _, err := pinImage("image: {}\n", want); err == nil {
		t.Error("values without the image's lines were accepted")
	}
}

func TestPullSecretHoldsOnlyThisRegistrysLogin(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	config := `{"auths": {"a.example.com": {"auth": "YTph"}, "b.example.com": {"auth": "Yjpi"}}}`
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := string(must(dockerConfig(must(parseRepository("a.example.com/name")), io.Discard))); got != `{"auths":{"a.example.com":{"auth":"YTph"}}}` {
		t.Errorf("the secret is %s", got)
	}
	if _, err := dockerConfig(must(parseRepository("c.example.com/name")), io.Discard); err == nil {
		t.Error("a secret was made without a login")
	}
}

func TestSBOMListsLinkedModules(t *testing.T) {
	var bom struct{ Components []struct{ PURL string } }
	if err := json.Unmarshal(must(sbomOf("1.2.3", []string{must(os.Executable())})), &bom); err != nil {
		t.Fatal(err)
	}
	for _, module := range []string{"stdlib", "github.com/google/go-containerregistry"} {
		if !slices.ContainsFunc(bom.Components, func(c struct{ PURL string }) bool { return strings.HasPrefix(c.PURL, "pkg:golang/"+module+"@") }) {
			t.Errorf("the SBOM lacks %s: %v", module, bom.Components)
		}
	}
}
