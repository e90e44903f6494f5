package workpulling

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Connect returns a client that runs until ctx ends or Close is called. It finds the flow under or beside
// `workpulling run`, in the flow's producer pod, and in a pod that `workpulling connect` has prepared.
// Write "namespace/flow" for a flow in another namespace. Like [Dial], it does not wait for the producer.
func Connect(ctx context.Context, flow string, options ...ClientOptions) (*Client, error) {
	o := optional(options)
	parts := flowReference.FindStringSubmatch(flow)
	if parts == nil {
		return nil, fmt.Errorf("workpulling: %q is neither a flow's name nor namespace/name; to connect to an address, use Dial", flow)
	}
	peer, err := locate(ctx, runtimeconfig.Place{}, o.Identity, parts[1], parts[2])
	if err != nil {
		return nil, err
	}
	c := newClient(parts[2], peer, o)
	c.background = &backgroundRun{}
	ctx, c.background.stop = context.WithCancel(ctx)
	c.background.running.Go(func() { _ = c.Run(ctx) }) // only a second Run fails
	return c, nil
}

// flowReference is strict, because its parts go into the name of the host that receives the token.
var flowReference = regexp.MustCompile(`^(?:([a-z0-9-]+)/)?([a-z0-9-]+)$`)

// locate tries the places of a flow in the same order as the Python and TypeScript SDKs.
func locate(ctx context.Context, place runtimeconfig.Place, identity Identity, namespace, flow string) (transport.Peer, error) {
	if intake := os.Getenv("WORKPULLING_INTAKE_SOCKET"); intake != "" {
		return peerInRun(filepath.Dir(intake), flow)
	}
	identity, err := identity.orPod(place)
	host, _ := os.Hostname() // the producer's socket would also take jobs that are meant for another flow
	ownFlow := namespace == "" && strings.HasPrefix(host, runtimeconfig.ProducerName(flow)+"-")
	switch socket := place.Path(runtimeconfig.ProducerSocket); {
	case err == nil:
		if namespace == "" {
			namespace = identity.namespace(ctx)
		}
		if namespace == "" {
			return transport.Peer{}, fmt.Errorf(`workpulling: the token is unreadable or names no namespace; connect to "<namespace>/%s"`, flow)
		}
		return identity.peer(FlowInNamespace(flow, namespace))
	case ownFlow && exists(socket):
		return transport.Peer{Address: "unix:" + socket}, nil
	case exists("workpulling-data"):
		return peerInRun("workpulling-data/run", flow)
	}
	return transport.Peer{}, fmt.Errorf("workpulling: the flow %q was not found, because there is neither a token nor ./workpulling-data; "+
		"prepare this pod with its pool's `jobsMaySubmit: Enabled` or with `workpulling connect`, or start `workpulling run` here", flow)
}

func peerInRun(runDir, flow string) (transport.Peer, error) {
	socket, err := filepath.Abs(filepath.Join(runDir, "flows", flow, "producer.sock"))
	if exists(filepath.Join(runDir, "intake.sock")) && !exists(socket) {
		err = fmt.Errorf("workpulling: the run has no socket %s; check the flow's name, or give the run a shorter --data (its --socket serves only HTTP)", socket)
	}
	const maxSocketPath = 103
	cwd, _ := os.Getwd() // without it, Rel fails
	if relative, relErr := filepath.Rel(cwd, socket); relErr == nil && len(socket) > maxSocketPath {
		socket = relative
	}
	return transport.Peer{Address: "unix:" + socket}, err
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// namespace returns the namespace in a ServiceAccount's token, or "" after any error. A pod without an
// API token has no other source for it.
func (i Identity) namespace(ctx context.Context) string {
	token, _ := i.Token(ctx)
	encoded, _ := base64.RawURLEncoding.DecodeString(strings.Split(token+".", ".")[1])
	var claims struct {
		Kubernetes struct{ Namespace string } `json:"kubernetes.io"`
	}
	_ = json.Unmarshal(encoded, &claims)
	return claims.Kubernetes.Namespace
}
