package client

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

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
