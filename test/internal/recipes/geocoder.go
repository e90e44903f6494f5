package recipes

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"
)

// Geocoder is the rate-limited API. It answers the first request with 429, and the others with the length of their address.
type Geocoder struct {
	URL string

	mu    sync.Mutex
	calls []Call
}

// Call is a request that the Geocoder has received.
type Call struct {
	Address string
	Time    time.Time
}

// StartGeocoder serves on a free port of an address of this machine, until the test ends.
func StartGeocoder(t testing.TB, host string) *Geocoder {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	g := &Geocoder{}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: g}}
	server.Start()
	t.Cleanup(server.Close)
	g.URL = server.URL
	return g
}

func (g *Geocoder) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	g.mu.Lock()
	defer g.mu.Unlock()
	address := request.FormValue("q")
	g.calls = append(g.calls, Call{Address: address, Time: time.Now()})
	if len(g.calls) == 1 {
		w.WriteHeader(http.StatusTooManyRequests)
	}
	_, _ = fmt.Fprint(w, len(address))
}

// Calls returns the requests so far, oldest first.
func (g *Geocoder) Calls() []Call {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.calls)
}
