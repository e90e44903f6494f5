package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/client-go/rest"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestSuspendDispatchNeedsTheProducersConfirmation(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		const off, on = `200 {"suspendDispatch":false}`, `200 {"suspendDispatch":true}`
		flow, _ := script(off)
		if err := flow.awaitSuspendedDispatch(t.Context()); !errors.Is(err, ErrUnavailable) {
			t.Errorf("no confirmation: %v", err)
		}
		flow, _ = script(off, "lost", "lost", on)
		if err := flow.awaitSuspendedDispatch(t.Context()); err != nil {
			t.Errorf("a late confirmation: %v", err)
		}
	})
}

func TestSuspendDispatchNeverResumesAFlow(t *testing.T) {
	const (
		set  = `{"spec":{"suspendDispatch":"Enabled"}}`
		open = `{"spec":{"suspend":"Disabled"}}`
		both = `{"suspend":"Enabled","suspendDispatch":"Enabled"}`
	)
	for name, tc := range map[string]struct {
		stored        string
		awaited, want error
		patches       []string
	}{
		"running":     {stored: `{"suspendDispatch":"Enabled"}`, patches: []string{set}},
		"suspended":   {stored: both, patches: []string{set, open}},
		"unconfirmed": {stored: both, awaited: ErrUnavailable, want: ErrUnavailable, patches: []string{set}},
		"older CRD":   {stored: `{"suspend":"Enabled"}`, want: ErrUnsupported, patches: []string{set}},
	} {
		var patches []string
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			patches = append(patches, string(body))
			w.Header().Set("Content-Type", "application/json")
			_, _ = fmt.Fprintf(w, `{"apiVersion":"workpulling.dev/v1alpha1","kind":"WorkPullingFlow","spec":%s}`, tc.stored)
		}))
		c, err := ForCluster(&rest.Config{Host: server.URL}, "shop", Options{})
		if err != nil {
			t.Fatal(err)
		}
		err = c.backend.suspendDispatch(t.Context(), "f", func(context.Context) error { return tc.awaited })
		server.Close()
		if diff := cmp.Diff(tc.patches, patches); diff != "" || !errors.Is(err, tc.want) {
			t.Errorf("%s: error %v, want %v; patches: %s", name, err, tc.want, diff)
		}
	}
}
