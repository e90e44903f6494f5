package intake

import (
	"context"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/jobs"
)

// Route says where the jobs of a flow are taken at the moment.
type Route struct {
	// Here: in this process.
	Here bool
	// Address is host:port of the intake that takes them elsewhere; empty where none is known.
	Address string
	// QueueUnreadable explains an empty Address: this process cannot read the queue.
	QueueUnreadable bool
	// LacksMemory explains an empty Address: the queue does not fit into the memory of this process.
	LacksMemory bool
}

// headerHop marks a request that a standby has passed on, which no other standby passes on again.
const headerHop = "Workpulling-Hop"

// Bounds of passing a request on.
const (
	// takeoverWait is how long a request waits for an active producer: about as long as a planned
	// takeover.
	takeoverWait = 2 * time.Second
	relayPoll    = 50 * time.Millisecond
	relayDial    = 3 * time.Second
)

// Relay forwards requests to the active producer, for one hop. It verifies that producer's
// certificate and sends the caller's token, or this pod's for an admitted tokenless caller.
type Relay struct {
	// Route says where to; it may change at any time.
	Route func() Route
	// TokenFile holds this pod's own token, sent for callers admitted by socket or by address.
	TokenFile string
	transport *http.Transport
}

// NewRelay returns a Relay that verifies the active producer with the TLS configuration of client,
// such as transport.ClientTLS.
func NewRelay(route func() Route, tokenFile string, client *http.Transport) *Relay {
	client = client.Clone()
	client.ForceAttemptHTTP2 = true
	client.Proxy = nil
	client.DialContext = (&net.Dialer{Timeout: relayDial}).DialContext
	client.TLSHandshakeTimeout = relayDial
	client.IdleConnTimeout = time.Minute
	client.DisableCompression = true
	return &Relay{Route: route, TokenFile: tokenFile, transport: client}
}

// Close ends idle connections.
func (r *Relay) Close() { r.transport.CloseIdleConnections() }

// awaitRoute waits up to takeoverWait for an active producer.
func (r *Relay) awaitRoute(ctx context.Context) Route {
	ctx, cancel := context.WithTimeout(ctx, takeoverWait)
	defer cancel()
	ticker := time.NewTicker(relayPoll)
	defer ticker.Stop()
	for {
		to := r.Route()
		if to.Here || to.Address != "" {
			return to
		}
		select {
		case <-ctx.Done():
			return to
		case <-ticker.C:
		}
	}
}

// relayPause is when to try again what could not be passed on.
const relayPause = time.Second

func noActive(cause string) problem {
	return kindNoActive.because(cause).advising(repeatLater).after(relayPause)
}

// cause says why no producer is active. The caller is not authenticated yet, so errors of the
// database are left out.
func (r Route) cause() string {
	switch {
	case r.QueueUnreadable:
		return "The producer cannot open or reach its queue; the flow's status says why."
	case r.LacksMemory:
		return noMemoryDetail
	}
	return "One of them is about to take over."
}

// relayFailed is the problem for an active producer that did not respond.
func relayFailed() problem {
	return kindUnavailable.because("The active producer did not answer.").advising(repeatWithSameID).after(relayPause)
}

// relayIfStandby forwards the request if this process stands by, and reports whether it has
// responded. credential, which may be nil, replaces the caller's.
func (i *Intake) relayIfStandby(w http.ResponseWriter, r *http.Request, credential func(http.Header) error) bool {
	relay := i.options.Relay
	if relay == nil {
		return false
	}
	to := relay.Route()
	if to.Here {
		return false
	}
	if r.Header.Get(headerHop) != "" {
		noActive("The request was passed on to a producer that stands by as well.").answer(w, r)
		return true
	}
	if to.Address == "" {
		to = relay.awaitRoute(r.Context())
		if to.Here {
			return false
		}
	}
	if to.Address == "" {
		noActive(to.cause()).answer(w, r)
		return true
	}
	if wait, err := waitOf(r.URL.Query()); err == nil {
		extendDeadline(w, wait+i.options.StoreTimeout+relayDial)
	}
	if mediaType(r.Header) == typeLines || isBackup(r) {
		w = i.withWriteTimeout(w)
	}
	overrides := http.Header{}
	overrides.Set(headerHop, "1")
	if credential != nil {
		overrides.Set(headerHop, jobs.TokenlessHop)
		if err := credential(overrides); err != nil {
			i.credentialProblem(err).answer(w, r)
			return true
		}
	}
	relay.forward(w, r, to.Address, overrides)
	return true
}

// forward proxies a request to address. overrides replace the caller's headers.
func (r *Relay) forward(w http.ResponseWriter, from *http.Request, address string, overrides http.Header) {
	proxy := httputil.ReverseProxy{
		Transport: r.transport,
		// Rewrite runs after the headers named in Connection are removed, so a caller cannot strip the
		// overrides and gain this pod's rights.
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(&url.URL{Scheme: "https", Host: address})
			p.Out.Header.Del(headerNeighbour) // callers must not set it
			maps.Copy(p.Out.Header, overrides)
		},
		ErrorLog:     log.New(io.Discard, "", 0), // failures are expected during a takeover
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { relayFailed().answer(w, from) },
	}
	proxy.ServeHTTP(w, from)
}

// ownToken authenticates a request with this pod's token.
func (r *Relay) ownToken(header http.Header) error {
	raw, err := os.ReadFile(r.TokenFile)
	if err != nil {
		return fmt.Errorf("reading the token: %w", err)
	}
	header.Set("Authorization", "Bearer "+strings.TrimSpace(string(raw)))
	return nil
}
