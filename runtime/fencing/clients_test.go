package fencing

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"

	"github.com/workpulling/workpulling/internal/testkit"
)

// emptyServer is an API server without objects.
type emptyServer struct{}

func (emptyServer) RoundTrip(r *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	http.NotFound(recorder, r)
	return recorder.Result(), nil
}

func TestReadsOfPoolsDoNotUseUpTheRateLimitOfLeases(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		clients, err := NewClients(&rest.Config{Host: "http://api.invalid", Transport: emptyServer{}}, "shop")
		if err != nil {
			t.Fatal(err)
		}
		answered := func(resource schema.GroupVersionResource) bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_, err := clients.Dynamic.Resource(resource).Namespace("shop").Get(ctx, "x", metav1.GetOptions{})
			return apierrors.IsNotFound(err)
		}
		for range clientBurst {
			answered(poolResource)
		}
		if pools, leases := answered(poolResource), answered(leaseResource); pools || !leases {
			t.Errorf("after a burst of pool reads, a pool read is answered: %v, and a Lease read: %v", pools, leases)
		}
	})
}
