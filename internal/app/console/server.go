package console

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"embed"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/client"
)

// DefaultAddress is fixed, so that a link from one person's console opens in another's.
const DefaultAddress = "127.0.0.1:7733"

// ErrNotLoopback means that Listen was given an address that other machines could reach.
var ErrNotLoopback = errors.New("the console needs a loopback address such as " + DefaultAddress)

const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types console"

//go:embed static
var static embed.FS

// Server is one launch of the console.
type Server struct {
	// Hint, if set before Run, makes each `command` in a remedy reach the console's target.
	Hint func(remedy string) string

	client   *client.Client
	target   string
	token    string
	clock    clock.Clock
	cache    *cache
	history  history
	listener net.Listener
}

// Listen opens a loopback address. An empty one means DefaultAddress, or a free port if that is
// taken. target tells people which namespace or data directory they are looking at.
func Listen(address string, c *client.Client, target string) (*Server, error) {
	listener, err := listen(address)
	if err != nil {
		return nil, err
	}
	return New(listener, c, target), nil
}

// New returns a console for a listener on loopback or on all addresses.
func New(listener net.Listener, c *client.Client, target string) *Server {
	clock := clock.RealClock{}
	return &Server{client: c, target: target, token: rand.Text(), clock: clock, cache: newCache(clock), listener: listener}
}

func listen(address string) (net.Listener, error) {
	if address == "" {
		listener, err := listen(DefaultAddress)
		if errors.Is(err, syscall.EADDRINUSE) {
			return listen("127.0.0.1:0")
		}
		return listener, err
	}
	if _, _, err := net.SplitHostPort(address); err != nil || !isLoopback(address) {
		return nil, fmt.Errorf("%w, not %q; to reach it from elsewhere, use ssh -L", ErrNotLoopback, address)
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("starting the console: %w", err)
	}
	return listener, nil
}

func isLoopback(hostPort string) bool {
	host := (&url.URL{Host: hostPort}).Hostname()
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// URL returns the address that signs a browser in. The token is in the fragment, which a browser
// does not send, and which the script removes.
func (s *Server) URL() string {
	address := s.listener.Addr().String()
	if _, port, _ := net.SplitHostPort(address); !isLoopback(address) {
		address = "127.0.0.1:" + port // the Host check would refuse 0.0.0.0
	}
	return "http://" + address + "/#token=" + s.token
}

// Run serves until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	server := &http.Server{Handler: s.handler(), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10}
	defer s.cache.close()
	defer context.AfterFunc(ctx, func() { _ = server.Close() })() // Serve reports the end
	if err := server.Serve(s.listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serving the console: %w", err)
	}
	return nil
}

func (s *Server) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /static/", http.FileServerFS(static))
	for path, view := range map[string]view{
		"/{$}":                       s.flowsView,
		"/flows/{flow}":              s.overviewView,
		"/flows/{flow}/jobs":         s.jobsView,
		"/flows/{flow}/job":          s.jobView,
		"/flows/{flow}/dead-letters": s.deadLettersView,
		"/flows/{flow}/batches":      s.batchesView,
		"/flows/{flow}/batch":        s.batchView,
		"/flows/{flow}/edit":         s.editView,
		"/flows/{flow}/search":       s.searchView,
		"/flows/{flow}/submit":       s.submitView,
	} {
		mux.HandleFunc("GET "+path, s.serveFrame)
		mux.Handle("GET /view"+path, s.requireToken(view))
		if strings.HasPrefix(path, "/flows/") {
			mux.HandleFunc("GET "+path+"/{$}", redirectWithoutSlash)
		}
	}
	mux.Handle("GET /flows/{$}", http.RedirectHandler("/", http.StatusFound))
	mux.Handle("GET /view/flows/{flow}/content/{part}", s.requireToken(view(s.contentView)))
	mux.Handle("GET /view/flows/{flow}/edit-form", s.requireToken(view(s.editFormView)))
	mux.Handle("GET /view/flows/{flow}/search-step", s.requireToken(http.HandlerFunc(s.serveSearchStep)))
	mux.Handle("GET /download/flows/{flow}/{part}", s.requireToken(http.HandlerFunc(s.serveDownload)))
	mux.Handle("GET /download/flows/{flow}/batch", s.requireToken(http.HandlerFunc(s.serveBatchResults)))
	mux.Handle("GET /question/flows/{flow}/cancel", s.requireToken(http.HandlerFunc(s.serveCancelQuestion)))
	mux.Handle("GET /question/flows/{flow}/retry", s.requireToken(http.HandlerFunc(s.serveRetryQuestion)))
	mux.Handle("POST /action/flows/{flow}/{action}", s.requireToken(http.HandlerFunc(s.serveAction)))
	return requireSameOrigin(mux)
}

func (s *Server) serveFrame(w http.ResponseWriter, _ *http.Request) { render(w, "frame", s.target) }

func redirectWithoutSlash(w http.ResponseWriter, r *http.Request) {
	page := url.URL{Path: strings.TrimSuffix(r.URL.Path, "/"), RawQuery: r.URL.RawQuery}
	http.Redirect(w, r, page.String(), http.StatusFound)
}

// requireSameOrigin refuses other sites, also one whose name resolves to this machine.
func requireSameOrigin(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range map[string]string{
			"Content-Security-Policy": contentSecurityPolicy, "X-Content-Type-Options": "nosniff", "Referrer-Policy": "same-origin",
			"Cross-Origin-Opener-Policy": "same-origin", "Cross-Origin-Resource-Policy": "same-origin", "Cache-Control": "no-store",
		} {
			w.Header().Set(name, value)
		}
		switch origin := r.Header.Get("Origin"); {
		case !isLoopback(r.Host):
			http.Error(w, "The console answers only at localhost or a loopback address.", http.StatusForbidden)
		case origin != "" && origin != "http://"+r.Host:
			http.Error(w, "The console does not answer other sites.", http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

func (s *Server) requireToken(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+s.token)) != 1 {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "Open the address that this console printed when it started.", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}
