package scalerfeed

import (
	"context"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"github.com/go-logr/logr"
	"google.golang.org/grpc"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

const host = "workpulling-operator.workpulling-system.svc"

var (
	orders  = autoscale.Subject{Kind: autoscale.Flow, Namespace: "shop", Name: "orders"}
	packers = autoscale.Subject{Kind: autoscale.Pool, Namespace: "shop", Name: "packers"}
)

// operatorService is the operator's address, at which a test starts one leader after another.
type operatorService struct {
	t         *testing.T
	authority *transporttest.Authority
	serving   *transport.Certificate
	address   string
}

func newOperatorService(t *testing.T) *operatorService {
	t.Helper()
	authority := transporttest.NewAuthority(t)
	certificate, err := transport.NewCertificate(authority.Issue(t, host))
	if err != nil {
		t.Fatal(err)
	}
	return &operatorService{t: t, authority: authority, serving: certificate, address: testkit.FreeAddress(t)}
}

// leader is one process that leads.
type leader struct {
	server  *flowstats.Server
	clock   *clocktesting.FakeClock
	changed autoscale.Signal
	// resign ends the leader term, and end also stops the server.
	resign, end func()

	mu       sync.Mutex
	snapshot autoscale.Snapshot
}

// setSnapshot replaces the leader's counts.
func (l *leader) setSnapshot(s autoscale.Snapshot) {
	l.mu.Lock()
	l.snapshot = s
	l.mu.Unlock()
	l.changed.Set()
}

func (l *leader) currentSnapshot(context.Context) (autoscale.Snapshot, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.snapshot, nil
}

// verifyToken accepts three tokens of the form "namespace/account".
func verifyToken(_ context.Context, token string) (fencing.PodToken, error) {
	switch token {
	case "workpulling-system/scaler", "shop/scaler", "workpulling-system/operator":
		return fencing.PodToken{Namespace: filepath.Dir(token), ServiceAccount: filepath.Base(token), Pod: "pod", PodUID: "uid"}, nil
	}
	return fencing.PodToken{}, &transport.Refusal{Code: protocol.RefusedIdentity, Label: transport.LabelTokenInvalid, Reason: "no token of this cluster"}
}

// startLeader serves snapshot. fakeClock times its heartbeats and updates; nil means the real clock.
func (o *operatorService) startLeader(snapshot autoscale.Snapshot, fakeClock *clocktesting.FakeClock) *leader {
	o.t.Helper()
	l := &leader{snapshot: snapshot, clock: fakeClock}
	var clk clock.Clock = clock.RealClock{}
	if fakeClock != nil {
		clk = fakeClock
	}
	serving := transport.ServerTLS(o.serving)
	serving.NextProtos = []string{"h2"}
	leading, resign := context.WithCancel(context.Background())
	l.server = &flowstats.Server{TLS: serving, Registry: flowstats.NewRegistry(clock.RealClock{}, 0), Log: logr.Discard()}
	l.server.Beside = func(_ context.Context, registrar grpc.ServiceRegistrar) {
		feed := &Server{
			Look: l.currentSnapshot, Changed: l.changed.Changed, Judge: verifyToken, Namespace: "workpulling-system", ServiceAccount: "scaler",
			TurnAway: l.server.TurnAway, Clock: clk,
		}
		feed.Register(leading, registrar)
	}
	listener, err := net.Listen("tcp", o.address)
	if err != nil {
		o.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := l.server.Serve(ctx, listener); err != nil {
			o.t.Error(err)
		}
	})
	l.resign = resign
	l.end = func() {
		resign()
		cancel()
		running.Wait()
	}
	o.t.Cleanup(l.end)
	return l
}

// peer returns the settings of a caller with this token.
func (o *operatorService) peer(token string) transport.Peer {
	return transport.Peer{Address: o.address, TLS: transport.ClientTLS(o.authority.CAFile(), host), TokenFile: transporttest.TokenFile(o.t, token)}
}

// client runs a client with a fake clock until the test ends.
func (o *operatorService) client() (*Client, *clocktesting.FakeClock) {
	o.t.Helper()
	clk := clocktesting.NewFakeClock(startTime)
	c := NewClient(Options{Peer: o.peer("workpulling-system/scaler"), Clock: clk, Log: logr.Discard()})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := c.Run(ctx); err != nil {
			o.t.Error(err)
		}
	})
	o.t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return c, clk
}
