package appprobe

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/workpulling/workpulling/internal/base/posix"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const (
	// userAgent begins like the kubelet's, which apps exempt from authentication and access logs.
	userAgent = "kube-probe/workpulling"
	// maxRedirects and maxBodyBytes are the kubelet's limits.
	maxRedirects = 10
	maxBodyBytes = 10 << 10
)

// Prober runs single probes by the kubelet's rules.
type Prober struct {
	// Host is the address of probes that name none. The default is 127.0.0.1.
	Host string
	// Dir and Env apply to exec probes. The defaults are those of this process.
	Dir string
	Env []string
	// Output receives what exec probes print. It may be nil.
	Output io.Writer
}

// Run runs a probe once and returns nil if it passes.
func (p Prober) Run(ctx context.Context, probe *runtimeconfig.Probe) error {
	ctx, cancel := context.WithTimeout(ctx, seconds(probe.TimeoutSeconds))
	defer cancel()
	address := net.JoinHostPort(cmp.Or(probe.Host, p.Host, "127.0.0.1"), strconv.Itoa(int(probe.Port)))
	var err error
	switch probe.Kind {
	case runtimeconfig.ProbeExec:
		err = p.runCommand(ctx, probe.Command)
	case runtimeconfig.ProbeHTTP:
		err = probeHTTP(ctx, address, probe)
	case runtimeconfig.ProbeGRPC:
		err = probeGRPC(ctx, address, probe)
	case runtimeconfig.ProbeTCP:
		err = probeTCP(ctx, address)
	default:
		err = fmt.Errorf("unknown kind of probe %q", probe.Kind)
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("timed out after %d s: %w", probe.TimeoutSeconds, err)
	}
	return err
}

func seconds(n int32) time.Duration { return time.Duration(n) * time.Second }

func (p Prober) runCommand(ctx context.Context, argv []string) error {
	if len(argv) == 0 {
		return errors.New("the command is empty")
	}
	command := exec.CommandContext(ctx, argv[0], argv[1:]...)
	command.Dir, command.Env, command.Stdout, command.Stderr = p.Dir, p.Env, p.Output, p.Output
	// A timeout also ends the children of a shell, which would otherwise pile up.
	command.SysProcAttr = posix.NewGroup()
	command.Cancel = func() error { return posix.SignalGroup(command.Process.Pid, syscall.SIGKILL) }
	if err := command.Run(); err != nil {
		return fmt.Errorf("running %s: %w", argv[0], err)
	}
	return nil
}

func probeTCP(ctx context.Context, address string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// unverifiedTLS accepts any certificate, as the kubelet does for probes.
func unverifiedTLS() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

func probeHTTP(ctx context.Context, address string, probe *runtimeconfig.Probe) error {
	request, err := newRequest(ctx, address, probe)
	if err != nil {
		return err
	}
	transport := &http.Transport{TLSClientConfig: unverifiedTLS(), ForceAttemptHTTP2: true, DisableKeepAlives: true, DisableCompression: true}
	defer transport.CloseIdleConnections()
	if probe.H2C {
		transport.Protocols = new(http.Protocols)
		transport.Protocols.SetUnencryptedHTTP2(true)
	}
	client := http.Client{Transport: transport, CheckRedirect: func(next *http.Request, via []*http.Request) error {
		switch {
		case next.URL.Hostname() != request.URL.Hostname():
			return http.ErrUseLastResponse // passes without being followed
		case len(via) >= maxRedirects:
			return errors.New("too many redirects")
		}
		return nil
	}}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, io.LimitReader(response.Body, maxBodyBytes))
	if response.StatusCode < http.StatusOK || response.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("GET %s answered %d", request.URL, response.StatusCode)
	}
	return err
}

func newRequest(ctx context.Context, address string, probe *runtimeconfig.Probe) (*http.Request, error) {
	target, err := url.Parse(probe.Path) // the path may have a query
	if err != nil {
		target = &url.URL{Path: probe.Path}
	}
	target.Scheme, target.Host = "http", address
	if probe.TLS {
		target.Scheme = "https"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), http.NoBody)
	if err != nil {
		return nil, err
	}
	request.Header = http.Header{"User-Agent": {userAgent}, "Accept": {"*/*"}}
	for name, values := range probe.Headers {
		request.Header[http.CanonicalHeaderKey(name)] = values
	}
	if request.Header.Get("Accept") == "" {
		request.Header.Del("Accept")
	}
	request.Host = request.Header.Get("Host")
	return request, nil
}

func probeGRPC(ctx context.Context, address string, probe *runtimeconfig.Probe) error {
	security := insecure.NewCredentials()
	if probe.TLS {
		security = credentials.NewTLS(unverifiedTLS())
	}
	conn, err := grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(security), grpc.WithUserAgent(userAgent), grpc.WithNoProxy())
	if err != nil {
		return err
	}
	defer conn.Close()
	response, err := healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{Service: probe.Service})
	if err != nil {
		return err
	}
	if status := response.GetStatus(); status != healthv1.HealthCheckResponse_SERVING {
		return fmt.Errorf("the health service at %s answered %s", address, status)
	}
	return nil
}
