package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPullFailureNamesTheRemedy(t *testing.T) {
	const list = `{"items": [{"spec": {"imagePullSecrets": [%s]}, "status": {"containerStatuses": [
		{"image": "r/w@sha256:%s", "state": {"waiting": {"reason": %q, "message": "401"}}}]}}]}`
	for name, tc := range map[string]struct{ secrets, digest, reason, flag, want string }{
		"no secret":         {"", "new", "ErrImagePull", "", "PULL_SECRET=name"},
		"stale secret":      {`{"name": "login"}`, "new", "ImagePullBackOff", "login", "Secret ops/login is out of date, replace it"},
		"secret from reuse": {`{"name": "login"}`, "new", "ImagePullBackOff", "", "kubectl delete secret -n ops login"},
		"starting":          {"", "new", "ContainerCreating", "", ""},
		"earlier image":     {"", "old", "ImagePullBackOff", "", ""},
		"before the secret": {"", "new", "ImagePullBackOff", "login", ""},
	} {
		var pods operatorPods
		if err := json.Unmarshal(fmt.Appendf(nil, list, tc.secrets, tc.digest, tc.reason), &pods); err != nil {
			t.Fatal(err)
		}
		cause, remedy := pods.pullFailure(options{namespace: "ops", pullSecret: tc.flag}, "sha256:new")
		if strings.HasSuffix(cause, ": 401") != (tc.want != "") || !strings.Contains(remedy, tc.want) {
			t.Errorf("%s: got %q and %q, want %q", name, cause, remedy, tc.want)
		}
	}
}

func TestPushCheckTellsTheCausesApart(t *testing.T) {
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, `{"errors": [{"code": "UNAUTHORIZED", "message": "authentication required", "detail": [{"Action": "push"}]}]}`)
	}))
	defer registry.Close()
	address, dir := registry.Listener.Addr().String(), t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	check := func(auths, want, unwanted string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(`{"auths": {`+auths+`}}`), 0o600); err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(checkPush(must(parseRepository(address+"/name")), "IMAGE"))
		if !strings.Contains(got, want) || strings.Contains(got, unwanted) {
			t.Errorf("got %q, want %q without %q", got, want, unwanted)
		}
	}
	check("", "has no login", "map[")
	check(`"`+address+`": {"auth": "YTph"}`, "refused the login", "map[")
	registry.Close()
	check("", "is reachable", "login")
}
