package client

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/workpulling/workpulling/internal/kube/access"
)

func TestAConnectedPodUsesItsTokenOnlyIfTheAPIServerForbids(t *testing.T) {
	intake := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Host == "orders-intake.shop.svc" && r.Header.Get("Authorization") == "Bearer secret")
	}))
	defer intake.Close()
	token := filepath.Join(t.TempDir(), "token")
	ca := filepath.Join(t.TempDir(), "ca.crt")
	bundle := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: intake.Certificate().Raw})
	if err := errors.Join(os.WriteFile(token, []byte("secret\n"), 0o600), os.WriteFile(ca, bundle, 0o600)); err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		status int
		token  string
		role   access.Role
		want   error
	}{
		"forbidden":         {http.StatusForbidden, token, access.Submitter, nil},
		"only not a viewer": {http.StatusForbidden, token, access.Viewer, ErrForbidden},
		"not connected":     {http.StatusForbidden, token + ".absent", access.Submitter, ErrForbidden},
		"an outage":         {http.StatusBadGateway, token, access.Submitter, ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(tc.status) }))
			defer api.Close()
			c, err := ForCluster(&rest.Config{Host: api.URL}, "shop", Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if pod := findMountedToken(tc.token, ca); pod != nil {
				c.backend.(*cluster).mounted = pod
				pod.service.TLSClientConfig.ServerName = intake.Certificate().DNSNames[0]
				pod.service.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
					return new(net.Dialer).DialContext(ctx, network, intake.Listener.Addr().String())
				}
			}
			reached, err := fetch[bool](t.Context(), c.Flow("orders"), request{role: tc.role})
			if !errors.Is(err, tc.want) || reached != (tc.want == nil) {
				t.Errorf("the token reached the Service: %t; the error is %v, want %v", reached, err, tc.want)
			}
		})
	}
}
