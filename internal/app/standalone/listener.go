package standalone

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/base/shell"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// listener takes the jobs of all flows: a loopback address that asks for the token, and a Unix socket that only the owner of its
// directory can reach and that asks for none. Both serve the metrics without a token, as a pod does.
type listener struct {
	flows map[string]http.Handler // the intakes, which ask for the token themselves
	token string
	// unix, tcp and shared are its servers; tcp is nil without an address, and shared without Options.Socket.
	unix, tcp, shared *intake.Server
	// socket and address are where it listens; address is empty without one.
	socket, address string
}

func listenForJobs(
	flows map[string]http.Handler, metrics http.Handler, control *control, token, tokenFile, socket, listen string, open bool,
) (*listener, error) {
	l := &listener{flows: flows, token: token, socket: socket}
	beside, err := intake.ListenUnix(socket, withMetrics(withControl(l.trusting(l.route()), control), metrics))
	if err != nil {
		return nil, fmt.Errorf("%w (the path of a socket is limited to about 100 bytes: a shorter --data helps)", err)
	}
	l.unix = beside
	if listen == NoListen {
		return l, nil
	}
	way := asking(l.route(), tokenFile)
	if open {
		way = sameMachine(l.trusting(l.route()))
	}
	handler := withMetrics(withoutBackups(way), sameMachine(metrics))
	server, err := intake.ListenLoopback(cmp.Or(listen, DefaultListen), handler)
	if listen == "" && errors.Is(err, syscall.EADDRINUSE) {
		server, err = intake.ListenLoopback(loopback+":0", handler)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; choose another address with --listen", err)
	}
	l.tcp, l.address = server, server.Address()
	return l, nil
}

// share opens a socket through which every user who can reach path may work with jobs. It replaces
// only a socket that a killed run has left, because ListenUnix deletes whatever is there.
func (l *listener) share(path string) (err error) {
	if info, err := os.Lstat(path); err == nil {
		if info.Mode().Type() != os.ModeSocket {
			return errors.New("it exists and is not a socket; choose another path")
		}
		conn, err := net.Dial("unix", path)
		if err == nil {
			return errors.Join(errors.New("a process listens there; stop it or choose another path"), conn.Close())
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return fmt.Errorf("it may be in use: %w; remove it or choose another path", err)
		}
	}
	l.shared, err = intake.ListenUnix(path, withoutBackups(l.trusting(l.route())))
	if err != nil {
		return fmt.Errorf("%w; choose a path of at most 100 bytes, in a directory that this user can write", err)
	}
	return nil
}

// start serves the Unix sockets until the layer unix ends, and the address until tcp does.
func (l *listener) start(unix, tcp *layer) {
	unix.start(l.unix.Run)
	if l.shared != nil {
		unix.start(l.shared.Run)
	}
	if l.tcp != nil {
		tcp.start(l.tcp.Run)
	}
}

// route finds the intake of a flow.
func (l *listener) route() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		problem(w, http.StatusNotFound, "no-such-path", "No such path", "the paths of a flow begin with /v1/flows/<flow>/")
	})
	mux.HandleFunc("/v1/flows/{flow}/", func(w http.ResponseWriter, r *http.Request) {
		if flow, ok := l.flows[r.PathValue("flow")]; ok {
			flow.ServeHTTP(w, r)
			return
		}
		l.unknownFlow(w)
	})
	return mux
}

func (l *listener) unknownFlow(w http.ResponseWriter) {
	problem(w, http.StatusNotFound, "unknown-flow", "No such flow here", "this run has "+cmp.Or(strings.Join(l.names(), ", "), "none"))
}

// withControl adds the routes that only the owner of the data directory has.
func withControl(next http.Handler, c *control) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", next)
	mux.HandleFunc("GET /v1/flows", c.describe)
	mux.HandleFunc("POST /v1/flows/{flow}/suspend", c.setSuspend(v1alpha1.SwitchEnabled, v1alpha1.SwitchDisabled))
	mux.HandleFunc("POST /v1/flows/{flow}/suspend-dispatch", c.setSuspend(v1alpha1.SwitchDisabled, v1alpha1.SwitchEnabled))
	mux.HandleFunc("POST /v1/flows/{flow}/resume", c.setSuspend(v1alpha1.SwitchDisabled, v1alpha1.SwitchDisabled))
	mux.HandleFunc("POST /v1/flows/{flow}/suspend-task", c.setTaskSuspended(true))
	mux.HandleFunc("POST /v1/flows/{flow}/resume-task", c.setTaskSuspended(false))
	return mux
}

// withMetrics sends requests for /metrics to metrics, and all others to next.
func withMetrics(next, metrics http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/metrics" {
			metrics.ServeHTTP(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (l *listener) names() (names []string) {
	for name := range l.flows {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// trusting presents the token for those who have come through a way that they could not have come through without being trusted.
func (l *listener) trusting(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+l.token)
		next.ServeHTTP(w, r)
	})
}

// sameMachine refuses what a browser sends for a page of somewhere else: without a token that is the only difference to the person at
// the machine.
func sameMachine(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := r.Host
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		ip := net.ParseIP(strings.Trim(host, "[]"))
		if host != "localhost" && (ip == nil || !ip.IsLoopback()) || r.Header.Get("Origin") != "" {
			problem(w, http.StatusForbidden, "forbidden", "Not for web pages", "without a token this intake answers programs on this machine only")
			return
		}
		next.ServeHTTP(w, r)
	})
}

// asking says where the token is to those who bring none; whether it is the right one is for the flow to say.
func asking(next http.Handler, tokenFile string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" {
			w.Header().Set("WWW-Authenticate", "Bearer")
			problem(w, http.StatusUnauthorized, "token-missing", "The token of this run is missing",
				`present what is in the file `+tokenFile+` as "Authorization: Bearer"; the Unix socket needs none`)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// problem answers with problem details, of a kind that the intake of a flow has too.
func problem(w http.ResponseWriter, status int, kind, title, detail string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{
		"type": intake.ProblemBase + kind, "status": status, "title": title, "detail": detail,
	}) // the caller may be gone
}

// invitation says how to submit to a flow.
func (l *listener) invitation(flow, tokenFile string, open bool) []string {
	job := "-H 'Idempotency-Key: 1' -H 'Content-Type: text/plain' --data-binary 'hello'"
	lines := []string{fmt.Sprintf("curl --unix-socket %s http://localhost/v1/flows/%s/jobs %s", quoted(l.socket), flow, job)}
	if l.address != "" {
		token := ` -H "Authorization: Bearer $(cat ` + quoted(tokenFile) + `)"`
		if open {
			token = ""
		}
		lines = append(lines, fmt.Sprintf("curl http://%s/v1/flows/%s/jobs%s %s", l.address, flow, token, job))
	}
	return lines
}

// quoted makes a path one word of a shell.
func quoted(path string) string {
	path = filepath.ToSlash(path)
	if strings.ContainsFunc(path, func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./", r)
	}) {
		return shell.Quote(path)
	}
	return path
}
