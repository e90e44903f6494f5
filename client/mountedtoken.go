package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// mountedToken is the route from a pod in which `workpulling connect` has mounted a token. It leads to
// the flow's Service, and is used if the route through the API server is forbidden.
type mountedToken struct {
	tokenFile string
	service   *http.Transport
	// The first answer fixes the route, because each route has another account that owns the jobs.
	usesAPIServer, usesService atomic.Bool
}

// findMountedToken returns nil unless both files exist.
func findMountedToken(tokenFile, caFile string) *mountedToken {
	_, tokenErr := os.Stat(tokenFile)
	bundle, caErr := os.ReadFile(caFile)
	if tokenErr != nil || caErr != nil {
		return nil
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle) // without a certificate, the handshake fails
	service := producerTransport()
	service.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}
	service.TLSHandshakeTimeout = 10 * time.Second
	return &mountedToken{tokenFile: tokenFile, service: service}
}

// send chooses between the two routes.
func (c *cluster) send(flow string, role access.Role, request *http.Request) (*http.Response, error) {
	m := c.mounted
	if m == nil {
		return c.sendThroughAPIServer(flow, role, request)
	}
	if m.usesService.Load() {
		return m.send(c.namespace, flow, request)
	}
	response, err := c.sendThroughAPIServer(flow, role, request)
	if err == nil {
		m.usesAPIServer.Store(true)
	}
	if !errors.Is(err, ErrForbidden) || m.usesAPIServer.Load() || role == access.Viewer { // a submitter need not be a viewer
		return response, err
	}
	m.usesService.Store(true)
	return nil, connectionLost(flow, err) // the body may be closed, so the caller must repeat the request
}

func (m *mountedToken) send(namespace, flow string, request *http.Request) (*http.Response, error) {
	token, err := os.ReadFile(m.tokenFile) // each time, because the kubelet renews it
	if err != nil {
		return nil, errorf(ErrForbidden, "the pod's token cannot be read: %v", err)
	}
	request.URL.Scheme = "https"
	request.URL.Host = runtimeconfig.IntakeName(flow) + "." + namespace + ".svc"
	request.Host = ""
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	response, err := m.service.RoundTrip(request)
	if err != nil {
		return nil, connectionLost(flow, err)
	}
	return response, nil
}
