package client

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/client-go/rest"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/internal/kube/access"
)

// The end-to-end specs with the label access try the roles against a real API server.
func TestOnlyADenialMakesTheSubmitterOwnJobs(t *testing.T) {
	var status atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(int(status.Load()))
		_, _ = io.WriteString(w, "{}")
	}))
	defer server.Close()
	c, err := ForCluster(&rest.Config{Host: server.URL}, "shop", Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	clock := clocktesting.NewFakeClock(time.Now())
	c.clock = clock
	for _, step := range []struct {
		name    string
		after   time.Duration
		status  int32
		want    access.Role
		wantErr error
	}{
		{"an outage", 0, http.StatusServiceUnavailable, access.Admin, ErrUnavailable},
		{"an expired login", 0, http.StatusUnauthorized, access.Admin, ErrForbidden},
		{"a missing account", 0, http.StatusNotFound, access.Admin, nil},
		{"a denial", 0, http.StatusForbidden, access.Submitter, nil},
		{"an outage after a denial", 0, http.StatusServiceUnavailable, access.Submitter, nil},
		{"a later grant", denialLifetime, http.StatusCreated, access.Admin, nil},
	} {
		clock.Step(step.after)
		status.Store(step.status)
		if got, err := c.ownerRole(t.Context()); got != step.want || !errors.Is(err, step.wantErr) {
			t.Errorf("%s: got %s and error %v, want %s and %v", step.name, got, err, step.want, step.wantErr)
		}
	}
}

func TestReadsUseTheStrongestRole(t *testing.T) {
	const admin, submitter, viewer = "workpulling-admin", "workpulling-submitter", "workpulling-viewer"
	for name, c := range map[string]struct {
		allowed        []string
		serviceAccount string
		// requests end with the account that reads.
		requests []string
	}{
		"an admin":         {[]string{admin, submitter, viewer}, "", []string{admin}},
		"a submitter":      {[]string{submitter, viewer}, "", []string{admin, submitter}},
		"a viewer":         {[]string{viewer}, "", []string{admin, submitter, viewer}},
		"a chosen account": {[]string{admin, submitter, viewer}, viewer, []string{viewer}},
	} {
		var requests []string
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			account := path.Base(path.Dir(r.URL.Path))
			requests = append(requests, account)
			w.Header().Set("Content-Type", "application/json")
			if !slices.Contains(c.allowed, account) {
				w.WriteHeader(http.StatusForbidden)
			}
			fmt.Fprintf(w, `{"status": {"token": %q}}`, account)
		}))
		client, err := ForCluster(&rest.Config{Host: server.URL}, "shop", Options{ServiceAccount: c.serviceAccount})
		if err != nil {
			t.Fatal(err)
		}
		for _, when := range []string{"at first", "in an outage"} {
			token, err := client.backend.(*cluster).tokenFor(t.Context(), "orders", access.Viewer)
			server.Close()
			if want := c.requests[len(c.requests)-1]; token != want || err != nil {
				t.Errorf("%s, %s: got the token of %q and error %v, want that of %s", name, when, token, err, want)
			}
		}
		if diff := cmp.Diff(c.requests, requests); diff != "" {
			t.Errorf("%s: token requests (-want +got):\n%s", name, diff)
		}
	}
}

func TestAnOperationThatCanNeedTheAdminRoleNamesItFirst(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if strings.HasSuffix(r.URL.Path, "/selfsubjectreviews") {
			_, _ = io.WriteString(w, `{"status": {"userInfo": {"username": "ana"}}}`)
			return
		}
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, `{"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "Forbidden", "message": "ana cannot do that"}`)
	}))
	defer server.Close()
	c, err := ForCluster(&rest.Config{Host: server.URL}, "shop", Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, f := t.Context(), c.Flow("orders")
	errOf := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"Result":       errOf(f.Result(ctx, "j")),
		"Cancel":       errOf(f.Cancel(ctx, "j", "")),
		"CancelJobs":   errOf(f.CancelJobs(ctx, JobFilter{Batch: "b"}, "")),
		"CloseBatch":   errOf(f.CloseBatch(ctx, "app|b")),
		"BatchResults": errOf(f.BatchResults(ctx, "b", 0, 0)),
		"RedriveBatch": errOf(f.RedriveBatch(ctx, "b", "")),
		"Redrive":      errOf(f.Redrive(ctx, DeadLetterFilter{ID: "j"}, "")),
		"Drop":         errOf(f.Drop(ctx, DeadLetterFilter{Key: "k"}, "")),
	} {
		if !errors.Is(err, ErrForbidden) || !strings.Contains(err.Error(), "--clusterrole=workpulling-admin") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
