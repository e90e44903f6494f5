package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
)

func TestChartRepositories(t *testing.T) {
	_, hub, _ := strings.Cut(name.DefaultRegistry, ".")
	for name, tc := range map[string]struct{ image, chartRepo, want string }{
		"below the image":      {"r.invalid/a/b", "r.invalid/a/b/charts", "[r.invalid/a/b/charts/workpulling r.invalid/a/b/charts/workpulling-crds]"},
		"nested on Docker Hub": {hub + "/a/b", hub + "/a/b/charts", "no nested repositories; set CHART_REPO="},
		"flat on Docker Hub":   {hub + "/a/b", hub + "/a", hub + "/a/workpulling-crds]"},
		"the image's own name": {hub + "/a/workpulling", name.DefaultRegistry + "/a", "would overwrite the image"},
		"under Hub's API host": {hub + "/a/workpulling", "api." + hub + "/a", "would overwrite the image"},
		"no registry":          {"r.invalid/a/b", "charts", "set it to a registry and a path"},
	} {
		if got := fmt.Sprint(chartRepositories(must(parseRepository(tc.image)), tc.chartRepo)); !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

// Like ECR, this registry takes uploads only for repositories that exist.
func TestAReleaseChecksEveryRepositoryFirst(t *testing.T) {
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch strings.TrimSuffix(r.URL.Path, "/blobs/uploads/") {
		case "/v2/":
		case "/v2/image", "/v2/created/workpulling", "/v2/created/workpulling-crds":
			w.Header().Set("Location", "/upload")
			w.WriteHeader(http.StatusAccepted)
		default:
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"errors": [{"code": "NAME_UNKNOWN"}]}`)
		}
	}))
	defer registry.Close()
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	t.Chdir(t.TempDir())
	address := registry.Listener.Addr().String()
	got := fmt.Sprint(writeRelease(t.Context(), options{version: "v1.2.3", image: address + "/image", push: true}))
	for _, want := range []string{"image/charts/workpulling:", "image/charts/workpulling-crds:", "CHART_REPO, and create the repository"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if err := checkDestinations(must(parseRepository(address+"/image")), address+"/created"); err != nil {
		t.Error(err)
	}
}

func TestAShortLivedLoginCausesAWarning(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	for user, want := range map[string]string{"AWS": "within 12 hours", "oauth2accesstoken": "within an hour", "robot": ""} {
		config := fmt.Appendf(nil, `{"auths": {"r.invalid": {"username": %q, "password": "hunter2"}}}`, user)
		if err := os.WriteFile(filepath.Join(dir, "config.json"), config, 0o600); err != nil {
			t.Fatal(err)
		}
		var warnings strings.Builder
		must(dockerConfig(must(parseRepository("r.invalid/name")), &warnings))
		if got := warnings.String(); !strings.Contains(got, want) || (got == "") != (want == "") || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %q, want %q", user, got, want)
		}
	}
}
